//! A cleaned segment takes the place of those that it was made from, whatever comes in between.

pub(crate) mod finish_swap;
pub(crate) mod gaps;
pub(crate) mod purged_end;
pub(crate) mod replace_segments;
