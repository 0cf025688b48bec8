//! The broker. It hosts partition replicas, serves the Kafka protocol and the HTTP API, and runs
//! the group and transaction coordinators.
//!
//! Each module is a layer, and depends only on the layers below it:
//!
//! - `server` reads the configuration, and starts and stops everything else.
//! - `kafka` and `rest` are the front ends. They decode a request, call `ops` and encode the result.
//! - `ops` has one function for each operation.
//! - `coordinators` runs the group and transaction coordinators.
//! - `peer` routes partition requests, and holds the client and the server between brokers.
//! - `cluster` maintains the metadata image and the session with the controllers.
//!
//! The replicas themselves are in the `trimaran-data-plane` crate.

pub mod cluster;
pub mod coordinators;
pub mod kafka;
pub mod ops;
pub mod peer;
pub mod rest;
pub mod server;
pub mod wall_clock;
