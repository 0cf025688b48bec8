//! [`MirrorsImage`]: the mirrors, their topics, and the replay of their records.
//!
//! A writable topic stays listed after its deletion, so that its mirror does not copy it again.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Serialize, Serializer};
use trimaran_security::acl::Acl;
use trimaran_types::{PartitionIndex, TopicId, TopicIdPartition};

use super::{MetadataImage, TopicImage};
use crate::record::{
    CopyEnd, FailoverPoint, Mirror, MirrorAcl, MirrorPartition, MirrorPartitionState, MirrorPhase,
    MirrorTopic, PartitionPoint, RemoveMirror, Replacement, SourceCredentials, TopicOrigin,
};
use crate::{InvalidRecord, MetadataRecord};

/// The mirrors and their topics.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MirrorsImage {
    by_name: OrdMap<String, Arc<Mirror>>,
    topics: OrdMap<TopicId, Arc<MirroredTopic>>,
    acls: OrdMap<String, OrdSet<Acl>>,
}

/// A topic of a mirror.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct MirroredTopic {
    /// The topic's latest record.
    #[serde(flatten)]
    pub link: MirrorTopic,
    partitions: OrdMap<PartitionIndex, MirrorPartitionState>,
    /// The point to which a standby's read-only topic can return.
    #[serde(skip)]
    pub point: Option<Arc<FailoverPoint>>,
}

static UNCHANGED: MirrorPartitionState = MirrorPartitionState {
    stop: None,
    accepts_loss_at: None,
    end: None,
    is_sealed: false,
    reversed_from: None,
    cut: None,
    needs_new_copy: false,
    is_rewinding: false,
    skips_until: None,
    purged_records: None,
    saved_tail: None,
    replacement: None,
    replaced_losses: Vec::new(),
};

impl MirroredTopic {
    /// Returns the state of a partition.
    pub fn partition(&self, partition: PartitionIndex) -> &MirrorPartitionState {
        self.partitions.get(&partition).unwrap_or(&UNCHANGED)
    }

    /// Returns the stage of a partition's second copy. A promotion or a failover abandons one that is incomplete.
    pub fn replacement(&self, partition: PartitionIndex) -> Option<Replacement> {
        let is_followed = matches!(
            self.link.phase,
            MirrorPhase::Mirroring | MirrorPhase::Reversing
        );
        self.partition(partition)
            .replacement
            .filter(|stage| is_followed || *stage != Replacement::Copying)
    }

    /// Iterates over the partitions that are being replaced.
    pub fn replacements(&self) -> impl Iterator<Item = (PartitionIndex, Replacement)> {
        self.partitions
            .keys()
            .filter_map(|index| Some((*index, self.replacement(*index)?)))
    }
}

impl MirrorsImage {
    /// Returns whether there are no mirrors.
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// Returns the mirror of this name.
    pub fn get(&self, name: &str) -> Option<&Arc<Mirror>> {
        self.by_name.get(name)
    }

