//! Replays configuration, feature and producer id records.

use trimaran_types::{BrokerId, TopicName};

use super::InvalidRecord;
use crate::MetadataVersion;
use crate::image::{ConfigResource, MetadataImage, ProducerIdBlockOwner, ProducerIdsImage};
use crate::record::{ChangeOrigin, Config, ConfigResourceType, FeatureLevel, ProducerIds};

/// Maximum number of characters of an unknown resource name to include in an error.
const UNKNOWN_NAME_CHARACTERS_MAX: usize = 64;

pub(super) fn configure(image: &mut MetadataImage, record: &Config) -> Result<(), InvalidRecord> {
    let resource = resource(image, record).ok_or_else(|| InvalidRecord::UnknownConfigResource {
        name: record
            .resource_name
            .chars()
            .take(UNKNOWN_NAME_CHARACTERS_MAX)
            .collect(),
    })?;
    image
        .configs
        .set(&resource, &record.name, record.value.as_deref());
    Ok(())
}

/// Resolves the resource that `record` configures. A topic must exist, but a broker may be
/// configured before it registers, and a group before it is created.
fn resource(image: &MetadataImage, record: &Config) -> Option<ConfigResource> {
    match record.resource_type {
        ConfigResourceType::Topic => {
            let name = TopicName::new(&record.resource_name).ok()?;
            image
                .topics
                .by_name(&name)
                .map(|topic| ConfigResource::Topic(topic.name.clone()))
        }
        ConfigResourceType::Broker if record.resource_name.is_empty() => {
            Some(ConfigResource::Cluster)
        }
        ConfigResourceType::Broker => record
            .resource_name
            .parse()
            .ok()
            .map(|id| ConfigResource::Broker(BrokerId(id))),
        ConfigResourceType::Group if record.resource_name.is_empty() => None,
        ConfigResourceType::Group => Some(ConfigResource::Group(record.resource_name.clone())),
        ConfigResourceType::ClientMetrics if record.resource_name.is_empty() => None,
        ConfigResourceType::ClientMetrics => {
            Some(ConfigResource::ClientMetrics(record.resource_name.clone()))
        }
    }
}

pub(super) fn set_feature_level(
    image: &mut MetadataImage,
    record: &FeatureLevel,
    origin: ChangeOrigin,
) {
    let previous_level = image.metadata_version();
    image.features.replay(record, origin);
    super::replica_history::on_level_change(image, previous_level);
    image.schemas.set_metadata_version(image.metadata_version());
    if image.metadata_version() < MetadataVersion::V12 {
        image.configs.merge_file_defaults();
        super::topics::store_kafka_min_isr(image);
    }
    if image.metadata_version() < MetadataVersion::V11 {
        super::topics::clear_deletion_marks(image);
    }
    if image.metadata_version() < MetadataVersion::V8 {
        image.log_directories.clear();
        super::topics::clear_deferred_markers(image);
    }
}

pub(super) fn allocate_producer_ids(
    image: &mut MetadataImage,
    record: &ProducerIds,
) -> Result<(), InvalidRecord> {
    let (requested, next) = (record.next_producer_id, image.producer_ids.next_producer_id);
    if requested < next {
        return Err(InvalidRecord::ProducerIdsReused { requested, next });
    }
    image.producer_ids = ProducerIdsImage {
        last_block: Some(ProducerIdBlockOwner {
            broker_id: record.broker_id,
            broker_epoch: record.broker_epoch,
        }),
        next_producer_id: requested,
    };
    Ok(())
}
