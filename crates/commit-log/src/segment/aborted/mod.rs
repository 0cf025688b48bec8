//! The index of aborted transactions, which tells `read_committed` consumers which records to skip.
//!
//! A segment's `.txnindex` file is created when the first abort marker is appended to the segment.
//! It uses Kafka's format: 34 bytes per entry, in marker order. Its entry count and checksum are
//! stored in a separate file.

mod checksums;
mod entry;

pub(crate) use checksums::{TxnIndexChecksum, TxnIndexChecksums, TxnIndexTail};
pub(crate) use checksums::{format as format_sums, parse as parse_sums};
pub use entry::AbortedTransaction;