    /// Iterates over the mirrors in name order.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Mirror>> {
        self.by_name.values()
    }

    /// Returns a topic of any mirror.
    pub fn topic(&self, id: TopicId) -> Option<&MirroredTopic> {
        self.topics.get(&id).map(Arc::as_ref)
    }

    /// Iterates over the topics of a mirror, including deleted ones.
    pub fn topics_of<'a>(&'a self, mirror: &'a str) -> impl Iterator<Item = &'a MirroredTopic> {
        let topics = self.topics.values().map(Arc::as_ref);
        topics.filter(move |topic| topic.link.mirror == mirror && topic.link.replaces.is_none())
    }

    /// Iterates over the side topics that receive the second copies of all mirrors, including deleted ones and those that a
    /// failover has kept.
    pub fn second_copies(&self) -> impl Iterator<Item = &MirroredTopic> {
        self.topics
            .values()
            .map(Arc::as_ref)
            .filter(|topic| topic.link.replaces.is_some())
    }

    /// Returns the phase of a topic to which clients cannot write.
    pub fn read_only_phase(&self, id: TopicId) -> Option<MirrorPhase> {
        Some(self.topic(id)?.link.phase).filter(|phase| !phase.is_writable())
    }

    /// Returns the mirror that makes this cluster a standby.
    pub fn standby(&self) -> Option<&Arc<Mirror>> {
        self.iter().find(|mirror| mirror.is_active_standby())
    }

    /// Returns whether only the source deletes a topic's records, so that no retention applies here.
    pub fn follows_deletions(&self, id: TopicId) -> bool {
        self.copying_mirror(id)
            .is_some_and(|mirror| !mirror.scope.keep_deleted_records)
    }

    /// Returns the offsets that limit deletion and compaction in a standby's partition.
    pub fn failover_limits(&self, id: TopicIdPartition) -> Option<PartitionPoint> {
        self.copying_mirror(id.topic_id)
            .filter(|mirror| mirror.scope.standby)?;
        let point = self.topic(id.topic_id)?.point.as_ref();
        Some(point.map_or(PartitionPoint::EMPTY, |point| point.partition(id.partition)))
    }

    fn copying_mirror(&self, id: TopicId) -> Option<&Arc<Mirror>> {
        self.read_only_phase(id)?;
        self.get(&self.topic(id)?.link.mirror)
    }

    /// Iterates over the ACLs that a mirror has copied.
    pub fn acls_of(&self, mirror: &str) -> impl Iterator<Item = &Acl> {
        self.acls.get(mirror).into_iter().flatten()
    }

    /// Returns whether a mirror's credentials were removed for a reader that is not a node.
    pub fn has_blank_credentials(&self) -> bool {
        self.iter().any(|mirror| mirror.credentials.is_none())
    }

    /// Pauses the mirrors whose credentials were removed, until an operator supplies them again.
    pub fn pause_without_credentials(&mut self) {
        for (name, mirror) in self.by_name.clone() {
            if mirror.credentials.is_none() {
                let mut mirror = Arc::unwrap_or_clone(mirror);
                (mirror.credentials, mirror.is_paused) = (Some(SourceCredentials::default()), true);
                self.by_name.insert(name, Arc::new(mirror));
            }
        }
    }

    pub(crate) const fn topics_map(&self) -> &OrdMap<TopicId, Arc<MirroredTopic>> {
        &self.topics
    }

    pub(crate) fn set_mirror(&mut self, record: &Mirror) -> Result<(), InvalidRecord> {
        self.by_name
            .insert(record.name.clone(), Arc::new(record.clone()));
        let outdated: Vec<TopicId> = self
            .topics_of(&record.name)
            .filter(|topic| topic.point.is_some() && !record.scope.standby)
            .map(|topic| topic.link.topic_id)
            .collect();
        for id in outdated {
            self.topic_mut(id)?.point = None;
        }
        Ok(())
    }

    pub(crate) fn set_point(&mut self, record: &FailoverPoint) -> Result<(), InvalidRecord> {
        self.topic_mut(record.topic_id)?.point = Some(Arc::new(record.clone()));
        Ok(())
    }

    fn topic_mut(&mut self, topic_id: TopicId) -> Result<&mut MirroredTopic, InvalidRecord> {
        let topic = self.topics.get_mut(&topic_id).map(Arc::make_mut);
        topic.ok_or(InvalidRecord::UnknownTopic { topic_id })
    }

    /// Removes what a snapshot below `metadata.version` 12 cannot hold.
    pub(crate) fn remove_version_12(&mut self) {
        for (name, mirror) in self.by_name.clone() {
            let mut mirror = Arc::unwrap_or_clone(mirror);
            mirror.source_history = None;
            self.by_name.insert(name, Arc::new(mirror));
        }
        for (id, topic) in self.topics.clone() {
            if topic.link.replaces.is_some() {
                self.topics.remove(&id);
                continue;
            }
            let mut topic = Arc::unwrap_or_clone(topic);
            (topic.link.diverged, topic.link.has_rejoined) = (None, false);
            let states = topic.partitions.into_iter();
            let states = states.map(|(index, state)| {
                (
                    index,
                    MirrorPartitionState {
                        saved_tail: None,
                        replacement: None,
                        replaced_losses: Vec::new(),
                        end: state.end.map(|end| CopyEnd {
                            last_crc: None,
                            ..end
                        }),
                        ..state
                    },
                )
            });
            topic.partitions = states.filter(|(_, state)| *state != UNCHANGED).collect();
            self.topics.insert(id, Arc::new(topic));
        }
    }

    /// Removes what a snapshot below `metadata.version` 11 cannot hold. A cluster with a standby is not downgraded.
    pub(crate) fn downgrade(&mut self) {
        for (name, mirror) in self.by_name.clone() {
            let mirror = Mirror {
                skipped_topics: Vec::new(),
                ..Mirror::clone(&mirror)
            };
            self.by_name.insert(name, Arc::new(mirror));
        }
        for (id, topic) in self.topics.clone() {
            let states = topic
                .partitions
                .iter()
                .map(|(index, state)| (*index, state.to_version_0()));
            let topic = MirroredTopic {
                link: topic.link.to_version_0(),
                partitions: states.filter(|(_, state)| *state != UNCHANGED).collect(),
                point: None,
            };
            self.topics.insert(id, Arc::new(topic));
        }
    }

    pub(crate) fn remove_mirror(&mut self, record: &RemoveMirror) -> Result<(), InvalidRecord> {
        self.require(&record.name)?;
        let links = self.topics.values().map(|it| &it.link);
        let topics = links
            .filter(|it| it.mirror == record.name)
            .map(|it| it.topic_id);
        for id in topics.collect::<Vec<_>>() {
            self.topics.remove(&id);
        }
        self.acls.remove(&record.name);
        self.by_name.remove(&record.name);
        Ok(())
    }

    pub(crate) fn set_topic(&mut self, record: &MirrorTopic) -> Result<(), InvalidRecord> {
        self.require(&record.mirror)?;
        let current = self.topic(record.topic_id);
        let current = current.filter(|it| it.link.joined_at == record.joined_at);
        let topic = MirroredTopic {
            link: record.clone(),
            point: current
                .and_then(|topic| topic.point.clone())
                .filter(|_| !record.phase.is_writable()),
            partitions: current.map(|it| it.partitions.clone()).unwrap_or_default(),
        };
        self.topics.insert(record.topic_id, Arc::new(topic));
        Ok(())
    }

    pub(crate) fn set_partition(&mut self, record: &MirrorPartition) -> Result<(), InvalidRecord> {
        let topic = self.topic_mut(record.partition.topic_id)?;
        let index = record.partition.partition;
        match record.state == UNCHANGED {
            true => topic.partitions.remove(&index),
            false => topic.partitions.insert(index, record.state.clone()),
        };
        Ok(())
    }

    pub(crate) fn set_acl(&mut self, record: &MirrorAcl) -> Result<(), InvalidRecord> {
        self.require(&record.mirror)?;
        let mut acls = self.acls.remove(&record.mirror).unwrap_or_default();
        match record.is_followed {
            true => acls.insert(record.acl.clone()),
            false => acls.remove(&record.acl),
        };
        if !acls.is_empty() {
            self.acls.insert(record.mirror.clone(), acls);
        }
        Ok(())
    }

    pub(crate) fn on_topic_removed(&mut self, id: TopicId) {
        if self.read_only_phase(id).is_some() {
            self.topics.remove(&id);
        }
    }

    fn require(&self, name: &str) -> Result<(), InvalidRecord> {
        let unknown = || InvalidRecord::UnknownMirror { name: name.into() };
        self.get(name).map(drop).ok_or_else(unknown)
    }

    /// Appends the records that rebuild this part of an image.
    pub(crate) fn append_records(&self, records: &mut Vec<MetadataRecord>) {
        for mirror in self.iter() {
            records.push(Mirror::clone(mirror).into());
            records.extend(self.acls_of(&mirror.name).map(|acl| {
                MetadataRecord::from(MirrorAcl {
                    mirror: mirror.name.clone(),
                    acl: acl.clone(),
                    is_followed: true,
                })
            }));
        }
        for (&topic_id, topic) in &self.topics {
            records.push(topic.link.clone().into());
            records.extend(topic.point.as_deref().cloned().map(MetadataRecord::from));
            records.extend(topic.partitions.iter().map(|(&partition, state)| {
                MetadataRecord::from(MirrorPartition {
                    partition: TopicIdPartition {
                        topic_id,
                        partition,
                    },
                    state: state.clone(),
                })
            }));
        }
    }
}

