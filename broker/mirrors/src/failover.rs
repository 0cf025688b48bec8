//! Makes mirrored topics writable without the source: with all that they have, or at their failover points.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use futures_util::future::BoxFuture;
use serde_json::json;
use trimaran_api::controller::MirrorChange;
use trimaran_api::rest::mirrors::{
    FailOverMirrorRequest, MirrorState, MirrorStatus, MirroredTopicStatus, OffsetConflict,
    Promotion,
};
use trimaran_broker_cluster::wall_clock;
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_metadata::MetadataImage;
use trimaran_metadata::record::{GroupPoint, GroupPosition, Mirror, MirrorPhase, Replacement};
use trimaran_mirror::source::SourceGroup;
use trimaran_recovery::position::Precedence;
use trimaran_types::{Timestamp, TopicId};

use super::background::syncing_broker;
use super::group_offsets::{CopiedGroups, GroupMemory, SourceGroups};
use super::group_operations::Stage;
use super::promote::{describe_conflicts, ended_earlier, removed_members};
use super::{MirrorOps, conflict};

/// A consistent failover needs a confirmation if its cut is this much older than the last copied record.
const OLD_CUT_MS: i64 = 60_000;

impl MirrorOps {
    /// Makes topics writable, and aborts their open transactions.
    ///
    /// # Errors
    /// Fails if the mirror does not exist, or a topic is still being reversed. A consistent failover also needs a
    /// standby with a complete cut.
    pub fn fail_over_mirror<'a>(
        &'a self,
        context: &'a RequestContext,
        name: &'a str,
        request: FailOverMirrorRequest,
    ) -> BoxFuture<'a, OpResult<Promotion>> {
        Box::pin(async move {
            let details = json!({ "mirror": name, "request": request });
            self.administer(
                context,
                "fail_over_mirror",
                details,
                self.fail_over(context, name, &request),
            )
            .await
        })
    }

    async fn fail_over(
        &self,
        context: &RequestContext,
        name: &str,
        request: &FailOverMirrorRequest,
    ) -> OpResult<Promotion> {
        let mirror = self.mirror(name)?;
        let facts = self.facts().await;
        let before = facts.mirror_status(&mirror);
        let (selected, pending) = self.topics_to_end(name, &request.topics)?;
        let ids: Vec<TopicId> = pending.iter().map(|link| link.topic_id).collect();
        let is_final = request.topics.is_empty();
        let mut warnings = ended_earlier(selected.len() - pending.len());
        let mut consistent_at = None;
        let change = if request.consistent {
            check_rewind(&facts.image, &mirror, &ids, request)?;
            consistent_at = facts.consistent_at(&mirror, &ids);
            if let Some(cut_at) = consistent_at.filter(|_| !request.accept_old_cut) {
                require_recent_cut(&facts.image, &before, &ids, cut_at..facts.now)?;
            }
            warnings.extend(
                later_records_warning(&facts.image, &before, &ids).filter(|_| request.dry_run),
            );
            warnings.extend(
                Box::pin(self.waiting_members(&groups_at_points(&facts.image, &ids).groups)).await,
            );
            MirrorChange::Rewind {
                topics: ids,
                is_final,
            }
        } else {
            if !request.dry_run {
                warnings.extend(
                    Box::pin(self.resolve_conflicts(&mirror, &before, &ids, request)).await,
                );
            } else if mirror.scope.standby && !request.keep_local_offsets {
                warnings.extend(
                    Box::pin(self.waiting_members(&groups_at_points(&facts.image, &ids).groups))
                        .await,
                );
                let conflicts = before
                    .conflicts
                    .iter()
                    .filter(|it| pending.iter().any(|link| link.name == it.topic));
                warnings.extend(describe_conflicts(&Vec::from_iter(conflicts.cloned()), &[]));
            }
            MirrorChange::End {
                topics: ids,
                phase: MirrorPhase::FailingOver,
                is_final,
            }
        };
        let mut topics = before.topics.clone();
        topics.retain(|topic| selected.contains(&topic.topic_id));
        warnings.extend(abandoned_copies(&facts.image, &topics));
        if request.dry_run {
            if let Some(link) = pending
                .iter()
                .find(|link| link.phase == MirrorPhase::Reversing)
            {
                return Err(conflict(format!(
                    "topic '{}' is still being reversed; try again when that has ended",
                    link.name
                )));
            }
        } else {
            self.change(context, name, change).await?;
            topics = self.sealed_topics(&mirror, &selected).await;
        }
        warnings.extend(restore_lags(&mut topics, &before));
        match consistent_at {
            Some(time) => warnings.push(format!(
                "whatever the source received after {} is missing, or is saved as diverged; that cut was {} s old",
                wall_clock::to_rfc3339(time),
                facts.now.0.saturating_sub(time.0).max(0) / 1_000
            )),
            None => warnings.extend(losses(&topics)),
        }
        warnings.extend(omitted(&before));
        if !request.consistent {
            warnings.push(after_last_sync(&mirror).to_owned());
        }
        Ok(Promotion {
            topics,
            groups: Vec::new(),
            offsets_copied_at: consistent_at.or(before.synced_at),
            consistent_at,
            warnings,
        })
    }

    /// Gives the groups that are further here the source's last known positions, and returns the warnings.
    async fn resolve_conflicts(
        &self,
        mirror: &Mirror,
        status: &MirrorStatus,
        ids: &[TopicId],
        request: &FailOverMirrorRequest,
    ) -> Vec<String> {
        let image = self.metadata.image();
        let (stage, precedence) = match mirror.scope.standby {
            _ if request.keep_local_offsets => (Stage::Final, Precedence::Further),
            true => (Stage::Undo, Precedence::Undo),
            false => (Stage::Final, Precedence::Offered),
        };
        let mut source = groups_at_points(&image, if stage == Stage::Undo { ids } else { &[] });
        let cut_at = status
            .failover
            .as_ref()
            .and_then(|readiness| readiness.consistent_at);
        if cut_at.is_none() || cut_at < status.synced_at {
            // A position that the points lack may have been copied since.
            source.complete_topics.clear();
        }
        let names: BTreeSet<_> = ids
            .iter()
            .filter_map(|id| Some(&image.topics.get(*id)?.name))
            .collect();
        for conflict in status
            .conflicts
            .iter()
            .filter(|conflict| names.contains(&conflict.topic))
        {
            add_conflict(&mut source.groups, conflict);
        }
        let mut warnings = group_warnings(
            self.copy_groups(
                mirror,
                &source,
                (stage, precedence),
                &GroupMemory::default(),
            )
            .await,
        );
        if self.has_standbys() {
            warnings.extend(Box::pin(self.limit_positions(mirror, ids)).await);
        }
        warnings
    }

    /// Moves the positions beyond the end of a log back to it, because they would skip new records.
    async fn limit_positions(&self, mirror: &Mirror, ids: &[TopicId]) -> Vec<String> {
        let image = self.metadata.image();
        let mut cut = self.backup.cut_for_standby(&image, false).await;
        for (id, topic) in &mut cut.topics {
            let is_filled = |index| {
                matches!(
                    image
                        .mirrors
                        .topic(*id)
                        .and_then(|it| it.replacement(index)),
                    Some(Replacement::Filling(_))
                )
            };
            for group in &mut topic.groups {
                group.positions.retain(|(index, position)| {
                    let log = topic
                        .partitions
                        .get(index.0 as usize)
                        .and_then(Option::as_ref);
                    log.is_some_and(|log| position.next_offset > log.end) && !is_filled(*index)
                });
            }
        }
        let topics = ids.iter().filter_map(|id| {
            Some((
                image.topics.get(*id)?.name.as_str(),
                &cut.topics.get(id)?.groups[..],
            ))
        });
        let mut beyond = SourceGroups::of_topics(topics, &BTreeMap::new());
        beyond.complete_topics.clear();
        group_warnings(
            self.copy_groups(
                mirror,
                &beyond,
                (Stage::Final, Precedence::Offered),
                &GroupMemory::default(),
            )
            .await,
        )
    }

    /// Returns a warning for each of the source's `groups` that has members here.
    pub(super) async fn waiting_members(&self, groups: &[SourceGroup]) -> Vec<String> {
        let local = self
            .backup
            .cut_for_standby(&self.metadata.image(), false)
            .await
            .groups;
        let waiting = groups
            .iter()
            .filter(|group| local.get(&group.id) == Some(&true));
        waiting.map(|group| removed_members(&group.id)).collect()
    }

    /// On the mirror's syncing broker, returns the groups to the failover points of the topics that await that. Returns
    /// whether there were any.
    pub(super) async fn rewind_to_points(&self, image: &MetadataImage, mirror: &Mirror) -> bool {
        let waiting = image
            .mirrored_topics(&mirror.name)
            .filter(|(topic, _)| topic.link.awaits_groups());
        // Before the truncation, a running consumer could read the removed records again.
        let sealed = waiting.filter(|(mirrored, topic)| {
            topic
                .partitions()
                .all(|(index, _)| mirrored.partition(index).is_sealed)
        });
        let mut ids: Vec<TopicId> = sealed.map(|(_, topic)| topic.topic_id).collect();
        ids.retain(|_| syncing_broker(image, &mirror.name) == Some(self.metadata.broker_id()));
        let has_topics = !ids.is_empty();
        let blocked = match has_topics {
            true => Box::pin(self.rewind_groups(image, mirror, &ids)).await,
            false => BTreeMap::new(),
        };
        ids.retain(|id| !blocked.contains_key(id));
        if let Some(local) = self.local.lock().get_mut(&mirror.name) {
            local.blocked_topics = blocked;
        }
        // After a failure, the next round repeats this.
        if !ids.is_empty() {
            let _ = self
                .change_internally(mirror, MirrorChange::GroupsRewound(ids))
                .await;
        }
        has_topics
    }

    /// Returns the groups to the failover points of the topics `ids`, and describes what has prevented that for each topic.
    async fn rewind_groups(
        &self,
        image: &MetadataImage,
        mirror: &Mirror,
        ids: &[TopicId],
    ) -> BTreeMap<TopicId, String> {
        let groups = groups_at_points(image, ids);
        let mut copied = self
            .copy_groups(
                mirror,
                &groups,
                (Stage::Rewind, Precedence::Offered),
                &GroupMemory::default(),
            )
            .await;
        let failure = match copied.errors.pop() {
            None => self
                .rewind_local_groups(Stage::Rewind)
                .await
                .err()
                .map(|error| error.message),
            error => error,
        };
        let blocked = ids.iter().filter_map(|id| {
            let mut groups = image.mirrors.topic(*id)?.point.iter().flat_map(|point| &point.groups);
            let active = groups.find(|group| copied.moved.contains(&group.id));
            let cause = active.map(|GroupPoint { id, .. }| {
                format!("group {id} has members here; stop them, or remove dead ones with `trimaran group remove-member {id}`")
            });
            Some((*id, format!("its groups have not returned to the cut: {}", cause.or_else(|| failure.clone())?)))
        });
        blocked.collect()
    }
}

