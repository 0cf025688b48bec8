//! Tests the commit log through its public API, on a real file system.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod aborted;
#[path = "../shared/batches.rs"]
mod batches;
mod by_time;
mod clean_interactions;
mod clean_races;
mod clean_rig;
mod clean_rules;
mod clean_swap;
mod cleaner;
mod codecs;
mod continuity;
mod continuity_rig;
mod corruption;
mod descriptors;
mod dir;
mod dump_tool;
mod epochs;
mod evict;
mod faults;
mod few_descriptors;
mod file_range;
mod files;
mod flusher;
mod inspect;
mod journal;
mod journal_admission;
mod journal_descriptors;
mod kafka_golden;
mod preallocated;
mod preallocation_recovery;
mod producer_model;
mod producers;
mod read_allocation;
mod readers;
mod removal;
mod reserved;
mod retention;
mod rig;
mod salvage;
mod scrub;
mod scrub_races;
mod seals;
mod sequential_reads;
mod truncate;
mod unsynced;
mod unvalidated_batches;
mod whole_model;
