//! [`Members`]: the Kafka clients of a share group.
//!
//! Every member is assigned every partition of its topics. Leases already keep two members from
//! receiving the same record, and no partition has to wait for a dead member's session to expire.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_metadata::{MetadataImage, ShareGroupSettings};
use trimaran_types::{MonotonicTime, TopicIdPartition, TopicName};

use crate::{Client, Context, GroupError, GroupId, MemberEpoch, MemberId};

/// A heartbeat, with which a member joins, stays or leaves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareHeartbeat {
    /// The group.
    pub group: GroupId,
    /// The member.
    pub member: MemberId,
    /// The member's epoch, [`MemberEpoch::JOIN`] or [`MemberEpoch::LEFT`].
    pub epoch: MemberEpoch,
    /// The member's rack, or `None` if it is unchanged.
    pub rack: Option<String>,
    /// The member's client id and host.
    pub client: Client,
    /// The subscribed topics, or `None` if they are unchanged.
    pub topics: Option<BTreeSet<TopicName>>,
}

/// The response to a heartbeat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareHeartbeatReply {
    /// The epoch for the member's next heartbeat.
    pub epoch: MemberEpoch,
    /// The time until the next heartbeat is due, or 0 if the member has left.
    pub heartbeat_interval_ms: u32,
    /// The member's partitions, sorted, or `None` if the member knows them already.
    pub assignment: Option<Vec<TopicIdPartition>>,
}

/// A member of a share group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareMember {
    /// The member id.
    pub member: MemberId,
    /// The member epoch.
    pub epoch: MemberEpoch,
    /// The member's rack.
    pub rack: Option<String>,
    /// The member's client id and host.
    pub client: Client,
    /// The subscribed topics.
    pub topics: BTreeSet<TopicName>,
    /// The assigned partitions, sorted.
    pub assignment: Vec<TopicIdPartition>,
    /// The epoch that the member still has if it missed the last response.
    previous_epoch: MemberEpoch,
    expires_at: MonotonicTime,
}

/// The members of one group.
#[derive(Debug)]
pub(super) struct Members {
    /// The group epoch, which is persisted.
    pub(super) epoch: i32,
    pub(super) by_id: BTreeMap<MemberId, ShareMember>,
}

impl Default for Members {
    /// As in Kafka, a new group has epoch 1, so its first member gets epoch 2.
    fn default() -> Self {
        Self {
            epoch: 1,
            by_id: BTreeMap::new(),
        }
    }
}

impl Members {
    pub(super) fn heartbeat(
        &mut self,
        context: Context<'_>,
        settings: &ShareGroupSettings,
        size_max: usize,
        request: &ShareHeartbeat,
    ) -> Result<ShareHeartbeatReply, GroupError> {
        self.check(size_max, request)?;
        if request.epoch == MemberEpoch::LEFT {
            self.by_id.remove(&request.member);
            self.epoch = self.epoch.saturating_add(1);
            return Ok(ShareHeartbeatReply {
                epoch: MemberEpoch::LEFT,
                heartbeat_interval_ms: 0,
                assignment: None,
            });
        }
        let member = self.by_id.entry(request.member.clone());
        let member = member.or_insert_with(|| ShareMember {
            member: request.member.clone(),
            epoch: MemberEpoch::JOIN,
            rack: None,
            client: Client::default(),
            topics: BTreeSet::new(),
            assignment: Vec::new(),
            previous_epoch: MemberEpoch::JOIN,
            expires_at: context.now,
        });
        member.expires_at = context.now.plus_ms(settings.session_timeout_ms.into());
        member.client.clone_from(&request.client);
        if request.rack.is_some() {
            member.rack.clone_from(&request.rack);
        }
        if let Some(topics) = &request.topics {
            member.topics.clone_from(topics);
        }
        let assignment = all_partitions(context.image, &member.topics);
        let has_changed = member.epoch == MemberEpoch::JOIN || assignment != member.assignment;
        if has_changed {
            self.epoch = self.epoch.saturating_add(1);
            member.assignment = assignment;
        }
        let is_unknown = has_changed || request.topics.is_some() || request.epoch != member.epoch;
        (member.previous_epoch, member.epoch) = (request.epoch, MemberEpoch(self.epoch));
        Ok(ShareHeartbeatReply {
            epoch: member.epoch,
            heartbeat_interval_ms: settings.heartbeat_interval_ms,
            assignment: is_unknown.then(|| member.assignment.clone()),
        })
    }

    fn check(&self, size_max: usize, request: &ShareHeartbeat) -> Result<(), GroupError> {
        let (group, member, sent) = (request.group.clone(), request.member.clone(), request.epoch);
        match self.by_id.get(&member) {
            None if sent != MemberEpoch::JOIN => Err(GroupError::UnknownMember { group, member }),
            None if self.by_id.len() >= size_max => Err(GroupError::GroupFull {
                group,
                limit: size_max,
            }),
            Some(known)
                if sent > MemberEpoch::JOIN
                    && sent != known.epoch
                    && sent != known.previous_epoch =>
            {
                Err(GroupError::FencedMemberEpoch {
                    member,
                    sent,
                    current: known.epoch,
                })
            }
            _ => Ok(()),
        }
    }

    /// Returns when the next session expires.
    pub(super) fn next_deadline(&self) -> Option<MonotonicTime> {
        self.by_id.values().map(|member| member.expires_at).min()
    }

    /// Removes all members.
    pub(super) fn clear(&mut self) {
        self.by_id.clear();
        self.epoch = self.epoch.saturating_add(1);
    }

    /// Removes the members whose sessions have expired.
    pub(super) fn expire(&mut self, now: MonotonicTime) {
        let before = self.by_id.len();
        self.by_id.retain(|_, member| member.expires_at > now);
        if self.by_id.len() < before {
            self.epoch = self.epoch.saturating_add(1);
        }
    }
}

fn all_partitions(image: &MetadataImage, topics: &BTreeSet<TopicName>) -> Vec<TopicIdPartition> {
    let topics = topics.iter().filter_map(|name| image.topics.by_name(name));
    let partitions = topics.flat_map(|topic| {
        topic.partitions().map(|(partition, _)| TopicIdPartition {
            topic_id: topic.topic_id,
            partition,
        })
    });
    let mut partitions: Vec<_> = partitions.collect();
    partitions.sort_unstable();
    partitions
}
