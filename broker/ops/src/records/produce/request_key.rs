//! [`RequestKey`]: lets a log detect a retried request by its idempotency key.
//!
//! Each batch of the request gets its own producer id, derived from the key, and a checksum of the
//! body as its sequence number. This reuses the idempotent producer state (KIP-98) on leaders and
//! followers without a producer session: the same batch is detected as a duplicate, and a different
//! body under the same key is rejected as out of sequence.

use sha2::{Digest as _, Sha256};
use trimaran_commit_log::{LOOKUP_EPOCH, ProducerAccount};
use trimaran_metadata::{MetadataImage, MetadataVersion};
use trimaran_records::{BatchBuilder, BatchProducer, RecordBatch, TimestampType};
use trimaran_types::{MetadataOffset, ProducerEpoch, ProducerId, Timestamp};

use super::Draft;
use super::earlier_attempts::AttemptLayout;
use crate::RequestContext;
use crate::records::RecordOps;

/// The identity of a request that has an idempotency key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestKey {
    /// The SHA-256 of the key. Collision resistance prevents another key's records from being
    /// treated as duplicates.
    digest: [u8; 32],
    sequence: i32,
    /// The SHA-256 of `digest` and the caller's principal, from `metadata.version` 7 on.
    scoped_digest: Option<[u8; 32]>,
    /// Whether an earlier attempt may have been stored before the cluster reached that level.
    may_span_upgrade: bool,
    /// Whether every attempt with this checksum gives each partition the same records. Before `metadata.version` 12,
    /// the checksum did not depend on the number of partitions.
    has_fixed_shares: bool,
    /// The caller, from `metadata.version` 11 on. An earlier release would reject a retry with another one.
    account: Option<ProducerAccount>,
    /// Whether the batches only query what is stored.
    pub(super) is_lookup: bool,
    /// The number of partitions among which the records are divided, unless it is the topic's current one.
    pub(super) partition_count: Option<u32>,
}

impl RequestKey {
    /// Derives the identity from the idempotency key and the request body.
    pub fn new(key: &[u8], body: &[u8]) -> Self {
        Self {
            digest: Sha256::digest(key).into(),
            sequence: (crc32c::crc32c(body) >> 1).cast_signed(),
            scoped_digest: None,
            may_span_upgrade: false,
            has_fixed_shares: false,
            account: None,
            is_lookup: false,
            partition_count: None,
        }
    }

    /// Returns the identity of a request of the REST Proxy API whose `drafts` are divided according to `layout`.
    pub(super) fn for_proxy_layout(mut self, layout: AttemptLayout, drafts: &[Draft<'_>]) -> Self {
        self.partition_count = Some(layout.partition_count);
        if layout.has_grown_at_level_12 && is_divided(drafts.iter()) {
            let mixed = crc32c::crc32c_append(
                self.sequence.cast_unsigned(),
                &layout.partition_count.to_be_bytes(),
            );
            self.sequence = (mixed >> 1).cast_signed();
        }
        self
    }

    /// Returns a deterministic hash that selects the partition for records with neither a partition
    /// nor a key.
    pub(crate) fn partition_hash(&self) -> u32 {
        let [.., a, b, c, d] = self.digest;
        u32::from_be_bytes([a, b, c, d])
    }

    /// Returns the producer for the request's `number`-th batch in a partition.
    pub fn producer(&self, number: u32) -> BatchProducer {
        let hash = Sha256::new()
            .chain_update(self.scoped_digest.unwrap_or(self.digest))
            .chain_update(number.to_be_bytes());
        let [a, b, c, d, e, f, g, h, ..] = <[u8; 32]>::from(hash.finalize());
        BatchProducer {
            id: ProducerId::from_key_digest(u64::from_be_bytes([a, b, c, d, e, f, g, h])),
            epoch: match self.is_lookup {
                true => LOOKUP_EPOCH,
                false => self
                    .account
                    .map_or(ProducerEpoch(0), ProducerAccount::key_epoch),
            },
            base_sequence: self.sequence,
        }
    }

    /// Returns a batch that asks the leader whether it stored the request's `number`-th batch before the
    /// upgrade, or `None` if it cannot have.
    pub(super) fn unscoped_lookup(&self, number: u32, batch: &RecordBatch) -> Option<RecordBatch> {
        if !self.may_span_upgrade {
            return None;
        }
        let unscoped = Self {
            scoped_digest: None,
            ..*self
        };
        lookup(
            unscoped.producer(number),
            batch,
            batch.header().record_count as usize,
        )
    }

    /// Returns a batch that asks the leader whether it stored `batch` with `count` records instead, or `None` if
    /// the response would not show which records those are.
    pub(super) fn lookup_with_count(
        &self,
        batch: &RecordBatch,
        count: usize,
    ) -> Option<RecordBatch> {
        let producer = batch.header().producer.filter(|_| self.has_fixed_shares)?;
        lookup(producer, batch, count)
    }
}

/// Returns whether the number of partitions decides which records share a batch. A partition's share of the records
/// must then not pass for its share under another number.
pub(super) fn is_divided<'a>(mut drafts: impl ExactSizeIterator<Item = &'a Draft<'a>>) -> bool {
    drafts.len() > 1 && drafts.any(|draft| draft.partition.is_none())
}

