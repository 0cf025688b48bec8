//! Recreates the demo topic, so that it contains only records of this run.

use std::time::{Duration, Instant};

use trimaran_api::controller::TopicStatus;
use trimaran_api::rest::TopicV2;
use trimaran_types::{KafkaError, TopicName};

use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::topic::{self, CreateArguments};

/// How long to wait for the brokers to apply a deletion.
const TIMEOUT: Duration = Duration::from_secs(30);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Creates the topic, first deleting the one left by an earlier demo.
pub(super) async fn create(
    connection: &Connection,
    topic: &TopicName,
    partitions: i64,
    replicas: i64,
) -> Result<TopicStatus> {
    let arguments = CreateArguments {
        topic: topic.clone(),
        partitions: Some(partitions),
        replication_factor: Some(replicas),
        configs: Vec::new(),
    };
    match arguments.create(connection).await {
        Err(failure) if failure.has_kafka_error(KafkaError::TopicAlreadyExists) => {
            topic::delete(connection, topic, true).await?;
            wait_for_deletion(connection, topic).await?;
            arguments.create(connection).await?;
        }
        created => drop(created?),
    }
    topic::describe_created(connection, topic).await
}

/// Waits until every broker has applied the deletion, so that none accepts records for the deleted
/// topic.
async fn wait_for_deletion(connection: &Connection, topic: &TopicName) -> Result {
    let deadline = Instant::now() + TIMEOUT;
    for address in connection.addresses() {
        let address = address.authority();
        let broker = connection.to_broker(address)?;
        loop {
            match broker.get::<TopicV2>(&format!("topics/{topic}"), &[]).await {
                Err(failure) if failure.has_kafka_error(KafkaError::UnknownTopicOrPartition) => {
                    break;
                }
                Err(failure) => return Err(failure),
                Ok(_) if Instant::now() >= deadline => {
                    return Err(Failure::failed(format!(
                        "the broker at {address} still lists topic '{topic}' {} s after its \
                         deletion",
                        TIMEOUT.as_secs()
                    )));
                }
                Ok(_) => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    }
    Ok(())
}
