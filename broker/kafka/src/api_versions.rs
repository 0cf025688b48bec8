//! `ApiVersions` (18): lists the API keys and versions that this broker supports. Clients send it
//! first.

use trimaran_broker_ops::security::telemetry::ClientSoftware;
use trimaran_kafka_admin::api_versions::{check_request, unsupported_version_frame};
use trimaran_kafka_admin::features::advertised_features;
use trimaran_kafka_wire::ApiKey;
use trimaran_kafka_wire::cluster::describe_source::MIRROR_SOFTWARE_NAME;
use trimaran_kafka_wire::connection::api_versions::{
    ApiVersion, ApiVersionsRequest, ApiVersionsResponse,
};
use trimaran_types::KafkaError;

use super::apis::{APIS, Api};
use super::fields::wire_broker_id;
use super::response::Response;
use super::{Context, Request};

pub(super) async fn handle(
    context: &Context,
    request: Request<ApiVersionsRequest>,
) -> ApiVersionsResponse {
    let (level, epoch) = context.ops.cluster.metadata_version();
    // Kafka's tools would list Trimaran's own API as unknown.
    let is_mirror = request.body.client_software_name == MIRROR_SOFTWARE_NAME;
    let validated = validate(context, &request);
    let body = &request.body;
    if validated.is_ok() && !body.client_software_name.is_empty() {
        *context.software.lock() =
            ClientSoftware::new(&body.client_software_name, &body.client_software_version);
    }
    let has_telemetry = context
        .ops
        .security
        .offers_telemetry(&context.software.lock());
    let apis = APIS.iter().filter(|api| match api.key {
        ApiKey::DescribeSource => is_mirror,
        ApiKey::GetTelemetrySubscriptions | ApiKey::PushTelemetry => has_telemetry,
        _ => true,
    });
    match validated {
        Ok(()) => ApiVersionsResponse {
            api_keys: apis.copied().map(advertised_versions).collect(),
            ..advertised_features(level, epoch)
        },
        Err(error) => ApiVersionsResponse {
            error_code: error.into(),
            ..Default::default()
        },
    }
}

/// Checks the client's software names, and that it has reached the broker that it expects (KIP-1242).
fn validate(context: &Context, request: &Request<ApiVersionsRequest>) -> Result<(), KafkaError> {
    let body = &request.body;
    check_request(body, request.version)?;
    if let Some(cluster_id) = &body.cluster_id
        && (*cluster_id != context.ops.metadata.cluster_id().to_string()
            || body.node_id != wire_broker_id(context.ops.metadata.broker_id()))
    {
        return Err(KafkaError::RebootstrapRequired);
    }
    Ok(())
}

/// Responds to a version that this broker does not support.
pub(super) fn unsupported_version_response(correlation_id: i32) -> Response {
    Response::new(unsupported_version_frame(correlation_id), None)
}

/// Returns the versions to advertise for an API. As in Kafka, Produce is advertised from version 0
/// although versions below 3 are rejected, because librdkafka otherwise does not compress records
/// (KAFKA-18659).
fn advertised_versions(api: &Api) -> ApiVersion {
    ApiVersion {
        api_key: api.key.code(),
        min_version: match api.key {
            ApiKey::Produce => 0,
            _ => *api.versions.start(),
        },
        max_version: *api.versions.end(),
    }
}
