//! REMOVED

pub(in crate::rest) use super::reassignments::{cancel, start, start_many};
