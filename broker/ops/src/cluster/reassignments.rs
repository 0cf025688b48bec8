//! Starts, cancels and lists partition reassignments (KIP-455).
//!
//! A change returns once it is committed and this broker's metadata includes it, and needs Alter on
//! the cluster. Describe on the cluster shows all reassignments, as in Kafka. Over HTTP, Describe on
//! a topic also shows that topic's, because they are part of its description.

use std::collections::BTreeSet;

use futures_util::future::BoxFuture;
use serde_json::{Value, json};
use trimaran_api::controller::{ReassignRequest, ReassignResponse, Reassignment};
use trimaran_api::paths;
use trimaran_metadata::{MetadataImage, PartitionRef};
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{BrokerId, KafkaError, PartitionIndex, TopicIdPartition, TopicName};

use super::replica_sizes::ReassignmentProgress;
use super::requested_partition::AUDITED_PARTITIONS_MAX;
use super::{ClusterOps, RequestedPartition};
use crate::fan_out::join_changes;
use crate::{OpError, OpResult, RequestContext};

/// The replicas of a partition, and those that a reassignment is adding and removing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReassignmentStatus {
    pub topic: TopicName,
    pub partition: TopicIdPartition,
    pub leader: Option<BrokerId>,
    /// All current replicas, including those that are being added or removed.
    pub replicas: Vec<BrokerId>,
    pub adding_replicas: Vec<BrokerId>,
    pub removing_replicas: Vec<BrokerId>,
    /// Only [`ClusterOps::measure_reassignments`] sets it.
    pub progress: Option<ReassignmentProgress>,
}

impl From<PartitionRef<'_>> for ReassignmentStatus {
    fn from(partition: PartitionRef<'_>) -> Self {
        Self {
            topic: partition.topic.name.clone(),
            partition: partition.id(),
            leader: partition.state.leader,
            replicas: partition.state.replicas.clone(),
            adding_replicas: partition.state.adding_replicas.clone(),
            removing_replicas: partition.state.removing_replicas.clone(),
            progress: None,
        }
    }
}

/// A reassignment that has not been validated.
#[derive(Debug, Clone, Copy)]
pub struct RequestedReassignment<'a> {
    pub partition: RequestedPartition<'a>,
    /// The ids of the target brokers, or `None` to cancel the reassignment in progress.
    pub replicas: Option<&'a [i32]>,
}

impl ClusterOps {
    /// Lists all reassignments in progress, ordered by topic id and partition index.
    ///
    /// # Errors
    /// Fails without Describe on the cluster.
    pub fn list_reassignments(
        &self,
        context: &RequestContext,
    ) -> OpResult<Vec<ReassignmentStatus>> {
        self.authorizer
            .require_on_cluster(context, Operation::Describe)?;
        Ok(self.list_visible_reassignments(context))
    }

    /// Lists the reassignments in progress that the caller may see, ordered by topic id and partition
    /// index.
    pub fn list_visible_reassignments(&self, context: &RequestContext) -> Vec<ReassignmentStatus> {
        let (access, image) = (self.authorizer.access(context), self.metadata.image());
        let sees_all = access.is_visible(Operation::Describe, Resource::CLUSTER);
        let ongoing = image.partitions().filter(|it| it.state.is_reassigning());
        let visible = ongoing.filter(|it| {
            let topic = Resource::topic(it.topic.name.as_str());
            sees_all || access.is_visible(Operation::Describe, topic)
        });
        visible.map(ReassignmentStatus::from).collect()
    }

    /// Requires Describe on either the cluster or the topic.
    fn require_reassignments(&self, context: &RequestContext, topic: &TopicName) -> OpResult<()> {
        let access = self.authorizer.access(context);
        if access.is_granted(Operation::Describe, Resource::CLUSTER) {
            return Ok(());
        }
        access.require(Operation::Describe, Resource::topic(topic.as_str()))
    }

    /// Lists the reassignments in progress in one topic.
    ///
    /// # Errors
    /// Fails without Describe on either the cluster or the topic, or if the topic is unknown.
    pub async fn list_topic_reassignments(
        &self,
        context: &RequestContext,
        topic: &TopicName,
    ) -> OpResult<Vec<ReassignmentStatus>> {
        self.require_reassignments(context, topic)?;
        let resolved = self.topics.resolve_topic(topic).await?;
        let topic = resolved.topic();
        let partitions = topic.partitions().map(|(partition, state)| PartitionRef {
            topic,
            partition,
            state,
        });
        let ongoing = partitions.filter(|it| it.state.is_reassigning());
        Ok(ongoing.map(ReassignmentStatus::from).collect())
    }

