//! Kafka's default partitioner, which maps a record key to a partition.
//!
//! Keys are hashed with murmur2, so a key maps to the same partition as long as the partition count
//! is unchanged (`BuiltInPartitioner.partitionForKey`, `Utils.murmur2`). Records without a key use
//! the sticky partitioner instead (`produce/sticky`).

use trimaran_types::PartitionIndex;

/// Returns the partition for `key` among `count` partitions, or `None` if `count` is zero.
pub fn partition_for_key(key: &[u8], count: u32) -> Option<PartitionIndex> {
    let positive = murmur2(key) & 0x7fff_ffff;
    positive.checked_rem(count).map(PartitionIndex)
}

/// Computes the 32-bit murmur2 hash with Kafka's seed.
pub fn murmur2(data: &[u8]) -> u32 {
    const SEED: u32 = 0x9747_b28c;
    const M: u32 = 0x5bd1_e995;
    const R: u32 = 24;

    // The cast cannot truncate, because a key must fit in a batch, whose length is an `i32`. Kafka
    // also uses a 32-bit length.
    let mut hash = SEED ^ (data.len() as u32);
    let (words, tail) = data.as_chunks::<4>();
    for word in words {
        let mut k = u32::from_le_bytes(*word).wrapping_mul(M);
        k ^= k >> R;
        hash = hash.wrapping_mul(M) ^ k.wrapping_mul(M);
    }
    for (index, byte) in tail.iter().enumerate() {
        hash ^= u32::from(*byte) << (8 * index);
    }
    if !tail.is_empty() {
        hash = hash.wrapping_mul(M);
    }
    hash ^= hash >> 13;
    hash = hash.wrapping_mul(M);
    hash ^ (hash >> 15)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn murmur2_agrees_with_kafka() {
        // The vectors of Kafka's `UtilsTest.testMurmur2`.
        let table: [(&str, i32); 6] = [
            ("21", -973_932_308),
            ("foobar", -790_332_482),
            ("a-little-bit-long-string", -985_981_536),
            ("a-little-bit-longer-string", -1_486_304_829),
            (
                "lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8",
                -58_897_971,
            ),
            ("abc", 479_470_107),
        ];
        for (text, hash) in table {
            assert_eq!(murmur2(text.as_bytes()).cast_signed(), hash, "{text}");
        }
    }

    #[test]
    fn partition_is_in_range_and_none_for_zero_partitions() {
        for count in 1..50 {
            let partition = partition_for_key(b"N12345", count).unwrap();
            assert!(partition.0 < count);
        }
        assert_eq!(partition_for_key(b"x", 0), None);
    }
}
