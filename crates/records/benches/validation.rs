//! The cost of validating produced batches: `cargo bench -p trimaran-records --bench validation`.
//!
//! For each codec and batch size, prints the cost of validation, checksum included, next to its lower bound: the
//! checksum and the codec's library alone, with a reused decoder and buffer. The benchmark runs on one thread and adds
//! up the fastest time of each short slice of the input, which is the one that other processes disturbed least.
//!
//! Arguments select rows by codec and by batch size in bytes, for example `-- gzip 16384`.

#![expect(clippy::disallowed_methods, reason = "a benchmark reads the clock")]

use std::hint::black_box;
use std::time::Instant;

use flate2::{Decompress, FlushDecompress};
use trimaran_records::{
    BATCH_HEADER_BYTES, BatchBuilder, BatchHeader, Codec, Compression, ProducedBatch, RecordBatch,
    RecordRules, TimestampBounds, TimestampType,
};
use trimaran_types::Timestamp;
use zstd::zstd_safe::DCtx;

const ROUNDS: usize = 15;
/// Batch size limits. The first two hold one record and five records.
const BATCH_BYTES: [usize; 4] = [256, 896, 16 * 1024, 1024 * 1024];
/// Uncompressed bytes that one round validates. Like a request that was just received, they fit in the CPU's cache.
const ROUND_BYTES: usize = 1024 * 1024;
/// Uncompressed bytes that are timed together.
const SLICE_BYTES: usize = 32 * 1024;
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

fn encode(batch: &RecordBatch, codec: Option<Codec>) -> RecordBatch {
    let Some(codec) = codec else {
        return batch.clone();
    };
    let records = batch.record_bytes();
    let block = match codec {
        // Kafka's clients compress as a stream, so their frames declare no content size.
        Codec::Zstd { level } => zstd::encode_all(&records[..], level).ok(),
        _ => codec.compress_bytes(&records).ok(),
    };
    let attributes = batch.header().attributes;
    let header = BatchHeader {
        attributes: attributes.with_compression(codec.compression()),
        ..*batch.header()
    };
    RecordBatch::assemble(&header, &block.expect("the records compress")).expect("a valid batch")
}

#[inline(never)]
fn validate(batch: &RecordBatch) {
    let rules = RecordRules {
        timestamp_bounds: TimestampBounds::default(),
        ..RecordRules::PERMISSIVE
    };
    let produced = ProducedBatch::new(batch.bytes().clone()).expect("one batch");
    black_box(produced.validation_effort());
    black_box(produced.validate(black_box(&rules), NOW)).expect("a valid batch");
}

/// The codecs' libraries, called directly on the frames that `encode` writes.
struct Libraries {
    inflate: Decompress,
    zstd: DCtx<'static>,
    output: Vec<u8>,
}

impl Libraries {
    #[inline(never)]
    fn checksum_and_decode(&mut self, batch: &RecordBatch) {
        black_box(crc_fast::crc32_iscsi(batch.bytes()));
        let (block, output) = (&batch.bytes()[BATCH_HEADER_BYTES..], &mut self.output[..]);
        match batch.header().attributes.compression() {
            Compression::None => {}
            Compression::Gzip => {
                self.inflate.reset(false);
                let flush = FlushDecompress::Finish;
                let status = self.inflate.decompress(&block[10..], output, flush);
                status.expect("valid deflate data");
                let mut checksum = flate2::Crc::new();
                checksum.update(&output[..self.inflate.total_out() as usize]);
                black_box(checksum.sum());
            }
            Compression::Snappy => for_each_block(&block[16..], u32::from_be_bytes, |block| {
                let decoded = snap::raw::Decoder::new().decompress(block, output);
                decoded.expect("a valid Snappy block");
            }),
            Compression::Lz4 => for_each_block(&block[7..], u32::from_le_bytes, |block| {
                lz4_flex::block::decompress_into(block, output).expect("a valid LZ4 block");
            }),
            Compression::Zstd => {
                self.zstd.decompress(output, block).expect("a valid frame");
            }
        }
    }
}

/// Calls `decode` for each length-prefixed block. The top bit of a length marks an uncompressed LZ4 block.
fn for_each_block(mut rest: &[u8], length: fn([u8; 4]) -> u32, mut decode: impl FnMut(&[u8])) {
    while let Some((prefix, tail)) = rest.split_first_chunk() {
        let length = length(*prefix) as usize;
        let (block, tail) = tail.split_at(length & 0x7fff_ffff);
        if length > 0 && length == block.len() {
            decode(block);
        }
        rest = tail;
    }
}

/// The seconds that `work` takes for all of `batches`.
fn seconds(batches: &[RecordBatch], mut work: impl FnMut(&RecordBatch)) -> f64 {
    let slices = batches.chunks(batches.len().div_ceil(ROUND_BYTES / SLICE_BYTES));
    let mut fastest = vec![f64::INFINITY; slices.len()];
    for _ in 0..ROUNDS {
        for (slice, fastest) in slices.clone().zip(&mut fastest) {
            let start = Instant::now();
            slice.iter().for_each(&mut work);
            *fastest = fastest.min(start.elapsed().as_secs_f64());
        }
    }
    fastest.iter().sum()
}

fn gigabytes(batches: &[RecordBatch]) -> f64 {
    let bytes: usize = batches.iter().map(|batch| batch.bytes().len()).sum();
    bytes as f64 / 1e9
}

fn main() {
    let filters = std::env::args().skip(1).filter(|it| !it.starts_with('-'));
    let filters: Vec<String> = filters.collect();
    let mut libraries = Libraries {
        inflate: Decompress::new(false),
        zstd: DCtx::create(),
        output: vec![0; ROUND_BYTES],
    };
    println!(
        "{:<7} {:>8} {:>8} {:>6} {:>10} {:>14} {:>22} {:>18}",
        "codec",
        "bytes",
        "records",
        "ratio",
        "ns/batch",
        "library alone",
        "CPU-s/GB uncompressed",
        "CPU-s/GB received"
    );
    for batch_bytes in BATCH_BYTES {
        let plain = json_batches(batch_bytes);
        for (name, codec) in [
            ("none", None),
            ("gzip", Some(Codec::Gzip { level: 6 })),
            ("snappy", Some(Codec::Snappy)),
            ("lz4", Some(Codec::Lz4)),
            ("zstd", Some(Codec::Zstd { level: 3 })),
        ] {
            let size = batch_bytes.to_string();
            if !filters.iter().all(|it| it == name || *it == size) {
                continue;
            }
            let batches: Vec<_> = plain.iter().map(|batch| encode(batch, codec)).collect();
            let validation = seconds(&batches, validate);
            let library = seconds(&batches, |batch| libraries.checksum_and_decode(batch));
            println!(
                "{name:<7} {size:>8} {:>8} {:>6.2} {:>10.0} {:>14.0} {:>22.3} {:>18.3}",
                plain[0].header().record_count,
                gigabytes(&plain) / gigabytes(&batches),
                validation * 1e9 / batches.len() as f64,
                library * 1e9 / batches.len() as f64,
                validation / gigabytes(&plain),
                validation / gigabytes(&batches),
            );
        }
    }
}
