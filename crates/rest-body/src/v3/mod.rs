//! The bodies of the v3 produce endpoints: a stream of records, and a batch of records with ids.

mod batch;
mod record;
mod splitter;

#[cfg(test)]
mod splitter_test;

pub use batch::{Entries, parse_batch};
pub use record::{BadRecord, ParsedRecord, parse_record};
pub use splitter::{SplitError, Splitter};