/// Rejects a consistent failover that the mirror or the request does not allow. The controllers check the points again.
fn check_rewind(
    image: &MetadataImage,
    mirror: &Mirror,
    ids: &[TopicId],
    request: &FailOverMirrorRequest,
) -> OpResult<()> {
    if !mirror.scope.standby {
        return Err(conflict(
            "only a mirror that was created with --standby has consistent cuts; omit --consistent",
        ));
    }
    if request.keep_local_offsets {
        return Err(super::invalid(
            "a consistent failover cannot keep local offsets",
        ));
    }
    let mut topics = ids
        .iter()
        .filter_map(|id| image.mirrors.topic(*id))
        .filter(|_| request.dry_run);
    match topics.find(|topic| topic.point.as_ref().is_none_or(|point| !point.is_complete)) {
        Some(topic) => Err(conflict(format!(
            "topic '{}' is in no complete cut of the source; fail it over first with --topics, or omit --consistent",
            topic.link.name
        ))),
        None => Ok(()),
    }
}

/// Describes the partitions whose second copies may not be complete, and where their newer records stay.
fn abandoned_copies(image: &MetadataImage, topics: &[MirroredTopicStatus]) -> Vec<String> {
    let mut warnings = Vec::new();
    for topic in topics {
        let name = &topic.name;
        let partitions = topic.partitions.iter();
        let count = partitions.filter(|it| it.is_copied_again).count();
        if count > 0 {
            warnings.push(format!(
                "{count} partitions of {name} were being copied again; one whose second copy is incomplete keeps its old records, \
                 so it may lack keys or old records of the source, or have keys that the source has deleted"
            ));
        }
        if let Some((_, side)) = image.second_copy_of(topic.topic_id) {
            warnings.push(format!(
                "if the second copy of {name} is incomplete, it stays in the topic {}, because it may have records that {name} \
                 lacks; delete that topic when you no longer need it",
                side.name
            ));
        }
    }
    warnings
}

