//! The commit log through its public face, on a real file system.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod aborted;
#[path = "../shared/batches.rs"]
mod batches;
mod by_time;
mod clean_rig;
mod clean_rules;
mod clean_swap;
mod clean_upkeep;
mod cleaner;
mod codecs;
mod damage;
mod descriptors;
mod dir;
mod dump_tool;
mod epochs;
mod evict;
mod faults;
mod few_descriptors;
mod files;
mod flusher;
mod inspect;
mod joins;
mod joins_rig;
mod joint;
mod journal;
mod journal_descriptors;
mod journal_places;
mod kafka_wrote;
mod preallocated;
mod preallocation_recovery;
mod producer_model;
mod producers;
mod readers;
mod reads_by_need;
mod removal;
mod reserved;
mod retention;
mod rig;
mod scrub;
mod scrub_races;
mod seals;
mod truncate;
mod unsynced;
mod unvalidated_batches;
mod whole_model;
