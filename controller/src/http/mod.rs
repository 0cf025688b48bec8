//! The controller's HTTP API, with one file per resource.

mod app;
mod bootstrap;
mod broker_configs;
mod brokers;
mod cluster;
mod codec;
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

pub(crate) use app::App;
pub(crate) use codec::{HandlerResult, HttpError, msgpack_response};
use leader_call::LeaderCall;
pub(crate) use router::router;
