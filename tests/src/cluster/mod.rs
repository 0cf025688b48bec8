//! A cluster of real processes in a temporary directory, on free ports.
//!
//! Each node can be started, killed, paused, wiped and restarted. The processes always end with the
//! test. On failure the logs are kept and their tails are printed.

mod binaries;
mod command;
mod control;
mod layout;
mod links;
mod node;
mod node_name;
mod ports;
mod readiness;
mod replica_bytes;
mod run_directory;
mod running;
mod scenario;
mod security;
mod slow_disk;
mod spawner;
mod spec;

pub use binaries::find_binary;
pub use node::Node;
pub use node_name::NodeName;
pub use ports::free_port;
pub use readiness::is_ready;
pub use running::Cluster;
pub use scenario::{block_on, configured_scenario, is_long_run, scenario};
pub use security::{ADMIN, ADMIN_PASSWORD};
pub use slow_disk::SlowDisk;
pub use spawner::bound_command;
pub use spec::{ClusterSpec, Storage};
