//! Checks that a page of the metadata feed continues this broker's history, and replays it, without
//! any I/O.

use std::cmp::Ordering;

use trimaran_api::controller::{FeedEntry, MetadataLogPage, SnapshotPointer};
use trimaran_metadata::{
    ApplyOutcome, ImagePosition, MetadataEntry, MetadataImage, MetadataVersion, is_recovered_term,
};

/// The result of replaying a page.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum ReplayOutcome {
    /// The page has no new entries.
    Idle,
    /// The page produced a newer image.
    Advanced(Box<MetadataImage>),
    /// The requested entries are purged, so this snapshot must be loaded.
    LoadSnapshot(SnapshotPointer),
    /// The controller has fewer entries than this broker, so another one must be used.
    ControllerLagging,
    /// The controller's history has diverged from the replayed one.
    Forked(Fork),
}

/// How a controller's history differs from the replayed one. Committed entries never change, so a
/// controller has lost synced data or was restored from an older copy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Fork {
    /// The controller's entry at this broker's last index has a different term.
    #[error("entry {index} is of term {controller_term} there, and of term {local_term} here")]
    Term {
        /// The index of the last replayed entry.
        index: u64,
        /// The entry's term on the controller.
        controller_term: u64,
        /// The entry's term on this broker.
        local_term: u64,
    },
    /// The controller's entry at this broker's last index has the same term, but was written at another time.
    #[error("entry {index} was written at another time there")]
    Time {
        /// The index of the last replayed entry.
        index: u64,
    },
    /// The controller's snapshot ends after this broker's last entry, but does not continue its image.
    #[error("the snapshot at entry {index} lacks changes that this broker has replayed")]
    Snapshot {
        /// The snapshot's last entry.
        index: u64,
    },
    /// An entry that the controller applied does not apply to this broker's image.
    #[error(
        "entry {index} was applied on the controller, but cannot be applied on this broker: \
         {cause}"
    )]
    Rejected {
        /// The entry's index.
        index: u64,
        /// The reason why the entry was rejected.
        cause: String,
    },
}

impl Fork {
    /// Returns whether the controller's history has a later leader than this broker's, which means
    /// that the quorum has adopted it.
    pub(super) fn is_controller_history_newer(&self) -> bool {
        match self {
            Self::Term {
                controller_term,
                local_term,
                ..
            } => controller_term > local_term,
            Self::Time { .. } | Self::Snapshot { .. } | Self::Rejected { .. } => true,
        }
    }

    /// Returns whether `trimaran quorum recover` has begun the controller's history after all that this broker has seen.
    pub(super) const fn is_recovery(&self) -> bool {
        matches!(self, Self::Term { controller_term, local_term, .. }
            if is_recovered_term(*controller_term, *local_term))
    }
}

/// A page that is not a valid continuation of the log.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum PageError {
    /// Entries are missing.
    #[error(
        "gap in the metadata feed: entry {last_replayed_index} is followed by entry \
         {received_index}"
    )]
    Gap {
        /// The last entry replayed.
        last_replayed_index: u64,
        /// The index of the next entry in the page.
        received_index: u64,
    },
}

/// Returns the first index to request after `image`.
///
/// For an empty image this is 1, because entry 0 of a Raft log bootstraps the quorum and has no
/// records.
pub(super) const fn next_index(image: &MetadataImage) -> u64 {
    image.position.index.saturating_add(1)
}

/// Replays a page on top of `image`. As on every node, entries with a stale term or base offset are
/// rejected.
pub(super) fn replay_page(
    image: &MetadataImage,
    page: &MetadataLogPage,
) -> Result<ReplayOutcome, PageError> {
    let position = image.position;
    if let Some(pointer) = &page.snapshot {
        return Ok(match pointer.index.cmp(&position.index) {
            Ordering::Greater => ReplayOutcome::LoadSnapshot(pointer.clone()),
            Ordering::Less => ReplayOutcome::ControllerLagging,
            Ordering::Equal => {
                term_fork(position, pointer.term).map_or(ReplayOutcome::Idle, ReplayOutcome::Forked)
            }
        });
    }
    if page.applied_end < next_index(image) && image.position.index > 0 {
        return Ok(ReplayOutcome::ControllerLagging);
    }
    let mut newer_image: Option<MetadataImage> = None;
    for entry in &page.entries {
        let current = newer_image.as_ref().unwrap_or(image);
        let last_replayed_index = current.position.index;
        if entry.index == position.index
            && let Some(fork) = entry_fork(position, entry)
        {
            return Ok(ReplayOutcome::Forked(fork));
        }
        if entry.index <= last_replayed_index {
            continue;
        }
        if entry.index > last_replayed_index.saturating_add(1) {
            return Err(PageError::Gap {
                last_replayed_index,
                received_index: entry.index,
            });
        }
        match replay_entry(current, entry) {
            Ok(image) => newer_image = Some(image),
            Err(fork) => return Ok(ReplayOutcome::Forked(fork)),
        }
    }
    Ok(newer_image.map_or(ReplayOutcome::Idle, |image| {
        ReplayOutcome::Advanced(Box::new(image))
    }))
}

