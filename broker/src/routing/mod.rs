//! Routing: a client's append, read or question, done by the broker that leads the partition.
//!
//! Any broker takes any request. Where this one leads, the work is done here; else it goes to the
//! leader's inter-node listener, once: a forwarded request is never forwarded again. When the leader
//! moves or is out of reach, the request waits for newer metadata and is tried again until its
//! deadline. An append is tried again only when the first try surely wrote nothing, or when the log would
//! recognise the repetition; else what may have been written is answered as unknown, never sent twice.

mod append_stream;
mod error;
mod local;
mod locate;
mod own_replicas;
mod remote;
mod replica_reads;
mod retry;
mod router;

pub use error::RoutingError;
pub use local::LocalPartitions;
pub use locate::{Location, locate};
pub use remote::Remote;
pub use replica_reads::ReplicaReads;
pub use router::PartitionRouter;
pub use trimaran_data_plane::partition::Records;

#[cfg(test)]
pub(crate) mod fake;
#[cfg(test)]
mod retry_test;
