//! The broker. It hosts partition replicas, serves the Kafka protocol and the HTTP API, and runs
//! the group and transaction coordinators.
//!
//! This crate reads the configuration, and starts and stops the layers. Each layer is a crate under
//! `broker/`, and depends only on those below it:
//!
//! - `kafka` and `rest` are the front ends. They decode a request, call an operation and encode the
//!   result.
//! - `ops` has one struct for each subject, with one method for each operation.
//! - `coordinators` runs the group and transaction coordinators.
//! - `cluster` follows the metadata, keeps the session with the controllers, and routes requests
//!   between brokers.
//!
//! The replicas themselves are in the `trimaran-data-plane` crate.

pub mod server;

pub use server::{Environment, serve_embedded};