/// Returns a fork if the controller's term for the entry at `position` differs. An empty image is
/// at entry 0 without having replayed it, so it never forks.
fn term_fork(position: ImagePosition, controller_term: u64) -> Option<Fork> {
    (position.index > 0 && controller_term != position.term).then_some(Fork::Term {
        index: position.index,
        controller_term,
        local_term: position.term,
    })
}

/// Returns a fork if the controller's `entry` differs from the one that was replayed at `position`.
fn entry_fork(position: ImagePosition, entry: &FeedEntry) -> Option<Fork> {
    let index = position.index;
    let time_fork = position.has_other_time(entry.timestamp);
    term_fork(position, entry.term).or(time_fork.then_some(Fork::Time { index }))
}

/// Returns a fork if the snapshot `loaded`, which ends after `image`, does not continue it.
pub(super) fn snapshot_fork(image: &MetadataImage, loaded: &MetadataImage) -> Option<Fork> {
    let is_fork = loaded.position.next_offset < image.position.next_offset
        || image.metadata_version() >= MetadataVersion::V12 && image.is_contradicted_by(loaded);
    let index = loaded.position.index;
    is_fork.then_some(Fork::Snapshot { index })
}

/// Returns a fork if `page` ends at or before `position`, but in a later term. A page that ends
/// after `position` is no evidence: the controller has caught up, and may have a new leader.
pub(super) fn shorter_fork(position: ImagePosition, page: &MetadataLogPage) -> Option<Fork> {
    let snapshot_end = page.snapshot.as_ref().map(|it| (it.index, it.term));
    let entry = page.entries.last().map(|entry| (entry.index, entry.term));
    let (index, controller_term) = entry.or(snapshot_end)?;
    (index <= position.index && controller_term > position.term).then_some(Fork::Term {
        index,
        controller_term,
        local_term: position.term,
    })
}

fn replay_entry(image: &MetadataImage, entry: &FeedEntry) -> Result<MetadataImage, Fork> {
    let proposal_fields = (entry.timestamp, entry.base_offset, entry.decided_in_term);
    let (Some(timestamp), Some(base_offset), Some(term)) = proposal_fields else {
        return Ok(image.advance(entry.index, entry.term));
    };
    let metadata_entry = MetadataEntry {
        term,
        base_offset,
        timestamp,
        records: entry.records.clone(),
    };
    let (image, outcome) = image.apply(entry.index, entry.term, &metadata_entry);
    tracing::debug!(index = entry.index, ?outcome, "metadata entry");
    match outcome {
        ApplyOutcome::Rejected(rejection) if rejection.indicates_divergence() => {
            Err(Fork::Rejected {
                index: entry.index,
                cause: rejection.to_string(),
            })
        }
        _ => Ok(image),
    }
}

/// The controller that is known to share this broker's metadata history.
///
/// A controller's new entries are trusted only after its entry at this broker's last index has been
/// compared with the replayed one. That costs one refetched entry after each switch of controller,
/// and after each failure, because a new process may have taken over the address.
#[derive(Debug, Default)]
pub(super) struct VerifiedController {
    address: Option<String>,
}

impl VerifiedController {
    /// Returns the first index to request from the controller at `address`, given the current
    /// `image`.
    pub(super) fn first_index(&self, image: &MetadataImage, address: &str) -> u64 {
        if self.is_verified(address) || image.position.index == 0 {
            next_index(image)
        } else {
            image.position.index
        }
    }