/// Fails if the copies `ids` have records from long after their cut.
fn require_recent_cut(
    image: &MetadataImage,
    status: &MirrorStatus,
    ids: &[TopicId],
    Range {
        start: cut_at,
        end: now,
    }: Range<Timestamp>,
) -> OpResult<()> {
    let (later_offsets, copied_at) = after_cut(image, status, ids);
    // After a restart, no broker knows when the copy ended.
    let copied_at = copied_at.unwrap_or(if later_offsets > 0 { now } else { cut_at });
    match copied_at.0.saturating_sub(cut_at.0) {
        behind_ms @ OLD_CUT_MS.. => Err(conflict(format!(
            "the last complete cut is that of {}, and the copy continued for up to {} s after it, so up to {later_offsets} records would be set aside; \
             pass --accept-old-cut, or omit --consistent to keep them",
            wall_clock::to_rfc3339(cut_at),
            behind_ms / 1_000
        ))),
        _ => Ok(()),
    }
}

fn later_records_warning(
    image: &MetadataImage,
    status: &MirrorStatus,
    ids: &[TopicId],
) -> Option<String> {
    let (count, _) = after_cut(image, status, ids);
    (count > 0).then(|| {
        format!("up to {count} records were copied after the cut, and would be saved as diverged")
    })
}

