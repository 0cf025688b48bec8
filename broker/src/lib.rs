//! The broker. It hosts partition replicas, serves the Kafka protocol and the HTTP API, and runs
//! the group and transaction coordinators. HTTP requests for a partition that another broker leads
//! are forwarded to that broker.
//!
//! Start with `lifecycle`, which starts and stops a broker. Then read `metadata_follower` and
//! `session`, which maintain the metadata image and the registration with the controllers; `kafka`
//! and `http`, the two client front ends; and `routing`, which selects the broker for a request.
//! The replicas themselves are in the `trimaran-data-plane` crate.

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