    /// Returns whether a page from `address` that starts at `from` may be replayed. It must include
    /// the last entry of `image`, unless the controller is already verified.
    pub(super) fn may_replay(&self, image: &MetadataImage, address: &str, from: u64) -> bool {
        self.is_verified(address) || from <= image.position.index || image.position.index == 0
    }

    /// Records that the log of the controller at `address` continues the replayed history.
    pub(super) fn mark_verified(&mut self, address: &str) {
        if !self.is_verified(address) {
            self.address = Some(address.to_owned());
        }
    }

    /// Clears the verification, so that the next controller is checked again.
    pub(super) fn clear(&mut self) {
        self.address = None;
    }

    fn is_verified(&self, address: &str) -> bool {
        self.address.as_deref() == Some(address)
    }
}

#[cfg(test)]
mod tests {
    use trimaran_metadata::record::Topic;
    use trimaran_types::{ClusterId, MetadataOffset, Timestamp, TopicId, TopicName};

    use super::*;

    fn topic_entry(index: u64, base_offset: u64, decided_in_term: u64, name: &str) -> FeedEntry {
        let topic = Topic::new(
            TopicName::new(name).unwrap(),
            TopicId::from_uuid(uuid::Uuid::from_u128(u128::from(index))),
        );
        FeedEntry {
            index,
            term: 1,
            timestamp: Some(Timestamp(5)),
            base_offset: Some(MetadataOffset(base_offset)),
            decided_in_term: Some(decided_in_term),
            records: vec![topic.into()],
        }
    }

    fn blank(index: u64) -> FeedEntry {
        FeedEntry {
            index,
            term: 1,
            timestamp: None,
            base_offset: None,
            decided_in_term: None,
            records: Vec::new(),
        }
    }

    fn page(entries: Vec<FeedEntry>, applied_end: u64) -> MetadataLogPage {
        let next = entries.last().map_or(1, |entry| entry.index + 1);
        MetadataLogPage {
            history: trimaran_metadata::History::Unknown,
            cluster_id: ClusterId::from_uuid(uuid::Uuid::from_u128(1)),
            entries,
            next,
            applied_end,
            snapshot: None,
        }
    }

    fn advanced(image: &MetadataImage, page: &MetadataLogPage) -> MetadataImage {
        match replay_page(image, page).unwrap() {
            ReplayOutcome::Advanced(image) => *image,
            other => panic!("expected an advance, got {other:?}"),
        }
    }

    #[test]
    fn fork_is_detected_at_the_first_differing_entry() {
        let image = MetadataImage::default();
        let image = advanced(&image, &page(vec![blank(1), topic_entry(2, 0, 1, "a")], 3));
        let same = page(vec![topic_entry(2, 0, 1, "a"), blank(3)], 4);
        assert_eq!(advanced(&image, &same).position.index, 3);

        let mut other = blank(2);
        other.term = 2;
        let replayed = replay_page(&image, &page(vec![other, blank(3)], 4)).unwrap();
        let fork = Fork::Term {
            index: 2,
            controller_term: 2,
            local_term: 1,
        };
        assert_eq!(replayed, ReplayOutcome::Forked(fork.clone()));
        assert!(fork.is_controller_history_newer());

        // The entry is based on fewer records than this image has, which no leader of the same
        // history would do.
        let replayed = replay_page(&image, &page(vec![topic_entry(3, 0, 1, "b")], 4)).unwrap();
        let ReplayOutcome::Forked(fork @ Fork::Rejected { index: 3, .. }) = replayed else {
            panic!("expected a fork, got {replayed:?}");
        };
        assert!(fork.is_controller_history_newer());
    }

    #[test]
    fn later_term_is_a_fork_only_up_to_the_last_replayed_entry() {
        let position = MetadataImage::default().advance(3, 1).position;
        let ending_with = |index, term| {
            let mut last = blank(index);
            last.term = term;
            shorter_fork(position, &page(vec![last], index + 1))
        };
        let fork = Fork::Term {
            index: 2,
            controller_term: 2,
            local_term: 1,
        };
        assert_eq!(ending_with(2, 2), Some(fork));
        assert_eq!(ending_with(2, 1), None);
        // The lagging controller has caught up and won an election since its previous response.
        assert_eq!(ending_with(4, 2), None);
    }

