//! The group and transaction coordinators, and the runtime that they share.

#![expect(
    missing_docs,
    reason = "only the other crates of the broker use this one"
)]

pub mod groups;
pub mod runtime;
pub mod transactions;
