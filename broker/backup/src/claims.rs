//! [`Claims`]: the record of this cluster's restores in its prefix (ADR 0078).
//!
//! A restore saves its claim before it writes any object. The claim owns the copies until their topics exist, and holds
//! the checkpoint that they come from.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use trimaran_metadata::MetadataImage;
use trimaran_recovery::hold::{HistoryHold, history_limit};
use trimaran_remote_log::store::Version;
use trimaran_remote_log::{Bucket, DatedId, RemoteError};
use trimaran_types::{Timestamp, TopicId, TopicName};

use super::document::{Backup, PURGE_MS};

/// How long after its last step a restore holds its checkpoint.
const HOLD_MS: i64 = 6 * 3_600_000;

/// What one restore owns and needs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Claim {
    pub restore: DatedId,
    /// The object with the restore's plan. A new plan for the same topics replaces it.
    pub plan_key: String,
    pub topics: Vec<ClaimedTopic>,
    /// `None` if the backup is another cluster's.
    pub hold: Option<HistoryHold>,
    /// When the restore ended, and an index of the metadata log that has all topics that it created.
    pub ended: Option<(Timestamp, u64)>,
}

/// A topic that a restore creates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ClaimedTopic {
    pub name: TopicName,
    /// Its id in the backup.
    pub origin: TopicId,
    /// Its id in this cluster, if its folder gets copies. Otherwise the objects are the backup's.
    pub copy: Option<TopicId>,
}

impl Claim {
    /// Returns a hold that lasts from `now` on.
    pub(super) const fn hold(since: Timestamp, now: Timestamp) -> HistoryHold {
        HistoryHold {
            since,
            deadline: Timestamp(now.0.saturating_add(HOLD_MS)),
        }
    }
}

/// The claims, and the version of their object.
#[derive(Debug, Default)]
pub(super) struct Claims {
    claims: Vec<Claim>,
    version: Option<Version>,
    is_changed: bool,
}

/// Returns the key of an object that belongs to this cluster's restores.
pub(super) fn restores_key(bucket: &Bucket, name: impl std::fmt::Display) -> String {
    format!("restores/{}/{name}", bucket.cluster())
}

/// Returns the key of the warnings that a restore has saved.
pub(super) fn warnings_key(bucket: &Bucket, restore: DatedId) -> String {
    restores_key(bucket, format_args!("{restore}-warnings"))
}

impl Claims {
    pub(super) async fn load(bucket: &Bucket) -> Result<Self, RemoteError> {
        let (claims, version) = bucket
            .load_if_intact(&restores_key(bucket, "claims"))
            .await?;
        Ok(Self {
            claims: claims.unwrap_or_default(),
            version,
            is_changed: false,
        })
    }

    /// Writes the claims if they have changed.
    pub(super) async fn save(&mut self, bucket: &Bucket) -> Result<(), RemoteError> {
        if self.is_changed {
            let key = restores_key(bucket, "claims");
            self.version = Some(
                bucket
                    .save(&key, &self.claims, self.version.clone())
                    .await?,
            );
            self.is_changed = false;
        }
        Ok(())
    }

    /// Returns the claims of the restores that have not ended.
    pub(super) fn running(&self) -> impl Iterator<Item = &Claim> {
        self.claims.iter().filter(|claim| claim.ended.is_none())
    }

    /// Adds or renews `claim`. It ends the restores whose plan it replaces, and takes their folders over.
    pub(super) fn assert(&mut self, claim: Claim, ended: (Timestamp, u64)) {
        let deadline = |claim: &Claim| claim.hold.map_or(i64::MAX, |hold| hold.deadline.0);
        let is_current = |other: &Claim| {
            other.restore == claim.restore && deadline(&claim) - deadline(other) < HOLD_MS / 12
        };
        if self.running().any(is_current) {
            return;
        }
        self.claims.retain(|other| other.restore != claim.restore);
        self.end(|other| other.plan_key == claim.plan_key, ended);
        let copies: BTreeSet<_> = claim.topics.iter().filter_map(|topic| topic.copy).collect();
        for other in self.claims.iter_mut().filter(|other| other.ended.is_some()) {
            other
                .topics
                .retain(|topic| topic.copy.is_none_or(|id| !copies.contains(&id)));
        }
        self.claims.push(claim);
        self.is_changed = true;
    }

    /// Ends the selected restores.
    pub(super) fn end(&mut self, is_selected: impl Fn(&Claim) -> bool, ended: (Timestamp, u64)) {
        for claim in &mut self.claims {
            if claim.ended.is_none() && is_selected(claim) {
                claim.ended = Some(ended);
                self.is_changed = true;
            }
        }
    }

