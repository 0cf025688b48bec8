//! [`RequestKey`]: lets a log detect a retried request by its idempotency key.
//!
//! Each batch of the request gets its own producer id, derived from the key, and a checksum of the
//! body as its sequence number. This reuses the idempotent producer state (KIP-98) on leaders and
//! followers without a producer session: the same batch is detected as a duplicate, and a different
//! body under the same key is rejected as out of sequence.

use sha2::{Digest as _, Sha256};
use trimaran_records::BatchProducer;
use trimaran_types::{ProducerEpoch, ProducerId};

/// The identity of a request that has an idempotency key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RequestKey {
    /// The SHA-256 of the key. Collision resistance prevents another key's records from being
    /// treated as duplicates.
    digest: [u8; 32],
    sequence: i32,
}

impl RequestKey {
    /// Derives the identity from the idempotency key and the request body.
    pub(crate) fn new(key: &[u8], body: &[u8]) -> Self {
        Self {
            digest: Sha256::digest(key).into(),
            sequence: (crc32c::crc32c(body) >> 1).cast_signed(),
        }
    }

    /// Returns a deterministic hash that selects the partition for records with neither a partition
    /// nor a key.
    pub(crate) fn partition_hash(&self) -> u32 {
        let [.., a, b, c, d] = self.digest;
        u32::from_be_bytes([a, b, c, d])
    }

    /// Returns the producer for the request's `number`-th batch in a partition.
    pub(crate) fn producer(&self, number: u32) -> BatchProducer {
        let hash = Sha256::new()
            .chain_update(self.digest)
            .chain_update(number.to_be_bytes());
        let [a, b, c, d, e, f, g, h, ..] = <[u8; 32]>::from(hash.finalize());
        BatchProducer {
            id: ProducerId::from_key_digest(u64::from_be_bytes([a, b, c, d, e, f, g, h])),
            epoch: ProducerEpoch(0),
            base_sequence: self.sequence,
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
