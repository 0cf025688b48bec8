//! [`MemberMetadata`]: the properties of a consumer group member.

use crate::{AssignorName, Client, InstanceId, Subscription};

/// A member's identity, subscription and timeouts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MemberMetadata {
    pub(crate) instance: Option<InstanceId>,
    pub(crate) rack: Option<String>,
    pub(crate) client: Client,
    pub(crate) subscription: Subscription,
    /// How long the member may take to release partitions.
    pub(crate) rebalance_timeout_ms: u32,
    /// The member's own session timeout, if it requested one.
    pub(crate) session_timeout_ms: Option<u32>,
    pub(crate) assignor: Option<AssignorName>,
    /// For a classic member, its supported protocols, each with its metadata.
    pub(crate) classic_protocols: Option<Vec<(String, Vec<u8>)>>,
}