    /// Describes the reassignment of one partition. If none is in progress, no replicas are being
    /// added or removed.
    ///
    /// # Errors
    /// Fails without Describe on either the cluster or the topic, or if the partition is unknown.
    pub async fn describe_reassignment(
        &self,
        context: &RequestContext,
        topic: &TopicName,
        partition: PartitionIndex,
    ) -> OpResult<ReassignmentStatus> {
        self.require_reassignments(context, topic)?;
        let resolved = self.topics.resolve_topic(topic).await?;
        let id = resolved.partition(partition)?;
        let partition = resolved.image().partition_ref(id);
        let partition = partition.expect("the image is immutable and contains the partition");
        Ok(partition.into())
    }

    /// Starts or cancels all reassignments of `request`, or none. The result omits partitions that
    /// have been deleted since.
    ///
    /// # Errors
    /// Returns the controllers' rejection of the first invalid reassignment.
    pub async fn reassign_partitions(
        &self,
        context: &RequestContext,
        request: &ReassignRequest,
    ) -> OpResult<Vec<ReassignmentStatus>> {
        self.authorizer
            .require_on_cluster(context, Operation::Alter)?;
        self.commit_reassignments(context, request).await
    }

    fn commit_reassignments<'a>(
        &'a self,
        context: &'a RequestContext,
        request: &'a ReassignRequest,
    ) -> BoxFuture<'a, OpResult<Vec<ReassignmentStatus>>> {
        Box::pin(async move {
            let change = self.controllers.post_change::<ReassignResponse>(
                context,
                paths::REASSIGNMENTS,
                request,
            );
            let result = change.await;
            if !request.validate_only {
                let listed = request.reassignments.iter().take(AUDITED_PARTITIONS_MAX);
                let details = json!({
                    "partition_count": request.reassignments.len(),
                    "partitions": listed.map(audit_details).collect::<Vec<_>>(),
                });
                let cluster = Resource::CLUSTER;
                self.authorizer.audit_change(
                    context,
                    "reassign_partitions",
                    cluster,
                    details,
                    &result,
                );
            }
            let ReassignResponse { partitions } = result?;
            let is_applied = |image: &MetadataImage| {
                partitions.iter().all(|change| {
                    let state = image.partition(change.partition);
                    state.is_none_or(|state| state.partition_epoch >= change.partition_epoch)
                })
            };
            self.metadata.wait_until(is_applied).await;
            let image = self.metadata.image();
            let existing = (partitions.iter()).filter_map(|it| image.partition_ref(it.partition));
            Ok(existing.map(ReassignmentStatus::from).collect())
        })
    }

    /// Starts or cancels reassignments independently of each other, and returns their results in the
    /// same order.
    ///
    /// The valid ones are first submitted together. If the controllers reject that request, they are
    /// submitted in groups, and those of a rejected group separately.
    ///
    /// # Errors
    /// Fails as a whole without Alter on the cluster.
    pub async fn reassign_independently(
        &self,
        context: &RequestContext,
        requested: &[RequestedReassignment<'_>],
        allows_factor_change: bool,
    ) -> OpResult<Vec<OpResult<()>>> {
        const GROUP_SIZE: usize = 100;
        self.authorizer
            .require_on_cluster(context, Operation::Alter)?;
        let image = self.metadata.image();
        let validated: Vec<OpResult<Reassignment>> = requested
            .iter()
            .map(|it| validate_reassignment(&image, *it, allows_factor_change))
            .collect();
        if self.submit_together(context, &validated).await {
            return Ok(validated
                .into_iter()
                .map(|result| result.map(drop))
                .collect());
        }
        let mut is_accepted = vec![false];
        if validated.len() > GROUP_SIZE {
            let groups = validated.chunks(GROUP_SIZE);
            is_accepted =
                join_changes(groups.map(|group| self.submit_together(context, group))).await;
        }
        let results = validated
            .into_iter()
            .enumerate()
            .map(|(index, reassignment)| {
                let is_done = is_accepted[index / GROUP_SIZE];
                async move {
                    let reassignment = reassignment?;
                    if is_done {
                        return Ok(());
                    }
                    self.submit_reassignments(context, vec![reassignment]).await
                }
            });
        Ok(join_changes(results).await)
    }

    /// Submits the valid ones among `validated` in one request, and returns whether it has succeeded.
    async fn submit_together(
        &self,
        context: &RequestContext,
        validated: &[OpResult<Reassignment>],
    ) -> bool {
        let valid: Vec<Reassignment> = validated.iter().flatten().cloned().collect();
        valid.is_empty() || self.submit_reassignments(context, valid).await.is_ok()
    }

    async fn submit_reassignments(
        &self,
        context: &RequestContext,
        reassignments: Vec<Reassignment>,
    ) -> OpResult<()> {
        let request = ReassignRequest {
            reassignments,
            planned_for: None,
            validate_only: false,
        };
        self.commit_reassignments(context, &request).await?;
        Ok(())
    }
}

