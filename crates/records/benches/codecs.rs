//! Measures the throughput of each codec: `cargo bench -p trimaran-records --bench codecs`.
//!
//! Reports MB/s of uncompressed records, also relative to a plain copy measured in the same run.
//! Each figure is the median over all rounds. Absolute numbers depend on the machine.

#![expect(clippy::disallowed_methods, reason = "a benchmark reads the clock")]

use std::hint::black_box;
use std::time::Instant;

use trimaran_records::{
    BatchBuilder, Codec, DecompressLimits, RecordBatch, TimestampType, compress, decompress,
};
use trimaran_types::Timestamp;

const ROUNDS: usize = 9;
const RECORDS: u64 = 1_000;

/// Builds a batch of typical JSON events, with fixed field names and varying values.
fn json_batch() -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    let mut random = 88_172_645_463_325_252_u64;
    for number in 0..RECORDS {
        random ^= random << 13;
        random ^= random >> 7;
        random ^= random << 17;
        let text = format!(
            "{{\"id\":{number},\"user\":\"u-{:x}\",\"action\":\"page_view\",\"path\":\"/items/{}\",\
             \"amount\":{}.{:02},\"session\":\"{random:016x}\",\"region\":\"eu-central-1\"}}",
            random % 50_000,
            random % 977,
            random % 1_000,
            random % 100,
        );
        builder
            .push(
                Timestamp(1_700_000_000_000),
                None,
                Some(text.as_bytes()),
                &[],
            )
            .expect("the record fits in the batch");
    }
    builder.build().expect("the batch is not empty")
}

/// Returns the duration of one call in seconds.
fn timed<T>(work: impl FnOnce() -> T) -> f64 {
    let start = Instant::now();
    black_box(work());
    start.elapsed().as_secs_f64()
}

fn median(mut seconds: Vec<f64>) -> f64 {
    seconds.sort_by(f64::total_cmp);
    seconds[seconds.len() / 2]
}

fn main() {
    let plain = json_batch();
    let bytes = plain.bytes().len();
    let limits = DecompressLimits::default();
    println!(
        "{:<10} {:>7} {:>15} {:>9} {:>17} {:>9}",
        "", "ratio", "compress MB/s", "of copy", "decompress MB/s", "of copy"
    );
    for (name, codec) in [
        ("gzip 1", Codec::Gzip { level: 1 }),
        ("gzip 6", Codec::Gzip { level: 6 }),
        ("snappy", Codec::Snappy),
        ("lz4", Codec::Lz4),
        ("zstd 1", Codec::Zstd { level: 1 }),
        ("zstd 3", Codec::Zstd { level: 3 }),
    ] {
        let compressed = compress(&plain, codec, &limits).expect("compresses");
        let (mut copies, mut compress_seconds, mut decompress_seconds) =
            (Vec::new(), Vec::new(), Vec::new());
        for _ in 0..ROUNDS {
            copies.push(timed(|| black_box(plain.bytes()).to_vec()));
            compress_seconds.push(timed(|| compress(&plain, codec, &limits)));
            decompress_seconds.push(timed(|| decompress(&compressed, &limits)));
        }
        let (copy, compress_seconds, decompress_seconds) = (
            median(copies),
            median(compress_seconds),
            median(decompress_seconds),
        );
        let rate = |seconds: f64| bytes as f64 / seconds / 1e6;
        println!(
            "{name:<10} {:>7.2} {:>15.0} {:>7.1} % {:>17.0} {:>7.1} %",
            bytes as f64 / compressed.bytes().len() as f64,
            rate(compress_seconds),
            100.0 * copy / compress_seconds,
            rate(decompress_seconds),
            100.0 * copy / decompress_seconds,
        );
    }
}
