//! The group and transaction coordinators, and the runtime that they share.

pub(crate) mod groups;
pub(crate) mod runtime;
pub(crate) mod transactions;
