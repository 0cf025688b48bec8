//! The operations of the broker, shared by all front ends.
//!
//! An operation is a method of its subject's struct, such as [`topics::TopicOps`]. It takes a
//! [`RequestContext`] and a typed request, and returns a typed result or an [`OpError`]. It knows no
//! protocol versions. Every rule that must hold for all clients is applied here, once.
//!
//! Each subject has a folder: `security`, `topics`, `schemas`, `settings`, `groups`, `transactions`, `undelete`,
//! `records`, `consumers` (the consumer instances of the REST API), `queues`, `http_transactions`, `cluster`, `status`,
//! `summary` and `diagnosis`. It may call only those before it in this list.
//!
//! - `subjects` connects them, and defines [`Ops`], through which the front ends reach them.
//! - `attached` lets the crates above this one add their subjects: backups and mirrors.
//! - `app` defines [`App`], the front ends' state, which exists before there is an [`Ops`].
//! - `context` and `error` define the caller and the error of every operation.
//! - `metadata`, `controllers`, `leaders`, `forwarding`, `memory`, `readiness` and `traffic` are the
//!   components that several subjects hold.

#![expect(
    missing_docs,
    reason = "only the other crates of the broker use this one"
)]

mod aborted_batches;
mod app;
mod attached;
pub mod cluster;
mod config;
pub mod consumers;
mod context;
mod controllers;
pub mod diagnosis;
mod error;
pub mod fan_out;
pub mod forwarding;
pub mod groups;
pub mod http_transactions;
pub mod leaders;
mod memory;
mod metadata;
pub mod queues;
pub mod readiness;
pub mod records;
pub mod schemas;
pub mod security;
pub mod settings;
pub mod status;
mod subjects;
pub mod summary;
pub mod topics;
mod traffic;
pub mod transactions;
pub mod undelete;

pub use app::App;
pub use attached::AttachedSubject;
pub use config::{ReplicaSelector, RequestsConfig, TelemetryConfig, TopicDefaults};
pub use context::{ClientListener, ForwardedContext, RequestContext, TokenScope};
pub use controllers::Controllers;
pub use error::{OpError, OpResult, Reason};
pub use memory::MemoryBudgets;
pub use metadata::BrokerMetadata;
pub use subjects::{Components, Ops, OpsParts};
pub use traffic::notable;
// These types are part of the operations' signatures.
pub use trimaran_data_plane::byte_budget::{ByteBudget, ByteShare};
pub use trimaran_data_plane::partition::{AppendOrder, AppendsQueued};

pub use trimaran_broker_cluster::{response_body, wall_clock};

// The test broker is built on this crate, so the unit tests compile it from its source. As a dependency,
// it would use a second copy of every type.
#[cfg(test)]
extern crate self as trimaran_broker_ops;
#[cfg(test)]
#[path = "../../testing/broker/src/lib.rs"]
pub mod test_broker;
