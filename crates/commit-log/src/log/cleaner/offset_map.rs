//! [`OffsetMap`] maps each key to its latest offset, in bounded memory.
//!
//! It stores a 128-bit keyed hash instead of the key: SipHash under two random secrets per map. The
//! probability that two of n keys collide is n² / 2^129, or about 4e-26 per pass for the five
//! million keys of a default map. An attacker cannot construct a collision without the secrets,
//! unlike with the MD5 that Kafka uses.

use std::hash::{BuildHasher as _, Hasher as _, RandomState};

use trimaran_types::Offset;

/// The two hash halves and the offset plus 1. An all-zero slot is free.
type Slot = [u64; 3];

pub(super) const SLOT_BYTES: usize = size_of::<Slot>();

/// The minimum number of slots.
const SLOTS_MIN: usize = 17;

/// The maximum load factor, in tenths. Above it, probe sequences become long.
const LOAD_FACTOR_TENTHS: usize = 9;

/// The map is full, and the key was not inserted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct MapFull;

/// A hash table from key to latest offset. Its memory is reused between passes.
#[derive(Debug)]
pub(super) struct OffsetMap {
    slots: Vec<Slot>,
    /// The number of slots that this pass uses, which is prime.
    size: usize,
    slots_max: usize,
    keys: usize,
    secrets: [RandomState; 2],
}

impl OffsetMap {
    /// Creates a map limited to `bytes_max`, without allocating yet.
    pub(super) fn new(bytes_max: usize) -> Self {
        Self {
            slots: Vec::new(),
            size: 0,
            slots_max: (bytes_max / SLOT_BYTES).max(SLOTS_MIN),
            keys: 0,
            secrets: [RandomState::new(), RandomState::new()],
        }
    }

    /// Empties the map and sizes it for `keys` keys, up to its memory limit.
    pub(super) fn clear_for(&mut self, keys: u64) {
        let keys = usize::try_from(keys).unwrap_or(usize::MAX);
        let target_slots =
            keys / LOAD_FACTOR_TENTHS * 10 + 2 * SLOTS_MIN.max(keys % LOAD_FACTOR_TENTHS);
        self.size = prime_at_most(target_slots.clamp(SLOTS_MIN, self.slots_max));
        self.keys = 0;
        if self.slots.len() < self.size {
            // Free the old table first, so that memory never exceeds the limit. Fresh zeroed pages
            // cost nothing until they are touched.
            self.slots = Vec::new();
            self.slots = vec![[0; 3]; self.size];
        } else {
            self.slots[..self.size].fill([0; 3]);
        }
    }

    /// Frees the map's memory.
    pub(super) fn release(&mut self) {
        self.slots = Vec::new();
        self.size = 0;
        self.keys = 0;
    }

    /// Records `offset` as the latest offset of `key`.
    pub(super) fn put(&mut self, key: &[u8], offset: Offset) -> Result<(), MapFull> {
        let hash = self.hash(key);
        let index = self.find(hash);
        let is_new = self.slots[index][2] == 0;
        if is_new && (self.keys + 1) * 10 > self.size * LOAD_FACTOR_TENTHS {
            return Err(MapFull);
        }
        self.keys += usize::from(is_new);
        self.slots[index] = [hash[0], hash[1], offset.0.unsigned_abs() + 1];
        Ok(())
    }

    /// Returns the latest offset of `key`, if it is in the map.
    pub(super) fn get(&self, key: &[u8]) -> Option<Offset> {
        if self.size == 0 {
            return None;
        }
        let offset = self.slots[self.find(self.hash(key))][2].checked_sub(1)?;
        Some(Offset(offset.cast_signed()))
    }

    /// Returns the number of keys.
    pub(super) const fn len(&self) -> usize {
        self.keys
    }

    /// Returns the size of the table in this pass.
    pub(super) const fn bytes(&self) -> usize {
        self.size * SLOT_BYTES
    }

    fn hash(&self, key: &[u8]) -> [u64; 2] {
        [0, 1].map(|secret_index: usize| {
            let mut hasher = self.secrets[secret_index].build_hasher();
            hasher.write(key);
            hasher.finish()
        })
    }

    /// Returns the slot with this hash, or the free slot for it. The load factor guarantees a free
    /// slot.
    fn find(&self, hash: [u64; 2]) -> usize {
        let size = self.size as u64;
        let mut index = (hash[0] % size) as usize;
        // The step is coprime to the prime table size, so the probe sequence visits every slot.
        let step = (hash[1] % (size - 1)) as usize + 1;
        loop {
            let slot = self.slots[index];
            if slot[2] == 0 || (slot[0] == hash[0] && slot[1] == hash[1]) {
                return index;
            }
            index = (index + step) % self.size;
        }
    }
}

/// Returns the largest prime that is at most `number`. `number` must be at least 2.
fn prime_at_most(number: usize) -> usize {
    let is_prime = |n: usize| {
        (2..)
            .take_while(|d| d * d <= n)
            .all(|d| !n.is_multiple_of(d))
    };
    (2..=number).rev().find(|n| is_prime(*n)).unwrap_or(2)
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn full_map_rejects_new_keys_and_updates_existing_ones() {
        let mut map = OffsetMap::new(100 * SLOT_BYTES);
        map.clear_for(1_000_000);
        assert_eq!(map.bytes(), 97 * SLOT_BYTES);
        let inserted = (0_i64..)
            .take_while(|n| map.put(&n.to_be_bytes(), Offset(*n)).is_ok())
            .count();
        assert_eq!((inserted, map.len()), (87, 87));
        assert_eq!(map.put(&3_i64.to_be_bytes(), Offset(900)), Ok(()));
        assert_eq!(map.get(&3_i64.to_be_bytes()), Some(Offset(900)));
        assert_eq!(map.get(&99_i64.to_be_bytes()), None);
    }

    #[test]
    fn requested_capacity_is_sufficient() {
        let mut map = OffsetMap::new(1 << 20);
        for keys in [0, 1, 8, 9, 10, 15, 100, 1000] {
            map.clear_for(keys);
            for key in 0..keys {
                assert_eq!(map.put(&key.to_be_bytes(), Offset::ZERO), Ok(()), "{keys}");
            }
        }
    }

    proptest! {
        #[test]
        fn behaves_like_a_hash_map(passes in prop::collection::vec(
            prop::collection::vec((0_u8..60, 0_i64..i64::MAX), 0..200), 1..4)
        ) {
            let mut map = OffsetMap::new(70 * SLOT_BYTES);
            for puts in passes {
                map.clear_for(puts.len() as u64);
                let mut model = HashMap::new();
                for (key, offset) in puts {
                    let is_present = model.contains_key(&key);
                    if map.put(&[key], Offset(offset)).is_ok() {
                        model.insert(key, offset);
                    } else {
                        prop_assert!(!is_present);
                    }
                }
                prop_assert_eq!(map.len(), model.len());
                for key in 0..60_u8 {
                    prop_assert_eq!(map.get(&[key]).map(|o| o.0), model.get(&key).copied());
                }
            }
        }
    }
}