/// Describes a reassignment for the audit log. A cancellation has no replicas.
fn audit_details(reassignment: &Reassignment) -> Value {
    /// A request may list any number of brokers.
    const REPLICAS_MAX: usize = 32;
    let replicas = reassignment.to.as_deref();
    json!({
        "partition": format!("{}-{}", reassignment.topic, reassignment.partition),
        "replicas": replicas.map(|ids| &ids[..ids.len().min(REPLICAS_MAX)]),
    })
}

fn validate_reassignment(
    image: &MetadataImage,
    requested: RequestedReassignment<'_>,
    allows_factor_change: bool,
) -> OpResult<Reassignment> {
    let resolved = requested.partition.resolve(image)?;
    let to = requested.replicas.map(parse_broker_ids).transpose()?;
    // As in Kafka, the target may not even keep a replica on a cordoned broker. The controllers
    // allow that, because Trimaran's plans drain several brokers one after the other.
    if let Some(broker) = to.iter().flatten().find(|it| image.is_cordoned(**it)) {
        let message = format!(
            "the new replicas of {} include broker {broker}, which is cordoned",
            requested.partition
        );
        return Err(OpError::new(KafkaError::InvalidReplicaAssignment, message));
    }
    let current_factor = resolved.state.target_replicas().count();
    if let Some(to) = &to
        && !allows_factor_change
        && to.len() != current_factor
    {
        // An invalid assignment takes precedence over the changed replication factor.
        let registered = to.iter().filter(|id| image.brokers.get(**id).is_some());
        if to.is_empty() || registered.collect::<BTreeSet<_>>().len() != to.len() {
            let message = "the replicas must be one or more distinct, registered brokers";
            return Err(OpError::new(KafkaError::InvalidReplicaAssignment, message));
        }
        let message = format!(
            "cannot change the replication factor of {} from {current_factor} to {}: the request \
             disallows replication factor changes",
            requested.partition,
            to.len()
        );
        return Err(OpError::new(KafkaError::InvalidReplicationFactor, message));
    }
    Ok(Reassignment {
        topic: resolved.topic.name.clone(),
        partition: resolved.partition,
        from: None,
        to,
    })
}

/// Converts the broker ids of a manual replica assignment, and rejects negative ones.
pub fn parse_broker_ids(ids: &[i32]) -> OpResult<Vec<BrokerId>> {
    let parse = |id: &i32| {
        u32::try_from(*id).map(BrokerId).map_err(|_| {
            let message = format!("{id} is not a broker id");
            OpError::new(KafkaError::InvalidReplicaAssignment, message)
        })
    };
    ids.iter().map(parse).collect()
}

#[cfg(test)]
mod tests {
    use trimaran_metadata::record::{Config, ConfigResourceType};
    use trimaran_test_replicas::image;

    use super::*;

    #[test]
    fn target_may_not_keep_a_replica_on_a_cordoned_broker() {
        let image = image("t", &[Some(1)]);
        let error = |image: &MetadataImage, replicas: Option<&[i32]>| {
            let partition = RequestedPartition {
                topic: "t",
                index: 0,
            };
            let requested = RequestedReassignment {
                partition,
                replicas,
            };
            let result = validate_reassignment(image, requested, true);
            result.err().map(|error| error.code)
        };
        assert_eq!(error(&image, Some(&[1])), None);
        let cordon = Config {
            resource_type: ConfigResourceType::Broker,
            resource_name: "1".to_owned(),
            name: "cordoned.log.dirs".to_owned(),
            value: Some("*".to_owned()),
        };
        let cordoned = image.replay_pending(&[cordon.into()]).unwrap();
        let invalid = Some(KafkaError::InvalidReplicaAssignment);
        assert_eq!(error(&cordoned, Some(&[1])), invalid);
        assert_eq!(error(&cordoned, None), None);
    }
}
