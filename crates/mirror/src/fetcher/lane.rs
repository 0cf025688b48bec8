//! [`Lane`]: fetches the partitions that one broker of the source leads.
//!
//! It holds one response at a time, so its memory does not depend on the backlog.

use std::collections::HashMap;
use std::sync::Arc;

use futures_util::future::join_all;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use trimaran_kafka_client::{ClientError, Connection, Endpoint, check};
use trimaran_kafka_wire::records::fetch::{FetchResponse, ResponsePartition};
use trimaran_types::{KafkaError, Offset, TopicId};

use super::Shared;
use super::partition::{CopiedPartition, Work};
use crate::source::{Boundary, fetch_request, list_offsets_request};

const RESPONSE_BYTES_MAX: u64 = 16 * 1024 * 1024;
const PARTITION_BYTES_MAX: i32 = 4 * 1024 * 1024;
/// How long the source holds a fetch without records.
const FETCH_WAIT_MS: i32 = 500;
/// Under a throttle, one response has the bytes of this part of a second.
const THROTTLED_FETCHES_PER_SECOND: u64 = 4;

/// The task that fetches from one broker of the source.
pub(super) struct Lane {
    endpoint: Endpoint,
    shared: Arc<Shared>,
    connection: Option<Connection>,
    /// In the order of the next request.
    partitions: Vec<CopiedPartition>,
}

impl Lane {
    pub(super) const fn new(endpoint: Endpoint, shared: Arc<Shared>) -> Self {
        Self {
            endpoint,
            shared,
            connection: None,
            partitions: Vec::new(),
        }
    }

    /// Runs until the sender of `work` is dropped.
    pub(super) async fn run(mut self, mut work: watch::Receiver<Vec<Work>>) {
        while let Ok(has_changed) = work.has_changed() {
            if has_changed {
                self.assign(work.borrow_and_update().clone());
            }
            for partition in &mut self.partitions {
                partition.prepare(&self.shared).await;
            }
            if self.partitions.iter().any(|it| it.target().is_some()) {
                let pause = self.shared.pause_after(0);
                if !pause.is_zero() {
                    tokio::time::sleep(pause).await;
                }
                if let Err(error) = Box::pin(self.fetch()).await {
                    self.fail(&error);
                }
                continue;
            }
            let due_at = self.partitions.iter().filter_map(|it| it.due_at).min();
            tokio::select! {
                _ = work.changed() => work.mark_changed(),
                () = sleep_until(due_at.unwrap_or_else(Instant::now)), if due_at.is_some() => {}
            }
        }
    }

    fn assign(&mut self, work: Vec<Work>) {
        let mut known: HashMap<_, _> = self
            .partitions
            .drain(..)
            .map(|it| (it.work.id, it))
            .collect();
        let partitions = work.into_iter().map(|work| {
            let unchanged = known.remove(&work.id).filter(|it| it.work == work);
            unchanged.unwrap_or_else(|| CopiedPartition::new(work))
        });
        self.partitions = partitions.collect();
    }

    fn fail(&mut self, error: &ClientError) {
        self.connection = None;
        self.shared.refresh.notify_one();
        for partition in self
            .partitions
            .iter_mut()
            .filter(|it| it.target().is_some())
        {
            partition.fail(&self.shared, error);
        }
    }

    async fn connection(&mut self) -> Result<&mut Connection, ClientError> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => {
                Box::pin(Connection::open(
                    Arc::clone(&self.shared.config),
                    self.endpoint.clone(),
                ))
                .await?
            }
        };
        Ok(self.connection.insert(connection))
    }

    async fn fetch(&mut self) -> Result<(), ClientError> {
        let rate = self.shared.throttle_bytes_per_second;
        let bytes_max = rate.map_or(u64::MAX, |it| it / THROTTLED_FETCHES_PER_SECOND);
        let bytes_max = bytes_max.clamp(1, RESPONSE_BYTES_MAX) as i32;
        let targets = self.partitions.iter().filter_map(CopiedPartition::target);
        let request = fetch_request(
            targets,
            bytes_max,
            PARTITION_BYTES_MAX.min(bytes_max),
            FETCH_WAIT_MS,
        );
        let response = self.connection().await?.send(&request).await?;
        check(response.error_code, &None)?;
        let responses = self.match_partitions(response);
        let sizes = responses
            .iter()
            .flatten()
            .map(|response| response.records.len());
        self.shared.pause_after(sizes.sum());
        let (shared, mut appends, mut out_of_range) = (&*self.shared, Vec::new(), Vec::new());
        for (index, (partition, response)) in self.partitions.iter_mut().zip(responses).enumerate()
        {
            let Some(response) = response else { continue };
            match check(response.error_code, &None) {
                Ok(()) => appends.push(partition.on_records(shared, response)),
                Err(error) if error.kafka_error() == Some(KafkaError::OffsetOutOfRange) => {
                    out_of_range.push(index)
                }
                Err(error) => {
                    partition.fail(shared, &error);
                    shared.refresh.notify_one();
                }
            }
        }
        join_all(appends).await;
        if !out_of_range.is_empty() {
            self.resolve_out_of_range(&out_of_range).await?;
        }
        // The source fills a response in order, and exceeds the limits only for the first batch.
        self.partitions.sort_by_key(|it| it.was_served);
        Ok(())
    }

    /// Returns the response for each partition, in their order.
    fn match_partitions(&self, response: FetchResponse) -> Vec<Option<ResponsePartition>> {
        let (mut by_name, mut by_id) = (HashMap::new(), HashMap::new());
        for (position, partition) in self.partitions.iter().enumerate() {
            if let Some(target) = partition.target() {
                by_name.insert((target.topic, target.partition), position);
                by_id.insert((target.topic_id, target.partition), position);
            }
        }
        let mut responses = vec![None; self.partitions.len()];
        for topic in response.responses {
            for partition in topic.partitions {
                // Version 13 names topics by id.
                let position = match topic.topic.as_str() {
                    "" => by_id
                        .get(&(
                            Some(TopicId::from_uuid(topic.topic_id)),
                            partition.partition_index,
                        ))
                        .copied(),
                    name => by_name.get(&(name, partition.partition_index)).copied(),
                };
                if let Some(position) = position {
                    responses[position] = Some(partition);
                }
            }
        }
        responses
    }

    /// Asks for the log start offsets of the partitions at `positions`, which Kafka's error omits.
    async fn resolve_out_of_range(&mut self, positions: &[usize]) -> Result<(), ClientError> {
        let targets = positions
            .iter()
            .filter_map(|it| self.partitions[*it].target());
        let targets = targets.map(|it| (it.topic, it.partition, it.leader_epoch));
        let request = list_offsets_request(targets, Boundary::Start);
        let response = self.connection().await?.send(&request).await?;
        let topics = response.topics.iter();
        let starts: HashMap<_, _> = (topics.flat_map(|topic| {
            (topic.partitions.iter()).map(|it| ((topic.name.as_str(), it.partition_index), it))
        }))
        .collect();
        for &position in positions {
            let partition = &mut self.partitions[position];
            let key = (
                partition.work.name.as_str(),
                partition.work.id.partition.0.cast_signed(),
            );
            let found = starts
                .get(&key)
                .ok_or(KafkaError::UnknownTopicOrPartition.into());
            match found.and_then(|it| check(it.error_code, &None).map(|()| Offset(it.offset))) {
                Ok(start) => partition.on_out_of_range(&self.shared, start).await,
                Err(error) => partition.fail(&self.shared, &error),
            }
        }
        Ok(())
    }
}
