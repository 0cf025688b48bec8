//! Retention, which decides which segments to delete and removes their files.
//!
//! The decision is pure ([`plan()`]). The log's owner applies it in three steps, which are safe
//! against a crash at any point:
//!
//! 1. The log start offset advances in memory, so lower offsets become unreadable.
//! 2. The new log start offset is made durable in the directory's checkpoint.
//! 3. Only then are the files renamed, and removed after a delay ([`DeletedSegments`]).
//!
//! Retention deletes only whole segments, and nothing at or above the high watermark.

pub(crate) mod delete_segments;
mod deleted;
mod plan;
pub(crate) mod retain;

pub use deleted::DeletedSegments;
pub(crate) use plan::{RetentionLimits, SegmentInfo, plan};
