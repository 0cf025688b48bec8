//! [`MemberEpoch`]: the version of a member's assignment.

use serde::{Deserialize, Serialize};

/// The version of a member's assignment. It only increases, and requests with an older epoch are
/// rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MemberEpoch(pub i32);

impl MemberEpoch {
    /// The epoch of a member that joins, or that rejoins after releasing all its partitions.
    pub const JOIN: Self = Self(0);
    /// The epoch of a member that has left permanently.
    pub const LEFT: Self = Self(-1);
    /// The epoch of a static member that has left and intends to rejoin.
    pub const LEFT_TEMPORARILY: Self = Self(-2);
}

impl std::fmt::Display for MemberEpoch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}
