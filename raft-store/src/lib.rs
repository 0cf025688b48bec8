//! Durable Raft storage on RocksDB: the log, vote, committed index and snapshots. Start with
//! `RaftStore`.
//!
//! The store supports any openraft type config with numeric node ids and terms. It does not
//! interpret entries: an [`AppCodec`] encodes and decodes application data and nodes. In
//! simulation, a [`MemoryDisk`] replaces RocksDB and the file system.
//!
//! Guarantees, and the modules that implement them:
//! - A single thread performs all writes in call order (`writer`), so an entry never reaches the
//!   disk before the vote of its term.
//! - Votes, appends, truncations and snapshot switches are synced before they are acknowledged.
//!   Queued operations share one sync, and callers do not wait for purges.
//! - Entries are readable as soon as `append` returns (`log_view`).
//! - Locally committed entries are never replaced by a leader's entries, and a database that is
//!   missing synced data fails to open (`synced_end_file`). A node that has lost acknowledged data
//!   must stop rather than vote.
//! - Recovery discards unsynced writes torn by a power failure, but rejects corruption in synced
//!   data (`verified_open`).
//! - The first disk failure is permanent: every later call returns it ([`StoreFault`]).
//! - All data uses this crate's versioned, checksummed format (`format`) instead of openraft's
//!   serde encoding, so upgrading openraft never requires a data migration.

mod app_codec;
mod batch;
mod database;
mod fault;
mod format;
mod join_writer;
mod log_reader;
mod log_store;
mod log_view;
mod memory_disk;
mod open_error;
mod options;
mod range;
mod record_types;
mod rocks_database;
mod shared;
mod snapshot_body;
mod snapshot_store;
mod snapshot_writer;
mod store;
mod stored_types;
mod synced_end_file;
mod synced_mark;
mod verified_open;
mod write_op;
mod writer;

pub use app_codec::{AppCodec, CodecError};
pub use database::DatabaseError;
pub use fault::{StoreFault, WriteError};
pub use format::FormatError;
pub use log_reader::LogReader;
pub use log_store::LogStore;
pub use memory_disk::MemoryDisk;
pub use open_error::OpenError;
pub use options::{StoreOptions, WriterStep};
pub use range::{INDEX_MAX, TERM_MAX};
pub use snapshot_body::{SnapshotBody, SnapshotReadError};
pub use snapshot_store::{CurrentSnapshot, SnapshotStore};
pub use snapshot_writer::SnapshotWriter;
pub use store::RaftStore;
pub use stored_types::{
    StoredEntry, StoredLogId, StoredMembership, StoredMeta, StoredTypes, StoredVote,
};
