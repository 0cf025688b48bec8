//! Applies the topic's `compression.type` to batches once, before they are sent to the leader.
//!
//! Leaders and followers store the bytes unchanged.

use trimaran_broker_cluster::peer::routing::RoutingError;
use trimaran_data_plane::codec_work::CodecWork;
use trimaran_metadata::MetadataImage;
use trimaran_records::{
    CompressError, DecompressError, DecompressLimits, RecordBatch, TopicCompression,
    decompression_effort,
};
use trimaran_types::{KafkaError, TopicName};

/// Returns the topic's compression settings. The controllers validate every value; one that still
/// fails to parse is treated as unset.
pub(super) fn topic_compression(image: &MetadataImage, topic: &TopicName) -> TopicCompression {
    let setting = |key| image.effective_config(topic, key).map(str::trim);
    let compression: Option<TopicCompression> =
        setting("compression.type").and_then(|name| name.parse().ok());
    let compression = compression.unwrap_or_default();
    if !matches!(compression, TopicCompression::Codec(_)) {
        return compression;
    }
    // -1 also selects the default level.
    let gzip = setting("compression.gzip.level").and_then(|level| level.parse().ok());
    let zstd = setting("compression.zstd.level").and_then(|level| level.parse().ok());
    let lz4 = setting("compression.lz4.level").and_then(|level| level.parse().ok());
    compression.with_levels(gzip, zstd).with_lz4_level(lz4)
}

/// Compresses or recompresses the batches to match the topic's settings.
///
/// # Errors
/// Fails if a batch that the producer compressed is unreadable, or if the codec fails. No records
/// have been written at that point.
pub(super) async fn compress(
    codecs: &CodecWork,
    compression: TopicCompression,
    batches: Vec<RecordBatch>,
) -> Result<Vec<RecordBatch>, RoutingError> {
    let bytes_to_convert: usize = batches
        .iter()
        .filter(|batch| !compression.is_satisfied_by(batch))
        .map(|batch| decompression_effort(batch.header(), batch.bytes()).max(batch.bytes().len()))
        .fold(0, usize::saturating_add);
    if bytes_to_convert == 0 {
        return Ok(batches);
    }
    let work = move || -> Result<Vec<RecordBatch>, CompressError> {
        let limits = DecompressLimits::default();
        let apply = |batch| compression.apply(batch, &limits);
        batches.into_iter().map(apply).collect()
    };
    let result = codecs.run(bytes_to_convert, work).await;
    let result = result.map_err(|error| RoutingError::CompressionFailed {
        error: KafkaError::UnknownServerError,
        cause: error.to_string(),
    })?;
    result.map_err(|error| RoutingError::CompressionFailed {
        error: kafka_error(&error),
        cause: error.to_string(),
    })
}

/// Maps a compression error to a Kafka error. Oversized batches yield `MESSAGE_TOO_LARGE`, on which
/// some producers split the batch and retry.
const fn kafka_error(error: &CompressError) -> KafkaError {
    match error {
        CompressError::Unreadable(DecompressError::Malformed { .. }) => KafkaError::CorruptMessage,
        CompressError::Unreadable(DecompressError::TooLarge { .. })
        | CompressError::InvalidBatch(_) => KafkaError::MessageTooLarge,
        CompressError::Failed { .. } => KafkaError::UnknownServerError,
    }
}

#[cfg(test)]
mod tests {
    use trimaran_records::{BatchBuilder, BatchHeader, Codec, Compression, TimestampType};
    use trimaran_test_replicas::image_with;
    use trimaran_types::Timestamp;

    use super::*;

    #[test]
    fn topic_settings_select_codec_and_level() {
        let compression_for = |configs: &[(&str, &str)]| {
            let image = image_with("t", &[Some(1)], configs);
            topic_compression(&image, &TopicName::new("t").unwrap())
        };
        let gzip = |level| TopicCompression::Codec(Codec::Gzip { level });
        assert_eq!(compression_for(&[]), TopicCompression::Producer);
        assert_eq!(
            compression_for(&[("compression.type", "uncompressed")]),
            TopicCompression::Uncompressed
        );
        assert_eq!(compression_for(&[("compression.type", "gzip")]), gzip(6));
        for (level, expected) in [("9", 9), ("-1", 6)] {
            let configs = [
                ("compression.type", "gzip"),
                ("compression.gzip.level", level),
                ("compression.zstd.level", "1"),
            ];
            assert_eq!(compression_for(&configs), gzip(expected));
        }
        let lz4 = [("compression.type", "lz4"), ("compression.lz4.level", "12")];
        let high = TopicCompression::Codec(Codec::Lz4High { level: 12 });
        assert_eq!(compression_for(&lz4), high);
        let zstd = [
            ("compression.type", "zstd"),
            ("compression.zstd.level", "-5"),
        ];
        assert_eq!(
            compression_for(&zstd),
            TopicCompression::Codec(Codec::Zstd { level: -5 })
        );
    }

    #[tokio::test]
    async fn undecodable_batch_is_reported_as_corrupt() {
        let mut builder = BatchBuilder::new(TimestampType::CreateTime);
        builder.push(Timestamp(1), None, Some(b"v"), &[]).unwrap();
        let plain = builder.build().unwrap();
        let attributes = plain.header().attributes;
        let header = BatchHeader {
            attributes: attributes.with_compression(Compression::Gzip),
            ..*plain.header()
        };
        let corrupt = RecordBatch::assemble(&header, b"no gzip").unwrap();
        let zstd = "zstd".parse().unwrap();
        let result = compress(&CodecWork::default(), zstd, vec![corrupt]).await;
        let error = result.unwrap_err().kafka_error();
        assert_eq!(error, KafkaError::CorruptMessage);
    }
}
