//! Connections between brokers that begin as HTTP and then carry frames of their own.
//!
//! The one half opens a connection with a call that every other call between nodes resembles, so it
//! is checked in the same way; the other half agrees, within a bound, and serves it. What is said on
//! it is its protocol's business: `routing/append_stream`, `network`.

mod accept;
mod input;
mod message;
mod open;

pub(crate) use accept::{accept, is_asked_for};
pub(crate) use input::reserve_input;
pub(crate) use message::{
    MessageError, read_frame, read_frame_with_progress, read_message, write_message, write_pieces,
};
pub(crate) use open::{Opening, open};