/// Returns how many offsets the copies `ids` have after their cut, and the time up to which they have the source's records.
fn after_cut(
    image: &MetadataImage,
    status: &MirrorStatus,
    ids: &[TopicId],
) -> (i64, Option<Timestamp>) {
    let (mut later_offsets, mut copied_at) = (0, None);
    for topic in status
        .topics
        .iter()
        .filter(|topic| ids.contains(&topic.topic_id))
    {
        let point = image
            .mirrors
            .topic(topic.topic_id)
            .and_then(|topic| topic.point.as_ref());
        for partition in &topic.partitions {
            let ends = partition.mirrored_end.zip(point);
            if let Some(count @ 1..) =
                ends.map(|(end, point)| end.distance_from(point.partition(partition.partition).end))
            {
                later_offsets += count;
                let lag_ms = partition
                    .lag_ms
                    .filter(|_| partition.lag_records > Some(0))
                    .unwrap_or(0);
                let seen_at = partition
                    .source_seen_at
                    .map(|at| Timestamp(at.0.saturating_sub_unsigned(lag_ms)));
                copied_at = copied_at.max(seen_at);
            }
        }
    }
    (later_offsets, copied_at)
}

/// Gives the partitions their lags from `before` the failover, and describes those that had stopped.
fn restore_lags(topics: &mut [MirroredTopicStatus], before: &MirrorStatus) -> Vec<String> {
    let mut warnings = Vec::new();
    let earlier: BTreeMap<_, _> = before
        .topics
        .iter()
        .map(|topic| (topic.topic_id, topic))
        .collect();
    for topic in topics {
        let Some(earlier) = earlier.get(&topic.topic_id) else {
            continue;
        };
        topic.lag_ms = earlier.lag_ms;
        for (partition, earlier) in topic.partitions.iter_mut().zip(&earlier.partitions) {
            partition.lag_ms = earlier.lag_ms;
            if earlier.is_copied_again && partition.source_end < earlier.source_end {
                (partition.source_end, partition.source_seen_at) =
                    (earlier.source_end, earlier.source_seen_at);
            }
            if let Some(problem) = earlier
                .problem
                .as_ref()
                .filter(|_| earlier.state == MirrorState::Stopped)
            {
                partition.source_end = None;
                warnings.push(format!(
                    "{}-{} had stopped: {}",
                    topic.name,
                    partition.partition,
                    problem.split(';').next().unwrap_or_default()
                ));
            }
        }
    }
    warnings
}

