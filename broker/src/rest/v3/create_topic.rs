//! REMOVED

pub(in crate::rest) use super::topics::create;