    /// Returns the earliest time to which the history must reach. `retained` is that time without restores.
    pub(super) fn history_limit(&self, retained: Timestamp, now: Timestamp) -> Timestamp {
        history_limit(self.running().filter_map(|claim| claim.hold), retained, now)
    }

    /// Returns the topics whose folders the claims own.
    pub(super) fn copies(&self) -> impl Iterator<Item = TopicId> {
        let topics = self.claims.iter().flat_map(|claim| &claim.topics);
        topics.filter_map(|topic| topic.copy)
    }

    /// Returns the copies that no topic will use, because their restore has ended, or their original was purged.
    pub(super) fn abandoned_copies(
        &self,
        image: &MetadataImage,
        backup: Option<&Backup>,
    ) -> BTreeSet<TopicId> {
        let purges = backup
            .iter()
            .flat_map(|backup| &backup.purges)
            .map(|(id, _)| id);
        let purged: BTreeSet<_> = image.purged_backups.iter().chain(purges).collect();
        let listed = backup.iter().flat_map(|backup| &backup.topics);
        let mut needed: BTreeSet<TopicId> = listed.map(|topic| topic.topic_id).collect();
        let mut abandoned = BTreeSet::new();
        for claim in &self.claims {
            let has_ended = claim
                .ended
                .is_some_and(|(_, index)| image.position.index >= index);
            for topic in &claim.topics {
                match has_ended || purged.contains(&topic.origin) {
                    true => abandoned.extend(topic.copy),
                    false => needed.extend(topic.copy),
                }
            }
        }
        abandoned.retain(|id| !needed.contains(id) && image.live_or_deleted_topic(*id).is_none());
        abandoned
    }

    /// Forgets the restores that ended long enough ago, and returns them. Call it after deleting the abandoned copies.
    pub(super) fn forget_ended(&mut self, image: &MetadataImage, now: Timestamp) -> Vec<DatedId> {
        let is_over = |(at, index): (Timestamp, u64)| {
            now.0.saturating_sub(at.0) >= PURGE_MS && image.position.index >= index
        };
        let forgotten = self
            .claims
            .extract_if(.., |claim| claim.ended.is_some_and(is_over));
        let forgotten: Vec<_> = forgotten.map(|claim| claim.restore).collect();
        self.is_changed |= !forgotten.is_empty();
        forgotten
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: (Timestamp, u64) = (Timestamp(1_000), 0);

    fn id(number: u128) -> TopicId {
        TopicId::from_uuid(uuid::Uuid::from_u128(100 + number))
    }

    /// The restore `number` copies topic 0.
    fn claim(number: u32, plan_key: &str, copy: TopicId) -> Claim {
        Claim {
            restore: DatedId {
                at: Timestamp(0),
                nonce: number,
            },
            plan_key: plan_key.to_owned(),
            topics: vec![ClaimedTopic {
                name: TopicName::new("t").unwrap(),
                origin: id(0),
                copy: Some(copy),
            }],
            hold: Some(Claim::hold(Timestamp(number.into()), NOW.0)),
            ended: None,
        }
    }

    #[test]
    fn copy_is_abandoned_only_after_its_restore_has_ended_or_its_original_was_purged() {
        let mut image = trimaran_test_replicas::image("t", &[Some(1)]);
        let live = image.topics.iter().next().unwrap().topic_id;
        let mut claims = Claims::default();
        for (claim, abandoned, held_since) in [
            (claim(1, "a", id(1)), &[][..], 1),
            (claim(1, "a", id(1)), &[], 1),
            (claim(2, "b", live), &[], 1),
            // These replace the earlier plans.
            (claim(3, "a", id(3)), &[id(1)], 2),
            (claim(4, "b", id(1)), &[], 3),
        ] {
            claims.assert(claim, NOW);
            assert!(claims.abandoned_copies(&image, None).iter().eq(abandoned));
            assert_eq!(claims.history_limit(NOW.0, NOW.0).0, held_since);
        }
        claims.end(
            |claim| claim.plan_key == "a",
            (NOW.0, image.position.index + 1),
        );
        assert!(
            claims.abandoned_copies(&image, None).is_empty(),
            "the topic may exist already"
        );
        image.purged_backups.push_back(id(0));
        assert_eq!(claims.abandoned_copies(&image, None), [id(1), id(3)].into());
    }
}
