//! Finds and caches the leaders of partitions and the coordinators of groups and transactions.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use trimaran_kafka_wire::groups::find_coordinator::FindCoordinatorRequest;
use trimaran_kafka_wire::topics::metadata::{
    MetadataRequest, RequestTopic, ResponsePartition, ResponseTopic,
};
use trimaran_kafka_wire::{ApiRequest, ErrorCode};
use trimaran_tests::history::Leadership;
use trimaran_types::{BrokerId, KafkaError, LeaderEpoch};

use super::{CallError, CallResult, Client, Partition, REQUEST_TIMEOUT, check};

/// The coordinator of a group or of a transactional id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Coordinator {
    /// The coordinator of this group.
    Group(&'static str),
    /// The coordinator of this transactional id.
    Transaction(&'static str),
}

/// The destination of a request for one partition.
#[derive(Debug, Clone)]
pub(crate) struct Replica {
    /// The broker's `host:port`.
    pub(crate) address: String,
    /// The partition's leader epoch, as far as the client knows.
    pub(crate) leader_epoch: i32,
}

/// What a client knows about the cluster.
#[derive(Debug, Default)]
pub(super) struct Routes {
    /// The broker that receives the requests that any broker can serve, until one of them fails.
    bootstrap: Option<String>,
    addresses: BTreeMap<i32, String>,
    partitions: BTreeMap<Partition, ResponsePartition>,
    /// The topics whose entries in `partitions` have caused no error since they were fetched.
    fresh_topics: BTreeSet<String>,
    coordinators: BTreeMap<Coordinator, String>,
}

impl Client {
    /// Sends a request that any broker can serve. Consecutive calls go to the same broker until one
    /// fails or [`Self::change_broker`] is called.
    pub(crate) async fn call_any<R: ApiRequest>(
        &mut self,
        version: i16,
        request: R,
    ) -> CallResult<R::Response> {
        let address = match self.routes.bootstrap.take() {
            Some(address) => address,
            None => self.random_broker().kafka.clone(),
        };
        let response = self
            .call(&address, version, request, REQUEST_TIMEOUT)
            .await?;
        self.routes.bootstrap = Some(address);
        Ok(response)
    }

    /// Makes [`Self::call_any`] choose a broker again.
    pub(crate) fn change_broker(&mut self) {
        self.routes.bootstrap = None;
    }

    /// Returns the metadata of `topic`, which has an error code if the topic does not exist.
    pub(crate) async fn describe_topic(&mut self, topic: &str) -> CallResult<ResponseTopic> {
        let request = MetadataRequest {
            topics: Some(vec![RequestTopic {
                name: Some(topic.to_owned()),
                ..Default::default()
            }]),
            allow_auto_topic_creation: false,
            ..Default::default()
        };
        let mut response = self.call_any(12, request).await?;
        for broker in response.brokers {
            let address = format!("{}:{}", broker.host, broker.port);
            self.routes.addresses.insert(broker.node_id, address);
        }
        response
            .topics
            .pop()
            .ok_or_else(|| CallError::missing(topic))
    }

    /// Updates the cached partitions of `topic`. Like Kafka's client, it ignores an entry whose
    /// leader epoch is lower than the cached one.
    async fn refresh(&mut self, topic: &str) -> CallResult<()> {
        let metadata = self.describe_topic(topic).await?;
        check(metadata.error_code)?;
        for state in metadata.partitions {
            let partition = Partition::new(topic, state.partition_index.cast_unsigned());
            let cached = self.routes.partitions.get(&partition);
            let cached_epoch = cached.map_or(-1, |cached| cached.leader_epoch);
            if state.leader_epoch != cached_epoch
                && let Ok(leader) = u32::try_from(state.leader_id)
            {
                self.record(Leadership {
                    topic: topic.to_owned(),
                    partition: partition.index,
                    epoch: LeaderEpoch(state.leader_epoch),
                    leader: BrokerId(leader),
                    unclean: false,
                });
            }
            if state.leader_epoch >= cached_epoch {
                self.routes.partitions.insert(partition, state);
            }
        }
        self.routes.fresh_topics.insert(topic.to_owned());
        Ok(())
    }

    /// Makes the next request for `topic` fetch its metadata again, from a random broker.
    pub(crate) fn invalidate(&mut self, topic: &str) {
        self.routes.fresh_topics.remove(topic);
        self.change_broker();
    }

    /// Returns the leader of `partition`.
    pub(crate) async fn leader(&mut self, partition: &Partition) -> CallResult<Replica> {
        let mut replicas = self.in_sync_replicas(partition).await?;
        Ok(replicas.swap_remove(0))
    }

    /// Returns the leader of `partition`, followed by its in-sync followers.
    pub(crate) async fn in_sync_replicas(
        &mut self,
        partition: &Partition,
    ) -> CallResult<Vec<Replica>> {
        let mut cause = "no leader".to_owned();
        if !self.routes.fresh_topics.contains(&partition.topic) {
            match Box::pin(self.refresh(&partition.topic)).await {
                Ok(()) => {}
                Err(error) if error.is_retriable() => cause = error.to_string(),
                Err(error) => return Err(error),
            }
        }
        // After a failed refresh, the cached leader is still the best guess.
        self.routes.in_sync_replicas(partition).ok_or_else(|| {
            self.invalidate(&partition.topic);
            CallError::Unavailable(format!("{partition}: {cause}"))
        })
    }

    async fn coordinator_address(&mut self, coordinator: Coordinator) -> CallResult<String> {
        if let Some(address) = self.routes.coordinators.remove(&coordinator) {
            return Ok(address);
        }
        let (key_type, key) = match coordinator {
            Coordinator::Group(group) => (0, group),
            Coordinator::Transaction(transactional_id) => (1, transactional_id),
        };
        let request = FindCoordinatorRequest {
            key: key.to_owned(),
            key_type,
            ..Default::default()
        };
        self.change_broker();
        let response = self.call_any(3, request).await?;
        check(response.error_code)?;
        Ok(format!("{}:{}", response.host, response.port))
    }

    /// Sends a request to a coordinator, and fails with the code that `error_code` extracts.
    pub(crate) async fn call_coordinator<R: ApiRequest>(
        &mut self,
        coordinator: Coordinator,
        version: i16,
        request: R,
        limit: Duration,
        error_code: impl FnOnce(&R::Response) -> ErrorCode,
    ) -> CallResult<R::Response> {
        let address = match Box::pin(self.coordinator_address(coordinator)).await {
            Err(error) if error.is_retriable() => {
                return Err(CallError::Unavailable(format!("{coordinator:?}: {error}")));
            }
            result => result?,
        };
        let response = self.call(&address, version, request, limit).await?;
        let result = check(error_code(&response));
        let may_have_moved = matches!(
            result,
            Err(CallError::Kafka(
                KafkaError::NotCoordinator
                    | KafkaError::CoordinatorNotAvailable
                    | KafkaError::CoordinatorLoadInProgress
                    | KafkaError::RequestTimedOut
            ))
        );
        if !may_have_moved {
            self.routes.coordinators.insert(coordinator, address);
        }
        result.map(|()| response)
    }
}

impl Routes {
    fn in_sync_replicas(&self, partition: &Partition) -> Option<Vec<Replica>> {
        let state = self.partitions.get(partition)?;
        let replica = |id: &i32| {
            Some(Replica {
                address: self.addresses.get(id)?.clone(),
                leader_epoch: state.leader_epoch,
            })
        };
        let followers = state.isr_nodes.iter().filter(|id| **id != state.leader_id);
        let mut replicas = vec![replica(&state.leader_id)?];
        replicas.extend(followers.filter_map(replica));
        Some(replicas)
    }
}
