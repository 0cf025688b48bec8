//! [`Sequence`]: the sequence number of a producer's record in one partition.

/// A producer-assigned sequence number. It wraps from `i32::MAX` to 0; as in Kafka, -1 means none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Sequence(pub i32);

impl Sequence {
    /// The first sequence number of a producer epoch.
    pub const FIRST: Self = Self(0);
    /// No sequence number. Used for markers, and for a producer that has sent nothing in its epoch.
    pub const NONE: Self = Self(-1);

    /// Returns the sequence number `count` records later, like Kafka's
    /// `DefaultRecordBatch.incrementSequence`.
    #[must_use]
    pub const fn plus(self, count: u32) -> Self {
        const MODULUS: i64 = 1 << 31;
        let sum = self.0 as i64 + count as i64;
        // The remainder is below 2^31, so it fits an `i32`.
        #[expect(clippy::cast_possible_truncation, reason = "the remainder fits")]
        let wrapped = if sum < 0 { sum } else { sum % MODULUS } as i32;
        Self(wrapped)
    }

    /// Returns the sequence number `count` records earlier, like Kafka's
    /// `DefaultRecordBatch.decrementSequence`.
    #[must_use]
    pub const fn minus(self, count: u32) -> Self {
        const MODULUS: i64 = 1 << 31;
        if self.0 < 0 {
            return self;
        }
        let difference = self.0 as i64 - count as i64;
        #[expect(clippy::cast_possible_truncation, reason = "the remainder fits")]
        let wrapped = difference.rem_euclid(MODULUS) as i32;
        Self(wrapped)
    }

    /// Returns whether `next` directly follows this sequence number. 0 follows [`Sequence::NONE`].
    #[must_use]
    pub const fn is_followed_by(self, next: Self) -> bool {
        next.0 >= 0 && self.plus(1).0 == next.0
    }
}

impl std::fmt::Display for Sequence {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequence_wraps_in_both_directions() {
        let last = Sequence(i32::MAX);
        assert_eq!(last.plus(1), Sequence(0));
        assert_eq!(Sequence(i32::MAX - 2).plus(4), Sequence(1));
        assert_eq!(Sequence(1).minus(4), Sequence(i32::MAX - 2));
        assert_eq!(Sequence(0).minus(1), last);
        assert_eq!(Sequence(7).minus(7), Sequence(0));
        assert_eq!(Sequence::NONE.plus(1), Sequence::FIRST);
        assert_eq!(Sequence::NONE.minus(0), Sequence::NONE);
        assert!(last.is_followed_by(Sequence(0)));
        assert!(Sequence::NONE.is_followed_by(Sequence::FIRST));
        assert!(!Sequence(3).is_followed_by(Sequence(3)));
        assert!(!Sequence(3).is_followed_by(Sequence(0)));
        assert!(!Sequence(-2).is_followed_by(Sequence(-1)));
        for start in [0, 1, 5, i32::MAX - 1, i32::MAX] {
            for count in [0, 1, 2, 1000, i32::MAX.unsigned_abs()] {
                assert_eq!(
                    Sequence(start).plus(count).minus(count),
                    Sequence(start),
                    "{start} {count}"
                );
            }
        }
    }
}
