//! The producer state of a log, for idempotence and transactions (KIP-98, KIP-360, KIP-854).
//!
//! [`ProducerStates`] is a pure function of the batches applied to it, in order. It decides whether
//! the next batch is new, a duplicate or invalid (invariant P-ONCE). The same batches produce the
//! same state on the leader, on a follower and after a restart, which loads a snapshot and replays
//! the rest of the log. Only expiry and the broker's memory budget, which remove the least recently
//! active producers, differ between replicas. [`snapshot_files`] does the file I/O.

mod append_validator;
mod batch;
mod check;
mod entry;
mod eviction;
mod sequence;
mod snapshot;
mod snapshot_files;
mod snapshot_producer;
mod states;
mod transactions;

#[cfg(test)]
mod golden_test;
#[cfg(test)]
mod states_test;

pub(crate) use append_validator::AppendValidator;
pub(crate) use batch::ProducerBatch;
pub(crate) use check::{AppendDecision, BatchAuthor};
pub use check::{LOOKUP_EPOCH, ProducerStateError};
pub use entry::ProducerPosition;
pub use eviction::{ProducerAccount, eviction_quotas};
pub use sequence::Sequence;
pub(crate) use snapshot::{format as format_snapshot, parse as parse_snapshot};
pub(crate) use snapshot_files::{SnapshotFiles, load_snapshot, read_snapshot};
pub use snapshot_producer::SnapshotProducer;
pub(crate) use states::ProducerStates;
pub use states::{EvictableProducer, Evictions};

/// The maximum number of producers that one log tracks. A new producer evicts
/// older ones. A snapshot of 100,000 producers takes 4.6 MB.
pub const PRODUCERS_MAX: usize = 100_000;

/// The number of recent batches retained per producer, which is the most that a client may have in
/// flight (KIP-98).
pub(crate) const BATCHES_RETAINED: usize = 5;
