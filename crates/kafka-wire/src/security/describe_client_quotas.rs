//! `DescribeClientQuotas`: lists the quotas that match a filter.

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A filter for quotas.
    pub struct DescribeClientQuotasRequest {
        /// The conditions that an entity must meet.
        pub components: Vec<FilterComponent>,
        /// Whether to exclude entities that have a type without a condition.
        pub strict: bool,
    }

    /// One condition of a filter.
    pub struct FilterComponent {
        /// The entity type: `user`, `client-id` or `ip`.
        pub entity_type: String,
        /// What matches: 0 for the name in `match`, 1 for the default entity, 2 for any name.
        pub match_type: i8,
        /// The name for an exact match.
        pub r#match: Option<String>,
    }

    /// The matching quotas.
    pub struct DescribeClientQuotasResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The cause of the error, if any.
        pub error_message: Option<String>,
        /// The quotas by entity, or `None` after an error.
        pub entries: Option<Vec<QuotaEntry>>,
    }

    /// The quotas of one entity.
    pub struct QuotaEntry {
        /// The parts that identify the entity.
        pub entity: Vec<EntityComponent>,
        /// The entity's quotas.
        pub values: Vec<QuotaValue>,
    }

    /// One part of an entity's identity.
    pub struct EntityComponent {
        /// The entity type: `user`, `client-id` or `ip`.
        pub entity_type: String,
        /// The name, or `None` for the default entity of the type.
        pub entity_name: Option<String>,
    }

    /// One quota.
    pub struct QuotaValue {
        /// The quota's name.
        pub key: String,
        /// The limit.
        pub value: f64,
    }
}
