//! `ApiVersions` (18): the parts that do not depend on which APIs a node serves.

use trimaran_kafka_wire::connection::api_versions::{
    ApiVersion, ApiVersionsRequest, ApiVersionsResponse,
};
use trimaran_kafka_wire::{ApiKey, Frame, ResponseHeader, encode_response};
use trimaran_types::KafkaError;

/// The first version in which the client names its software (KIP-511).
const SOFTWARE_NAME_FROM: i16 = 3;
/// The node id of a client that does not know which node it has connected to.
const NO_NODE: i32 = -1;

/// Checks the client's software names, and that it names both a cluster and a node, or neither.
///
/// # Errors
/// Returns `INVALID_REQUEST`.
pub fn check_request(request: &ApiVersionsRequest, version: i16) -> Result<(), KafkaError> {
    let has_valid_software = version < SOFTWARE_NAME_FROM
        || (is_valid_software_name(&request.client_software_name)
            && is_valid_software_name(&request.client_software_version));
    if !has_valid_software || request.cluster_id.is_some() != (request.node_id != NO_NODE) {
        return Err(KafkaError::InvalidRequest);
    }
    Ok(())
}

fn is_valid_software_name(text: &str) -> bool {
    let is_alphanumeric = |c: char| c.is_ascii_alphanumeric();
    text.starts_with(is_alphanumeric)
        && text.ends_with(is_alphanumeric)
        && (text.chars()).all(|c| is_alphanumeric(c) || c == '-' || c == '.')
}

/// Returns the entry of an API that is served in all its declared versions.
pub fn all_versions(api: ApiKey) -> ApiVersion {
    ApiVersion {
        api_key: api.code(),
        min_version: *api.versions().start(),
        max_version: *api.versions().end(),
    }
}

/// Responds to an unsupported version in the format of version 0, with the versions that the client
/// may retry with (KIP-511).
pub fn unsupported_version_frame(correlation_id: i32) -> Frame {
    let header = ResponseHeader {
        api_key: ApiKey::ApiVersions,
        api_version: 0,
        correlation_id,
    };
    let response = ApiVersionsResponse {
        error_code: KafkaError::UnsupportedVersion.into(),
        api_keys: vec![all_versions(ApiKey::ApiVersions)],
        ..Default::default()
    };
    encode_response::<ApiVersionsRequest>(header, &response)
}
