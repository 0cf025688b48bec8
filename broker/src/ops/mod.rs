//! The operations of the broker, shared by all front ends.
//!
//! An operation is a method of [`Ops`]. It takes a [`RequestContext`] and a typed request, and
//! returns a typed result or an [`OpError`]. It knows neither HTTP status codes nor protocol
//! versions. Every rule that must hold for all clients is applied here, once.

mod app;
pub(crate) mod cluster;
pub(crate) mod consumers;
mod context;
pub(crate) mod diagnosis;
mod error;
pub(crate) mod forwarding;
pub(crate) mod groups;
pub(crate) mod records;
mod service;
pub(crate) mod settings;
pub(crate) mod status;
pub(crate) mod topics;
pub(crate) mod transactions;

pub(crate) use app::App;
pub(crate) use context::{ClientListener, ForwardedContext, RequestContext};
pub(crate) use error::{OpError, OpResult, Reason};
pub(crate) use service::{Ops, OpsParts, RequestsConfig, TopicDefaults};
// These types are part of the operations' signatures.
pub(crate) use trimaran_data_plane::byte_budget::{ByteBudget, ByteShare};
pub(crate) use trimaran_data_plane::partition::{AppendOrder, AppendsQueued};
