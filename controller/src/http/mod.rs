//! The controller's HTTP API, with one file per resource.

mod codec;
mod app;
mod bootstrap;
mod broker_configs;
mod brokers;
mod cluster;
mod features;
mod forward;
mod health;
mod identity;
mod leader_call;
mod leaders;
mod metadata;
mod metrics;
mod partitions;
mod producer_ids;
mod quorum;
mod reassignments;
mod router;
mod session;
mod topics;

pub(crate) use codec::{HandlerResult, HttpError, msgpack_response};
pub(crate) use app::App;
use leader_call::LeaderCall;
pub(crate) use router::router;