    #[test]
    fn stale_and_already_replayed_entries_are_skipped() {
        let empty = MetadataImage::default();
        let entries = vec![
            blank(1),
            topic_entry(2, 0, 1, "a"),
            topic_entry(3, 1, 0, "refused-by-term"),
            topic_entry(4, 7, 1, "refused-by-offset"),
            topic_entry(5, 1, 1, "b"),
        ];
        let page = page(entries, 6);
        let image = advanced(&empty, &page);
        let names: Vec<_> = image.topics.iter().map(|t| t.name.to_string()).collect();
        assert_eq!(names, ["a", "b"]);
        assert_eq!(next_index(&image), 6);
        assert_eq!(image.position.next_offset, MetadataOffset(2));
        assert_eq!(replay_page(&image, &page).unwrap(), ReplayOutcome::Idle);
    }

    #[test]
    fn entry_of_the_same_term_from_another_time_is_a_fork() {
        let entry = |index, time| FeedEntry {
            timestamp: Some(trimaran_types::Timestamp(time)),
            records: vec![MetadataVersion::V12.record().into()],
            ..topic_entry(index, index - 1, 1, "unused")
        };
        let replayed = page(vec![entry(1, 10), entry(2, 20)], 3);
        let image = advanced(&MetadataImage::default(), &replayed);
        let fork = ReplayOutcome::Forked(Fork::Time { index: 2 });
        for repeated in [entry(2, 21), blank(2)] {
            let page = page(vec![repeated, entry(3, 30)], 4);
            assert_eq!(replay_page(&image, &page).unwrap(), fork);
        }
        let continued = page(vec![entry(2, 20), blank(3)], 4);
        let image = advanced(&image, &continued);
        let unchanged = replay_page(&image, &page(vec![blank(3)], 4));
        assert_eq!(unchanged.unwrap(), ReplayOutcome::Idle);
    }

    #[test]
    fn gap_in_the_feed_is_an_error() {
        let error = replay_page(&MetadataImage::default(), &page(vec![blank(3)], 4)).unwrap_err();
        assert_eq!(
            error,
            PageError::Gap {
                last_replayed_index: 0,
                received_index: 3
            }
        );
    }

    #[test]
    fn only_newer_snapshots_are_loaded_and_lagging_controllers_are_detected() {
        let image = advanced(
            &MetadataImage::default(),
            &page(vec![blank(1), blank(2)], 3),
        );
        let with_snapshot_at = |index| {
            let mut page = page(Vec::new(), 100);
            page.snapshot = Some(SnapshotPointer {
                index,
                term: 1,
                path: "/v1/metadata/snapshot".to_owned(),
            });
            replay_page(&image, &page).unwrap()
        };
        assert!(
            matches!(with_snapshot_at(50), ReplayOutcome::LoadSnapshot(pointer) if pointer.index == 50)
        );
        assert_eq!(with_snapshot_at(2), ReplayOutcome::Idle);
        assert_eq!(with_snapshot_at(1), ReplayOutcome::ControllerLagging);
        assert_eq!(
            replay_page(&image, &page(Vec::new(), 2)).unwrap(),
            ReplayOutcome::ControllerLagging
        );
        assert_eq!(
            replay_page(&image, &page(Vec::new(), 3)).unwrap(),
            ReplayOutcome::Idle
        );
    }

    #[test]
    fn each_controller_is_verified_against_the_last_replayed_entry() {
        let image = MetadataImage::default().advance(7, 2);
        let mut verified = VerifiedController::default();
        assert_eq!(verified.first_index(&MetadataImage::default(), "a:1"), 1);
        assert_eq!(verified.first_index(&image, "a:1"), 7);
        assert!(verified.may_replay(&image, "a:1", 7));
        assert!(!verified.may_replay(&image, "a:1", 8));
        verified.mark_verified("a:1");
        assert_eq!(verified.first_index(&image, "a:1"), 8);
        assert!(verified.may_replay(&image, "a:1", 8));
        assert_eq!(verified.first_index(&image, "b:2"), 7);
        assert!(
            !verified.may_replay(&image, "b:2", 8),
            "a different controller responded"
        );
        verified.clear();
        assert_eq!(verified.first_index(&image, "a:1"), 7);
    }
}
