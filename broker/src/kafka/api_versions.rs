//! `ApiVersions` (18): which keys this broker answers, in which versions. Every client begins with it.

use std::ops::RangeInclusive;

use trimaran_types::KafkaError;

use super::apis::{API_VERSIONS, APIS, Api, PRODUCE, api_of};
use super::features::write_tags;
use super::request::Head;
use super::wire::Response;
use super::{Answer, Context, Malformed, Reader, Request, Writer};

pub(super) async fn answer(context: &Context, mut request: Request, reply: &mut Writer) -> Answer {
    if request.read(has_valid_software_names)? {
        write(reply, None, request.version, APIS);
        write_tags(reply, &context.service.image());
    } else {
        write(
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
fn has_valid_software_names(body: &mut Reader, version: i16) -> Result<bool, Malformed> {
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
pub(super) fn of_too_new(head: &Head) -> Response {
    let mut reply = Writer::response(head.correlation_id, false, false);
    let own = api_of(API_VERSIONS).map_or(&[][..], std::slice::from_ref);
    write(&mut reply, Some(KafkaError::UnsupportedVersion), 0, own);
    reply.finish()
}

fn write(reply: &mut Writer, error: Option<KafkaError>, version: i16, apis: &[Api]) {
    reply.i16(error.map_or(0, KafkaError::code));
    reply.structs(apis, |reply, api| {
        let versions = offered(api);
        reply.i16(api.key);
        reply.i16(*versions.start());
        reply.i16(*versions.end());
    });
    if version >= 1 {
        // Throttle time.
        reply.i32(0);
    }
}

/// What a client is told. librdkafka sends compressed records only to brokers that list the first version
/// of Produce, as Kafka does, too, though it answers none below 3 (KAFKA-18659).
fn offered(api: &Api) -> RangeInclusive<i16> {
    let first = if api.key == PRODUCE {
        0
    } else {
        *api.versions.start()
    };
    first..=*api.versions.end()
}
