//! `PushTelemetry`: delivers a client's metrics.

use bytes::Bytes;
use uuid::Uuid;

use crate::ErrorCode;
use crate::codec::messages;

messages! {
    /// The metrics of a client instance.
    pub struct PushTelemetryRequest {
        /// The id of the instance.
        pub client_instance_id: Uuid,
        /// The subscription that selected the metrics.
        pub subscription_id: i32,
        /// Whether the client is closing.
        pub terminating: bool,
        /// The codec of `metrics`, with the ids of record batches.
        pub compression_type: i8,
        /// OpenTelemetry's `MetricsData`, in Protobuf.
        pub metrics: Bytes,
    }

    /// The result of a push.
    pub struct PushTelemetryResponse {
        /// How long the client must pause because it exceeded a quota.
        pub throttle_time_ms: i32,
        /// The error, if any.
        pub error_code: ErrorCode,
    }
}
