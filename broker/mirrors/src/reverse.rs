//! [`MirrorOps::reverse_mirror`]: makes a former source follow the cluster that has replaced it.

use std::collections::BTreeSet;

use serde_json::json;
use trimaran_api::controller::{MirrorChange, SecurityChanged, SecurityChanges};
use trimaran_api::paths;
use trimaran_api::rest::mirrors::{
    CreateMirrorRequest, MirrorState, MirrorStatus, MirroredTopicStatus, OpenTransaction,
    ReverseMirrorRequest,
};
use trimaran_broker_ops::fan_out::join_changes;
use trimaran_broker_ops::{OpError, OpResult, RequestContext};
use trimaran_metadata::MetadataImage;
use trimaran_metadata::record::{CopyEnd, Mirror, SavedTail};
use trimaran_metadata::settings::is_compacted;
use trimaran_mirror::rules::ending::first_diverged;
use trimaran_mirror::rules::fence::{FENCE_OPERATIONS, fence_acl};
use trimaran_mirror::rules::reversal::ReversalFacts;
use trimaran_mirror::rules::settings::SettingsPlan;
use trimaran_mirror::source::{Source, SourceCluster};
use trimaran_security::acl::{AclFilter, Operation, PatternFilter};
use trimaran_types::{
    LeaderEpoch, Offset, PartitionIndex, ProducerId, TopicId, TopicIdPartition, TopicName,
};

use super::group_operations::Stage;
use super::history::pinned_history;
use super::manage::update_to;
use super::reverse_probes::{Probe, intact_saved_tails};
use super::source_queries::SourceQuery;
use super::standby::SourceCatalog;
use super::{MirrorOps, conflict, invalid, select, source_of, to_completion};

/// A topic that is to follow the other cluster. The lists have an item for each partition that both have had.
#[derive(Debug)]
struct TopicReversal {
    name: TopicName,
    topic_id: TopicId,
    source_id: TopicId,
    ends: Vec<CopyEnd>,
    saved_tails: Vec<Option<SavedTail>>,
    /// The other cluster's topic that has those tails.
    diverged_topic: Option<String>,
    source_epochs: Option<Vec<LeaderEpoch>>,
    source_rejoins: Vec<Option<(LeaderEpoch, Offset)>>,
}

impl MirrorOps {
    /// Makes this cluster's topics read-only copies of the topics that were promoted from them. Their
    /// leaders then save and truncate the records that those lack. It may be repeated.
    ///
    /// # Errors
    /// Fails without a change unless this cluster has originals of the topics, both clusters serve their partitions,
    /// and no client is writing to them.
    pub async fn reverse_mirror(
        &self,
        context: &RequestContext,
        name: &str,
        request: ReverseMirrorRequest,
    ) -> OpResult<MirrorStatus> {
        let (ops, context, name) = (self.clone(), context.clone(), name.to_owned());
        // A client that disconnects must not leave the mirror paused, with only some of its topics reversed.
        to_completion(async move { ops.run_reversal(&context, &name, request).await }).await
    }

    async fn run_reversal(
        &self,
        context: &RequestContext,
        name: &str,
        request: ReverseMirrorRequest,
    ) -> OpResult<MirrorStatus> {
        let ReverseMirrorRequest {
            source,
            source_config,
            mut options,
            mut topics,
            force,
            dry_run,
        } = request;
        // The other cluster still copies these from here. They can be reversed later.
        let originals: Vec<_> = topics
            .extract_if(.., |it| !it.state.is_writable())
            .collect();
        let image = self.metadata.image();
        // In turn, the other cluster's options exclude the topics that this one still copies.
        if let Some(existing) = image.mirrors.get(name)
            && image
                .mirrored_topics(name)
                .any(|(it, _)| !it.link.phase.is_writable())
        {
            options
                .exclude_topics
                .clone_from(&existing.scope.exclude_topics);
        }
        let pattern = |topic: &MirroredTopicStatus| topic.name.as_str().replace('.', r"\.");
        let named: BTreeSet<String> = topics.iter().chain(&originals).map(pattern).collect();
        options.exclude_topics.retain(|it| !named.contains(it));
        options.exclude_topics.extend(originals.iter().map(pattern));
        drop(image);
        let names: Vec<_> = topics.iter().map(|topic| &topic.name).collect();
        let details = json!({ "mirror": name, "source": source, "topics": names, "force": force, "dry_run": dry_run });
        self.administer(context, "reverse_mirror", details, async {
            if topics.is_empty() {
                return Err(invalid(
                    "no topic to reverse; promote them or fail over in the other cluster first",
                ));
            }
            let request = CreateMirrorRequest {
                name: name.to_owned(),
                source,
                source_config,
                options,
            };
            let (mirror, cluster) = self.new_mirror(request).await?;
            if dry_run {
                return Box::pin(self.rehearse_reversal(&mirror, &cluster, topics, force)).await;
            }
            Box::pin(self.reverse(context, mirror, &cluster, &topics, force)).await?;
            self.status(context, name).await
        })
        .await
    }

