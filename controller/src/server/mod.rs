//! Starts and stops a controller, and connects its layers.
//!
//! `process` handles signals and the exit status, `embedded` runs a controller until it is stopped,
//! `lifecycle` opens the listener and bootstraps the directory, and `running` starts and stops Raft
//! and the background tasks.

mod clocks;
mod comparisons;
mod deleted_topics;
mod disks;
mod embedded;
mod error;
mod lifecycle;
mod maintenance;
mod process;
mod running;
mod voters;

pub use embedded::{Environment, serve_embedded};
pub use error::{EXIT_NEEDS_OPERATOR, Fatal, ServeError, StartError};
pub use lifecycle::{Controller, ReadinessProbe, check_certificates, check_directory};
pub use process::run;
