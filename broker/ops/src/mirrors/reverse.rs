//! [`MirrorOps::reverse_mirror`]: makes a former source follow the cluster that has replaced it.

use serde_json::json;
use trimaran_api::controller::{MirrorChange, SecurityChanged, SecurityChanges};
use trimaran_api::paths;
use trimaran_api::rest::mirrors::{
    CreateMirrorRequest, MirrorStatus, MirroredTopicStatus, ReverseMirrorRequest,
};
use trimaran_metadata::MetadataImage;
use trimaran_metadata::record::{CopyEnd, Mirror};
use trimaran_mirror::source::SourceCluster;
use trimaran_security::acl::{Acl, AclFilter, PatternFilter};
use trimaran_types::ProducerId;

use super::fence::is_fence;
use super::manage::update_to;
use super::{MirrorOps, conflict, invalid};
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
            let name = name.to_owned();
            let (mirror, cluster) = self
                .new_mirror(CreateMirrorRequest {
                    name,
                    source,
                    source_config,
                    options,
                })
                .await?;
            let (image, name) = (self.metadata.image(), mirror.name.clone());
            let changes: Vec<_> = topics
                .iter()
                .map(|it| reversal(&image, &cluster, it))
                .collect::<OpResult<_>>()?;
            let change = match image.mirrors.get(&name) {
                // A running mirror would report the topics as conflicts until they are reversed.
                None => MirrorChange::Create(Box::new(Mirror {
                    is_paused: true,
                    ..mirror
                })),
                Some(existing) if existing.source_cluster_id == cluster.id => update_to(mirror),
                Some(_) => {
                    return Err(conflict(format!(
                        "mirror '{name}' exists here, and copies another cluster"
                    )));
                }
            };
            self.change(context, &name, change).await?;
            let results = join_changes(
                changes
                    .into_iter()
                    .map(|change| Box::pin(self.change(context, &name, change))),
            )
            .await;
            results.into_iter().collect::<OpResult<()>>()?;
            self.remove_fences(context, &image, &topics).await?;
            let resumption = MirrorChange::Resume {
                topics: Vec::new(),
                accept_loss: false,
            };
            self.change(context, &name, resumption).await?;
            self.rewind_groups().await?;
            self.status(context, &name).await
        })
        .await
    }

    /// Deletes the ACLs with which the promotion fenced this cluster. The topics are read-only now, and
    /// must accept writes after their own promotion.
    async fn remove_fences(
        &self,
        context: &RequestContext,
        image: &MetadataImage,
        topics: &[MirroredTopicStatus],
    ) -> OpResult<()> {
        let is_reversed = |acl: &&Acl| {
            topics
                .iter()
                .any(|it| it.name.as_str() == acl.resource_name)
        };
        let fences = image
            .acls
            .iter()
            .filter(|acl| is_fence(acl))
            .filter(is_reversed);
        let filters = fences.map(|acl| AclFilter {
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
) -> OpResult<MirrorChange> {
    let name = &promoted.name;
    let local = image
        .topics
        .by_name(name)
        .filter(|it| Some(it.topic_id) == promoted.source_topic_id);
    let local = local.ok_or_else(|| {
        conflict(format!("this cluster does not have the original of topic {name}; send the reversal to the mirror's former source"))
    })?;
    if source.topics.get(name.as_str()).and_then(|it| it.id) != Some(promoted.topic_id) {
        return Err(conflict(format!(
            "the source does not have the promoted topic {name}; name the cluster that is writable now as the source"
        )));
    }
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
    // After a round trip, a status from its beginning would remove everything since.
    let earlier = image.mirrors.topic(local.topic_id).filter(|it| {
        it.link.phase.is_writable() && it.link.source_topic_id == Some(promoted.topic_id)
    });
    let is_stale = earlier.is_some_and(|earlier| {
        (promoted.partitions.iter().zip(&ends)).any(|(it, end)| {
            earlier
                .partition(it.partition)
                .end
                .as_ref()
                .is_some_and(|own| own.offset > end.offset)
        })
    });
    if is_stale {
        return Err(conflict(format!(
            "topic {name} was promoted here after the other cluster's copy had ended; if the reversal is intended, delete this cluster's mirror first"
        )));
    }
    Ok(MirrorChange::Reverse {
        topic_id: local.topic_id,
        source_topic_id: promoted.topic_id,
        ends,
    })
}
