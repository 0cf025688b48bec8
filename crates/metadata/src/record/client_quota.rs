//! The [`ClientQuota`] record, which sets or removes one quota.

use serde::{Deserialize, Serialize};
use trimaran_security::quota::{QuotaEntity, QuotaKind, QuotaValue};

/// A quota was set, or removed when `value` is null (Kafka's `ClientQuotaRecord`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClientQuota {
    /// The clients that the quota applies to.
    pub entity: QuotaEntity,
    /// What the quota limits.
    pub kind: QuotaKind,
    /// The limit; null removes it.
    pub value: Option<QuotaValue>,
}
