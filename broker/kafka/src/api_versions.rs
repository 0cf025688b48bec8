//! `ApiVersions` (18): lists the API keys and versions that this broker supports. Clients send it
//! first.

use trimaran_kafka_wire::connection::api_versions::{
    ApiVersion, ApiVersionsRequest, ApiVersionsResponse,
};
use trimaran_kafka_wire::{ApiKey, ResponseHeader, encode_response};
use trimaran_types::KafkaError;

use super::apis::{APIS, Api, find_api};
use super::cluster::advertised_features;
use super::fields::wire_broker_id;
use super::response::Response;
use super::{Context, Request};

/// The first version in which the client names its software (KIP-511).
const SOFTWARE_NAME_FROM: i16 = 3;
/// The node id of a client that does not know which broker it has connected to.
const NO_NODE: i32 = -1;

pub(super) async fn handle(
    context: &Context,
    request: Request<ApiVersionsRequest>,
) -> ApiVersionsResponse {
    match validate(context, &request) {
        Ok(()) => ApiVersionsResponse {
            api_keys: APIS.iter().copied().map(advertised_versions).collect(),
            ..advertised_features(&context.ops)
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
    let has_valid_software = request.version < SOFTWARE_NAME_FROM
        || (is_valid_software_name(&body.client_software_name)
            && is_valid_software_name(&body.client_software_version));
    if !has_valid_software || body.cluster_id.is_some() != (body.node_id != NO_NODE) {
        return Err(KafkaError::InvalidRequest);
    }
    if let Some(cluster_id) = &body.cluster_id
        && (*cluster_id != context.ops.metadata.cluster_id().to_string()
            || body.node_id != wire_broker_id(context.ops.metadata.broker_id()))
    {
        return Err(KafkaError::RebootstrapRequired);
    }
    Ok(())
}

fn is_valid_software_name(text: &str) -> bool {
    let is_alphanumeric = |c: char| c.is_ascii_alphanumeric();
    text.starts_with(is_alphanumeric)
        && text.ends_with(is_alphanumeric)
        && (text.chars()).all(|c| is_alphanumeric(c) || c == '-' || c == '.')
}

/// Responds to an unsupported version in the format of version 0, with the versions that the client may retry with
/// (KIP-511).
pub(super) fn unsupported_version_response(correlation_id: i32) -> Response {
    let header = ResponseHeader {
        api_key: ApiKey::ApiVersions,
        api_version: 0,
        correlation_id,
    };
    let own_api = find_api(ApiKey::ApiVersions.code());
    let response = ApiVersionsResponse {
        error_code: KafkaError::UnsupportedVersion.into(),
        api_keys: own_api.into_iter().map(advertised_versions).collect(),
        ..Default::default()
    };
    Response::new(
        encode_response::<ApiVersionsRequest>(header, &response),
        None,
    )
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
