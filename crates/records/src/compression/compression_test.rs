//! Tests that every codec round-trips, and cheaply rejects corrupt blocks and decompression bombs.

use crate::{BatchBuilder, Compression, RecordBatch, TimestampType};
use bytes::Bytes;
use proptest::prelude::*;
use trimaran_types::limits::BATCH_BYTES_DEFAULT;
use trimaran_types::{LeaderEpoch, Offset, Timestamp};

use super::*;

const CODECS: [Codec; 4] = [
    Codec::Gzip { level: 6 },
    Codec::Snappy,
    Codec::Lz4,
    Codec::Zstd { level: 3 },
];

fn batch_of(values: &[Vec<u8>]) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    for (index, value) in values.iter().enumerate() {
        let timestamp = Timestamp(1_000 + i64::try_from(index).unwrap());
        let headers: &[(&str, Option<&[u8]>)] = &[("h", Some(b"v"))];
        builder
            .push(timestamp, Some(b"key"), Some(value), headers)
            .unwrap();
    }
    builder.build().unwrap()
}

/// Wraps a raw block in a batch and decompresses it.
fn decompress_block(
    codec: Codec,
    block: &[u8],
    limits: &DecompressLimits,
) -> Result<Bytes, DecompressError> {
    let plain = batch_of(&[vec![1]]);
    let mut header = *plain.header();
    header.attributes = header.attributes.with_compression(codec.compression());
    let batch = RecordBatch::assemble(&header, block).unwrap();
    decompress(&batch, limits).map(|plain| plain.bytes().clone())
}

fn is_malformed<T>(result: &Result<T, DecompressError>) -> bool {
    matches!(result, Err(DecompressError::Malformed { .. }))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn compression_round_trips(
        values in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..300), 1..40),
        repeated in 1..40_usize,
        base in 0..1_i64 << 40,
    ) {
        let values: Vec<Vec<u8>> = values.iter().map(|value| value.repeat(repeated)).collect();
        let plain = batch_of(&values).stamped(Offset(base), LeaderEpoch(3));
        let limits = DecompressLimits::default();
        for codec in CODECS {
            let compressed = compress(&plain, codec, &limits).unwrap();
            // Parse the batch again, as a reader would, to verify its checksum.
            let compressed = RecordBatch::parse(compressed.into_bytes()).unwrap();
            prop_assert_eq!(compressed.header().attributes.compression(), codec.compression());
            let decompressed = decompress(&compressed, &limits).unwrap();
            prop_assert_eq!(decompressed.bytes(), &plain.record_bytes());
            prop_assert!(decompressed.records().eq(plain.records().unwrap()));
            let uncompressed = decompressed.to_batch().unwrap();
            prop_assert_eq!(&uncompressed, &plain);
            // Recompress with every other codec.
            for other in CODECS {
                let recompressed = compress(&compressed, other, &limits).unwrap();
                let recompressed = decompress(&recompressed, &limits).unwrap();
                prop_assert_eq!(recompressed.bytes(), decompressed.bytes());
            }
        }
    }

    #[test]
    fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        for codec in CODECS {
            let _ = decompress_block(codec, &bytes, &DecompressLimits::default());
        }
    }
}

#[test]
fn truncated_block_or_trailing_bytes_are_malformed() {
    let limits = DecompressLimits::default();
    let plain: Vec<u8> = (0..90_000_u64).map(|n| (n * n % 251) as u8).collect();
    for codec in CODECS {
        let block = codec.compress_bytes(&plain).unwrap();
        let step = (block.len() / 400).max(1);
        for length in (0..block.len()).step_by(step) {
            let decompressed = decompress_block(codec, &block[..length], &limits);
            // A xerial frame has no total length, so a frame truncated between chunks is still
            // valid.
            let shorter = matches!(&decompressed, Ok(bytes) if bytes.len() < plain.len());
            let is_between_chunks = codec == Codec::Snappy && shorter;
            assert!(
                is_malformed(&decompressed) || is_between_chunks,
                "{codec:?} {length}"
            );
        }
        let longer = [&block[..], b"\0more"].concat();
        assert!(
            is_malformed(&decompress_block(codec, &longer, &limits)),
            "{codec:?}"
        );
    }
}

#[test]
fn bit_flips_never_panic_or_exceed_the_limit() {
    let limits = DecompressLimits { bytes_max: 10_000 };
    let plain: Vec<u8> = b"one two three four ".repeat(20);
    for codec in CODECS {
        let block = codec.compress_bytes(&plain).unwrap();
        for at in 0..block.len() {
            for bit in 0..8 {
                let mut damaged = block.clone();
                damaged[at] ^= 1 << bit;
                if let Ok(bytes) = decompress_block(codec, &damaged, &limits) {
                    assert!(bytes.len() <= 10_000);
                }
            }
        }
    }
}

#[test]
fn decompression_bomb_is_rejected_as_too_large() {
    let zeros = vec![0; 2_000_000];
    for codec in CODECS {
        let block = codec.compress_bytes(&zeros).unwrap();
        let compressed_bytes = block.len();
        let bytes_max = zeros.len() - 1;
        let expected = DecompressError::TooLarge {
            codec: codec.compression(),
            compressed_bytes,
            bytes_max,
        };
        let limits = DecompressLimits { bytes_max };
        assert_eq!(decompress_block(codec, &block, &limits), Err(expected));
        let decompressed = decompress_block(codec, &block, &DecompressLimits::default());
        assert_eq!(decompressed.unwrap().len(), zeros.len());
    }
}

