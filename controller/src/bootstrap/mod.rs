//! The identity of the metadata directory, and how an empty directory gets its cluster. A new
//! quorum forms like one with KIP-853's `--initial-controllers`, but without manual formatting.
//!
//! Each empty directory generates a directory id. The voter with the lowest id waits until all
//! voters respond, generates the cluster id, persists it with every voter's directory id, and sends
//! this bootstrap record to the others. Each voter persists the record before it takes part in
//! Raft. A crash at any point is safe: a voter without a record queries the others and adopts a
//! record that lists its directory. If the record lists its id with another directory, the disk was
//! replaced. The node must not vote under its old id, so it fails to start.

mod directory;
mod discovery;
mod dynamic_quorum;
mod meta_properties;
mod state;

pub(crate) use directory::MetadataDirectory;
pub use directory::{DirectoryError, Storage};
pub(crate) use discovery::{BootstrapError, bootstrap_cluster};
pub(crate) use dynamic_quorum::join_quorum;
pub(crate) use state::{AdoptError, BootstrapState};
