//! Deletes a topic in the course of transactions, sometimes reuses its name, and restores it. The
//! history does not mention the deletions, so the checker demands every record and every outcome.

use anyhow::Result;
use serde_json::{Value, json};
use trimaran_api::paths;
use trimaran_kafka_wire::topics::delete_topics::{self, DeleteTopicsRequest};
use trimaran_metadata::TopicImage;
use trimaran_tests::history::TopicSettings;
use trimaran_types::TopicId;

use super::client::{BROKER_TIMEOUT_MS, CallError, CallResult, Client, Partition, check, tolerate};
use super::topics::{self, CREATION_LIMIT, PARTITIONS};
use super::transactions::{Identity, Step, TransactionalProducer};

pub(super) const TOPIC: &str = "undeleted";
pub(super) const IDENTITY: Identity = Identity {
    name: TOPIC,
    is_legacy: false,
};

/// Returns whether the workload will restore this deleted topic. Those that took its name have one
/// partition.
pub(crate) fn awaits_undelete(topic: &TopicImage) -> bool {
    topic.name.as_str() == TOPIC && topic.partition_count() > 1
}

pub(super) async fn prepare(client: &mut Client) -> Result<()> {
    topics::ensure_exists(client, TOPIC).await?;
    let id = client
        .retry(CREATION_LIMIT, async |it: &mut Client| {
            let topic = it.describe_topic(TOPIC).await?;
            check(topic.error_code).map(|()| topic.topic_id)
        })
        .await?;
    client.shared.undeleted_id.set(Some(TopicId::from_uuid(id)));
    Ok(())
}

pub(super) async fn run(mut client: Client) -> Result<()> {
    let (mut producer, mut first_partition) = (TransactionalProducer::new(IDENTITY), 0);
    while client.pause(6_000).await {
        let is_restored = tolerate(restore(&mut client).await)?;
        let Some(id) = client.shared.undeleted_id.get() else {
            client.report_success();
            continue;
        };
        if is_restored.is_none()
            || !client.pause(6_000).await
            || tolerate(producer.prepare(&mut client).await)?.is_none()
        {
            continue;
        }
        let partitions = (first_partition..PARTITIONS).map(|index| Partition::new(TOPIC, index));
        let mut steps: Vec<Step> = partitions
            .map(|it| Step::Produce(it.clone(), client.new_records(&it, 2)))
            .collect();
        steps.extend(client.one_in(2).then_some(Step::DeleteTopic(id)));
        tolerate(Box::pin(producer.execute(&mut client, steps)).await)?;
        if client.one_in(4) {
            // A broker with outdated metadata could store a later write in the new topic's only
            // partition.
            first_partition = 1;
            let _ = topics::create(&mut client, TOPIC, 1, &[]).await;
        }
    }
    Ok(())
}

pub(super) async fn delete(client: &mut Client, id: TopicId) -> CallResult<()> {
    let request = DeleteTopicsRequest {
        topics: vec![delete_topics::RequestTopic {
            name: None,
            topic_id: id.as_uuid(),
        }],
        topic_names: Vec::new(),
        timeout_ms: BROKER_TIMEOUT_MS,
    };
    client.call_any(6, request).await.map(drop)
}

/// Restores the topic if it is deleted. Returns `false` if its grace period, or a full disk, has
/// ended it.
pub(super) async fn restore(client: &mut Client) -> CallResult<bool> {
    let Some(id) = client.shared.undeleted_id.get() else {
        return Ok(false);
    };
    let is_missing = |result: &CallResult<Value>| match result {
        Err(CallError::Http(it)) => it.body["kafka_error"] == "UNKNOWN_TOPIC_OR_PARTITION",
        _ => false,
    };
    client.close_http();
    let restored = Box::pin(request_restoration(client, id)).await;
    if !is_missing(&restored) {
        return restored.map(|_| true);
    }
    // One image shows whether the topic is in either state.
    let tree = client.get(paths::METADATA_TREE).await?.to_string();
    if tree.contains(&id.to_string()) {
        return Ok(true);
    }
    client.record(TopicSettings {
        topic: TOPIC.to_owned(),
        deleted: true,
        ..TopicSettings::default()
    });
    client.shared.undeleted_id.set(None);
    Ok(false)
}

/// Requests the restoration, and overcomes a rejection as an operator would.
async fn request_restoration(client: &mut Client, id: TopicId) -> CallResult<Value> {
    let path = paths::fill(paths::UNDELETE_TOPIC, &[&TOPIC]);
    let mut request = json!({ "topic_id": id, "replace": true });
    let mut result = client.post(&path, &request).await;
    // A fault has left the producer's transaction open, or a coordinator unavailable. The producer
    // never writes to the topic that took the name, so it comes to no harm.
    if matches!(&result, Err(CallError::Http(response)) if matches!(response.status, 409 | 503)) {
        request["force"] = true.into();
        result = client.post(&path, &request).await;
    }
    // A nearly full disk prevents the replacement.
    if matches!(&result, Err(CallError::Http(response)) if response.body["kafka_error"] == "POLICY_VIOLATION")
    {
        let topic = client.describe_topic(TOPIC).await?;
        check(topic.error_code)?;
        if topic.topic_id != id.as_uuid() {
            delete(client, TopicId::from_uuid(topic.topic_id)).await?;
        }
        return Err(CallError::Unavailable(
            "the name was still taken".to_owned(),
        ));
    }
    result
}
