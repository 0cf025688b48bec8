//! LZ4's high-compression mode, for topics with a `compression.lz4.level` other than the default.
//!
//! The frame has the same layout as the fast compressor's, so the same decoder reads it.

use std::io::{self, Write as _};

use lz4::liblz4::BlockChecksum;
use lz4::{BlockMode, BlockSize, ContentChecksum, EncoderBuilder};

/// The library selects its fast compressor below this level.
const HIGH_LEVEL_MIN: u32 = 2;

/// Compresses `plain` to one frame of independent 64 KiB blocks.
pub(super) fn compress(plain: &[u8], level: u32) -> io::Result<Vec<u8>> {
    let mut encoder = EncoderBuilder::new()
        .block_size(BlockSize::Max64KB)
        .block_mode(BlockMode::Independent)
        .block_checksum(BlockChecksum::NoBlockChecksum)
        .checksum(ContentChecksum::NoChecksum)
        .level(level.max(HIGH_LEVEL_MIN))
        .build(Vec::with_capacity(plain.len() / 2))?;
    encoder.write_all(plain)?;
    let (frame, result) = encoder.finish();
    result.map(|()| frame)
}

#[cfg(test)]
mod tests {
    use trimaran_types::Timestamp;

    use crate::{BatchBuilder, DecompressLimits, TimestampType, TopicCompression, decompress};

    #[test]
    fn a_high_level_gives_a_smaller_batch_with_the_same_records() {
        let mut builder = BatchBuilder::new(TimestampType::CreateTime);
        for number in 0..5_000_u64 {
            let value = format!(
                "order {} of customer {}",
                number * number % 977,
                number % 31
            );
            let pushed = builder.push(Timestamp(1), None, Some(value.as_bytes()), &[]);
            pushed.unwrap();
        }
        let (plain, limits) = (builder.build().unwrap(), DecompressLimits::default());
        let compressed_bytes = |level| {
            let lz4: TopicCompression = "lz4".parse().unwrap();
            let batch = lz4
                .with_lz4_level(level)
                .apply(plain.clone(), &limits)
                .unwrap();
            let restored = decompress(&batch, &limits).unwrap().to_batch().unwrap();
            assert_eq!(restored.bytes(), plain.bytes(), "level {level:?}");
            batch.bytes().len()
        };
        assert_eq!(compressed_bytes(Some(9)), compressed_bytes(None));
        assert!(compressed_bytes(Some(17)) < compressed_bytes(Some(1)));
        assert!(compressed_bytes(Some(12)) < compressed_bytes(None));
    }
}
