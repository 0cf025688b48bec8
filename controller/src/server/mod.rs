//! Starts and stops a controller, and connects its layers.
//!
//! `process` handles signals and the exit status, `lifecycle` opens the listener and bootstraps the
//! directory, and `running` starts and stops Raft and the background tasks.

mod error;
mod lifecycle;
mod process;
mod running;

pub use error::{Fatal, StartError};
pub use lifecycle::{Controller, ReadinessProbe, check_certificates, check_directory};
pub use process::{EXIT_NEEDS_OPERATOR, run};
