//! The size limits of a produce request, which follow the topic's `max.message.bytes`.

use trimaran_data_plane::partition;
use trimaran_metadata::{MetadataImage, MetadataVersion};
use trimaran_types::TopicName;
use trimaran_types::limits::{BATCH_BYTES_DEFAULT, BATCH_BYTES_MAX, REQUEST_BODY_BYTES_MAX};

/// Room for the JSON around a record.
const ENVELOPE_BYTES: usize = 512 * 1024;

/// The largest batch that every broker of the cluster can read. A broker of `metadata.version` 2 would treat a batch
/// above the default size as corruption.
pub(crate) fn cluster_batch_bytes_max(image: &MetadataImage) -> usize {
    if image.metadata_version() >= MetadataVersion::V3 {
        BATCH_BYTES_MAX
    } else {
        BATCH_BYTES_DEFAULT
    }
}

/// The largest batch that the broker may build for a topic.
pub(super) fn batch_bytes_max(image: &MetadataImage, topic: &TopicName) -> usize {
    partition::batch_bytes_max(image, topic).min(cluster_batch_bytes_max(image))
}

/// The largest body of an HTTP produce request, and the largest JSON text of one streamed record. It leaves room for
/// the topic's largest record in base64.
pub(crate) fn produce_body_bytes_max(image: &MetadataImage, topic: &TopicName) -> usize {
    let batch_bytes = batch_bytes_max(image, topic);
    (batch_bytes + batch_bytes / 2 + ENVELOPE_BYTES).max(REQUEST_BODY_BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peer::routing::fake::image_with;

    #[test]
    fn large_batches_wait_for_the_metadata_version() {
        const MIB: usize = 1024 * 1024;
        let topic = TopicName::new("t").unwrap();
        let limits = |setting: usize, version: MetadataVersion| {
            let setting = setting.to_string();
            let image = image_with("t", &[Some(1)], &[("max.message.bytes", &setting)]);
            let image = image.replay_pending(&[version.record().into()]).unwrap();
            (
                batch_bytes_max(&image, &topic),
                produce_body_bytes_max(&image, &topic),
            )
        };
        let (old, new) = (MetadataVersion::V2, MetadataVersion::V3);
        assert_eq!(limits(1_000, new), (1_000, 8 * MIB));
        assert_eq!(limits(101 * MIB, old), (9 * MIB, 14 * MIB));
        assert_eq!(limits(101 * MIB, new), (101 * MIB, 152 * MIB));
        assert_eq!(limits(1_000 * MIB, new).0, 128 * MIB);
    }
}
