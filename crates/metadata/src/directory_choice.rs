//! [`directory_for`]: chooses the log directory in which a broker stores a replica.
//!
//! The controllers record each replica's directory when its topic is created and when the replica
//! joins the ISR, and the broker stores the log there. Both call this pure function with the same
//! broker registration, so they agree without exchanging a message. When a directory fails, the
//! result changes only for the replicas in that directory.

use trimaran_types::{DirectoryId, TopicIdPartition};

/// Chooses a replica's directory from `directories`, the broker's registered directories that have
/// not failed.
///
/// Returns `recorded` if it is among them. Otherwise returns the directory that ranks highest for
/// this partition (rendezvous hashing), which spreads the replicas of a lost directory over all the
/// others. Returns `None` if `directories` is empty.
pub fn directory_for(
    directories: &[DirectoryId],
    partition: TopicIdPartition,
    recorded: Option<DirectoryId>,
) -> Option<DirectoryId> {
    if let Some(recorded) = recorded.filter(|recorded| directories.contains(recorded)) {
        return Some(recorded);
    }
    let rank = |directory: &&DirectoryId| (rank(**directory, partition), **directory);
    directories.iter().max_by_key(rank).copied()
}

/// Hashes the topic id, directory id and partition index with FNV-1a, then mixes the result because
/// ids may differ only in their last bits. Controllers and brokers must compute the same rank, so
/// this function must never change.
fn rank(directory: DirectoryId, partition: TopicIdPartition) -> u64 {
    const OFFSET: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0000_0100_0000_01b3;
    let (topic, directory) = (partition.topic_id.as_uuid(), directory.as_uuid());
    let bytes = topic.as_bytes().iter().chain(directory.as_bytes());
    let number = partition.partition.0.to_be_bytes();
    let mut hash = bytes.chain(&number).fold(OFFSET, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(PRIME)
    });
    for _ in 0..2 {
        hash ^= hash >> 33;
        hash = hash.wrapping_mul(0xff51_afd7_ed55_8ccd);
    }
    hash ^ (hash >> 33)
}

#[cfg(test)]
mod tests {
    use trimaran_types::{PartitionIndex, TopicId};

    use super::*;

    /// Returns the text form of the id whose last byte is `number`.
    fn id_text(number: u8) -> String {
        let alphabet: Vec<char> = ('A'..='Z').chain('a'..='z').chain('0'..='9').collect();
        let last = [number >> 2, (number & 3) << 4].map(|six| alphabet[usize::from(six)]);
        format!("{}{}{}", "A".repeat(20), last[0], last[1])
    }

    fn directory(number: u8) -> DirectoryId {
        id_text(number).parse().unwrap()
    }

    fn partition(topic: u8, number: u32) -> TopicIdPartition {
        TopicIdPartition {
            topic_id: id_text(topic).parse::<TopicId>().unwrap(),
            partition: PartitionIndex(number),
        }
    }

    #[test]
    fn recorded_directory_is_used_while_it_is_registered() {
        let directories: Vec<_> = (1..=4).map(directory).collect();
        let partition = partition(9, 0);
        for recorded in &directories {
            let chosen = directory_for(&directories, partition, Some(*recorded));
            assert_eq!(chosen, Some(*recorded));
        }
        assert_eq!(directory_for(&[], partition, Some(directory(1))), None);
        let only = [directory(3)];
        assert_eq!(directory_for(&only, partition, None), Some(directory(3)));
    }

    #[test]
    fn replicas_spread_evenly_and_move_only_if_their_directory_is_lost() {
        let all: Vec<_> = (1..=4).map(directory).collect();
        let mut reversed = all.clone();
        reversed.reverse();
        let mut counts = std::collections::BTreeMap::new();
        for number in 0..1000 {
            let partition = partition(u8::try_from(number % 7).unwrap(), number);
            let chosen = directory_for(&all, partition, None).unwrap();
            assert_eq!(directory_for(&reversed, partition, None), Some(chosen));
            *counts.entry(chosen).or_insert(0) += 1;
            let remaining: Vec<_> = all
                .iter()
                .copied()
                .filter(|directory_id| *directory_id != all[0])
                .collect();
            let after = directory_for(&remaining, partition, None);
            assert!(chosen == all[0] || after == Some(chosen), "{partition}");
        }
        assert!(
            counts.values().all(|count| (180..320).contains(count)),
            "{counts:?}"
        );
    }

    #[test]
    fn rank_matches_golden_value() {
        assert_eq!(rank(directory(1), partition(2, 3)), 0x78a0_8400_aa08_3c8b);
    }
}
