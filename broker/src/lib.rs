//! The broker. It hosts partition replicas, serves the Kafka protocol and the HTTP API, and runs
//! the group and transaction coordinators.
//!
//! Each module is a layer, and depends only on the layers below it:
//!
//! - `server` reads the configuration, and starts and stops everything else.
//! - `kafka`, `rest` and `inter_node` are the front ends. They decode a request, call `ops` and
//!   encode the result.
//! - `ops` has one function for each operation.
//! - `coordinators` runs the group and transaction coordinators.
//! - `peer` routes partition requests, and holds the client and the server between brokers.
//! - `cluster` maintains the metadata image and the session with the controllers.
//!
//! `fan_out`, `response_body` and `wall_clock` belong to no layer, and any layer may use them. The
//! replicas themselves are in the `trimaran-data-plane` crate.

mod cluster;
mod coordinators;
mod fan_out;
mod inter_node;
mod kafka;
mod ops;
mod peer;
mod response_body;
mod rest;
pub mod server;
mod wall_clock;

pub use server::{Environment, serve_embedded};
