//! Broker start-up and shutdown (KIP-631).
//!
//! At start-up the broker opens its listeners (for health checks only), catches up with the
//! committed metadata, locks the log directories, registers, opens its logs and applies its
//! assignments. It then requests to be unfenced, and serves clients once the controllers agree.
//!
//! At shutdown it hands over its leaderships, closes the listeners and the logs, and finally writes
//! the clean-shutdown marker. An unrecoverable failure ends the process with a [`Fatal`] error.

mod advertised;
pub mod config;
mod controlled_shutdown;
mod coordinators;
mod data_plane;
mod descriptors;
mod directory;
mod fatal;
pub(crate) mod inter_node_listener;
mod listeners;
pub mod logging;
mod membership;
mod memory;
mod observations;
mod run;
mod signals;
mod tasks;

pub use fatal::Fatal;
pub use run::run;