impl MetadataImage {
    /// Returns the topic in another cluster whose offsets `topic` shares, if that is known.
    pub fn origin_of(&self, topic: &TopicImage) -> Option<Arc<TopicOrigin>> {
        topic.origin.clone().or_else(|| {
            // Without a record, nothing is known about the time before a reversal.
            let mirrored = self.mirrors.topic(topic.topic_id)?;
            let is_first_copy = mirrored
                .partition(PartitionIndex(0))
                .reversed_from
                .is_none();
            self.current_origin(topic)
                .filter(|_| is_first_copy)
                .map(Arc::new)
        })
    }

    /// Returns what the mirror of `topic` knows about its origin, which omits all earlier divergences.
    pub fn current_origin(&self, topic: &TopicImage) -> Option<TopicOrigin> {
        let mirrored = self.mirrors.topic(topic.topic_id)?;
        let partitions = topic
            .partitions()
            .map(|(index, _)| crate::record::Divergence {
                end: mirrored.partition(index).end.as_ref().map(|end| end.offset),
                ..Default::default()
            });
        Some(TopicOrigin {
            topic_id: topic.topic_id,
            cluster_id: self
                .mirrors
                .get(&mirrored.link.mirror)?
                .source_cluster_id
                .clone(),
            origin_id: mirrored.link.source_topic_id?,
            is_followed: !mirrored.link.phase.is_writable(),
            partitions: partitions.collect(),
        })
    }

