//! [`MirrorOps::reverse_mirror`]: makes a former source follow the cluster that has replaced it.

use serde_json::json;
use trimaran_api::controller::{MirrorChange, SecurityChanged, SecurityChanges};
use trimaran_api::paths;
use trimaran_api::rest::mirrors::{
    CreateMirrorRequest, MirrorStatus, MirroredTopicStatus, ReverseMirrorRequest,
};
use trimaran_broker_ops::fan_out::join_changes;
use trimaran_broker_ops::{OpResult, RequestContext};
use trimaran_metadata::MetadataImage;
use trimaran_metadata::record::{CopyEnd, Mirror};
use trimaran_metadata::settings::is_compacted;
use trimaran_mirror::rules::compare::compare;
use trimaran_mirror::rules::fence::{FENCE_OPERATIONS, fence_acl};
use trimaran_mirror::rules::reversal::ReversalFacts;
use trimaran_mirror::rules::settings::SettingsPlan;
use trimaran_mirror::source::{Source, SourceCluster, SourceError};
use trimaran_records::split;
use trimaran_security::acl::{AclFilter, Operation, PatternFilter};
use trimaran_types::replica::{Isolation, ReadQuery};
use trimaran_types::{KafkaError, Offset, PartitionIndex, ProducerId, TopicId, TopicIdPartition};

use super::group_operations::Stage;
use super::manage::update_to;
use super::source_queries::SourceQuery;
use super::{MirrorOps, conflict, invalid, source_of};

/// What is read from each side to compare the last common records.
const PROBE_BYTES: i32 = 64 * 1024;

