//! The server: runs a broker, a controller or both in one process, configured as Kafka is.
//!
//! `config` turns a file, the environment and the command line into a [`NodeConfig`], which holds the
//! configuration of each role. `run` starts and stops the roles, and `health` reports their readiness
//! to a container's health check. `import` converts Kafka's volume before the first start.

mod config;
mod health;
mod import;
mod run;

pub use config::{InvalidConfig, NodeConfig, RoleProgram, Sources};
pub use health::{HEALTH_SOCKET_VARIABLE, query_can_stop, query_health};
pub use run::{check, exit_status, run};