/// Sets the source's position of a conflict, which is at least as new as any failover point.
fn add_conflict(groups: &mut Vec<SourceGroup>, conflict: &OffsetConflict) {
    let index = groups
        .iter()
        .position(|group| group.id == conflict.group)
        .unwrap_or_else(|| {
            groups.push(SourceGroup {
                id: conflict.group.clone(),
                is_active: false,
                is_queue: conflict.is_queue,
                offsets: Ok(Vec::new()),
            });
            groups.len() - 1
        });
    let Ok(positions) = &mut groups[index].offsets else {
        return;
    };
    let latest = GroupPosition::at(conflict.source_offset);
    match positions.iter_mut().find(|(topic, partition, _)| {
        topic == conflict.topic.as_str() && *partition == conflict.partition
    }) {
        Some((.., position)) if position.start() == conflict.source_offset => {}
        Some((.., position)) => *position = latest,
        None => positions.push((conflict.topic.to_string(), conflict.partition, latest)),
    }
}

fn group_warnings(copied: CopiedGroups) -> Vec<String> {
    let moved = copied
        .moved
        .iter()
        .map(|id| format!("group {id} has members here, so it keeps its offsets"));
    moved
        .chain(copied.emptied.iter().map(|id| removed_members(id)))
        .chain(describe_conflicts(&copied.replaced, &copied.conflicts))
        .chain(copied.errors)
        .collect()
}

fn groups_at_points(image: &MetadataImage, ids: &[TopicId]) -> SourceGroups {
    let topics = ids.iter().filter_map(|id| {
        let topic = image.mirrors.topic(*id)?;
        Some((topic.link.name.as_str(), &topic.point.as_ref()?.groups[..]))
    });
    SourceGroups::of_topics(topics, &BTreeMap::new())
}

const fn after_last_sync(mirror: &Mirror) -> &'static str {
    match mirror.scope.standby {
        true => {
            "a record of the last seconds may have a schema that was not copied; the source keeps that schema"
        }
        false => "a group that has consumed here since the last sync keeps its offsets",
    }
}

/// Describes what the mirror has never copied.
fn omitted(status: &MirrorStatus) -> impl Iterator<Item = String> {
    let topics = status
        .skipped_topics
        .iter()
        .map(|topic| format!("topic {} was not copied: {}", topic.name, topic.reason));
    topics.chain(
        status
            .omissions
            .iter()
            .map(|item| format!("not copied: {item}")),
    )
}

