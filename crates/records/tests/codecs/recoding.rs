//! Tests the conversion of a batch to the codec that its topic requires.

use trimaran_records::{
    BatchBuilder, Compression, DecompressLimits, RecordBatch, TimestampType, TopicCompression,
    compress, decompress,
};
use trimaran_types::Timestamp;

use crate::{CODECS, batch_at, in_every_codec};

#[test]
fn decompression_bomb_and_malformed_block_are_rejected() {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    builder
        .push(Timestamp(1), None, Some(&vec![0; 500_000]), &[])
        .unwrap();
    let zeros = builder.build().unwrap();
    let limits = DecompressLimits { bytes_max: 1_000 };
    let plain = TopicCompression::Uncompressed;
    for codec in CODECS {
        let bomb = compress(&zeros, codec, &DecompressLimits::default()).unwrap();
        let error = plain.apply(bomb.clone(), &limits).unwrap_err();
        assert!(error.to_string().contains("decompress to"), "{error}");
        let garbage = RecordBatch::assemble(bomb.header(), b"garbage").unwrap();
        let error = plain.apply(garbage, &limits).unwrap_err();
        assert!(error.to_string().contains("are not valid"), "{error}");
    }
}

#[test]
fn recompression_changes_the_codec_and_preserves_records() {
    let value = "many words ".repeat(60);
    let plain = batch_at(&[(1, &value), (2, &value)]);
    let limits = DecompressLimits::default();
    let target_names = ["uncompressed", "gzip", "snappy", "lz4", "zstd"];
    for sent in in_every_codec(&plain) {
        for name in target_names {
            let target: TopicCompression = name.parse().unwrap();
            let stored = target.apply(sent.clone(), &limits).unwrap();
            let compression = stored.header().attributes.compression();
            let expected = if name == "uncompressed" {
                Compression::None.name()
            } else {
                name
            };
            assert_eq!(compression.name(), expected);
            let records = decompress(&stored, &limits).unwrap();
            assert_eq!(records.bytes(), &plain.record_bytes());
        }
    }
}
