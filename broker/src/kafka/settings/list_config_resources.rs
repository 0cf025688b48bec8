//! `ListConfigResources` (74): the topics and the live brokers. Groups, loggers and client metrics have no
//! settings of their own here, so their lists are empty.

use trimaran_metadata::MetadataImage;
use trimaran_types::KafkaError;

use super::config_resource::{BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC};
use crate::kafka::{Context, HandlerResult, Reader, Request, Writer};

/// The first version that lists more than client metrics.
const ALL_TYPES_FROM: i16 = 1;
const KNOWN_TYPES: [i8; 5] = [TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP];

pub(super) async fn handle(
    context: &Context,
    mut request: Request,
    reply: &mut Writer,
) -> HandlerResult {
    let (version, body) = (request.version, &mut request.body);
    let (mut resources, mut error_code) = (Vec::new(), 0);
    if version >= ALL_TYPES_FROM {
        // An empty list selects every type.
        let types = body.array(Reader::i8)?;
        if types.iter().all(|kind| KNOWN_TYPES.contains(kind)) {
            resources = all_resources(&context.ops.image());
            resources.retain(|(kind, _)| types.is_empty() || types.contains(kind));
        } else {
            error_code = KafkaError::UnsupportedVersion.code();
        }
    }
    body.tags()?;
    reply.i32(0);
    reply.i16(error_code);
    reply.structs(&resources, |reply, (kind, name)| {
        reply.string(name);
        // Version 0 has no such field, but its list is always empty.
        reply.i8(*kind);
    });
    reply.tags();
    Ok(())
}

fn all_resources(image: &MetadataImage) -> Vec<(i8, String)> {
    let topics = image.topics.iter().map(|it| (TOPIC, it.name.to_string()));
    let brokers = image.brokers.iter().filter(|broker| !broker.fenced);
    let brokers = brokers.map(|it| (BROKER, it.broker_id.to_string()));
    topics.chain(brokers).collect()
}
