//! [`KafkaSender`] and [`KafkaReader`]: the requests of a load over the Kafka protocol, and the settings of its clients.

use std::time::SystemTime;

use bytes::Bytes;
use clap::Args;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use trimaran_api::controller::BrokersResponse;
use trimaran_api::paths;
use trimaran_kafka_client::{Client, ClientConfig, ClientError, Properties, Target, check};
use trimaran_kafka_wire::records::fetch::{self, FetchRequest, FetchResponse};
use trimaran_kafka_wire::records::produce::{
    ProduceRequest, ProduceResponse, RequestPartition, RequestTopic,
};
use trimaran_load::Sender;
use trimaran_records::{BatchBuilder, TimestampType, split};
use trimaran_types::{KafkaError, Timestamp, TopicName};

use super::read_back::{Reader, Response};
use super::{Acks, PartitionCycle, Workload};
use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::topic;

const BOOTSTRAP_SERVERS: &str = "bootstrap.servers";
/// How long a leader may wait for replication. It is below the client's default timeout.
const REPLICATION_TIMEOUT_MS: i32 = 25_000;
const CONCURRENT_LOGINS: usize = 8;
/// The default of Kafka's `max.partition.fetch.bytes`.
const FETCH_BYTES_MAX: i32 = 1 << 20;

/// How the command connects with the Kafka protocol.
#[derive(Debug, Args)]
pub(super) struct KafkaOptions {
    /// The cluster's Kafka listeners, comma-separated. Default: bootstrap.servers of --command-config, or else
    /// the brokers' first Kafka listeners.
    #[arg(long, value_name = "HOST:PORT")]
    bootstrap_server: Option<String>,
    /// A Java client's properties file, with the TLS and SASL settings for the Kafka protocol.
    #[arg(long, value_name = "FILE")]
    command_config: Option<String>,
}

impl KafkaOptions {
    /// Checks that the settings lead to the same cluster as `connection`.
    pub(super) async fn connect(&self, connection: &Connection) -> Result<KafkaCluster> {
        let properties = self
            .command_config
            .as_deref()
            .map(Properties::read)
            .transpose();
        let mut properties = properties
            .map_err(|error| Failure::usage(error.to_string()))?
            .unwrap_or_default();
        if let Some(servers) = &self.bootstrap_server {
            properties.set(BOOTSTRAP_SERVERS, servers);
        }
        if properties.get(BOOTSTRAP_SERVERS).is_none() {
            let listed: BrokersResponse = connection.get(paths::BROKERS, &[]).await?;
            let addresses = listed
                .brokers
                .into_iter()
                .filter_map(|broker| broker.kafka_address);
            properties.set(BOOTSTRAP_SERVERS, &Vec::from_iter(addresses).join(","));
        }
        let cluster = KafkaCluster {
            properties,
            connection: connection.starting_at(0),
        };
        let cluster_id = connection.cluster_id().await?.to_string();
        let mut config = cluster.config()?;
        config.retry_timeout = std::time::Duration::ZERO;
        let metadata = Client::new(config).metadata(Some(&[])).await.map_err(|error| {
            Failure::failed(format!("cannot use the Kafka protocol: {error}")).try_next(
                "--command-config FILE for TLS or SASL, --bootstrap-server HOST:PORT, or --protocol http",
            )
        })?;
        if metadata.cluster_id.as_deref() != Some(&cluster_id) {
            return Err(Failure::failed(
                "the Kafka listener belongs to another cluster than --server",
            ));
        }
        Ok(cluster)
    }
}

/// The cluster, and the settings of its Kafka clients.
pub(super) struct KafkaCluster {
    properties: Properties,
    connection: Connection,
}

impl KafkaCluster {
    fn config(&self) -> Result<ClientConfig> {
        ClientConfig::new(&self.properties, None).map_err(|error| Failure::usage(error.to_string()))
    }

    /// Returns the senders of `workload`, connected to their leaders so that no measured request has to log in.
    pub(super) async fn senders(
        &self,
        name: &TopicName,
        workload: Workload,
    ) -> Result<Vec<KafkaSender>> {
        let topic_id = topic::describe(&self.connection, name).await?.topic_id;
        let request = ProduceRequest {
            transactional_id: None,
            acks: match workload.acks {
                Acks::All => -1,
                Acks::Leader => 1,
            },
            timeout_ms: REPLICATION_TIMEOUT_MS,
            topic_data: vec![RequestTopic {
                name: name.to_string(),
                topic_id: topic_id.as_uuid(),
                partition_data: vec![RequestPartition {
                    index: 0,
                    records: random_batch(workload)?.into(),
                }],
            }],
        };
        let sender = |number: u16| {
            Ok(KafkaSender {
                client: Client::new(self.config()?),
                partitions: workload.partitions_of(number),
                request: request.clone(),
            })
        };
        let senders: Vec<KafkaSender> = (0..workload.concurrency)
            .map(sender)
            .collect::<Result<_>>()?;
        let partitions = workload.partitions.div_ceil(workload.concurrency);
        let connecting = senders.into_iter().map(|sender| sender.connect(partitions));
        stream::iter(connecting)
            .buffered(CONCURRENT_LOGINS)
            .try_collect()
            .await
    }

