//! Starts servers, sends them Kafka requests, and isolates tests in namespaces.

pub(crate) mod client;
mod namespace;
mod server;

use std::time::Duration;

pub(crate) use namespace::{in_namespace, listening_addresses, run_command};
pub(crate) use server::{READY_LINE, Server, assert_contains, local_address};

/// The limit on every wait. It is generous because a loaded machine must not fail a test.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(90);
