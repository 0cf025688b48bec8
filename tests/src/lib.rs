//! End-to-end test harness: starts a cluster of real processes, injects faults and checks what its
//! clients observed.
//!
//! [`cluster`] runs the controllers and brokers, [`client`] calls their public APIs, [`history`]
//! records each request and its outcome, and [`checker`] verifies that history against the
//! guarantees. Start with [`workload`], which generates load during a fault and then runs the
//! checker. The harness treats the cluster as a black box.

pub mod checker;
pub mod client;
pub mod cluster;
pub mod history;
mod wait;
pub mod workload;

pub use wait::until;
