//! Kafka requests for tests. `servers` is a comma-separated list, and records use partition 0.

use anyhow::{Context as _, Result, ensure};
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{CreateTopicsRequest, MetadataRequest, MetadataResponse};
use kafka_protocol::protocol::StrBytes;
use trimaran_tests::client::KafkaConnection;
use trimaran_tests::until;

use super::TIMEOUT;

/// Returns the metadata of all brokers and topics.
pub(crate) async fn metadata(servers: &str) -> Result<MetadataResponse> {
    let request = MetadataRequest::default().with_topics(None);
    let mut connection = KafkaConnection::open_any(servers).await?;
    connection.call(9, &request).await
}

/// Creates a topic with the default number of partitions, and waits until its replicas are in sync.
pub(crate) async fn create_topic(servers: &str, topic: &str, replicas: i16) -> Result<()> {
    until("enough brokers", TIMEOUT, async || {
        let brokers = metadata(servers).await?.brokers.len();
        Ok((brokers >= usize::try_from(replicas)?).then_some(()))
    })
    .await?;
    let new_topic = CreatableTopic::default()
        .with_name(StrBytes::from_string(topic.to_owned()).into())
        .with_num_partitions(-1)
        .with_replication_factor(replicas);
    let request = CreateTopicsRequest::default()
        .with_timeout_ms(15_000)
        .with_topics(vec![new_topic]);
    let mut connection = KafkaConnection::open_any(servers).await?;
    let response = connection.call(5, &request).await?;
    let result = response.topics.first().context("no result")?;
    ensure!(result.error_code == 0, "{result:?}");
    wait_until_in_sync(servers, topic).await.map(drop)
}

/// Waits until all replicas of `topic` are in sync, and returns its number of partitions.
pub(crate) async fn wait_until_in_sync(servers: &str, topic: &str) -> Result<usize> {
    until("all replicas to be in sync", TIMEOUT, async || {
        let mut topics = metadata(servers).await?.topics.into_iter();
        let found = topics.find(|it| it.name.as_ref().is_some_and(|name| name.as_str() == topic));
        let partitions = found.context("no such topic")?.partitions;
        let is_in_sync = partitions
            .iter()
            .all(|it| it.error_code == 0 && it.isr_nodes.len() == it.replica_nodes.len());
        Ok(is_in_sync.then_some(partitions.len()))
    })
    .await
}

/// Produces one record with `acks=all`, and retries until it is acknowledged.
pub(crate) async fn produce(servers: &str, topic: &str, value: &str) -> Result<()> {
    until("a record to be acknowledged", TIMEOUT, async || {
        let (_, mut leader) = KafkaConnection::to_leader(servers, topic, 0).await?;
        leader.produce(topic, value.as_bytes()).await?;
        Ok(Some(()))
    })
    .await
}

/// Waits until the topic holds exactly `expected`, apart from the duplicates of retried requests.
pub(crate) async fn expect_records(
    servers: &str,
    topic: &str,
    expected: &[impl AsRef<str>],
) -> Result<()> {
    let expected: Vec<&str> = expected.iter().map(AsRef::as_ref).collect();
    until("the produced records", TIMEOUT, async || {
        let (_, mut leader) = KafkaConnection::to_leader(servers, topic, 0).await?;
        let mut values = Vec::new();
        while let (Some(batch), _) = leader.fetch_batch(topic, values.len().try_into()?).await? {
            for record in batch.records()? {
                let value = record?.value.context("a record has no value")?;
                values.push(String::from_utf8(value.to_vec())?);
            }
        }
        values.dedup();
        ensure!(
            values == expected,
            "found {values:?} instead of {expected:?}"
        );
        Ok(Some(()))
    })
    .await
}
