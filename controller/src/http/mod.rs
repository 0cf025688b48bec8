//! The controller's HTTP API, for brokers, tools and the other controllers.
//!
//! `router` lists the routes, `access` admits their callers, `audit` records operators' changes,
//! `forward` brings a request to the active controller, and `app` holds the state that the handlers
//! share. The handlers have one file for each group of resources.

mod access;
mod app;
mod audit;
mod brokers;
mod can_stop;
mod codec;
mod features;
mod forward;
mod groups;
mod identity;
mod metadata;
mod mirrors;
mod page_cache;
mod partitions;
mod quorum;
mod raft;
mod remote;
mod rollout;
mod router;
mod schemas;
mod security;
mod status;
mod subscriptions;
mod support;
mod topics;

pub(crate) use access::AccessControl;
pub(crate) use app::{App, Node};
pub(crate) use can_stop::stop_reasons;
pub(crate) use codec::REQUEST_BYTES_MAX;
pub(crate) use partitions::{fetch_loads, fetch_replica_ends};
pub(crate) use router::router;
pub(crate) use status::readiness_reasons;
