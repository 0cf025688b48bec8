//! Broker-to-broker streams that start as an HTTP request and upgrade to a framed protocol.
//!
//! The client opens a stream with an ordinary inter-node request, so the usual checks apply. The
//! server accepts a bounded number of streams. The protocols themselves are in
//! `routing/append_stream` and `network`.

mod accept;
mod input;
mod message;
mod open;

pub(crate) use accept::{accept, requests_upgrade};
pub(crate) use input::reserve_input;
pub(crate) use message::{
    MessageError, read_frame, read_frame_with_progress, read_message, write_buffers, write_message,
};
pub(crate) use open::{StreamTarget, open};
