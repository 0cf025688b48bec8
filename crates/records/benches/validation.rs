//! The cost of validating produced batches: `cargo bench -p trimaran-records --bench validation`.
//!
//! Prints CPU-seconds per GB for each codec and batch size, checksum included. The benchmark runs on one thread and
//! reports its fastest round, which is the one that other processes disturbed least.

#![expect(clippy::disallowed_methods, reason = "a benchmark reads the clock")]

use std::hint::black_box;
use std::time::Instant;

use trimaran_records::{
    BatchBuilder, Codec, DecompressLimits, ProducedBatch, RecordBatch, RecordRules,
    TimestampBounds, TimestampType, compress,
};
use trimaran_types::Timestamp;

const ROUNDS: usize = 25;
/// Uncompressed bytes that one round validates.
const ROUND_BYTES: usize = 8 * 1024 * 1024;
const NOW: Timestamp = Timestamp(1_700_000_000_000);

/// Batches of JSON events of about 150 bytes. All batches differ, so branch prediction cannot learn them.
fn json_batches(batch_bytes: usize) -> Vec<RecordBatch> {
    let mut random = 88_172_645_463_325_252_u64;
    let mut next_batch = || {
        let mut builder = BatchBuilder::with_bytes_max(TimestampType::CreateTime, batch_bytes);
        loop {
            random ^= random << 13;
            random ^= random >> 7;
            random ^= random << 17;
            let key = format!("u-{:x}", random % 50_000);
            let value = format!(
                "{{\"user\":\"{key}\",\"action\":\"page_view\",\"path\":\"/items/{}\",\
                 \"amount\":{}.{:02},\"session\":\"{random:016x}\",\"region\":\"eu-central-1\"}}",
                random % 977,
                random % 1_000,
                random % 100,
            );
            let pushed = builder.push(NOW, Some(key.as_bytes()), Some(value.as_bytes()), &[]);
            if pushed.is_err() {
                return builder.build().expect("a batch holds several records");
            }
        }
    };
    (0..ROUND_BYTES / batch_bytes)
        .map(|_| next_batch())
        .collect()
}

fn seconds_to_validate(batches: &[RecordBatch]) -> f64 {
    let rules = RecordRules {
        timestamp_bounds: TimestampBounds::default(),
        ..RecordRules::PERMISSIVE
    };
    let round = |_| {
        let start = Instant::now();
        for batch in batches {
            let produced = ProducedBatch::new(batch.bytes().clone()).expect("one batch");
            black_box(produced.validation_effort());
            black_box(produced.validate(black_box(&rules), NOW)).expect("a valid batch");
        }
        start.elapsed().as_secs_f64()
    };
    (0..ROUNDS).map(round).fold(f64::INFINITY, f64::min)
}

fn gigabytes(batches: &[RecordBatch]) -> f64 {
    let bytes: usize = batches.iter().map(|batch| batch.bytes().len()).sum();
    bytes as f64 / 1e9
}

fn main() {
    println!(
        "{:<8} {:>9} {:>6} {:>22} {:>22}",
        "codec", "batch KiB", "ratio", "CPU-s/GB uncompressed", "CPU-s/GB on the wire"
    );
    for batch_bytes in [16 * 1024, 1024 * 1024] {
        let plain = json_batches(batch_bytes);
        for (name, codec) in [
            ("none", None),
            ("gzip", Some(Codec::Gzip { level: 6 })),
            ("snappy", Some(Codec::Snappy)),
            ("lz4", Some(Codec::Lz4)),
            ("zstd", Some(Codec::Zstd { level: 3 })),
        ] {
            let encode = |batch: &RecordBatch| match codec {
                Some(codec) => compress(batch, codec, &DecompressLimits::default()),
                None => Ok(batch.clone()),
            };
            let batches: Result<Vec<_>, _> = plain.iter().map(encode).collect();
            let batches = batches.expect("the records compress");
            let seconds = seconds_to_validate(&batches);
            println!(
                "{name:<8} {:>9} {:>6.2} {:>22.3} {:>22.3}",
                batch_bytes / 1024,
                gigabytes(&plain) / gigabytes(&batches),
                seconds / gigabytes(&plain),
                seconds / gigabytes(&batches),
            );
        }
    }
}
