//! [`Client`]: finds the broker for a request, and retries.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::time::{Instant, sleep};
use trimaran_kafka_wire::ApiRequest;
use trimaran_kafka_wire::cluster::describe_cluster::{
    DescribeClusterRequest, DescribeClusterResponse,
};
use trimaran_kafka_wire::groups::find_coordinator::FindCoordinatorRequest;
use trimaran_kafka_wire::topics::metadata::{MetadataRequest, MetadataResponse, RequestTopic};
use trimaran_types::{Backoff, KafkaError};

use crate::{ClientConfig, ClientError, Connection, Endpoint, check};

/// Kafka's `EndpointType` code for controllers.
const CONTROLLER_ENDPOINTS: i8 = 2;

/// The broker that must receive a request.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Target {
    /// Any broker. The client keeps using the same one while it responds.
    Any,
    /// The broker that accepts changes of metadata.
    Controller,
    /// The broker with this id.
    Broker(i32),
    /// The leader of a partition of a topic.
    Leader(String, i32),
    /// The coordinator of a group.
    Coordinator(String),
}

/// A client with one request in flight. Its calls may be cancelled.
pub struct Client {
    config: Arc<ClientConfig>,
    /// The idle connections. A request removes its connection, and returns it after the response.
    connections: BTreeMap<Endpoint, Connection>,
    routes: BTreeMap<Target, Endpoint>,
    /// The brokers of the latest lookup, which replace bootstrap servers that are unreachable.
    brokers: Vec<Endpoint>,
    /// How many of the known servers a new connection skips at first.
    bootstrap_offset: usize,
}

impl Client {
    /// Returns a client, which connects when it is first used.
    pub fn new(config: ClientConfig) -> Self {
        Self {
            config: Arc::new(config),
            connections: BTreeMap::new(),
            routes: BTreeMap::new(),
            brokers: Vec::new(),
            bootstrap_offset: 0,
        }
    }

    /// Returns the settings.
    pub const fn config(&self) -> &Arc<ClientConfig> {
        &self.config
    }

