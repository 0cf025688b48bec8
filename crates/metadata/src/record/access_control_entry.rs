//! The records that create and delete an ACL. An ACL has no id: its fields identify it.

use serde::{Deserialize, Serialize};
use trimaran_security::acl::Acl;

/// An ACL was created (Kafka's `AccessControlEntryRecord`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct AccessControlEntry {
    /// The ACL, whose fields are the record's data.
    pub acl: Acl,
}

/// An ACL was deleted (Kafka's `RemoveAccessControlEntryRecord`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct RemoveAccessControlEntry {
    /// The ACL, whose fields are the record's data.
    pub acl: Acl,
}
