//! [`Successor`]: what follows a batch in its segment, used to verify the batch's base offset.
//!
//! No checksum covers the base offset. Suppose a file loses a range that starts in one batch's
//! first bytes and ends at the same position in a later batch. The later batch's records then
//! appear under the earlier batch's offset, with a valid checksum and contiguous with the preceding
//! batch. They can never be contiguous with the following batch, however, because their offsets are
//! too low. So in a log without gaps, a batch can be trusted once it is contiguous with its
//! successor, no matter how many ranges were lost.
//!
//! In a log with gaps, only the offset order and the end of the segment can be checked.

use trimaran_records::BatchHeader;
use trimaran_types::Offset;

use crate::segment::damage::Damage;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Successor {
    /// The base offset of the segment's next batch, or `None` if the data ends before that field is
    /// complete.
    Batch(Option<Offset>),
    /// The segment ends at this offset: the next segment's base offset, or the log end offset.
    End(Offset),
}

impl Successor {
    /// Reads the next batch's base offset from the bytes that follow a batch.
    pub(crate) fn from_bytes(bytes: &[u8]) -> Self {
        Self::Batch(BatchHeader::peek_base_offset(bytes))
    }

    /// Checks that this successor may follow a batch whose next offset is `end`.
    pub(crate) fn check_contiguous(self, end: Offset, gaps_allowed: bool) -> Result<(), Damage> {
        let (next_offset, is_contiguous) = match self {
            Self::Batch(None) => (None, false),
            Self::Batch(Some(next)) => (Some(next), next == end || (gaps_allowed && next > end)),
            // The last batch of a segment always extends to the next segment, even after
            // compaction.
            Self::End(segment_end) => (Some(segment_end), segment_end == end),
        };
        if is_contiguous {
            Ok(())
        } else {
            Err(Damage::NotContiguous {
                end,
                found: next_offset,
            })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn successor_must_be_contiguous_unless_gaps_are_allowed() {
        let next = |offset| Successor::Batch(Some(Offset(offset)));
        let end = |offset| Successor::End(Offset(offset));
        let table = [
            (next(9), [false, false]),
            (next(10), [true, true]),
            (next(11), [false, true]),
            (next(-1), [false, false]),
            (Successor::Batch(None), [false, false]),
            (end(9), [false, false]),
            (end(10), [true, true]),
            (end(11), [false, false]),
        ];
        for (successor, expected_ok) in table {
            for (gaps_allowed, expected_ok) in [false, true].into_iter().zip(expected_ok) {
                let result = successor.check_contiguous(Offset(10), gaps_allowed);
                assert_eq!(
                    result.is_ok(),
                    expected_ok,
                    "{successor:?}, gaps: {gaps_allowed}"
                );
            }
        }
    }

    #[test]
    fn the_next_offset_is_read_from_eight_bytes() {
        let bytes = [0, 0, 0, 0, 0, 0, 1, 2, 0xff];
        assert_eq!(
            Successor::from_bytes(&bytes),
            Successor::Batch(Some(Offset(258)))
        );
        assert_eq!(
            Successor::from_bytes(&bytes[..8]),
            Successor::Batch(Some(Offset(258)))
        );
        assert_eq!(Successor::from_bytes(&bytes[..7]), Successor::Batch(None));
    }
}
