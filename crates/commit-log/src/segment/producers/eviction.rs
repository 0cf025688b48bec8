//! Decides whose producers are evicted when a log or a broker has too many.

use std::collections::BTreeMap;

use trimaran_types::{ProducerEpoch, ProducerId};

/// The principal to whom a producer's memory is charged, as a hash of its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProducerAccount(ProducerEpoch);

impl ProducerAccount {
    /// The lowest epoch that is an account. Keys without a principal have epoch 0, and dead letters 1.
    const FIRST: i16 = 2;

    /// Returns the account of a principal. Two principals share one with a probability of 1 in 32,766.
    pub fn from_principal(name: &str) -> Self {
        let accounts = u32::from((i16::MAX - Self::FIRST).unsigned_abs()) + 1;
        let number = i16::try_from(crc32c::crc32c(name.as_bytes()) % accounts);
        Self(ProducerEpoch(
            Self::FIRST + number.expect("the remainder is below i16::MAX"),
        ))
    }

    /// Returns the producer epoch with which the batches of an idempotency key name this account. Followers
    /// and snapshots thereby know it too.
    pub const fn key_epoch(self) -> ProducerEpoch {
        self.0
    }

    pub(super) fn from_batch(producer: ProducerId, epoch: ProducerEpoch) -> Option<Self> {
        (producer.is_key_derived() && epoch.0 >= Self::FIRST).then_some(Self(epoch))
    }
}

/// Returns how many entries each account must give up to free `excess` of them, or all if there are fewer.
/// An account loses entries only once no other has more.
pub fn eviction_quotas<A: Ord + Copy>(
    counts: &BTreeMap<A, usize>,
    excess: usize,
) -> BTreeMap<A, usize> {
    let above = |level: usize| {
        counts
            .values()
            .map(|count| count.saturating_sub(level))
            .sum::<usize>()
    };
    // Find the highest level to which the accounts can be cut to free enough.
    let (mut level, mut too_high) = (0, counts.values().max().map_or(1, |most| most + 1));
    while too_high - level > 1 {
        let middle = level.midpoint(too_high);
        match above(middle) >= excess {
            true => level = middle,
            false => too_high = middle,
        }
    }
    let heavy = counts.iter().filter(|(_, count)| **count > level);
    heavy
        .map(|(account, count)| (*account, count - level))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heaviest_accounts_are_cut_to_the_same_level() {
        let counts = BTreeMap::from([('a', 100), ('b', 60), ('c', 5)]);
        let quotas = |excess| Vec::from_iter(eviction_quotas(&counts, excess));
        assert_eq!(quotas(0), []);
        assert_eq!(quotas(40), [('a', 40)]);
        assert_eq!(quotas(50), [('a', 45), ('b', 5)]);
        assert_eq!(quotas(999), [('a', 100), ('b', 60), ('c', 5)]);
    }

    #[test]
    fn account_is_read_only_from_the_epoch_of_a_key() {
        let account = ProducerAccount::from_principal("User:ada");
        let (key, epoch) = (ProducerId::from_key_digest(4), account.key_epoch());
        assert_eq!(ProducerAccount::from_batch(key, epoch), Some(account));
        assert_eq!(ProducerAccount::from_batch(ProducerId(7), epoch), None);
        assert_eq!(ProducerAccount::from_batch(key, ProducerEpoch(1)), None);
        assert_ne!(ProducerAccount::from_principal("User:bob"), account);
    }
}