    /// Makes the checks of a reversal, and returns the status with which it would begin.
    async fn rehearse_reversal(
        &self,
        mirror: &Mirror,
        cluster: &SourceCluster,
        topics: Vec<MirroredTopicStatus>,
        accepts_writers: bool,
    ) -> OpResult<MirrorStatus> {
        let (facts, mut source) = (self.facts().await, source_of(mirror).await?);
        if facts
            .image
            .mirrors
            .get(&mirror.name)
            .is_some_and(|existing| existing.source_cluster_id != cluster.id)
        {
            return Err(copies_another_cluster(&mirror.name));
        }
        let reversals = admit_all(&facts.image, cluster, &topics)?;
        let changes = Box::pin(self.plan_reversals(
            &facts.image,
            mirror,
            &mut source,
            reversals,
            accepts_writers,
        ))
        .await?;
        let mut status = MirrorStatus {
            state: MirrorState::Reversing,
            topics: Vec::new(),
            failover: None,
            ..facts.mirror_status(mirror)
        };
        for change in changes {
            let MirrorChange::Reverse {
                topic_id,
                source_topic_id,
                ends,
                ..
            } = change
            else {
                continue;
            };
            let Some(topic) = topics
                .iter()
                .find(|topic| topic.topic_id == source_topic_id)
            else {
                continue;
            };
            status.topics.push(MirroredTopicStatus {
                topic_id,
                source_topic_id: Some(source_topic_id),
                state: MirrorState::Reversing,
                diverged_records: self.count_diverged(&facts.image, topic_id, &ends).await?,
                diverged_topic: None,
                partitions: Vec::new(),
                ..topic.clone()
            });
        }
        Ok(status)
    }

    /// Returns the number of a writable topic's offsets that its copy, which had these `ends`, may lack.
    async fn count_diverged(
        &self,
        image: &MetadataImage,
        topic_id: TopicId,
        ends: &[CopyEnd],
    ) -> OpResult<u64> {
        let topic = image
            .topics
            .get(topic_id)
            .filter(|_| image.mirrors.read_only_phase(topic_id).is_none());
        let mut count = 0;
        for partition in (0..topic.map_or(0, |it| it.partition_count()) as u32).map(PartitionIndex)
        {
            let log = self
                .router
                .offsets(
                    TopicIdPartition {
                        topic_id,
                        partition,
                    },
                    None,
                )
                .await?;
            let end = ends.get(partition.0 as usize);
            let tail = end
                .map_or(Offset::ZERO, first_diverged)
                .clamp(log.log_start, log.log_end);
            let head = end
                .and_then(|end| end.start)
                .unwrap_or(Offset::ZERO)
                .clamp(log.log_start, tail);
            count += (head.distance_from(log.log_start) + log.log_end.distance_from(tail))
                .unsigned_abs();
        }
        Ok(count)
    }

