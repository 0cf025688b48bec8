//! Access control on secured clusters of real processes.
//!
//! - `matrix` tries every HTTP route and Kafka API with and without a login and its permissions.
//! - `created` checks the listeners, credentials, topics and files that the product creates for a user.
//! - `streams` removes permissions while streams are open.
//! - `scoped_tokens` uses the tokens of the native HTTP API within and beyond their scope.
//! - `delegation_tokens` creates, uses, renews and revokes Kafka's delegation tokens.
//! - `inter_node` calls a broker's inter-node listener with each kind of certificate.
//! - `secrets` searches everything that a cluster outputs for its secrets.

mod created;
mod delegation_tokens;
mod inter_node;
mod matrix;
mod message;
mod native_callers;
mod routes;
mod scoped_tokens;
pub(crate) mod secrets;
mod streams;
pub(crate) mod tokens;

use std::time::Duration;

/// Maximum wait for a state, allowing for a heavily loaded machine.
const TIMEOUT: Duration = Duration::from_secs(30);
