//! Crash-safe replacement of segments with their compacted copy.

pub(crate) mod finish_swap;
pub(crate) mod gaps;
pub(crate) mod purged_end;
pub(crate) mod replace_segments;
