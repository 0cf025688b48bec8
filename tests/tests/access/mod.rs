//! Access control on secured clusters of real processes.
//!
//! - `matrix` tries every HTTP route and Kafka API with and without a login and its permissions.
//! - `streams` removes permissions while streams are open.
//! - `inter_node` calls a broker's inter-node listener with each kind of certificate.
//! - `secrets` searches everything that a cluster outputs for its secrets.

mod inter_node;
mod matrix;
mod message;
mod routes;
pub(crate) mod secrets;
mod streams;
pub(crate) mod tokens;

use std::time::Duration;

/// Maximum wait for a state, allowing for a heavily loaded machine.
const TIMEOUT: Duration = Duration::from_secs(30);
