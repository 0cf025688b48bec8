//! Fuzzes decompression in each codec, with arbitrary bytes and with corrupted valid blocks.
//!
//! The output may be thousands of times larger than the input, so two memory bounds are checked:
//! - With the output limited to four times the block size, peak memory is at most eight times the
//!   block size. That covers the output and its previous buffer, but no allocation for a size that
//!   the block merely declares.
//! - With the production limits, three times the output size (four for zstd) is allowed in
//!   addition. A failed decompression is assumed to have produced the largest output that the codec
//!   and the limit allow for the block.

#![no_main]

use libfuzzer_sys::fuzz_target;
use trimaran_fuzz::FuzzInput;
use trimaran_fuzz::memory::assert_peak_memory;
use trimaran_fuzz::validation::assert_readable;
use trimaran_records::{
    BatchBuilder, BatchHeader, Codec, DecompressLimits, RecordBatch, RecordRules, TimestampType,
    compress, decompress, validate_batch,
};
use trimaran_types::Timestamp;

/// Allowance for decoder state: about 92 KiB measured for gzip, or one 64 KiB lz4 block.
const DECODER_BYTES: usize = 112 * 1024;
/// The minimum output limit in the first check, so that very small blocks can still decompress.
const OUTPUT_LIMIT_MIN: usize = 4096;

/// Peak memory relative to output size, covering the old and new buffer while the output doubles.
const OUTPUT_RATIO: usize = 3;
/// The zstd decoder frees a buffer that is too small and retries with one four times as large.
const ZSTD_OUTPUT_RATIO: usize = 4;

/// Maximum input bytes used for a value, before repetition.
const PLAIN_BYTES_MAX: usize = 64 * 1024;

const CODECS: [Codec; 4] = [
    Codec::Gzip { level: 6 },
    Codec::Snappy,
    Codec::Lz4,
    Codec::Zstd { level: 3 },
];

fn single_record_batch(value: &[u8]) -> Option<RecordBatch> {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    builder.push(Timestamp(1), None, Some(value), &[]).ok()?;
    builder.build()
}

/// Compresses a valid block and then corrupts some of its bytes.
fn corrupted_block(codec: Codec, input: &mut FuzzInput<'_>) -> Option<Vec<u8>> {
    let corruptions = [(); 2].map(|()| (input.next_u16(), input.byte()));
    let repetitions = usize::from(input.byte() % 64) + 1;
    let plain = single_record_batch(&input.bytes(PLAIN_BYTES_MAX).repeat(repetitions))?;
    let limits = DecompressLimits::default();
    let compressed = compress(&plain, codec, &limits).ok()?;
    let decompressed = decompress(&compressed, &limits).expect("an uncorrupted block decompresses");
    assert_eq!(decompressed.bytes(), &plain.record_bytes());
    let mut block = compressed.record_bytes().to_vec();
    for (position, mask) in corruptions {
        if let Some(byte) = block.get_mut(position) {
            *byte ^= mask;
        }
    }
    Some(block)
}

/// Returns the decompressed size, or `None` if decompression fails.
fn decompress_and_read(batch: &RecordBatch, limits: &DecompressLimits) -> Option<usize> {
    let bytes_max = limits.bytes_max;
    let plain = decompress(batch, limits).ok()?;
    assert!(plain.bytes().len() <= bytes_max);
    plain.views().take_while(Result::is_ok).for_each(drop);
    Some(plain.bytes().len())
}

/// Returns the most output that a block can produce. The production limit alone (128 MiB) would
/// hide an allocation for a size that a malformed block only declares.
fn output_bytes_max(codec: Codec, block_bytes: usize, limits: &DecompressLimits) -> usize {
    let ratio_max = match codec {
        // Two bits encode a match of 258 bytes.
        Codec::Gzip { .. } => 1032,
        // Three bytes encode a copy of 64 bytes.
        Codec::Snappy => 22,
        // Each length byte extends a match by 255 bytes.
        Codec::Lz4 | Codec::Lz4High { .. } => 255,
        // A zstd sequence can take zero bits, so only the limit applies.
        Codec::Zstd { .. } => usize::MAX,
    };
    block_bytes.saturating_mul(ratio_max).min(limits.bytes_max)
}

/// Checks that the block is readable if validation accepts it as a batch of one record.
fn check_validation(batch: &RecordBatch) {
    let header = BatchHeader {
        last_offset_delta: 0,
        record_count: 1,
        ..*batch.header()
    };
    let batch =
        RecordBatch::assemble(&header, &batch.record_bytes()).expect("the size is unchanged");
    if let Ok(batch) = validate_batch(batch, &RecordRules::PERMISSIVE, Timestamp(1)) {
        assert_readable(&batch);
    }
}

fuzz_target!(|data: &[u8]| {
    let mut input = FuzzInput::new(data);
    let choice = input.byte();
    let codec = CODECS[usize::from(choice & 3)];
    let block = if choice & 4 == 4 {
        corrupted_block(codec, &mut input)
    } else {
        Some(input.bytes(usize::MAX).to_vec())
    };
    let template = single_record_batch(&[]).expect("the batch has a record");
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
        bytes_max: (4 * block_bytes).max(OUTPUT_LIMIT_MIN),
    };
    let fixed_bytes = OUTPUT_LIMIT_MIN * OUTPUT_RATIO + DECODER_BYTES;
    assert_peak_memory(block_bytes, fixed_bytes, || {
        decompress_and_read(&batch, &limits);
        0
    });
    if choice & 8 == 8 {
        let limits = DecompressLimits::default();
        assert_peak_memory(block_bytes, DECODER_BYTES, || {
            match (decompress_and_read(&batch, &limits), codec) {
                (Some(output_bytes), Codec::Zstd { .. }) => output_bytes * ZSTD_OUTPUT_RATIO,
                (Some(output_bytes), _) => output_bytes * OUTPUT_RATIO,
                (None, _) => output_bytes_max(codec, block_bytes, &limits) * OUTPUT_RATIO,
            }
        });
    }
});