    /// Returns the readers of `workload`, each connected to the leader of its first partition.
    pub(super) async fn readers(
        &self,
        name: &TopicName,
        workload: Workload,
    ) -> Result<Vec<KafkaReader>> {
        let topic = fetch::RequestTopic {
            topic: name.to_string(),
            topic_id: topic::describe(&self.connection, name)
                .await?
                .topic_id
                .as_uuid(),
            partitions: Vec::new(),
        };
        let connecting = (0..workload.readers()).map(async |partition| {
            let mut reader = KafkaReader {
                client: Client::new(self.config()?),
                topic: topic.clone(),
            };
            reader.fetch(partition, Vec::new()).await?;
            Ok(reader)
        });
        stream::iter(connecting)
            .buffered(CONCURRENT_LOGINS)
            .try_collect()
            .await
    }
}

fn random_batch(workload: Workload) -> Result<Bytes> {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let now = Timestamp(now.as_millis().try_into().unwrap_or(i64::MAX));
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    let mut value = vec![0_u8; workload.record_bytes];
    for _ in 0..workload.batch {
        rand::fill(&mut value[..]);
        let pushed = builder.push(now, None, Some(&value), &[]);
        pushed.map_err(|error| Failure::usage(format!("cannot build a batch: {error}")))?;
    }
    Ok(builder
        .build()
        .map(|batch| batch.into_bytes())
        .unwrap_or_default())
}

/// Sends the same batch again and again to the leaders of its partitions.
pub(super) struct KafkaSender {
    client: Client,
    partitions: PartitionCycle,
    request: ProduceRequest,
}

impl KafkaSender {
    /// Sends a request without records to the leaders of the next `partitions` partitions.
    async fn connect(mut self, partitions: u16) -> Result<Self> {
        let empty = ProduceRequest {
            topic_data: Vec::new(),
            ..self.request.clone()
        };
        for _ in 0..partitions {
            let topic = self.request.topic_data[0].name.clone();
            let leader = Target::Leader(topic, self.partitions.advance().into());
            let response = self.client.call(&leader, &empty, check_appends).await;
            response
                .map_err(|error| Failure::failed(format!("cannot connect to a leader: {error}")))?;
        }
        Ok(self)
    }
}

impl Sender for KafkaSender {
    type Error = Failure;

    async fn send(&mut self) -> Result {
        let index = self.partitions.advance().into();
        let topic = &mut self.request.topic_data[0];
        topic.partition_data[0].index = index;
        let leader = Target::Leader(topic.name.clone(), index);
        let response = self
            .client
            .call(&leader, &self.request, check_appends)
            .await;
        response.map(drop).map_err(|error| {
            Failure::failed(format!("a write over the Kafka protocol failed: {error}"))
        })
    }
}

fn check_appends(response: &ProduceResponse) -> Result<(), ClientError> {
    let mut partitions = response
        .responses
        .iter()
        .flat_map(|topic| &topic.partition_responses);
    partitions.try_for_each(|partition| check(partition.error_code, &partition.error_message))
}

/// Fetches from the leaders of its partitions, and verifies the checksums as a consumer does.
pub(super) struct KafkaReader {
    client: Client,
    topic: fetch::RequestTopic,
}

impl KafkaReader {
    async fn fetch(
        &mut self,
        leader_of: u16,
        partitions: Vec<fetch::RequestPartition>,
    ) -> Result<FetchResponse> {
        let leader = Target::Leader(self.topic.topic.clone(), leader_of.into());
        let request = FetchRequest {
            topics: vec![fetch::RequestTopic {
                partitions,
                ..self.topic.clone()
            }],
            ..FetchRequest::default()
        };
        let response = self.client.call(&leader, &request, check_fetches).await;
        response.map_err(|error| match error.kafka_error() {
            Some(KafkaError::TopicAuthorizationFailed) => {
                Failure::failed(error.to_string()).permanent()
            }
            _ => Failure::failed(error.to_string()),
        })
    }
}

impl Reader for KafkaReader {
    type Position = i64;

    async fn read(&mut self, partition: u16, offset: &mut i64) -> Result<Response> {
        let position = fetch::RequestPartition {
            partition: partition.into(),
            fetch_offset: *offset,
            partition_max_bytes: FETCH_BYTES_MAX,
            ..Default::default()
        };
        let topics = self.fetch(partition, vec![position]).await?.responses;
        let mut results = topics.into_iter().flat_map(|topic| topic.partitions);
        // A throttled response has no partitions.
        let Some(result) = results.next() else {
            return Ok(Response {
                records: 0,
                is_last: false,
            });
        };
        let mut records = 0;
        for batch in split(result.records.into_bytes()) {
            let batch =
                batch.map_err(|error| Failure::failed(format!("a batch is invalid: {error}")))?;
            records += u64::from(batch.header().record_count);
            *offset = batch.header().next_offset().0;
        }
        Ok(Response {
            records,
            is_last: *offset >= result.high_watermark,
        })
    }
}

fn check_fetches(response: &FetchResponse) -> Result<(), ClientError> {
    check(response.error_code, &None)?;
    let mut partitions = response
        .responses
        .iter()
        .flat_map(|topic| &topic.partitions);
    partitions.try_for_each(|partition| check(partition.error_code, &None))
}