    async fn reverse(
        &self,
        context: &RequestContext,
        mut mirror: Mirror,
        cluster: &SourceCluster,
        topics: &[MirroredTopicStatus],
        accepts_writers: bool,
    ) -> OpResult<()> {
        let image = self.metadata.image();
        let name = &mirror.name.clone();
        let mut source = source_of(&mirror).await?;
        let reversals = admit_all(&image, cluster, topics)?;
        let changes =
            Box::pin(self.plan_reversals(&image, &mirror, &mut source, reversals, accepts_writers))
                .await?;
        let existing = image.mirrors.get(name);
        if mirror.scope.standby || existing.is_some_and(|existing| existing.is_active_standby()) {
            // While the other cluster still copies some topics from here, this one keeps the catalog.
            mirror.scope.standby =
                !self.is_followed_by(&SourceQuery::Summary.send(&mut source).await?);
        }
        let change = match existing {
            // A running mirror would report the topics as conflicts until they are reversed.
            None => MirrorChange::Create(Box::new(Mirror {
                is_paused: true,
                ..mirror.clone()
            })),
            Some(existing) if existing.source_cluster_id == cluster.id => update_to(mirror.clone()),
            Some(_) => return Err(copies_another_cluster(name)),
        };
        // The other cluster may have been rebuilt under its old id, and its metadata now replaces this cluster's.
        if existing.is_some_and(|existing| existing.source_history.is_some()) {
            self.change(context, name, MirrorChange::SetSourceHistory(None))
                .await?;
        }
        self.change(context, name, change).await?;
        if mirror.scope.copy_acls && !mirror.scope.standby {
            Box::pin(self.adopt_acls(&mirror, &mut source)).await?;
        }
        Box::pin(self.start_reversals(context, name, changes)).await?;
        self.remove_fences(context, &image, topics).await?;
        Box::pin(self.follow_again(context, &mirror, &mut source, cluster)).await
    }

    /// Makes the writable topics that `patterns` select follow their source again, which has kept serving its clients.
    pub(super) async fn rejoin(
        &self,
        context: &RequestContext,
        mirror: &Mirror,
        patterns: &[String],
    ) -> OpResult<()> {
        let (image, name) = (self.metadata.image(), &mirror.name);
        let mut source = source_of(mirror).await?;
        let cluster = source.describe(None).await?;
        let pinned = pinned_history(&image, mirror);
        if mirror.scope.standby {
            let summary = SourceQuery::Summary.send(&mut source).await?;
            if self.is_followed_by(&summary) {
                return Err(conflict(
                    "the source has been reversed, and follows this cluster; promote it, and reverse this one",
                ));
            }
            let current = Box::pin(SourceCatalog::read_history(&mut source)).await?;
            Box::pin(self.require_pinned_entry(mirror, &mut source, pinned, current)).await?;
        }
        let (mut reversals, mut fences) = (Vec::new(), Vec::new());
        for (mirrored, topic) in select(&image, name, patterns)? {
            if !mirrored.link.phase.is_writable() {
                continue;
            }
            let source_id = cluster
                .topics
                .get(topic.name.as_str())
                .and_then(|topic| topic.id);
            let Some(source_id) = source_id.filter(|id| Some(*id) == mirrored.link.source_topic_id)
            else {
                return Err(conflict(format!(
                    "the source no longer has the original of topic {}; delete it here, or select other topics",
                    topic.name
                )));
            };
            fences.extend(
                mirrored
                    .link
                    .fence
                    .iter()
                    .map(|operation| fence_acl(topic.name.as_str(), *operation)),
            );
            // A partition that was added here has nothing of the source.
            let ends = topic
                .partitions()
                .map_while(|(index, _)| mirrored.partition(index).end.clone());
            let ends: Vec<CopyEnd> = ends.map(|end| CopyEnd { start: None, ..end }).collect();
            reversals.push(TopicReversal {
                name: topic.name.clone(),
                topic_id: topic.topic_id,
                source_id,
                saved_tails: vec![None; ends.len()],
                ends,
                diverged_topic: None,
                source_epochs: None,
                source_rejoins: Vec::new(),
            });
        }
        if reversals.is_empty() {
            return Err(conflict(format!(
                "no selected topic of mirror '{name}' is writable"
            )));
        }
        let changes =
            Box::pin(self.plan_reversals(&image, mirror, &mut source, reversals, false)).await?;
        // The reversal forgets which of the source's ACLs belong to a promotion's fence.
        if !fences.is_empty() {
            source.delete_acls(&fences).await?;
        }
        self.change(context, name, MirrorChange::Pause).await?;
        Box::pin(self.start_reversals(context, name, changes)).await?;
        Box::pin(self.follow_again(context, &*self.mirror(name)?, &mut source, &cluster)).await
    }

