//! [`Client`]: the client id and host of a group member.

use serde::{Deserialize, Serialize};

/// The client id and host of a group member, shown when the group is described.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Client {
    /// The `client.id` that the client sent.
    pub id: String,
    /// The address that the client connected from.
    pub host: String,
}
