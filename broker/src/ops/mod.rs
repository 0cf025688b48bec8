//! The operations of the broker, shared by all front ends.
//!
//! An operation is a method of [`Ops`]. It takes a [`RequestContext`] and a typed request, and
//! returns a typed result or an [`OpError`]. It knows neither HTTP status codes nor protocol
//! versions. Every rule that must hold for all clients is applied here, once.

mod app;
pub mod cluster;
pub mod consumers;
mod context;
pub mod diagnosis;
mod error;
pub(crate) mod forwarding;
pub mod groups;
pub mod records;
mod service;
pub mod settings;
pub mod status;
pub mod topics;
pub mod transactions;

pub use app::App;
pub use context::{ClientListener, ForwardedContext, Principal, RequestContext};
pub use error::{OpError, OpResult, Reason};
pub(crate) use service::NewTopicCounts;
pub use service::{Ops, OpsParts, RequestsConfig, TopicDefaults};
// These types are part of the operations' signatures.
pub use trimaran_data_plane::byte_budget::{ByteBudget, ByteShare};
pub use trimaran_data_plane::partition::{AppendOrder, AppendsQueued};