    /// Compares the logs of both clusters, and returns the change that reverses each topic.
    async fn plan_reversals(
        &self,
        image: &MetadataImage,
        mirror: &Mirror,
        source: &mut Source,
        mut reversals: Vec<TopicReversal>,
        accepts_writers: bool,
    ) -> OpResult<Vec<MirrorChange>> {
        let names: Vec<&str> = reversals.iter().map(|topic| topic.name.as_str()).collect();
        let settings = source.settings(&names).await?;
        let mut probes = Vec::new();
        for topic in &mut reversals {
            if topic.saved_tails.iter().any(Option::is_some) {
                let intact = match &topic.diverged_topic {
                    Some(name) => Box::pin(intact_saved_tails(source, name)).await?,
                    None => Vec::new(),
                };
                for (index, tail) in topic.saved_tails.iter_mut().enumerate() {
                    tail.take_if(|_| intact.get(index) != Some(&true));
                }
            }
            let (topic_id, source_topic) = (topic.topic_id, (&topic.name, topic.source_id));
            for ((common_end, saved_tail), index) in
                topic.ends.iter_mut().zip(&mut topic.saved_tails).zip(0..)
            {
                let id = TopicIdPartition {
                    topic_id,
                    partition: PartitionIndex(index),
                };
                if image.mirrors.read_only_phase(topic_id).is_none()
                    && image.partition(id).is_some()
                {
                    probes.push(Probe {
                        id,
                        source_topic,
                        common_end,
                        saved_tail,
                    });
                }
            }
        }
        self.probe_partitions(mirror, &mut probes, accepts_writers)
            .await?;
        let changes = reversals.into_iter().map(|topic| {
            let settings = settings.get(topic.name.as_str());
            let keeps_all = matches!(settings, Some(Ok(settings)) if !SettingsPlan::new(settings, false).has_policy("compact"));
            MirrorChange::Reverse {
                topic_id: topic.topic_id,
                source_topic_id: topic.source_id,
                needs_new_copy: keeps_all && is_compacted(image, &topic.name),
                ends: topic.ends.into_iter().map(|end| CopyEnd { last_crc: None, ..end }).collect(),
                saved_tails: topic.saved_tails,
                source_epochs: topic.source_epochs,
                source_rejoins: topic.source_rejoins,
            }
        });
        Ok(changes.collect())
    }

    async fn start_reversals(
        &self,
        context: &RequestContext,
        name: &str,
        changes: Vec<MirrorChange>,
    ) -> OpResult<()> {
        let image = self.metadata.image();
        let topics = changes.iter().filter_map(|change| match change {
            MirrorChange::Reverse { topic_id, .. } => {
                Some(image.topics.get(*topic_id)?.name.clone())
            }
            _ => None,
        });
        let topics: BTreeSet<_> = topics.collect();
        // A commit would succeed without its records, which the truncation removes. A transaction may also begin meanwhile.
        Box::pin(self.backup.abort_writers(topics.clone())).await?;
        let changes = changes
            .into_iter()
            .map(|change| Box::pin(self.change(context, name, change)));
        let result = join_changes(changes).await.into_iter().collect();
        let _ = Box::pin(self.backup.abort_writers(topics)).await;
        result
    }

    /// Starts copying the topics that are being reversed.
    async fn follow_again(
        &self,
        context: &RequestContext,
        mirror: &Mirror,
        source: &mut Source,
        cluster: &SourceCluster,
    ) -> OpResult<()> {
        // The fetchers need the source's cleanup policies. The sync reports and repeats whatever fails here.
        let _ = Box::pin(self.sync_topics(mirror, source, cluster)).await;
        let resume = MirrorChange::Resume {
            topics: Vec::new(),
            accept_loss: false,
        };
        self.change(context, &mirror.name, resume).await?;
        self.rewind_local_groups(Stage::Reversal).await
    }

    /// Deletes the ACLs with which the promotion fenced this cluster. The topics are read-only now, and
    /// must accept writes after their own promotion.
    async fn remove_fences(
        &self,
        context: &RequestContext,
        image: &MetadataImage,
        topics: &[MirroredTopicStatus],
    ) -> OpResult<()> {
        let mut fences = Vec::new();
        for topic in topics {
            // A cluster below `metadata.version` 11 has recorded nothing.
            let is_fenced = |operation: &Operation| {
                topic
                    .fence
                    .as_ref()
                    .map_or(*operation == Operation::Write, |fence| {
                        fence.contains(&operation.to_string())
                    })
            };
            fences.extend(
                FENCE_OPERATIONS
                    .into_iter()
                    .filter(is_fenced)
                    .map(|operation| fence_acl(topic.name.as_str(), operation)),
            );
        }
        fences.retain(|acl| image.acls.contains(acl));
        let filters = fences.iter().map(|acl| AclFilter {
            resource_type: Some(acl.resource_type),
            resource_name: Some(acl.resource_name.clone()),
            pattern_type: PatternFilter::Literal,
            principal: Some(acl.principal.clone()),
            host: Some(acl.host.clone()),
            operation: Some(acl.operation),
            permission: Some(acl.permission),
            kafka_types_only: false,
        });
        let changes = SecurityChanges {
            delete_acls: filters.collect(),
            ..SecurityChanges::default()
        };
        if !changes.delete_acls.is_empty() {
            let _: SecurityChanged = self
                .controllers
                .post_change(context, paths::SECURITY, &changes)
                .await?;
        }
        Ok(())
    }
}

