//! `AlterClientQuotas`: sets and removes quotas.

use super::describe_client_quotas::EntityComponent;
use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request to change quotas.
    pub struct AlterClientQuotasRequest {
        /// The changes, by entity.
        pub entries: Vec<QuotaAlteration>,
        /// Whether to validate the changes without applying them.
        pub validate_only: bool,
    }

    /// The changes to the quotas of one entity.
    pub struct QuotaAlteration {
        /// The parts that identify the entity.
        pub entity: Vec<EntityComponent>,
        /// The quotas to set or remove.
        pub ops: Vec<QuotaOperation>,
    }

    /// The change to one quota.
    pub struct QuotaOperation {
        /// The quota's name.
        pub key: String,
        /// The new limit, which is ignored if the quota is removed.
        pub value: f64,
        /// Whether to remove the quota instead of setting it.
        pub remove: bool,
    }

    /// The results of the changes.
    pub struct AlterClientQuotasResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// One result for each entity.
        pub entries: Vec<QuotaAlterationResult>,
    }

    /// The result for one entity.
    pub struct QuotaAlterationResult {
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// The parts that identify the entity.
        pub entity: Vec<EntityComponent>,
    }
}
