//! Deletes the oldest records of a partition by advancing its log start offset (KIP-107).

use std::time::Duration;

use serde_json::json;
use tokio::time::Instant;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{KafkaError, Offset, TopicPartition};

use super::RecordOps;
use super::errors::local_error;
use crate::leaders::Route;
use crate::topics::check_writable;
use crate::{OpError, OpResult, RequestContext};

/// A request to delete the oldest records of one partition.
#[derive(Debug, Clone)]
pub struct DeleteRecords {
    pub partition: TopicPartition,
    pub before: DeleteBefore,
    /// How long to wait for the replicas. It can only shorten the caller's deadline.
    pub timeout: Option<Duration>,
    pub route: Route,
}

/// The first offset to keep.
#[derive(Debug, Clone, Copy)]
pub enum DeleteBefore {
    Offset(Offset),
    HighWatermark,
}

impl RecordOps {
    /// Deletes records, and returns the new log start offset once all in-sync replicas have it.
    ///
    /// # Errors
    /// Fails without Delete on the topic, or if the partition is unknown or internal, its leader
    /// rejects the deletion, or the replicas do not confirm it in time.
    pub async fn delete_records(
        &self,
        context: &RequestContext,
        request: DeleteRecords,
    ) -> OpResult<Offset> {
        let TopicPartition { topic, partition } = request.partition.clone();
        self.authorizer
            .require_on_topic(context, Operation::Delete, topic.as_str())?;
        let before = match request.before {
            DeleteBefore::Offset(offset) => json!(offset),
            DeleteBefore::HighWatermark => json!("high_watermark"),
        };
        let result = self.advance_log_start(context, request).await;
        let details = json!({
            "partition": partition,
            "before": before,
            "log_start_offset": result.as_ref().ok(),
        });
        let resource = Resource::topic(topic.as_str());
        self.authorizer
            .audit_change(context, "delete_records", resource, details, &result);
        result
    }

    async fn advance_log_start(
        &self,
        context: &RequestContext,
        request: DeleteRecords,
    ) -> OpResult<Offset> {
        let DeleteRecords {
            partition,
            before,
            timeout,
            route,
        } = request;
        let id = match route {
            Route::LocalLeader => self
                .metadata
                .image()
                .resolve_partition_id(&partition)
                .ok_or_else(|| {
                    let message = format!("there is no partition {partition}");
                    OpError::new(KafkaError::UnknownTopicOrPartition, message)
                })?,
            Route::AnyLeader => {
                let topic = self.topics.resolve_topic(&partition.topic).await?;
                topic.partition(partition.partition)?
            }
        };
        check_writable(partition.topic.as_str())?;
        let deadline = timeout.map_or(context.deadline, |timeout| context.deadline_within(timeout));
        let before = match before {
            DeleteBefore::Offset(offset) => offset,
            // Resolve the high watermark once, so that a retry does not delete records that were
            // appended in the meantime.
            DeleteBefore::HighWatermark => {
                let offsets = self.offsets_at_leader(id, None, route).await?;
                offsets.high_watermark
            }
        };
        match route {
            Route::LocalLeader => {
                let timeout = deadline.saturating_duration_since(Instant::now());
                let deleted = self.replicas.delete_records(id, before, timeout);
                deleted.await.map_err(local_error)
            }
            Route::AnyLeader => Ok(self.router.delete_records(id, before, deadline).await?),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use trimaran_test_replicas::with_topic;
    use trimaran_transport::Peer;
    use trimaran_types::{PartitionIndex, TopicName};

    use super::*;
    use crate::ClientListener;
    use crate::test_broker::TestBroker;

    #[tokio::test]
    async fn internal_topic_is_protected_on_both_routes() {
        let (broker, name) = (TestBroker::serving().await, "__consumer_offsets");
        let image = with_topic(&broker.images.borrow(), name, 9, 1);
        broker.images.send_replace(Arc::new(image));
        let timeout = Duration::from_secs(1);
        let context = RequestContext::new(ClientListener::Http, Peer::default(), timeout);
        for route in [Route::LocalLeader, Route::AnyLeader] {
            let request = DeleteRecords {
                partition: TopicPartition {
                    topic: TopicName::new(name).unwrap(),
                    partition: PartitionIndex(0),
                },
                before: DeleteBefore::HighWatermark,
                timeout: None,
                route,
            };
            let ops = broker.app.ops().unwrap();
            let error = ops
                .records
                .delete_records(&context, request)
                .await
                .unwrap_err();
            assert_eq!(error.code, KafkaError::InvalidTopicException, "{route:?}");
        }
    }
}
