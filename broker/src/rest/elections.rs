//! REMOVED

// TRANSITION: a placeholder for a name that rest/mod.rs re-exports and nothing uses.
pub(crate) use crate::ops::Ops as elect_leaders;