fn copies_another_cluster(name: &str) -> OpError {
    conflict(format!(
        "mirror '{name}' exists here, and copies another cluster"
    ))
}

/// Leaves out the topics whose originals have been deleted. The mirror re-creates those, or reports that their names are taken.
fn admit_all(
    image: &MetadataImage,
    source: &SourceCluster,
    topics: &[MirroredTopicStatus],
) -> OpResult<Vec<TopicReversal>> {
    let has_original = |topic: &MirroredTopicStatus| {
        topic
            .source_topic_id
            .is_some_and(|id| image.topics.get(id).is_some())
    };
    let is_former_source = topics.iter().any(has_original);
    let topics = topics
        .iter()
        .filter(|topic| !is_former_source || has_original(topic));
    topics.map(|topic| admit(image, source, topic)).collect()
}

fn copy_end(offset: Offset, open: &[OpenTransaction]) -> CopyEnd {
    let open = open
        .iter()
        .map(|it| (ProducerId(it.producer_id), it.first_offset));
    CopyEnd {
        offset,
        open_transactions: open.collect(),
        start: None,
        last_crc: None,
    }
}

/// Checks a topic's status in the other cluster.
fn admit(
    image: &MetadataImage,
    source: &SourceCluster,
    promoted: &MirroredTopicStatus,
) -> OpResult<TopicReversal> {
    let name = &promoted.name;
    let ends = (0..).zip(&promoted.partitions).map(|(index, partition)| {
        let offset = partition
            .mirrored_end
            .filter(|end| end.0 >= 0 && partition.partition.0 == index)?;
        Some(CopyEnd {
            start: partition.mirrored_start,
            last_crc: partition.mirrored_crc,
            ..copy_end(offset, &partition.aborted_transactions)
        })
    });
    let ends = ends
        .collect::<Option<Vec<_>>>()
        .filter(|ends| !ends.is_empty() && ends.len() == promoted.partition_count);
    let ends = ends.ok_or_else(|| {
        invalid(format!(
            "topic {name} needs the mirrored_end of every partition, in order"
        ))
    })?;
    let local_id = image.topics.by_name(name).map(|topic| topic.topic_id);
    let earlier = local_id
        .and_then(|id| image.mirrors.topic(id))
        .filter(|topic| {
            topic.link.phase.is_writable() && topic.link.source_topic_id == Some(promoted.topic_id)
        });
    let own_ends = promoted
        .partitions
        .iter()
        .map(|status| Some(earlier?.partition(status.partition).end.as_ref()?.offset));
    let facts = ReversalFacts {
        requested_ids: (promoted.source_topic_id, promoted.topic_id),
        local_id,
        source_id: source.topics.get(name.as_str()).and_then(|topic| topic.id),
        ends: ends.iter().map(|end| end.offset).collect(),
        own_ends: own_ends.collect(),
    };
    let topic_id = facts
        .admit()
        .map_err(|error| conflict(format!("topic {name} cannot be reversed: {error}")))?;
    let saved_tails = promoted.partitions.iter().map(|partition| {
        partition.saved_tail.as_ref().map(|tail| SavedTail {
            end: copy_end(tail.end_offset, &tail.open_transactions),
            last_crc: tail.last_crc,
        })
    });
    let rejoins = promoted.partitions.iter().map(|partition| {
        partition
            .rejoin
            .map(|it| (LeaderEpoch(it.leader_epoch), it.offset))
    });
    let leaders = source
        .topics
        .get(name.as_str())
        .into_iter()
        .flat_map(|topic| &topic.leaders);
    Ok(TopicReversal {
        name: name.clone(),
        topic_id,
        source_id: promoted.topic_id,
        ends,
        saved_tails: saved_tails.collect(),
        diverged_topic: promoted.diverged_topic.clone(),
        source_rejoins: rejoins.collect(),
        source_epochs: Some(leaders.map(|(_, epoch)| LeaderEpoch(*epoch)).collect()),
    })
}
