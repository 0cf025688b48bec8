//! [`Source`]: the cluster that a mirror copies. This file has its connection and its metadata. The
//! submodules read `records`, `groups` and `access` rules.

mod access;
mod groups;
mod records;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use trimaran_kafka_client::{
    Client, ClientConfig, ClientError, ConfigError, Endpoint, Properties, Target, check,
};
use trimaran_kafka_wire::cluster::describe_log_dirs::DescribeLogDirsRequest;
use trimaran_kafka_wire::cluster::describe_source::{DescribeSourceRequest, MIRROR_SOFTWARE_NAME};
use trimaran_kafka_wire::settings::describe_configs::{
    DescribeConfigsRequest, RequestResource, ResponseResource,
};
use trimaran_kafka_wire::topics::metadata::{MetadataResponse, ResponseTopic};
use trimaran_metadata::record::SourceCredentials;
use trimaran_types::{KafkaError, TopicId};

use crate::rules::settings::{SettingOrigin, SourceSetting};

pub use access::SourceQuota;
pub use groups::SourceGroup;
pub use records::{Boundary, SourceOffsets};
pub(crate) use records::{FetchTarget, fetch_request, list_offsets_request};

/// How long a call retries. Its caller reports the error, and retries with new metadata.
const RETRY_TIMEOUT: Duration = Duration::from_secs(3);
/// The number of topics in one request, which keeps the response within the decoder's limits.
const TOPICS_PER_REQUEST: usize = 200;
const TOPIC_RESOURCE: i8 = 2;

/// Why the source cannot be used. No variant repeats a credential.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SourceError {
    /// A setting is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A request failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// Another cluster responds at the source's address.
    #[error(
        "the source's address belongs to cluster {found:.64}, but the mirror copies cluster {expected}"
    )]
    OtherCluster {
        /// The id of the cluster that responds.
        found: String,
        /// The id that the mirror has stored.
        expected: String,
    },
}

/// The metadata of the source.
#[derive(Debug, Clone, Default)]
pub struct SourceCluster {
    /// The cluster id.
    pub id: String,
    /// The addresses of the live brokers.
    pub brokers: BTreeMap<i32, Endpoint>,
    /// The topics that the mirror may describe.
    pub topics: BTreeMap<String, SourceTopic>,
    /// The topics that were requested and are unavailable.
    pub errors: BTreeMap<String, ClientError>,
}

/// A topic of the source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceTopic {
    /// The id. Kafka has had ids since 2.8.
    pub id: Option<TopicId>,
    /// Whether the topic holds the state of a coordinator.
    pub is_internal: bool,
    /// The id and the epoch of each partition's leader. The id is -1 without one.
    pub leaders: Vec<(i32, i32)>,
}

impl SourceTopic {
    /// Returns whether this topic has replaced the one with the id `pinned`.
    pub fn replaces(&self, pinned: Option<TopicId>) -> bool {
        pinned.is_some() && self.id.is_some() && self.id != pinned
    }
}

/// A client of the source, with one request in flight.
pub struct Source {
    client: Client,
    cluster_id: Option<String>,
}

impl Source {
    /// Validates the settings. With a `cluster_id`, the source must have that id.
    ///
    /// # Errors
    /// Fails if a setting is invalid, or names a file of this broker.
    pub async fn new(
        servers: &str,
        credentials: &SourceCredentials,
        cluster_id: Option<&str>,
    ) -> Result<Self, SourceError> {
        let mut properties = Properties::default();
        properties.set("client.id", "trimaran-mirror");
        properties.set("request.timeout.ms", "10000");
        properties.set("socket.connection.setup.timeout.ms", "5000");
        for (key, value) in &credentials.0 {
            reject_file(key, value)?;
            properties.set(key, value);
        }
        properties.set("bootstrap.servers", servers);
        // Reading the system's certificates blocks.
        let config = trimaran_runtime::spawn_blocking(move || ClientConfig::new(&properties, None));
        let mut config = config
            .await
            .map_err(|_| ClientError::from(KafkaError::UnknownServerError))??;
        config.retry_timeout = RETRY_TIMEOUT;
        config.software_name = MIRROR_SOFTWARE_NAME;
        Ok(Self {
            client: Client::new(config),
            cluster_id: cluster_id.map(str::to_owned),
        })
    }

    pub(crate) const fn config(&self) -> &Arc<ClientConfig> {
        self.client.config()
    }

    /// Returns the brokers, and the named topics or else all.
    ///
    /// # Errors
    /// Fails if the source does not respond, or is another cluster.
    pub async fn describe(
        &mut self,
        topics: Option<&[&str]>,
    ) -> Result<SourceCluster, SourceError> {
        let mut cluster = SourceCluster::default();
        let parts: Vec<Option<&[&str]>> = match topics {
            Some(names) if !names.is_empty() => {
                names.chunks(TOPICS_PER_REQUEST).map(Some).collect()
            }
            _ => vec![topics],
        };
        for part in parts {
            cluster.add(self.client.metadata(part).await?);
            if let Some(expected) = self.cluster_id.clone().filter(|it| *it != cluster.id) {
                let found = cluster.id;
                return Err(SourceError::OtherCluster { found, expected });
            }
        }
        Ok(cluster)
    }

    /// Sends a query that only Trimaran understands. Returns `None` if the source lacks that API.
    ///
    /// # Errors
    /// Fails if the source does not respond, or rejects the query.
    pub async fn query(&mut self, query: Vec<u8>) -> Result<Option<Bytes>, SourceError> {
        let request = DescribeSourceRequest {
            query: query.into(),
        };
        let response = self.client.call(&Target::Any, &request, |response| {
            check(response.error_code, &response.error_message)
        });
        match response.await {
            Err(ClientError::Unsupported(_)) => Ok(None),
            response => Ok(Some(response?.result.0)),
        }
    }