    /// Sends `request` until `verify` accepts the response. After a retriable error, it finds the
    /// target again. The request may therefore take effect more than once.
    ///
    /// # Errors
    /// Returns the first error that is not retriable, or the last one before the retry timeout.
    pub async fn call<R: ApiRequest>(
        &mut self,
        target: &Target,
        request: &R,
        verify: impl Fn(&R::Response) -> Result<(), ClientError>,
    ) -> Result<R::Response, ClientError> {
        let deadline = Instant::now() + self.config.retry_timeout;
        let mut backoff = Backoff::from_millis(50, 1_000);
        loop {
            let response = match Box::pin(self.route(target)).await {
                Ok(endpoint) => Box::pin(self.send(endpoint, request)).await,
                Err(error) => Err(error),
            };
            let error = match response.and_then(|it| verify(&it).map(|()| it)) {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            self.routes.remove(target);
            let delay = backoff.next_delay();
            if !is_worth_retrying(target, &error) || Instant::now() + delay > deadline {
                return Err(error);
            }
            sleep(delay).await;
        }
    }

    /// Returns the brokers, and the named topics or else all. It creates no topic.
    ///
    /// # Errors
    /// Fails as [`Self::call`] does. The caller checks the error code of each topic.
    pub async fn metadata(
        &mut self,
        topics: Option<&[&str]>,
    ) -> Result<MetadataResponse, ClientError> {
        // Kafka lists no brokers while it starts.
        let verify = |response: &MetadataResponse| match response.brokers.is_empty() {
            true => Err(KafkaError::BrokerNotAvailable.into()),
            false => check(response.error_code, &None),
        };
        (self.call(&Target::Any, &metadata_request(topics), verify)).await
    }

    /// Returns the cluster's id and its controllers. It needs [`ClientConfig::targets_controllers`].
    ///
    /// # Errors
    /// Fails as [`Self::call`] does.
    pub async fn controllers(&mut self) -> Result<DescribeClusterResponse, ClientError> {
        let verify = |it: &DescribeClusterResponse| check(it.error_code, &it.error_message);
        (self.call(&Target::Any, &controllers_request(), verify)).await
    }

    async fn send<R: ApiRequest>(
        &mut self,
        endpoint: Endpoint,
        request: &R,
    ) -> Result<R::Response, ClientError> {
        let mut connection = self.take_connection(&endpoint).await?;
        let response = connection.send(request).await?;
        self.connections.insert(endpoint, connection);
        Ok(response)
    }

    async fn take_connection(&mut self, endpoint: &Endpoint) -> Result<Connection, ClientError> {
        match self.connections.remove(endpoint) {
            Some(connection) => Ok(connection),
            None => Box::pin(Connection::open(Arc::clone(&self.config), endpoint.clone())).await,
        }
    }

    async fn route(&mut self, target: &Target) -> Result<Endpoint, ClientError> {
        if let Some(endpoint) = self.routes.get(target) {
            return Ok(endpoint.clone());
        }
        let any = self.any_broker().await?;
        let endpoint = match target {
            _ if self.config.targets_controllers => self.find_active_controller(any).await?,
            Target::Any => any,
            Target::Coordinator(group) => self.find_coordinator(any, group).await?,
            _ => self.find_broker(any, target).await?,
        };
        self.routes.insert(target.clone(), endpoint.clone());
        Ok(endpoint)
    }

    /// Returns a broker to which a connection is open.
    async fn any_broker(&mut self) -> Result<Endpoint, ClientError> {
        if let Some(endpoint) = self.connections.keys().next() {
            return Ok(endpoint.clone());
        }
        let mut failure = KafkaError::BrokerNotAvailable.into();
        let mut servers = [&self.config.bootstrap_servers[..], &self.brokers].concat();
        let skipped = self.bootstrap_offset % servers.len();
        servers.rotate_left(skipped);
        for endpoint in servers {
            match self.take_connection(&endpoint).await {
                Ok(connection) => {
                    self.connections.insert(endpoint.clone(), connection);
                    return Ok(endpoint);
                }
                Err(error) if error.is_retriable() => failure = error,
                Err(error) => return Err(error),
            }
        }
        Err(failure)
    }

    async fn find_broker(
        &mut self,
        any: Endpoint,
        target: &Target,
    ) -> Result<Endpoint, ClientError> {
        let request = match target {
            Target::Leader(topic, _) => metadata_request(Some(&[topic])),
            _ => metadata_request(Some(&[])),
        };
        let metadata = self.send(any, &request).await?;
        check(metadata.error_code, &None)?;
        let brokers = metadata.brokers.iter();
        self.brokers = (brokers.clone().map(|it| Endpoint::new(&it.host, it.port))).collect();
        let id = match target {
            Target::Broker(id) => *id,
            Target::Leader(_, index) => {
                (metadata.topics.iter()).try_for_each(|it| check(it.error_code, &None))?;
                let mut partitions = metadata.topics.iter().flat_map(|it| &it.partitions);
                let partition = partitions.find(|it| it.partition_index == *index);
                (partition.ok_or(KafkaError::UnknownTopicOrPartition)?).leader_id
            }
            _ => metadata.controller_id,
        };
        let position = brokers.clone().position(|it| it.node_id == id);
        Ok(self.brokers[position.ok_or(KafkaError::BrokerNotAvailable)?].clone())
    }

    async fn find_active_controller(&mut self, any: Endpoint) -> Result<Endpoint, ClientError> {
        let cluster = self.send(any.clone(), &controllers_request()).await?;
        let nodes = cluster.brokers.iter();
        let position = nodes
            .clone()
            .position(|it| it.broker_id == cluster.controller_id);
        let position = check(cluster.error_code, &cluster.error_message)
            .and_then(|()| Ok(position.ok_or(KafkaError::NotController)?));
        if position.is_err() {
            // This controller may be starting or isolated, so the retry begins with another one.
            self.connections.remove(&any);
            self.bootstrap_offset += 1;
        }
        self.brokers = nodes.map(|it| Endpoint::new(&it.host, it.port)).collect();
        Ok(self.brokers[position?].clone())
    }

    async fn find_coordinator(
        &mut self,
        any: Endpoint,
        group: &str,
    ) -> Result<Endpoint, ClientError> {
        let request = FindCoordinatorRequest {
            key: group.to_owned(),
            coordinator_keys: vec![group.to_owned()],
            ..Default::default()
        };
        let response = self.send(any, &request).await?;
        // Version 4 moved the fields into a list.
        match response.coordinators.first() {
            Some(it) => check(it.error_code, &it.error_message).map(|()| (&it.host, it.port)),
            None => check(response.error_code, &response.error_message)
                .map(|()| (&response.host, response.port)),
        }
        .map(|(host, port)| Endpoint::new(host, port))
    }
}

fn controllers_request() -> DescribeClusterRequest {
    DescribeClusterRequest {
        endpoint_type: CONTROLLER_ENDPOINTS,
        ..Default::default()
    }
}

/// A new leader may not know its partition yet. For other brokers, an unknown topic is the result.
fn is_worth_retrying(target: &Target, error: &ClientError) -> bool {
    match error.kafka_error() {
        Some(KafkaError::UnknownTopicOrPartition | KafkaError::UnknownTopicId) => {
            matches!(target, Target::Leader(..))
        }
        _ => error.is_retriable(),
    }
}

fn metadata_request(topics: Option<&[&str]>) -> MetadataRequest {
    let topic = |name: &&str| RequestTopic {
        name: Some((*name).to_owned()),
        ..Default::default()
    };
    MetadataRequest {
        topics: topics.map(|names| names.iter().map(topic).collect()),
        allow_auto_topic_creation: false,
        ..Default::default()
    }
}
