//! `ApiVersions` (18): lists the API keys and versions that this broker supports. Clients send it
//! first.

use std::ops::RangeInclusive;

use trimaran_types::KafkaError;

use super::apis::{API_VERSIONS, APIS, Api, PRODUCE, find_api};
use super::features::write_feature_tags;
use super::request::RequestHeader;
use super::wire::Response;
use super::{Context, DecodeError, HandlerResult, Reader, Request, Writer};

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    if request.read(has_valid_software_names)? {
        write_response(reply, None, request.version, APIS);
        write_feature_tags(reply, &context.service.image());
    } else {
        write_response(
            reply,
            Some(KafkaError::InvalidRequest),
            request.version,
            &[],
        );
        reply.tags();
    }
    Ok(())
}

/// Reads and validates the name and version of the client's software (KIP-511).
fn has_valid_software_names(body: &mut Reader, version: i16) -> Result<bool, DecodeError> {
    if version < 3 {
        return Ok(true);
    }
    let is_valid = |text: &String| {
        let is_alphanumeric = |c: char| c.is_ascii_alphanumeric();
        text.starts_with(is_alphanumeric)
            && text.ends_with(is_alphanumeric)
            && (text.chars()).all(|c| is_alphanumeric(c) || c == '-' || c == '.')
    };
    Ok([body.string()?, body.string()?].iter().all(is_valid))
}

/// Responds to an unsupported version in the format of version 0, with the versions that the client may retry with
/// (KIP-511).
pub(super) fn unsupported_version_response(header: &RequestHeader) -> Response {
    let mut reply = Writer::response(header.correlation_id, false, false);
    let own = find_api(API_VERSIONS).map_or(&[][..], std::slice::from_ref);
    write_response(&mut reply, Some(KafkaError::UnsupportedVersion), 0, own);
    reply.finish()
}

fn write_response(reply: &mut Writer, error: Option<KafkaError>, version: i16, apis: &[Api]) {
    reply.i16(error.map_or(0, KafkaError::code));
    reply.structs(apis, |reply, api| {
        let versions = advertised_versions(api);
        reply.i16(api.key);
        reply.i16(*versions.start());
        reply.i16(*versions.end());
    });
    if version >= 1 {
        // Throttle time.
        reply.i32(0);
    }
}

/// Returns the versions to advertise for an API. As in Kafka, Produce is advertised from version 0
/// although versions below 3 are rejected, because librdkafka otherwise does not compress records
/// (KAFKA-18659).
fn advertised_versions(api: &Api) -> RangeInclusive<i16> {
    let min_version = if api.key == PRODUCE {
        0
    } else {
        *api.versions.start()
    };
    min_version..=*api.versions.end()
}
