//! What accompanies an append to the owner: its origin, its place in the caller's order, and the
//! check of its keys.

use std::convert::Infallible;
use std::sync::Arc;

use tokio::sync::oneshot;
use trimaran_commit_log::SnapshotProducer;
use trimaran_metadata::record::MirrorPhase;
use trimaran_records::{DecompressLimits, RecordBatch, decompression_effort, scan_records};
use trimaran_types::replica::AppendCondition;
use trimaran_types::{LeaderEpoch, ProducerEpoch, Timestamp};

use super::error::PartitionError;
use crate::codec_work::CodecWork;

/// The source of an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppendOrigin {
    /// A client.
    Client,
    /// A client that opens a transaction in this partition. Its coordinator verified that the
    /// partition belongs to the transaction after this guard was taken.
    VerifiedClient(VerificationGuard),
    /// A client whose transaction its coordinator runs. The coordinator has added the partition before, and
    /// ends the transaction with a higher epoch, which fences a delayed append.
    CoordinatedClient,
    /// A client that appends only if the log is in this state.
    ConditionalClient(AppendCondition),
    /// A group or transaction coordinator. Its records have no sequence numbers, and it may write
    /// markers. A coordinator that stores its state in this partition passes its leader epoch,
    /// because that state is valid only in that epoch.
    Coordinator(Option<LeaderEpoch>),
    /// A mirror. Its batches keep their offsets.
    Mirror {
        /// The leader epoch in which the mirror read the log's end.
        leader_epoch: LeaderEpoch,
        /// The phase that the topic must still be in.
        phase: MirrorPhase,
    },
    /// The leader in this epoch, which loads a copy from the bucket. Its batches keep their offsets.
    Restore(LeaderEpoch),
}

impl AppendOrigin {
    /// Returns whether the append comes from a client.
    #[must_use]
    pub const fn is_client(self) -> bool {
        matches!(
            self,
            Self::Client
                | Self::VerifiedClient(_)
                | Self::CoordinatedClient
                | Self::ConditionalClient(_)
        )
    }
}

/// A producer's epoch and last timestamp in the log. If they change during verification, the
/// transaction may have ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VerificationGuard(Option<(ProducerEpoch, Timestamp)>);

impl VerificationGuard {
    pub(super) fn from_producer(producer: Option<&SnapshotProducer>) -> Self {
        Self(producer.map(|producer| (producer.epoch, producer.last_timestamp)))
    }

    /// Whether the log had a batch or a marker of the producer.
    #[must_use]
    pub const fn is_known_producer(self) -> bool {
        self.0.is_some()
    }
}

/// A guard that an append holds until it is queued in the owner's mailbox. The default guard has no
/// waiter.
#[derive(Debug, Clone, Default)]
pub struct AppendOrder {
    _sender: Option<Arc<oneshot::Sender<Infallible>>>,
}

/// Completes when all clones of an [`AppendOrder`] are dropped.
#[derive(Debug)]
pub struct AppendsQueued(oneshot::Receiver<Infallible>);

impl AppendOrder {
    /// Creates a guard to clone into each append, and its waiter.
    pub fn new() -> (Self, AppendsQueued) {
        let (sender, receiver) = oneshot::channel();
        let order = Self {
            _sender: Some(Arc::new(sender)),
        };
        (order, AppendsQueued(receiver))
    }
}

impl AppendsQueued {
    /// Waits until all the appends are queued or have failed.
    pub async fn wait(self) {
        // No value is ever sent: dropping the sender is the signal.
        let _ = self.0.await;
    }
}

/// Checks that every record is readable and has a key, unless validation has already established that.
/// A compacted topic needs keys, because compaction could never replace a record without one.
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
    let checked = codecs.run(effort, move || scan_keys(&partition, &batches));
    checked.await?
}

fn scan_keys(partition: &Arc<str>, batches: &[RecordBatch]) -> Result<(), PartitionError> {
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
        match scan_keys(&Arc::from("t-0"), batches) {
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
        assert!(scan_keys(&Arc::from("t-0"), &[good.clone(), good.clone()]).is_ok());
        for bad in [bad, packed] {
            let (index, cause) = first_invalid(&[good.clone(), bad]);
            assert_eq!(index, 3);
            assert!(cause.contains("record 3 has no key"), "{cause}");
        }
    }
}
