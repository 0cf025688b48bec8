//! `compression.type`: what was built from JSON is compressed once, here, before it is sent.
//!
//! Leaders and followers keep the bytes as they get them.

use trimaran_data_plane::codec_work::CodecWork;
use trimaran_metadata::MetadataImage;
use trimaran_records::{
    CompressError, DecompressError, DecompressLimits, RecordBatch, TopicCompression,
    decompression_effort,
};
use trimaran_types::{KafkaError, TopicName};

use crate::routing::RoutingError;

/// How a topic wants its batches. The controllers have checked every value; one that still cannot
/// be used counts as not set.
pub fn topic_compression(image: &MetadataImage, topic: &TopicName) -> TopicCompression {
    let set = |key| image.effective_config(topic, key).map(str::trim);
    let wanted: Option<TopicCompression> =
        set("compression.type").and_then(|name| name.parse().ok());
    let wanted = wanted.unwrap_or_default();
    if !matches!(wanted, TopicCompression::Codec(_)) {
        return wanted;
    }
    // -1 asks for the default, too.
    let gzip = set("compression.gzip.level").and_then(|level| level.parse().ok());
    let zstd = set("compression.zstd.level").and_then(|level| level.parse().ok());
    let lz4 = set("compression.lz4.level").and_then(|level| level.parse().ok());
    wanted.with_levels(gzip, zstd).with_lz4_level(lz4)
}

/// The batches as the topic wants them.
///
/// # Errors
/// They were compressed by their producer and cannot be read, or the codec failed; nothing was written.
pub(crate) async fn compress(
    codecs: &CodecWork,
    compression: TopicCompression,
    batches: Vec<RecordBatch>,
) -> Result<Vec<RecordBatch>, RoutingError> {
    let unsuited: usize = batches
        .iter()
        .filter(|batch| !compression.suits(batch))
        .map(|batch| decompression_effort(batch.header(), batch.bytes()).max(batch.bytes().len()))
        .fold(0, usize::saturating_add);
    if unsuited == 0 {
        return Ok(batches);
    }
    let work = move || -> Result<Vec<RecordBatch>, CompressError> {
        let limits = DecompressLimits::default();
        let apply = |batch| compression.apply(batch, &limits);
        batches.into_iter().map(apply).collect()
    };
    let done = codecs.run(unsuited, work).await;
    let done = done.map_err(|error| RoutingError::NotCompressed {
        error: KafkaError::UnknownServerError,
        cause: error.to_string(),
    })?;
    done.map_err(|error| RoutingError::NotCompressed {
        error: kafka_error(&error),
        cause: error.to_string(),
    })
}

/// Of what a producer has compressed it hears that the batch is damaged, or too large: some then send it in
/// parts.
const fn kafka_error(error: &CompressError) -> KafkaError {
    match error {
        CompressError::Unreadable(DecompressError::Malformed { .. }) => KafkaError::CorruptMessage,
        CompressError::Unreadable(DecompressError::TooLarge { .. }) | CompressError::Unfit(_) => {
            KafkaError::MessageTooLarge
        }
        CompressError::Failed { .. } => KafkaError::UnknownServerError,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::routing::fake::image_with;
    use trimaran_records::{BatchBuilder, BatchHeader, Codec, Compression, TimestampType};
    use trimaran_types::Timestamp;

    #[test]
    fn the_topic_s_settings_name_the_codec_and_its_level() {
        let of = |configs: &[(&str, &str)]| {
            let image = image_with("t", &[Some(1)], configs);
            topic_compression(&image, &TopicName::new("t").unwrap())
        };
        let gzip = |level| TopicCompression::Codec(Codec::Gzip { level });
        assert_eq!(of(&[]), TopicCompression::Producer);
        assert_eq!(
            of(&[("compression.type", "uncompressed")]),
            TopicCompression::Uncompressed
        );
        assert_eq!(of(&[("compression.type", "gzip")]), gzip(6));
        for (level, expected) in [("9", 9), ("-1", 6)] {
            let configs = [
                ("compression.type", "gzip"),
                ("compression.gzip.level", level),
                ("compression.zstd.level", "1"),
            ];
            assert_eq!(of(&configs), gzip(expected));
        }
        let lz4 = [("compression.type", "lz4"), ("compression.lz4.level", "12")];
        let high = TopicCompression::Codec(Codec::Lz4High { level: 12 });
        assert_eq!(of(&lz4), high);
        let zstd = [
            ("compression.type", "zstd"),
            ("compression.zstd.level", "-5"),
        ];
        assert_eq!(
            of(&zstd),
            TopicCompression::Codec(Codec::Zstd { level: -5 })
        );
    }

    #[tokio::test]
    async fn who_sends_what_cannot_be_read_is_told_so() {
        let mut builder = BatchBuilder::new(TimestampType::CreateTime);
        builder.push(Timestamp(1), None, Some(b"v"), &[]).unwrap();
        let plain = builder.build().unwrap();
        let attributes = plain.header().attributes;
        let header = BatchHeader {
            attributes: attributes.with_compression(Compression::Gzip),
            ..*plain.header()
        };
        let damaged = RecordBatch::assemble(&header, b"no gzip").unwrap();
        let zstd = "zstd".parse().unwrap();
        let refused = compress(&CodecWork::default(), zstd, vec![damaged]).await;
        let error = refused.unwrap_err().kafka_error();
        assert_eq!(error, KafkaError::CorruptMessage);
    }
}
