//! The group and transaction coordinators, and the runtime that they share.

pub mod groups;
pub mod runtime;
pub mod transactions;
