//! [`decide`]: where a consumer group or a queue continues in a restored or mirrored partition.

use trimaran_types::Offset;

/// The origin of a group's offset in this cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LocalOffset {
    /// The group has none.
    Absent,
    /// A mirror wrote it.
    Copied,
    /// It predates the mirror, or a reversal removed its records.
    Outdated,
    /// A client of this cluster may have reached it.
    Consumed(Offset),
    /// A member that is still in the group may have reached it.
    InUse(Offset),
}

/// A group's offset in a backup or in a mirror's source.
#[derive(Debug, Clone, Copy)]
pub struct Offer {
    /// The first offset that the group has not finished there.
    pub offset: Offset,
    /// The end of the records that this cluster has.
    pub end: Offset,
}

impl Offer {
    /// Returns the offset that the group gets. A higher one would skip new records.
    pub fn limited(self) -> Offset {
        self.offset.min(self.end)
    }
}

/// Which offset wins if the group has consumed in this cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Precedence {
    /// Its own. A restore replaces nothing.
    Local,
    /// The higher one.
    Further,
    /// The offered one.
    Offered,
    /// The offered one, which replaces nothing else, because a copied offset may be newer.
    Undo,
}

/// What becomes of a group's offset here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    /// The [limited](Offer::limited) offer replaces it.
    Replace,
    /// That offer replaces it, although the group is further here. This is reported.
    Overwrite,
    /// It stays, for example until the copy has the records that the group has passed in the source.
    Keep,
    /// It stays although it differs, which is reported.
    Conflict,
}

/// Decides a group's position in one partition.
pub fn decide(local: LocalOffset, offer: Offer, precedence: Precedence) -> Decision {
    use LocalOffset::{Absent, Consumed, Copied, InUse, Outdated};
    let keep_at = |own, expected| match own == expected {
        true => Decision::Keep,
        false => Decision::Conflict,
    };
    match (local, precedence) {
        (Absent | Copied | Outdated, Precedence::Undo) => Decision::Keep,
        (Absent | Copied | Outdated, _) => Decision::Replace,
        (Consumed(own) | InUse(own), Precedence::Local) => keep_at(own, offer.limited()),
        (InUse(own), _) => keep_at(own, offer.offset),
        (Consumed(own), Precedence::Further) if own > offer.offset => Decision::Conflict,
        (Consumed(own), Precedence::Further) if own > offer.end => Decision::Keep,
        (Consumed(own), _) if own > offer.offset => Decision::Overwrite,
        (Consumed(_), _) => Decision::Replace,
    }
}

#[cfg(test)]
mod tests {
    use super::Decision::{Conflict, Keep, Overwrite, Replace};
    use super::LocalOffset::{Absent, Consumed, Copied, InUse, Outdated};
    use super::*;

    #[test]
    fn every_combination_has_its_decision() {
        let precedences = [
            Precedence::Local,
            Precedence::Further,
            Precedence::Offered,
            Precedence::Undo,
        ];
        // The offered offset is 8. The second column is the end of the records here.
        for (local, end, expected) in [
            (Absent, 5, [Replace, Replace, Replace, Keep]),
            (Copied, 5, [Replace, Replace, Replace, Keep]),
            (Outdated, 5, [Replace, Replace, Replace, Keep]),
            (
                Consumed(Offset(4)),
                5,
                [Conflict, Replace, Replace, Replace],
            ),
            (Consumed(Offset(5)), 5, [Keep, Replace, Replace, Replace]),
            (Consumed(Offset(6)), 5, [Conflict, Keep, Replace, Replace]),
            (Consumed(Offset(8)), 5, [Conflict, Keep, Replace, Replace]),
            (
                Consumed(Offset(9)),
                5,
                [Conflict, Conflict, Overwrite, Overwrite],
            ),
            (
                Consumed(Offset(7)),
                10,
                [Conflict, Replace, Replace, Replace],
            ),
            (Consumed(Offset(8)), 10, [Keep, Replace, Replace, Replace]),
            (
                Consumed(Offset(9)),
                10,
                [Conflict, Conflict, Overwrite, Overwrite],
            ),
            (InUse(Offset(5)), 5, [Keep, Conflict, Conflict, Conflict]),
            (InUse(Offset(8)), 5, [Conflict, Keep, Keep, Keep]),
            (InUse(Offset(7)), 10, [Conflict; 4]),
            (InUse(Offset(8)), 10, [Keep; 4]),
            (InUse(Offset(9)), 10, [Conflict; 4]),
        ] {
            let offer = Offer {
                offset: Offset(8),
                end: Offset(end),
            };
            assert_eq!(
                precedences.map(|it| decide(local, offer, it)),
                expected,
                "{local:?} with {offer:?}"
            );
        }
    }
}
