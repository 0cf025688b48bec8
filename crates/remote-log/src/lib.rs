//! Partitions in an object store: the bucket's format, uploads, remote reads and their cache (ADR 0058).
//!
//! A partition's records are in immutable [`segment`] objects, and its [`Manifest`] lists them. Only the
//! leader changes a manifest, through a [`ManifestWriter`], whose conditional writes fence earlier leaders.
//! [`RemoteReader`] serves reads. The `manifest`, `segment` and `sweep` modules are pure, and all I/O goes through
//! [`store::Store`].
//!
//! This crate upholds the store's part of the invariant P-TIER.

mod bucket;
mod document;
mod error;
mod manifest;
mod reader;
pub mod segment;
pub mod store;
mod sweep;
mod writer;

pub use bucket::{Bucket, ClusterIdentity, Owner, Restore, RestoreStage, Stored};
pub use error::RemoteError;
pub use manifest::{
    EpochStart, LocalLog, Manifest, ManifestKind, OpenTransaction, RemoteSegment, Retention,
};
pub use reader::{CACHE_BYTES_DEFAULT, RemoteReader, RemoteRecords};
pub use sweep::Sweep;
pub use writer::ManifestWriter;

#[cfg(test)]
mod remote_log_test;
