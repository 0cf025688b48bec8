//! The data broker: serves its partitions over HTTP, and any partition through the broker that
//! leads it.
//!
//! Reading order: `lifecycle` (how a broker starts and stops), `metadata_follower` and `session`
//! (what it knows, and whether it is in service), `http` (what clients may ask), `routing` (which
//! broker does the work), then the data plane behind it, a crate of its own.

pub mod config;
pub mod controller_link;
pub mod coordination;
pub mod groups;
pub mod http;
pub mod kafka;
pub mod lifecycle;
pub mod logging;
pub mod metadata_follower;
pub mod metrics;
mod network;
mod node_stream;
pub mod problems;
pub mod produce;
pub mod producer_ids;
pub mod readiness;
pub mod routing;
pub mod session;
pub mod transactions;
pub mod wall_clock;