    /// Returns the side topic that receives the second copy of the topic `id`.
    pub fn second_copy_of(&self, id: TopicId) -> Option<(&MirroredTopic, &TopicImage)> {
        let mut copies = self
            .mirrors
            .second_copies()
            .filter(|it| it.link.replaces == Some(id) && it.link.phase == MirrorPhase::Mirroring);
        copies.find_map(|it| Some((it, self.topics.get(it.link.topic_id)?)))
    }

    /// Returns the partition of a side topic that has the second copy of `id`, unless an earlier one has used it.
    pub fn second_copy_partition(
        &self,
        id: TopicIdPartition,
    ) -> Option<(&MirroredTopic, TopicIdPartition)> {
        self.mirrors.topic(id.topic_id)?.replacement(id.partition)?;
        let (side, topic) = self.second_copy_of(id.topic_id)?;
        let is_usable =
            topic.partition(id.partition).is_some() && !side.partition(id.partition).is_sealed;
        let topic_id = topic.topic_id;
        is_usable.then_some((side, TopicIdPartition { topic_id, ..id }))
    }

    /// Iterates over the topics of a mirror that are not deleted.
    pub fn mirrored_topics<'a>(
        &'a self,
        mirror: &'a str,
    ) -> impl Iterator<Item = (&'a MirroredTopic, &'a TopicImage)> {
        let topics = self.mirrors.topics_of(mirror);
        topics.filter_map(|it| Some((it, self.topics.get(it.link.topic_id)?)))
    }
}

/// Serialises as a map keyed by mirror name, without the credentials.
impl Serialize for MirrorsImage {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct View<'a> {
            #[serde(flatten)]
            mirror: Mirror,
            topics: BTreeMap<TopicId, &'a MirroredTopic>,
        }
        serializer.collect_map(self.by_name.iter().map(|(name, mirror)| {
            let mut mirror = Mirror::clone(mirror);
            mirror.blank_credentials();
            let topics = self.topics_of(name).map(|it| (it.link.topic_id, it));
            let topics = topics.collect();
            (name, View { mirror, topics })
        }))
    }
}