impl MirrorOps {
    /// Makes this cluster's topics read-only copies of the topics that were promoted from them. Their
    /// leaders then save and truncate the records that those lack. It may be repeated.
    ///
    /// # Errors
    /// Fails without a change unless this cluster has originals of the topics, and both clusters serve their partitions.
    pub async fn reverse_mirror(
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
        } = request;
        // The other cluster still copies these from here. They can be reversed later.
        let originals = topics.extract_if(.., |topic| !topic.state.is_writable());
        options
            .exclude_topics
            .extend(originals.map(|topic| topic.name.as_str().replace('.', r"\.")));
        let names: Vec<_> = topics.iter().map(|topic| &topic.name).collect();
        let details = json!({ "mirror": name, "source": source, "topics": names });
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
            Box::pin(self.reverse(context, mirror, &cluster, &topics)).await?;
            self.status(context, name).await
        })
        .await
    }

    async fn reverse(
        &self,
        context: &RequestContext,
        mut mirror: Mirror,
        cluster: &SourceCluster,
        topics: &[MirroredTopicStatus],
    ) -> OpResult<()> {
        let image = self.metadata.image();
        let name = &mirror.name.clone();
        let mut source = source_of(&mirror).await?;
        let changes = Box::pin(self.plan_reversals(&image, &mut source, cluster, topics)).await?;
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
            Some(_) => {
                return Err(conflict(format!(
                    "mirror '{name}' exists here, and copies another cluster"
                )));
            }
        };
        self.change(context, name, change).await?;
        if mirror.scope.copy_acls && !mirror.scope.standby {
            Box::pin(self.adopt_acls(&mirror, &mut source)).await?;
        }
        let results = join_changes(
            changes
                .into_iter()
                .map(|change| Box::pin(self.change(context, name, change))),
        )
        .await;
        results.into_iter().collect::<OpResult<()>>()?;
        self.remove_fences(context, &image, topics).await?;
        // The fetchers need the source's cleanup policies. The sync reports and repeats whatever fails here.
        let _ = Box::pin(self.sync_topics(&mirror, &mut source, cluster)).await;
        self.change(
            context,
            name,
            MirrorChange::Resume {
                topics: Vec::new(),
                accept_loss: false,
            },
        )
        .await?;
        self.rewind_local_groups(Stage::Reversal).await
    }

    /// Leaves out the topics whose originals have been deleted. The mirror re-creates those, or reports that their names are taken.
    async fn plan_reversals(
        &self,
        image: &MetadataImage,
        source: &mut Source,
        cluster: &SourceCluster,
        topics: &[MirroredTopicStatus],
    ) -> OpResult<Vec<MirrorChange>> {
        let has_original = |topic: &MirroredTopicStatus| {
            topic
                .source_topic_id
                .is_some_and(|id| image.topics.get(id).is_some())
        };
        let is_former_source = topics.iter().any(has_original);
        let names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
        let settings = source.settings(&names).await?;
        let mut changes = Vec::new();
        for topic in topics {
            if is_former_source && !has_original(topic) {
                continue;
            }
            let (topic_id, mut ends) = admit(image, cluster, topic)?;
            let is_writable = image.mirrors.read_only_phase(topic_id).is_none();
            for (partition, end) in (0..).map(PartitionIndex).zip(&mut ends) {
                let id = TopicIdPartition {
                    topic_id,
                    partition,
                };
                if is_writable
                    && image.partition(id).is_some()
                    && Box::pin(self.is_rewritten(source, topic, id, end.offset)).await?
                {
                    // The end of the common records is unknown, so the whole log is saved.
                    *end = CopyEnd {
                        offset: Offset::ZERO,
                        open_transactions: Vec::new(),
                        start: None,
                    };
                }
            }
            let keeps_all = matches!(settings.get(topic.name.as_str()), Some(Ok(settings)) if !SettingsPlan::new(settings, false).has_policy("compact"));
            changes.push(MirrorChange::Reverse {
                topic_id,
                source_topic_id: topic.topic_id,
                ends,
                needs_new_copy: keeps_all && is_compacted(image, &topic.name),
            });
        }
        Ok(changes)
    }

    /// Returns whether this cluster's log differs from its former copy before that copy's `end`, as after a restore or an unclean election.
    async fn is_rewritten(
        &self,
        source: &mut Source,
        copy: &MirroredTopicStatus,
        id: TopicIdPartition,
        end: Offset,
    ) -> OpResult<bool> {
        let offsets = self.router.offsets(id, None).await?;
        let end = end.min(offsets.high_watermark);
        // Compaction may have removed the last records on either side, so the search widens until both have one.
        let mut distance = 1_i64;
        let mut from = end;
        while from > offsets.log_start {
            from = end.plus(-distance).max(offsets.log_start);
            distance = distance.saturating_mul(8);
            let theirs = match source
                .read(
                    (copy.name.as_str(), Some(copy.topic_id)),
                    id.partition.0,
                    from,
                    PROBE_BYTES,
                )
                .await
            {
                Err(SourceError::Client(error))
                    if error.kafka_error() == Some(KafkaError::OffsetOutOfRange) =>
                {
                    break;
                }
                read => read?.batches,
            };
            let query = ReadQuery {
                offset: from,
                bytes_max: PROBE_BYTES as usize,
                bytes_min: 0,
                wait_ms: 0,
                isolation: Isolation::ReadUncommitted,
            };
            let ours: Vec<_> = split(self.router.read(id, query).await?.bytes)
                .flatten()
                .collect();
            let comparison = self
                .codecs
                .run(PROBE_BYTES as usize, move || {
                    compare(&ours, &theirs, from..end, true)
                })
                .await?;
            if comparison.difference.is_some() || comparison.equal > 0 {
                return Ok(comparison.difference.is_some());
            }
        }
        Ok(false)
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

/// Returns the id of the topic to reverse and the ends of its copy, given its status in the other cluster.
fn admit(
    image: &MetadataImage,
    source: &SourceCluster,
    promoted: &MirroredTopicStatus,
) -> OpResult<(TopicId, Vec<CopyEnd>)> {
    let name = &promoted.name;
    let ends = (0..).zip(&promoted.partitions).map(|(index, partition)| {
        let open = partition.aborted_transactions.iter().map(|transaction| {
            (
                ProducerId(transaction.producer_id),
                transaction.first_offset,
            )
        });
        let offset = partition
            .mirrored_end
            .filter(|end| end.0 >= 0 && partition.partition.0 == index)?;
        Some(CopyEnd {
            offset,
            open_transactions: open.collect(),
            start: partition.mirrored_start,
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
    Ok((topic_id, ends))
}
