//! Fuzzes decompression in each codec, with arbitrary bytes and with corrupted valid blocks.
//!
//! The output may be thousands of times larger than the input, so two memory bounds are checked:
//! - With the output limited to four times the block size, peak memory is at most eight times the
//!   block size. That covers the output and its previous buffer, but no allocation for a size that
//!   the block merely declares.
//! - With the production limits, three times the output size is allowed in addition. A failed
//!   decompression is assumed to have reached the output limit.

#![no_main]

use libfuzzer_sys::fuzz_target;
use trimaran_fuzz::Draws;
use trimaran_fuzz::memory::within;
use trimaran_records::{
    BatchBuilder, BatchHeader, Codec, DecompressLimits, RecordBatch, RecordRules, TimestampType,
    compress, decompress, validate_batch,
};
use trimaran_types::Timestamp;

/// Allowance for decoder state: about 92 KiB measured for gzip, or one 64 KiB lz4 block.
const DECODER_BYTES: usize = 112 * 1024;
/// The output size allowed for any block, kept small so that the ratio limit applies.
const SMALL_BYTES: usize = 4096;

/// Peak memory relative to output size, covering the old and new buffer while the output doubles.
const OUTPUT_RATIO: usize = 3;

/// Maximum input bytes used for a value, before repetition.
const PLAIN_BYTES_MAX: usize = 64 * 1024;

const CODECS: [Codec; 4] = [
    Codec::Gzip { level: 6 },
    Codec::Snappy,
    Codec::Lz4,
    Codec::Zstd { level: 3 },
];

fn batch_of(value: &[u8]) -> Option<RecordBatch> {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    builder.push(Timestamp(1), None, Some(value), &[]).ok()?;
    builder.build()
}

/// Compresses a valid block and then corrupts some of its bytes.
fn damaged(codec: Codec, draws: &mut Draws<'_>) -> Option<Vec<u8>> {
    let changes = [(); 2].map(|()| (draws.short(), draws.byte()));
    let repeated = usize::from(draws.byte() % 64) + 1;
    let plain = batch_of(&draws.bytes(PLAIN_BYTES_MAX).repeat(repeated))?;
    let limits = DecompressLimits::default();
    let packed = compress(&plain, codec, &limits).ok()?;
    let opened = decompress(&packed, &limits).expect("it was compressed here");
    assert_eq!(opened.bytes(), &plain.record_bytes());
    let mut block = packed.record_bytes().to_vec();
    for (at, change) in changes {
        if let Some(byte) = block.get_mut(at) {
            *byte ^= change;
        }
    }
    Some(block)
}

fn open(batch: &RecordBatch, limits: &DecompressLimits) -> Option<usize> {
    let bytes_max = limits.bytes_max;
    let plain = decompress(batch, limits).ok()?;
    assert!(plain.bytes().len() <= bytes_max);
    plain.views().take_while(Result::is_ok).for_each(drop);
    Some(plain.bytes().len())
}

/// P-VALID: the readers can read whatever validation accepts. The blocks built here hold one record.
fn check_validation(batch: &RecordBatch) {
    let header = BatchHeader {
        last_offset_delta: 0,
        record_count: 1,
        ..*batch.header()
    };
    let batch =
        RecordBatch::assemble(&header, &batch.record_bytes()).expect("the size is unchanged");
    if let Ok(batch) = validate_batch(batch, &RecordRules::PERMISSIVE, Timestamp(1)) {
        let plain = decompress(&batch, &DecompressLimits::default()).expect("it was validated");
        assert!(plain.views().all(|record| record.is_ok()));
    }
}

fuzz_target!(|data: &[u8]| {
    let mut draws = Draws::new(data);
    let choice = draws.byte();
    let codec = CODECS[usize::from(choice & 3)];
    let block = if choice & 4 == 4 {
        damaged(codec, &mut draws)
    } else {
        Some(draws.bytes(usize::MAX).to_vec())
    };
    let template = batch_of(&[]).expect("one record");
    let header = BatchHeader {
        attributes: template
            .header()
            .attributes
            .with_compression(codec.compression()),
        last_offset_delta: 99,
        record_count: 100,
        ..*template.header()
    };
    let Some(Ok(batch)) = block.map(|block| RecordBatch::assemble(&header, &block)) else {
        return;
    };
    check_validation(&batch);
    let block_bytes = batch.record_bytes().len();
    let limits = DecompressLimits {
        bytes_max: (4 * block_bytes).max(SMALL_BYTES),
    };
    let fixed_bytes = SMALL_BYTES * OUTPUT_RATIO + DECODER_BYTES;
    within(block_bytes, fixed_bytes, || {
        open(&batch, &limits);
        0
    });
    if choice & 8 == 8 {
        let limits = DecompressLimits::default();
        within(block_bytes, DECODER_BYTES, || {
            let came_out = open(&batch, &limits);
            came_out.unwrap_or(limits.bytes_max) * OUTPUT_RATIO
        });
    }
});
