//! [`decide`]: where a consumer group or a queue continues in a restored partition.

use trimaran_types::Offset;

/// What a restore does with a group's saved offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Position {
    /// The group continues there.
    Saved(Offset),
    /// The group continues at the end of the restored records. A higher offset would skip new ones.
    Lowered(Offset),
    /// The group has that position already.
    Unchanged,
    /// The group keeps this other offset, which it has committed in this cluster.
    Kept(Offset),
}

/// Decides a group's position in a partition whose restored records end at `end`.
pub fn decide(saved: Offset, end: Offset, existing: Option<Offset>) -> Position {
    match existing {
        Some(existing) if existing == saved.min(end) => Position::Unchanged,
        Some(existing) => Position::Kept(existing),
        None if saved > end => Position::Lowered(end),
        None => Position::Saved(saved),
    }
}

#[cfg(test)]
mod tests {
    use super::Position::{Kept, Lowered, Saved, Unchanged};
    use super::*;

    #[test]
    fn group_neither_skips_new_records_nor_loses_its_own_offset() {
        for (saved, existing, expected) in [
            (0, None, Saved(Offset(0))),
            (9, None, Saved(Offset(9))),
            (10, None, Saved(Offset(10))),
            (11, None, Lowered(Offset(10))),
            (9, Some(9), Unchanged),
            (9, Some(8), Kept(Offset(8))),
            (9, Some(10), Kept(Offset(10))),
            (11, Some(10), Unchanged),
            (11, Some(11), Kept(Offset(11))),
        ] {
            let position = decide(Offset(saved), Offset(10), existing.map(Offset));
            assert_eq!(position, expected, "{saved} {existing:?}");
        }
    }
}