/// Describes what the topics may lack after a failover.
fn losses(topics: &[MirroredTopicStatus]) -> Vec<String> {
    let partitions = || topics.iter().flat_map(|topic| &topic.partitions);
    let missing = partitions().filter_map(|partition| {
        Some(
            partition
                .source_end?
                .distance_from(partition.mirrored_end?)
                .max(0),
        )
    });
    let missing = missing.sum::<i64>();
    let unseen = partitions()
        .filter(|partition| partition.source_end.is_none())
        .count();
    let aborted: usize = partitions()
        .map(|partition| partition.aborted_transactions.len())
        .sum();
    let since = partitions()
        .filter_map(|partition| partition.source_seen_at)
        .min()
        .map(wall_clock::to_rfc3339);
    let warnings = [
        (missing > 0).then(|| format!("{missing} offsets that the source is known to have are missing")),
        since.map(|time| format!("whatever the source received after {time} may be missing")),
        (unseen > 0).then(|| format!("what is missing in {unseen} partitions is unknown, because they had stopped or have not seen the source")),
        (aborted > 0).then(|| format!("{aborted} open transactions were aborted; one may be committed in other partitions")),
    ];
    warnings.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use trimaran_metadata::MetadataVersion;
    use trimaran_metadata::record::{FailoverPoint, MirrorScope, MirrorTopic, PartitionPoint};
    use trimaran_types::{Offset, PartitionIndex, TopicName};

    use super::*;

    #[test]
    fn a_cut_is_too_old_only_if_records_were_copied_a_minute_after_it() {
        let image = trimaran_test_replicas::image("t", &[Some(1)]);
        let id = image.topics.iter().next().unwrap().topic_id;
        let scope = MirrorScope {
            standby: true,
            ..MirrorScope::default()
        };
        let mirror = json!({
            "name": "m", "source": "main:1", "source_cluster_id": "main", "credentials": {}, "scope": scope,
            "is_paused": false, "adds_topics": true,
        });
        let link = json!({ "mirror": "m", "topic_id": id, "name": "t", "joined_at": 0, "phase": "mirroring" });
        let point = FailoverPoint {
            topic_id: id,
            taken_at: Timestamp(1_000),
            is_complete: true,
            partitions: vec![PartitionPoint {
                start: Offset(0),
                stable_end: Offset(10),
                end: Offset(10),
            }],
            groups: Vec::new(),
        };
        let records = [
            MetadataVersion::LATEST.record().into(),
            serde_json::from_value::<Mirror>(mirror).unwrap().into(),
            serde_json::from_value::<MirrorTopic>(link).unwrap().into(),
            point.into(),
        ];
        let image = image.replay_pending(&records).unwrap();
        for (end, seen_at, lag_records, is_rejected) in [
            (10, Some(999_000), 0, false),
            (11, Some(60_999), 0, false),
            (11, Some(61_000), 0, true),
            (11, Some(61_000), 5, false),
            (11, Some(66_000), 5, true),
            (10, None, 0, false),
            (11, None, 0, true),
        ] {
            let partition = json!({
                "partition": 0, "state": "mirroring", "mirrored_end": end, "source_seen_at": seen_at,
                "lag_records": lag_records, "lag_ms": 5_000, "aborted_transactions": [],
            });
            let topic = json!({
                "name": "t", "topic_id": id, "state": "mirroring", "partition_count": 1, "diverged_records": 0,
                "partitions": [partition],
            });
            let status = json!({
                "name": "m", "source": "main:1", "source_cluster_id": "main", "options": {}, "state": "mirroring",
                "errors": [], "topics": [topic], "skipped_topics": [],
            });
            let result = require_recent_cut(
                &image,
                &serde_json::from_value(status).unwrap(),
                &[id],
                Timestamp(1_000)..Timestamp(999_000),
            );
            assert_eq!(result.is_err(), is_rejected, "{partition}");
        }
    }

    #[test]
    fn a_conflict_replaces_an_older_position_and_adds_a_missing_one() {
        let mut groups = Vec::new();
        for (group, partition, offset) in [("a", 0, 10), ("a", 1, 30), ("b", 0, 70), ("a", 0, 2)] {
            let conflict = OffsetConflict {
                group: group.to_owned(),
                is_queue: false,
                topic: TopicName::new("t").unwrap(),
                partition: PartitionIndex(partition),
                local_offset: Offset(100),
                source_offset: Offset(offset),
                has_members: false,
            };
            add_conflict(&mut groups, &conflict);
        }
        let positions = groups
            .iter()
            .flat_map(|group| group.offsets.iter().flatten());
        assert!(
            positions
                .map(|(.., position)| position.start().0)
                .eq([2, 30, 70])
        );
    }
}
