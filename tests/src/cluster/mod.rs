//! Launches the real programs in temporary directories, on reserved ports.
//!
//! A [`Cluster`] has controllers and brokers that can be started, killed, paused, wiped and
//! restarted. To test the ways in which users start Trimaran, a [`Server`] takes its whole
//! configuration from the test, and [`Dev`] runs `trimaran dev`. All of them wait for a
//! [`Reservation`] and run each program as a [`Process`], which ends with the test. When they
//! are dropped, they fail the test if a node has panicked.

mod budget;
mod command;
mod control;
mod dev;
mod layout;
mod links;
mod namespace;
mod node;
mod node_name;
mod preload;
mod process;
mod readiness;
mod replica_bytes;
mod run_directory;
mod running;
mod scenario;
mod security;
mod server;
mod slow_disk;
mod spec;
mod wrong_clocks;

pub use budget::Reservation;
pub use dev::{Dev, has_kcat, shell_in};
pub use namespace::{in_namespace, listening_addresses, run_command};
pub use node::Node;
pub use node_name::NodeName;
pub use process::{Process, bound_command};
pub use readiness::is_ready;
pub use running::Cluster;
pub use scenario::{block_on, configured_scenario, is_long_run, scenario};
pub use security::{ADMIN, ADMIN_PASSWORD};
pub use server::{READY_LINE, Server, local_address};
pub use slow_disk::{DiskSymptom, SlowDisk};
pub use spec::{ClusterSpec, NETWORK_THREADS, Storage};
pub use trimaran_test_support::{find_binary, free_port};
pub use wrong_clocks::WrongClocks;
