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
    Mirror, MirrorAcl, MirrorPartition, MirrorPartitionState, MirrorPhase, MirrorTopic,
    RemoveMirror, SourceCredentials,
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
}

static UNCHANGED: MirrorPartitionState = MirrorPartitionState {
    stop: None,
    accepts_loss_at: None,
    end: None,
    is_sealed: false,
    reversed_from: None,
    cut: None,
};

impl MirroredTopic {
    /// Returns the state of a partition.
    pub fn partition(&self, partition: PartitionIndex) -> &MirrorPartitionState {
        self.partitions.get(&partition).unwrap_or(&UNCHANGED)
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
        topics.filter(move |topic| topic.link.mirror == mirror)
    }

    /// Returns the phase of a topic to which clients cannot write.
    pub fn read_only_phase(&self, id: TopicId) -> Option<MirrorPhase> {
        Some(self.topic(id)?.link.phase).filter(|phase| !phase.is_writable())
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
        Ok(())
    }

    pub(crate) fn remove_mirror(&mut self, record: &RemoveMirror) -> Result<(), InvalidRecord> {
        self.require(&record.name)?;
        let topics = self.topics_of(&record.name).map(|it| it.link.topic_id);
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
            partitions: current.map(|it| it.partitions.clone()).unwrap_or_default(),
        };
        self.topics.insert(record.topic_id, Arc::new(topic));
        Ok(())
    }

    pub(crate) fn set_partition(&mut self, record: &MirrorPartition) -> Result<(), InvalidRecord> {
        let topic_id = record.partition.topic_id;
        let topic = self.topics.get_mut(&topic_id);
        let topic = Arc::make_mut(topic.ok_or(InvalidRecord::UnknownTopic { topic_id })?);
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
