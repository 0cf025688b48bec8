//! [`MirrorOps::reverse_mirror`]: makes a former source follow the cluster that has replaced it.

use serde_json::json;
use trimaran_api::controller::{MirrorChange, SecurityChanged, SecurityChanges};
use trimaran_api::paths;
use trimaran_api::rest::mirrors::{
    CreateMirrorRequest, MirrorStatus, MirroredTopicStatus, ReverseMirrorRequest,
};
use trimaran_metadata::MetadataImage;
use trimaran_metadata::record::{CopyEnd, Mirror};
use trimaran_metadata::settings::is_compacted;
use trimaran_mirror::rules::fence::{FENCE_OPERATIONS, fence_acl};
use trimaran_mirror::rules::reversal::ReversalFacts;
use trimaran_mirror::rules::settings::SettingsPlan;
use trimaran_mirror::source::SourceCluster;
use trimaran_security::acl::{AclFilter, Operation, PatternFilter};
use trimaran_types::ProducerId;

use super::group_operations::Stage;
use super::manage::update_to;
use super::source_queries::SourceQuery;
use super::{MirrorOps, conflict, invalid, source_of};
use crate::fan_out::join_changes;
use crate::{OpResult, RequestContext};

impl MirrorOps {
    /// Makes this cluster's topics read-only copies of the topics that were promoted from them. Their
    /// leaders then save and truncate the records that those lack. It may be repeated.
    ///
    /// # Errors
    /// Fails without a change unless every topic is the original of the one that the source has.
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
        let originals = topics.extract_if(.., |it| !it.state.is_writable());
        options
            .exclude_topics
            .extend(originals.map(|it| it.name.as_str().replace('.', r"\.")));
        let names: Vec<_> = topics.iter().map(|it| &it.name).collect();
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
        let names: Vec<&str> = topics.iter().map(|topic| topic.name.as_str()).collect();
        let settings = source.settings(&names).await?;
        let mut changes = Vec::new();
        for topic in topics {
            let keeps_all = matches!(settings.get(topic.name.as_str()), Some(Ok(settings)) if !SettingsPlan::new(settings, false).has_policy("compact"));
            changes.push(reversal(
                &image,
                cluster,
                topic,
                keeps_all && is_compacted(&image, &topic.name),
            )?);
        }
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

/// Returns the change that reverses one topic, given its status in the other cluster.
fn reversal(
    image: &MetadataImage,
    source: &SourceCluster,
    promoted: &MirroredTopicStatus,
    needs_new_copy: bool,
) -> OpResult<MirrorChange> {
    let name = &promoted.name;
    let ends = (0..).zip(&promoted.partitions).map(|(index, it)| {
        let open = it
            .aborted_transactions
            .iter()
            .map(|it| (ProducerId(it.producer_id), it.first_offset));
        let offset = it
            .mirrored_end
            .filter(|end| end.0 >= 0 && it.partition.0 == index)?;
        Some(CopyEnd {
            offset,
            open_transactions: open.collect(),
            start: it.mirrored_start,
        })
    });
    let ends = ends
        .collect::<Option<Vec<_>>>()
        .filter(|it| !it.is_empty() && it.len() == promoted.partition_count);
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
    Ok(MirrorChange::Reverse {
        topic_id,
        source_topic_id: promoted.topic_id,
        ends,
        needs_new_copy,
    })
}
