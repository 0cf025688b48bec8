//! A compacted topic rejects records without a key, because compaction could never replace them.

use std::sync::Arc;

use trimaran_records::{DecompressLimits, RecordBatch, decompression_effort, scan_records};

use super::error::PartitionError;
use crate::codec_work::CodecWork;

/// Checks that every record is readable and has a key, unless validation has already established that.
///
/// # Errors
/// `INVALID_RECORD` with the position of the first invalid record; nothing was written.
pub(super) async fn check_keys(
    codecs: &CodecWork,
    partition: &Arc<str>,
    batches: &[RecordBatch],
) -> Result<(), PartitionError> {
    if batches.iter().all(RecordBatch::has_verified_keys) {
        return Ok(());
    }
    let effort = |batch: &RecordBatch| decompression_effort(batch.header(), batch.bytes());
    let effort = batches.iter().map(effort).fold(0, usize::saturating_add);
    let (partition, batches) = (Arc::clone(partition), batches.to_vec());
    let checked = codecs.run(effort, move || check(&partition, &batches));
    checked.await?
}

fn check(partition: &Arc<str>, batches: &[RecordBatch]) -> Result<(), PartitionError> {
    let invalid = |record, cause| PartitionError::InvalidRecord {
        partition: Arc::clone(partition),
        record,
        cause,
    };
    let (mut position, mut first_keyless) = (0_usize, None);
    for batch in batches {
        let scanned = scan_records(batch, &DecompressLimits::default(), |record| {
            if !record.has_key {
                first_keyless.get_or_insert(position);
            }
            position += 1;
        });
        if let Some(record) = first_keyless {
            let cause = format!(
                "record {record} has no key, which a topic with cleanup.policy=compact needs"
            );
            return Err(invalid(record, cause));
        }
        scanned.map_err(|cause| invalid(position, format!("record {position}: {cause}")))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use trimaran_records::{BatchBuilder, Codec, TimestampType, compress};
    use trimaran_types::Timestamp;

    use super::*;

    /// Returns the index of the rejected record and the cause.
    fn first_invalid(batches: &[RecordBatch]) -> (usize, String) {
        match check(&Arc::from("t-0"), batches) {
            Err(PartitionError::InvalidRecord { record, cause, .. }) => (record, cause),
            other => panic!("{other:?}"),
        }
    }

    fn batch(keys: &[Option<&[u8]>]) -> RecordBatch {
        let mut builder = BatchBuilder::new(TimestampType::CreateTime);
        for key in keys {
            builder.push(Timestamp(1), *key, Some(b"v"), &[]).unwrap();
        }
        builder.build().unwrap()
    }

    #[test]
    fn malformed_records_are_rejected() {
        let good = batch(&[Some(b"a"), Some(b"b")]);
        let mut raw = good.bytes().to_vec();
        // The length of the first record's key.
        raw[61 + 4] = 0x7e;
        let crc = crc32c::crc32c(&raw[21..]);
        raw[17..21].copy_from_slice(&crc.to_be_bytes());
        let bad = RecordBatch::parse(raw.into()).unwrap();
        let packed = compress(&bad, Codec::Lz4, &DecompressLimits::default()).unwrap();
        for bad in [bad, packed] {
            assert_eq!(first_invalid(&[good.clone(), bad]).0, 2);
        }
    }

    #[test]
    fn the_first_record_without_a_key_is_named() {
        let good = batch(&[Some(b"a"), Some(b"")]);
        let bad = batch(&[Some(b"a"), None]);
        let packed = compress(&bad, Codec::Lz4, &DecompressLimits::default()).unwrap();
        assert!(check(&Arc::from("t-0"), &[good.clone(), good.clone()]).is_ok());
        for bad in [bad, packed] {
            let (index, cause) = first_invalid(&[good.clone(), bad]);
            assert_eq!(index, 3);
            assert!(cause.contains("record 3 has no key"), "{cause}");
        }
    }
}