#[test]
fn a_batch_of_the_default_size_limit_round_trips_through_every_codec() {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    let value = vec![b'x'; 1024 * 1024];
    while builder.push(Timestamp(1), None, Some(&value), &[]).is_ok() {}
    let batch = builder.build().unwrap();
    assert!(batch.bytes().len() > BATCH_BYTES_DEFAULT - 2 * value.len());
    let limits = DecompressLimits::default();
    for codec in CODECS {
        let compressed = compress(&batch, codec, &limits).unwrap();
        assert_eq!(
            decompress(&compressed, &limits).unwrap().bytes(),
            &batch.record_bytes()
        );
    }
}

#[test]
fn snappy_block_with_overstated_length_is_rejected_before_allocating() {
    // Each block declares 4 GiB - 1 or 5 MiB, but contains a single one-byte literal.
    for claim in [
        &[0xff, 0xff, 0xff, 0xff, 0x0f][..],
        &[0x80, 0x80, 0xc0, 0x02],
    ] {
        let block = [claim, &[0x00, b'x']].concat();
        let decompressed = decompress_block(Codec::Snappy, &block, &DecompressLimits::default());
        let Err(DecompressError::Malformed { codec, cause }) = decompressed else {
            panic!("{decompressed:?}");
        };
        assert_eq!(codec, Compression::Snappy);
        assert!(cause.starts_with("a block claims"), "{cause}");
    }
}

#[test]
fn lz4_frames_unsupported_by_kafka_are_rejected() {
    let limits = DecompressLimits::default();
    let frame = Codec::Lz4
        .compress_bytes(b"some bytes of a record")
        .unwrap();
    // Version 1, independent blocks, no checksums; blocks of 64 KiB: as Kafka writes it.
    assert_eq!(frame[4..6], [0x60, 0x40]);
    for (at, byte, cause) in [
        (0, 0x05, "magic"),
        (4, 0xa0, "version"),
        (4, 0x40, "depend"),
        (4, 0x61, "dictionary"),
        (5, 0x30, "block size"),
        (6, frame[6] ^ 1, "hecksum"),
    ] {
        let mut other = frame.clone();
        other[at] = byte;
        match decompress_block(Codec::Lz4, &other, &limits) {
            Err(DecompressError::Malformed { cause: actual, .. }) => {
                assert!(actual.contains(cause), "{actual}");
            }
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn topic_compression_recodes_only_when_needed() {
    let limits = DecompressLimits::default();
    let plain = batch_of(&[b"same again ".repeat(50)]);
    for codec in CODECS {
        let name = codec.compression().name();
        let topic_compression: TopicCompression = name.parse().unwrap();
        let compressed = topic_compression.apply(plain.clone(), &limits).unwrap();
        assert_eq!(
            compressed.header().attributes.compression(),
            codec.compression()
        );
        assert!(compressed.bytes().len() < plain.bytes().len());
        for untouched in [topic_compression, TopicCompression::Producer] {
            let same = untouched.apply(compressed.clone(), &limits).unwrap();
            assert_eq!(same.bytes(), compressed.bytes());
        }
        let back = TopicCompression::Uncompressed
            .apply(compressed, &limits)
            .unwrap();
        assert_eq!(back.bytes(), plain.bytes());
        // Compression would not shrink this batch, so it stays uncompressed.
        let noise = batch_of(&[vec![7]]);
        let result = topic_compression.apply(noise.clone(), &limits).unwrap();
        assert_eq!(result.bytes(), noise.bytes());
    }
    let error = "brotli".parse::<TopicCompression>().unwrap_err();
    assert!(
        error
            .to_string()
            .starts_with("compression.type is 'brotli'")
    );
}

#[test]
fn levels_change_the_size_and_are_bounded() {
    let text: Vec<u8> = (0..5_000_u64)
        .flat_map(|n| format!("{{\"id\":{n},\"v\":{}}}", n * n % 7919).into_bytes())
        .collect();
    let bytes = |codec: Codec| codec.compress_bytes(&text).unwrap().len();
    assert!(bytes(Codec::Gzip { level: 9 }) < bytes(Codec::Gzip { level: 1 }));
    assert!(bytes(Codec::Zstd { level: 19 }) < bytes(Codec::Zstd { level: 1 }));
    assert_eq!(
        bytes(Codec::Gzip { level: 99 }),
        bytes(Codec::Gzip { level: 9 })
    );
    let gzip: TopicCompression = "gzip".parse().unwrap();
    let zstd: TopicCompression = "zstd".parse().unwrap();
    assert_eq!(
        gzip.with_levels(Some(1), Some(7)),
        TopicCompression::Codec(Codec::Gzip { level: 1 })
    );
    assert_eq!(
        zstd.with_levels(Some(1), None),
        TopicCompression::Codec(Codec::Zstd { level: 3 })
    );
}
