//! Log compaction, which retains only the latest record of each key.
//!
//! A pass reads the dirty part of a log into an [`offset_map`] from key to latest offset. It then
//! copies the segments in groups, without the superseded records, and the log's owner swaps each
//! copy in ([`crate::Log::replace_segments`]). Planning, grouping and the retention rules are pure.
//! The pass does the I/O, and its [`CleanControl`] throttles or stops it.
//!
//! Invariants:
//!
//! * Offsets never change.
//! * The active segment, and records that are not durable or not committed, are never read.
//! * The latest record that the pass has seen for each key is retained; a tombstone, until its
//!   delete horizon has passed (KIP-534).
//! * The last batch of every live producer is retained, so that retries are detected. So is its
//!   last batch below the end of the plan, in case the later ones are lost.
//! * The first batch of every leader epoch is retained, so that epoch start offsets can be rebuilt
//!   from the batches.
//! * The last batch of every segment is retained, so that the file shows its end offset.
//!
//! A batch that is retained only for its header may be empty.

mod cleaned_segment;
mod control;
mod error;
mod filter;
mod gate;
mod group;
mod group_copier;
mod inputs;
mod offset_map;
mod pass;
mod plan;
mod planning;
mod producers_at_end;
mod recode;
mod segment_batches;
mod segment_copy;
mod settings;
mod transactions;

pub use cleaned_segment::CleanedSegment;
pub use control::CleanControl;
pub use error::{CleanError, RecordsError};
pub(crate) use gate::CleaningGate;
use inputs::CleanInputs;
pub use pass::{CleanJob, CleanReport, Cleaner};
pub use plan::{CleanPlan, filthiest};
pub use settings::{CleanerSettings, CompactionSettings};
