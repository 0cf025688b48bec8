//! [`Workload`]: the running clients of one topic.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result};
use tokio::sync::watch;
use tokio::task::JoinSet;
use trimaran_types::{Offset, PartitionIndex};

use super::WorkloadPlan;
use crate::checker::{Verdict, check};
use crate::client::{Admin, Consumer, ConsumerPlan, Producer, ProducerPlan, Rest, read_whole};
use crate::cluster::Cluster;
use crate::history::{AttemptOutcome, FinalRead, History, Recorder};

/// Maximum wait for progress, allowing for a heavily loaded machine.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(60);

/// Seed for the clients' choice of broker.
const SEED: u64 = 42;

/// A topic under load.
#[derive(Debug)]
pub struct Workload {
    plan: WorkloadPlan,
    rest: Rest,
    recorder: Recorder,
    acked: Arc<[AtomicU64]>,
    stop: watch::Sender<bool>,
    clients: JoinSet<Result<()>>,
}

impl Workload {
    /// Creates the topic, starts the clients, and waits until every partition has acknowledged
    /// records.
    pub async fn start(cluster: &Cluster, plan: WorkloadPlan) -> Result<Self> {
        let rest = Rest::new(cluster.http().clone(), cluster.broker_addresses(), SEED)?;
        let configs: Vec<(&str, &str)> = plan
            .configs
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .collect();
        Admin::new(rest.clone())
            .create_topic(
                &plan.topic,
                plan.partitions,
                plan.replication_factor,
                &configs,
            )
            .await?;
        let mut workload = Self {
            acked: (0..plan.partitions).map(|_| AtomicU64::new(0)).collect(),
            plan,
            rest,
            recorder: Recorder::default(),
            stop: watch::Sender::new(false),
            clients: JoinSet::new(),
        };
        workload.start_clients();
        workload.wait_for_progress(5).await?;
        Ok(workload)
    }

    fn start_clients(&mut self) {
        for producer in 0..self.plan.producers {
            self.start_producer(producer, self.rest.clone());
        }
        for consumer in 0..self.plan.consumers {
            for partition in 0..self.plan.partitions {
                let plan = ConsumerPlan {
                    consumer,
                    topic: self.plan.topic.clone(),
                    partition: PartitionIndex(partition),
                };
                let consumer = Consumer::new(
                    plan,
                    self.rest.clone(),
                    self.recorder.clone(),
                    self.stop.subscribe(),
                );
                self.clients.spawn(consumer.run());
            }
        }
    }

    /// Starts an additional producer that sends only to the broker at address `broker`.
    pub fn write_through(&mut self, cluster: &Cluster, broker: &str) -> Result<()> {
        let rest = Rest::new(cluster.http().clone(), vec![broker.to_owned()], SEED)?;
        self.start_producer(self.plan.producers, rest);
        Ok(())
    }

    fn start_producer(&mut self, number: u32, rest: Rest) {
        let mut plan = ProducerPlan::gentle(number, &self.plan.topic, self.plan.partitions);
        plan.records_per_request = usize::try_from(number + 1).unwrap_or(1);
        plan.on_unknown = self.plan.on_unknown;
        plan.timeout = self.plan.timeout;
        let producer = Producer::new(
            plan,
            rest,
            self.recorder.clone(),
            self.acked.clone(),
            self.stop.subscribe(),
        );
        self.clients.spawn(producer.run());
    }

    /// Returns the REST client for all brokers.
    pub const fn rest(&self) -> &Rest {
        &self.rest
    }

    /// Returns an admin client.
    pub fn admin(&self) -> Admin {
        Admin::new(self.rest.clone())
    }

    /// Returns the topic's name.
    pub fn topic(&self) -> &str {
        &self.plan.topic
    }

    /// Waits until every partition has acknowledged `records` more records.
    pub async fn wait_for_progress(&mut self, records: u64) -> Result<()> {
        let goals: Vec<u64> = self.counts().map(|count| count + records).collect();
        let what = format!(
            "{records} more records in every partition of {}",
            self.plan.topic
        );
        crate::until(&what, PROGRESS_TIMEOUT, async || {
            // `until` retries errors, so the failure of a client is returned as a value.
            if let Some(result) = self.clients.try_join_next()
                && let Err(error) = result.context("a client panicked").flatten()
            {
                return Ok(Some(Err(error)));
            }
            let reached = self
                .counts()
                .zip(&goals)
                .all(|(count, goal)| count >= *goal);
            Ok(reached.then_some(Ok(())))
        })
        .await
        .flatten()
        .with_context(|| {
            format!(
                "acknowledged by partition: {:?}",
                self.counts().collect::<Vec<_>>()
            )
        })
    }

    fn counts(&self) -> impl Iterator<Item = u64> {
        self.acked.iter().map(|count| count.load(Ordering::Relaxed))
    }

    /// Stops the clients, waits for a full ISR, reads every partition through two brokers, and
    /// checks the history.
    pub async fn finish(mut self) -> Result<(Verdict, History)> {
        // If all clients have already exited, joining them reports the cause.
        let _ = self.stop.send(true);
        while let Some(result) = self.clients.join_next().await {
            result.context("a client panicked")??;
        }
        self.admin()
            .wait_for_full_isr(&self.plan.topic, PROGRESS_TIMEOUT)
            .await?;
        for partition in (0..self.plan.partitions).map(PartitionIndex) {
            let end_min = self.end_min(partition);
            for broker in self.rest.brokers().iter().take(2) {
                let read = read_whole(&self.rest, broker, &self.plan.topic, partition, end_min);
                let read = read.await?;
                self.recorder.record(FinalRead {
                    completed: self.recorder.now(),
                    ..read
                });
            }
        }
        let history = self.recorder.history();
        let verdict = check(&history).into_result()?;
        eprintln!("{}: {verdict}", self.plan.topic);
        for why in unknown_outcome_reasons(&history) {
            eprintln!("  unknown: {why}");
        }
        Ok((verdict, history))
    }

    /// Returns the minimum end offset: one past the last record acknowledged or read.
    fn end_min(&self, partition: PartitionIndex) -> Offset {
        let history = self.recorder.history();
        let acked = history
            .attempts
            .iter()
            .filter(|it| it.partition == partition);
        let acked = acked.filter_map(|it| it.acked_offset());
        let reads = history.reads.iter().filter(|it| it.partition == partition);
        let read = reads.filter_map(|it| Some(it.records.last()?.offset));
        acked.chain(read).max().map_or(Offset::ZERO, Offset::next)
    }
}

/// Returns the first few reasons for unknown outcomes, for diagnostics.
fn unknown_outcome_reasons(history: &History) -> BTreeSet<String> {
    let why = history
        .attempts
        .iter()
        .filter_map(|attempt| match &attempt.outcome {
            AttemptOutcome::Unknown(why) => Some(why.chars().take(200).collect()),
            AttemptOutcome::Acked(_) | AttemptOutcome::Rejected(_) => None,
        });
    why.take(5).collect()
}
