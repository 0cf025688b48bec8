//! `GetTelemetrySubscriptions`: returns the metrics that a client must push.

use uuid::Uuid;

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// A request for the subscription of a client instance.
    pub struct GetTelemetrySubscriptionsRequest {
        /// The id of the instance, or zero in its first request.
        pub client_instance_id: Uuid,
    }

    /// The subscription.
    pub struct GetTelemetrySubscriptionsResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
        /// The id of the instance.
        pub client_instance_id: Uuid,
        /// The id that the pushes must carry.
        pub subscription_id: i32,
        /// The codecs, in the broker's order of preference.
        pub accepted_compression_types: Vec<i8>,
        /// The time between two pushes.
        pub push_interval_ms: i32,
        /// The maximum size of the metrics in a push.
        pub telemetry_max_bytes: i32,
        /// Whether counters hold the change since the last push, instead of their totals.
        pub delta_temporality: bool,
        /// The prefixes of the metrics. A single `*` selects all.
        pub requested_metrics: Vec<String>,
    }
}
