//! The range of terms and indexes that the store accepts.
//!
//! Raft increments the stored values, so a value near `u64::MAX` would overflow after every
//! restart. Half of the range is more than any cluster can use.

/// Highest term of a vote or an entry.
pub const TERM_MAX: u64 = u64::MAX / 2;

/// Highest index of an entry.
pub const INDEX_MAX: u64 = u64::MAX / 2;