    /// Returns the settings of each topic.
    ///
    /// # Errors
    /// Fails if the source does not respond.
    pub async fn settings(
        &mut self,
        topics: &[&str],
    ) -> Result<BTreeMap<String, Result<Vec<SourceSetting>, ClientError>>, SourceError> {
        let mut settings = BTreeMap::new();
        for names in topics.chunks(TOPICS_PER_REQUEST) {
            let resource = |name: &&str| RequestResource {
                resource_type: TOPIC_RESOURCE,
                resource_name: (*name).to_owned(),
                configuration_keys: None,
            };
            let request = DescribeConfigsRequest {
                resources: names.iter().map(resource).collect(),
                ..Default::default()
            };
            let response = self.client.call(&Target::Any, &request, |_| Ok(())).await?;
            settings.extend(
                (response.results.into_iter())
                    .map(|it| (it.resource_name.clone(), settings_of(it))),
            );
        }
        Ok(settings)
    }

    /// Returns the size of each topic, counting only the leaders' replicas.
    ///
    /// # Errors
    /// Fails if a broker does not respond, or the mirror may not describe the cluster.
    pub async fn sizes(
        &mut self,
        cluster: &SourceCluster,
    ) -> Result<BTreeMap<String, u64>, SourceError> {
        let (mut sizes, request) = (BTreeMap::new(), DescribeLogDirsRequest { topics: None });
        for &broker in cluster.brokers.keys() {
            let target = Target::Broker(broker);
            let response = self
                .client
                .call(&target, &request, |it| check(it.error_code, &None))
                .await?;
            for topic in response.results.into_iter().flat_map(|dir| dir.topics) {
                let leaders = cluster
                    .topics
                    .get(&topic.name)
                    .map_or(&[][..], |it| &it.leaders);
                let led = topic.partitions.iter().filter(|it| {
                    let leader = leaders.get(it.partition_index as usize);
                    !it.is_future_key && leader.is_some_and(|(id, _)| *id == broker)
                });
                let size: &mut u64 = sizes.entry(topic.name).or_default();
                *size = led.fold(*size, |sum, it| {
                    sum.saturating_add_signed(it.partition_size)
                });
            }
        }
        Ok(sizes)
    }
}

impl SourceCluster {
    fn add(&mut self, response: MetadataResponse) {
        self.id = response.cluster_id.unwrap_or_default();
        let brokers = response.brokers.iter();
        self.brokers = brokers
            .map(|it| (it.node_id, Endpoint::new(&it.host, it.port)))
            .collect();
        for topic in response.topics {
            let name = topic.name.clone().unwrap_or_default();
            match check(topic.error_code, &None) {
                Ok(()) => drop(self.topics.insert(name, topic_of(topic))),
                Err(error) => drop(self.errors.insert(name, error)),
            }
        }
    }
}

fn topic_of(mut topic: ResponseTopic) -> SourceTopic {
    topic.partitions.sort_by_key(|it| it.partition_index);
    SourceTopic {
        id: (!topic.topic_id.is_nil()).then(|| TopicId::from_uuid(topic.topic_id)),
        is_internal: topic.is_internal,
        leaders: (topic
            .partitions
            .iter()
            .map(|it| (it.leader_id, it.leader_epoch)))
        .collect(),
    }
}

fn settings_of(resource: ResponseResource) -> Result<Vec<SourceSetting>, ClientError> {
    check(resource.error_code, &resource.error_message)?;
    let settings = resource.configs.into_iter().filter_map(|it| {
        // The numbers of Kafka's `ConfigSource`.
        let origin = match it.config_source {
            1 => SettingOrigin::Topic,
            2..=4 => SettingOrigin::Broker,
            _ => SettingOrigin::Default,
        };
        let (name, value) = (it.name, it.value?);
        Some(SourceSetting {
            name,
            value,
            origin,
        })
    });
    Ok(settings.collect())
}

/// Rejects a setting that names a file. It would let an administrator of the cluster send a broker's
/// files to another host.
fn reject_file(key: &str, value: &str) -> Result<(), ConfigError> {
    let is_web = value.trim().starts_with("http://") || value.trim().starts_with("https://");
    let names_file = match key {
        "sasl.jaas.config" => value.contains("store.location"),
        "sasl.oauthbearer.token.endpoint.url" => !is_web,
        _ => key.ends_with("store.location"),
    };
    if !names_file {
        return Ok(());
    }
    Err(ConfigError {
        subject: format!("{key:.100}"),
        cause:
            "brokers read no files for a mirror; pass certificates and keys as PEM text, such as \
                ssl.truststore.certificates, and get tokens from an http(s) URL"
                .to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_that_name_a_file_are_rejected() {
        const URL: &str = "sasl.oauthbearer.token.endpoint.url";
        for (key, value, is_accepted) in [
            ("ssl.keystore.location", "/etc/key.pem", false),
            (
                "sasl.jaas.config",
                "M required ssl.truststore.location=\"/a\";",
                false,
            ),
            (URL, "file:///etc/token", false),
            (URL, " FILE:/etc/token", false),
            (URL, "https://login.example/token", true),
            ("ssl.keystore.key", "-----BEGIN", true),
        ] {
            assert_eq!(
                reject_file(key, value).is_ok(),
                is_accepted,
                "{key}={value}"
            );
        }
    }
}
