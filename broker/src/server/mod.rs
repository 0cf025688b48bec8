//! Broker start-up and shutdown (KIP-631).
//!
//! At start-up the broker opens its listeners (for health checks only), catches up with the
//! committed metadata, locks the log directories, registers, opens its logs and applies its
//! assignments. It then requests to be unfenced, and serves clients once the controllers agree.
//!
//! At shutdown it hands over its leaderships, closes the listeners and the logs, and finally writes
//! the clean-shutdown marker. An unrecoverable failure ends the process with a [`Fatal`] error.
//!
//! Start reading at `run.rs`, which calls the steps in order:
//!
//! - `security` reads the certificates and opens the audit log.
//! - `listeners` opens the ports, and `advertised` determines their advertised addresses.
//! - `membership` joins the cluster, and `directory` locks the log directories.
//! - `topic_defaults` writes the configured defaults of topics to the cluster metadata.
//! - `data_plane` opens the logs and starts replication.
//! - `dynamic_settings` follows the settings of connection limits and compaction threads.
//! - `observations` connects the running components to the metrics.
//! - `isolation` detects that the broker is cut off from the cluster.
//! - `controlled_shutdown` hands over the leaderships.
//!
//! `handle` is the interface for the programs that run a broker. `config` reads the settings,
//! `logging` and `process` set up the process, and `tasks` turns the
//! failure of a background task into one of the errors in `fatal`.

mod advertised;
pub mod config;
mod controlled_shutdown;
mod data_plane;
mod directory;
mod dynamic_settings;
mod fatal;
mod handle;
mod isolation;
mod listeners;
pub mod logging;
mod membership;
mod observations;
mod process;
mod rollout;
mod run;
mod security;
mod tasks;
mod topic_defaults;

pub use directory::check_log_directories;
pub use fatal::Fatal;
pub use handle::{Environment, ReadinessProbe, run, serve_embedded};
pub use security::check_certificates;

pub use trimaran_broker_ops::status::problems::RecurringLogs;