/// Returns a batch that queries whether the leader has stored `batch`, unless that has no idempotency key.
pub(super) fn lookup_of(batch: &RecordBatch) -> Option<RecordBatch> {
    lookup(
        batch.header().producer?,
        batch,
        batch.header().record_count as usize,
    )
}

fn lookup(producer: BatchProducer, batch: &RecordBatch, count: usize) -> Option<RecordBatch> {
    let producer = BatchProducer {
        epoch: LOOKUP_EPOCH,
        ..producer
    };
    let mut lookup = BatchBuilder::new(TimestampType::CreateTime).producer(producer);
    for _ in 0..count {
        lookup
            .push(batch.header().max_timestamp, Some(&[]), None, &[])
            .ok()?;
    }
    lookup.build()
}

impl RecordOps {
    /// Returns whether leaders may still know the keys of requests from that time.
    pub(super) fn remembers_keys_from(&self, image: &MetadataImage, time: Timestamp) -> bool {
        const EXPIRATION: &str = "producer.id.expiration.ms";
        const EXPIRATION_MS_DEFAULT: i64 = 24 * 60 * 60 * 1_000;
        let in_file = self.file_settings.get(EXPIRATION).map(String::as_str);
        let expiration = image
            .broker_config(self.metadata.broker_id(), EXPIRATION)
            .or(in_file);
        let expiration_ms = expiration
            .and_then(|text| text.parse().ok())
            .unwrap_or(EXPIRATION_MS_DEFAULT);
        self.metadata.expiry_time().0.saturating_sub(time.0) < expiration_ms
    }

    /// Makes `key` specific to the caller, once every broker that may receive a retry does so too.
    pub(super) fn scope_key(&self, context: &RequestContext, key: RequestKey) -> RequestKey {
        let image = self.metadata.image();
        let Some(upgrade) = image.features.history_origin() else {
            return key;
        };
        let principal = context.principal.to_string();
        let hash = Sha256::new()
            .chain_update(key.digest)
            .chain_update(&principal);
        RequestKey {
            account: (image.metadata_version() >= MetadataVersion::V11)
                .then(|| ProducerAccount::from_principal(&principal)),
            scoped_digest: Some(hash.finalize().into()),
            has_fixed_shares: image.metadata_version() >= MetadataVersion::V12
                && !(image.features.level_12_at())
                    .is_some_and(|time| self.remembers_keys_from(&image, time)),
            may_span_upgrade: upgrade.offset > MetadataOffset::ZERO
                && self.remembers_keys_from(&image, upgrade.at),
            ..key
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn producer_ids_are_deterministic() {
        let key = RequestKey::new(b"order-1", b"{}");
        let producer = key.producer(0);
        // These values must not change, so that logs written by other releases still detect the
        // retry.
        assert_eq!(
            (producer.id.0, producer.base_sequence, key.partition_hash()),
            (7_548_777_135_531_404_875, 347_990_101, 2_263_826_519)
        );
        assert!(producer.id.is_key_derived());
        assert_ne!(key.producer(1).id, producer.id);
        let other = RequestKey::new(b"order-1", b"{ }").producer(0);
        assert_eq!(other.id, producer.id);
        assert_ne!(other.base_sequence, producer.base_sequence);
        assert_ne!(RequestKey::new(b"order-2", b"{}").producer(0).id, other.id);
    }
}
