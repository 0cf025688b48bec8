//! [`TopicOrigin`]: the topic in another cluster whose offsets a topic shares, even after its mirror is gone (ADR 0065).

use serde::{Deserialize, Serialize};
use trimaran_types::{LeaderEpoch, Offset, PartitionIndex, TopicId};

/// A topic has stopped following its origin, or follows it again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TopicOrigin {
    /// The topic's id in this cluster.
    pub topic_id: TopicId,
    /// The other cluster's id.
    pub cluster_id: String,
    /// The topic's id there.
    pub origin_id: TopicId,
    /// Whether the topic still copies it.
    pub is_followed: bool,
    /// Where the two logs have parted, by partition.
    pub partitions: Vec<Divergence>,
}

/// The offsets after which a partition and its origin have, or once had, different records.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Divergence {
    /// Before this leader epoch, the origin may have served other records from this offset on.
    pub earlier: Option<(LeaderEpoch, Offset)>,
    /// The end of the copy, unless it still follows the origin.
    pub end: Option<Offset>,
    /// Before this leader epoch, the partition itself may have served a drill's records from this offset on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub own_rejoin: Option<(LeaderEpoch, Offset)>,
    /// The origin's `own_rejoin`, as of the latest reversal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin_rejoin: Option<(LeaderEpoch, Offset)>,
}

impl Divergence {
    /// Returns the state after a reversal, which keeps the records before `common_end`. The origin's leader is in `epoch`.
    #[must_use]
    pub fn reversed(self, common_end: Offset, epoch: LeaderEpoch) -> Self {
        let ends = self
            .earlier
            .map(|(_, offset)| offset)
            .into_iter()
            .chain(self.end);
        Self {
            earlier: Some((epoch, ends.fold(common_end, Offset::min))),
            end: None,
            ..self
        }
    }

    /// Returns the state after a rejoin, which keeps the records before `common_end`, and begins `epoch` here.
    #[must_use]
    pub fn rejoined(self, common_end: Offset, epoch: LeaderEpoch) -> Self {
        let start = self
            .own_rejoin
            .map_or(common_end, |(_, earlier)| earlier.min(common_end));
        Self {
            end: None,
            own_rejoin: Some((epoch, start)),
            ..self
        }
    }
}

impl TopicOrigin {
    /// Returns the offset up to which a reader of the origin has read this topic's records. It had reached `offset` at a
    /// leader in `epoch`.
    pub fn common_offset(
        &self,
        partition: PartitionIndex,
        offset: Offset,
        epoch: Option<LeaderEpoch>,
    ) -> Offset {
        let Some(divergence) = self.partitions.get(partition.0 as usize) else {
            // The partition was added later.
            return if self.is_followed {
                offset
            } else {
                Offset::ZERO
            };
        };
        let earlier = divergence
            .earlier
            .into_iter()
            .chain(divergence.origin_rejoin);
        let ends = earlier
            .filter(|(until, _)| epoch < Some(*until))
            .map(|(_, end)| end)
            .chain(divergence.end);
        ends.fold(offset, Offset::min)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn position_in_the_origin_counts_only_up_to_a_divergence_that_it_may_have_missed() {
        let failed_over = Divergence {
            end: Some(Offset(10)),
            ..Divergence::default()
        };
        let reversed = failed_over.reversed(Offset(40), LeaderEpoch(3));
        let promoted = Divergence {
            end: Some(Offset(50)),
            ..reversed
        };
        let drills = Divergence::default()
            .rejoined(Offset(5), LeaderEpoch(1))
            .rejoined(Offset(8), LeaderEpoch(2));
        let rehearsed = Divergence {
            origin_rejoin: drills.own_rejoin,
            ..reversed
        };
        for (divergence, offset, epoch, expected) in [
            (Some(drills), 20, Some(0), 20),
            (Some(rehearsed), 20, Some(1), 5),
            (Some(rehearsed), 20, Some(2), 10),
            (Some(Divergence::default()), 20, None, 20),
            (Some(failed_over), 10, Some(9), 10),
            (Some(failed_over), 11, Some(9), 10),
            (Some(reversed), 20, Some(2), 10),
            (Some(reversed), 20, None, 10),
            (Some(reversed), 60, Some(3), 60),
            (Some(promoted), 60, Some(3), 50),
            (Some(promoted), 60, Some(2), 10),
            (None, 5, Some(0), 0),
        ] {
            let id = "LHn3QLrlSVWCoADl8KldYQ".parse().unwrap();
            let origin = TopicOrigin {
                topic_id: id,
                cluster_id: String::new(),
                origin_id: id,
                is_followed: false,
                partitions: Vec::from_iter(divergence),
            };
            let common =
                origin.common_offset(PartitionIndex(0), Offset(offset), epoch.map(LeaderEpoch));
            assert_eq!(common.0, expected, "{divergence:?} {offset} {epoch:?}");
        }
    }
}
