//! Tests compatibility with batches from other implementations, and the validation of produced
//! batches.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod golden;
mod oracle;
mod recoding;
mod validation;

use trimaran_records::{
    BatchBuilder, Codec, DecompressLimits, RecordBatch, TimestampType, compress,
};
use trimaran_types::{Offset, Timestamp};

const CODECS: [Codec; 4] = [
    Codec::Gzip { level: 6 },
    Codec::Snappy,
    Codec::Lz4,
    Codec::Zstd { level: 3 },
];

/// Builds an uncompressed batch from timestamps and values. Every record has the key `k`.
fn batch_at(records: &[(i64, &str)]) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    for (timestamp, value) in records {
        builder
            .push(
                Timestamp(*timestamp),
                Some(b"k"),
                Some(value.as_bytes()),
                &[],
            )
            .unwrap();
    }
    builder.build().unwrap()
}

/// The batch uncompressed, followed by its form in each codec.
fn in_every_codec(plain: &RecordBatch) -> Vec<RecordBatch> {
    let limits = DecompressLimits::default();
    let packed = CODECS.map(|codec| compress(plain, codec, &limits).unwrap());
    [plain.clone()].into_iter().chain(packed).collect()
}

fn offset(number: usize) -> Offset {
    Offset(i64::try_from(number).unwrap())
}
