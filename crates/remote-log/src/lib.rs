//! Partitions in an object store: the bucket's format, uploads, remote reads and their cache (ADR 0058).
//!
//! A partition's records are in immutable [`segment`] objects, and its [`Manifest`] lists them. Only the
//! leader changes a manifest, through a [`ManifestWriter`], whose conditional writes fence earlier leaders.
//! [`RemoteReader`] serves reads. A checkpoint keeps an immutable copy of each manifest, its `snapshot`, and
//! only a `sweep` deletes objects (ADR 0064). A restore moves them with a [`Transfer`]. The `manifest`, `page`, `segment`, `snapshot` and `sweep` modules are
//! pure, and all I/O goes through [`store::Store`].
//!
//! This crate upholds the store's part of the invariant P-TIER.

mod adoption;
mod bucket;
mod document;
mod error;
mod inventory;
mod manifest;
mod page;
mod rate_limiter;
mod reader;
mod repair;
pub mod segment;
mod snapshot;
pub mod store;
mod sweep;
mod transfer;
mod writer;

pub use bucket::{Bucket, ClusterIdentity, Owner, Restore, RestoreStage, Stored, topic_folder};
pub use error::RemoteError;
pub use inventory::Inventory;
pub use manifest::{
    EpochStart, Lineage, LocalLog, Manifest, ManifestKind, RemoteSegment, Retention,
};
pub use page::PageSummary;
pub use rate_limiter::RateLimiter;
pub use reader::{CACHE_BYTES_DEFAULT, RemoteReader, RemoteRecords};
pub use repair::Repair;
pub use snapshot::{DatedId, Horizon, SnapshotState, SnapshotSummary};
pub use sweep::Sweep;
pub use transfer::{Entry, Route, Transfer};
pub use writer::ManifestWriter;

#[cfg(test)]
mod remote_log_test;
