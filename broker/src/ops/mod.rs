//! The operations of the broker, shared by all front ends.
//!
//! An operation is a method of [`Ops`]. It takes a [`RequestContext`] and a typed request, and
//! returns a typed result or an [`OpError`]. It knows neither HTTP status codes nor protocol
//! versions. Every rule that must hold for all clients is applied here, once.
//!
//! The operations are in one folder for each subject: `records`, `topics`, `settings`, `cluster`,
//! `groups`, `consumers` (the consumer instances of the REST API), `queues`, `transactions`,
//! `diagnosis`, `summary`, `schemas` and `security`.
//! The other modules support them:
//!
//! - `components` defines [`Ops`], which holds the metadata, the router, the coordinators and the
//!   clients that the operations use.
//! - `app` defines [`App`], the state that exists from start-up, before there is an [`Ops`].
//! - `context` and `error` define the caller and the error of every operation.
//! - `forwarding` runs an operation on a group at the group's coordinator.
//! - `status` tracks this broker's readiness, problems and metrics.

mod app;
pub(crate) mod cluster;
mod components;
pub(crate) mod consumers;
mod context;
pub(crate) mod diagnosis;
mod error;
pub(crate) mod forwarding;
pub(crate) mod groups;
pub(crate) mod queues;
pub(crate) mod records;
pub(crate) mod schemas;
pub(crate) mod security;
pub(crate) mod settings;
pub(crate) mod status;
mod summary;
pub(crate) mod topics;
pub(crate) mod transactions;

pub(crate) use app::App;
pub(crate) use components::{Ops, OpsParts, RequestsConfig, TopicDefaults};
pub(crate) use context::{ClientListener, ForwardedContext, RequestContext};
pub(crate) use error::{OpError, OpResult, Reason};
// These types are part of the operations' signatures.
pub(crate) use trimaran_data_plane::byte_budget::{ByteBudget, ByteShare};
pub(crate) use trimaran_data_plane::partition::{AppendOrder, AppendsQueued};
