//! `GetTelemetrySubscriptions` (71) and `PushTelemetry` (72): clients push their own metrics (KIP-714).
//!
//! Kafka advertises these APIs only if it has a plug-in that receives the metrics. Here the broker does.

use trimaran_broker_ops::security::telemetry::TelemetryPush;
use trimaran_kafka_wire::telemetry::get_telemetry_subscriptions::{
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse,
};
use trimaran_kafka_wire::telemetry::push_telemetry::{PushTelemetryRequest, PushTelemetryResponse};
use trimaran_records::Compression;

use crate::apis::{Api, api};
use crate::{Context, Request};

/// The APIs that this module serves.
pub(super) static APIS: &[Api] = &[
    api!(GetTelemetrySubscriptionsRequest, subscribe),
    api!(PushTelemetryRequest, push),
];

/// The only codec that clients are asked to use. The others make a Java client load a native library.
const GZIP: i8 = 1;

async fn subscribe(
    context: &Context,
    request: Request<GetTelemetrySubscriptionsRequest>,
) -> GetTelemetrySubscriptionsResponse {
    let software = context.software.lock().clone();
    let id = request.body.client_instance_id;
    let security = &context.ops.security;
    match security.subscribe_to_telemetry(&request.context, software, id) {
        Ok(subscription) => GetTelemetrySubscriptionsResponse {
            client_instance_id: subscription.instance_id,
            subscription_id: subscription.plan.subscription_id,
            accepted_compression_types: vec![GZIP],
            push_interval_ms: i32::try_from(subscription.plan.interval_ms).unwrap_or(i32::MAX),
            telemetry_max_bytes: i32::try_from(subscription.bytes_max).unwrap_or(i32::MAX),
            // Totals stay correct when a push is lost, or goes to another broker.
            delta_temporality: false,
            requested_metrics: subscription.plan.metrics,
            ..Default::default()
        },
        Err(error) => GetTelemetrySubscriptionsResponse {
            error_code: error.code.into(),
            ..Default::default()
        },
    }
}

async fn push(context: &Context, request: Request<PushTelemetryRequest>) -> PushTelemetryResponse {
    let software = context.software.lock().clone();
    let push = TelemetryPush {
        instance_id: request.body.client_instance_id,
        subscription_id: request.body.subscription_id,
        is_terminating: request.body.terminating,
        compression: match request.body.compression_type {
            0 => Some(Compression::None),
            GZIP => Some(Compression::Gzip),
            2 => Some(Compression::Snappy),
            3 => Some(Compression::Lz4),
            4 => Some(Compression::Zstd),
            _ => None,
        },
        payload: request.body.metrics,
    };
    let security = &context.ops.security;
    let mut response = PushTelemetryResponse::default();
    if let Err(error) = security
        .push_telemetry(&request.context, software, push)
        .await
    {
        response.error_code = error.code.into();
    }
    response
}
