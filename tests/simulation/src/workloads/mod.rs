//! The clients of a simulated cluster.
//!
//! Each [`Workload`] is a few tasks that behave and retry like Kafka's Java client, and record every
//! request in the history. They judge nothing themselves, except that a response which no correct
//! cluster gives ends the run. Request rates are low, because every request costs processor time.

mod accounting;
mod administration;
mod client;
mod compaction;
mod copying;
mod groups;
mod native;
mod numbered;
mod producers;
mod purging;
mod queues;
mod read_back;
mod readers;
mod schemas;
mod topics;
mod transactions;
mod undelete;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use futures_util::future::join_all;
use tokio::task::JoinSet;
use trimaran_tests::history::Recorder;

use crate::runtime::Violation;
use client::Client;
use native::{conditional, cursors, workers};
pub(crate) use numbered::{NumberedClient, RecordId};
pub(crate) use topics::{
    COMPACTED_TOPIC, EXPIRING_TOPIC, HTTP_TOPIC, INPUT_TOPIC, KAFKA_TOPIC, PARTITIONS, PURGED_TOPIC,
};
use trimaran_types::{Offset, PartitionIndex, TopicId};
pub(crate) use undelete::awaits_undelete;

/// A kind of client, which can be switched off without affecting the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub(crate) enum Workload {
    /// Idempotent producers over the Kafka protocol, one of them on a topic with short retention.
    KafkaProducers,
    /// HTTP producers with idempotency keys.
    HttpProducers,
    /// Consumers without a group, which read every topic through both front ends.
    Readers,
    /// A group with the classic protocol.
    ClassicGroup,
    /// A group with the protocol of KIP-848.
    ConsumerGroup,
    /// A group of HTTP consumers with manual commits.
    HttpConsumers,
    /// Transactional copying with KIP-890.
    Transactions,
    /// Transactional copying without KIP-890.
    LegacyTransactions,
    /// Values, tombstones and transactions in a compacted topic.
    Compaction,
    /// Concurrent schema registrations.
    Schemas,
    /// Changes to topics, settings and partitions, and deletion of records.
    Administration,
    /// HTTP and Kafka workers that share a queue with a dead-letter topic.
    Queues,
    /// Totals of queues and lag of groups, on topics that grow, lose records and have transactions.
    Accounting,
    /// Transactions on a topic that is deleted in their course, replaced, and restored.
    Undelete,
    /// Readers that follow every topic by cursor, through changing brokers.
    CursorReaders,
    /// Writers that compete with `expected_offset`, with and without idempotency keys.
    ConditionalWriters,
    /// HTTP transactions over two topics, with idempotency keys.
    HttpTransactions,
    /// Two workers that copy with HTTP transactions, and forget their state at random.
    HttpWorkers,
    /// Workers of `/v1/groups` that acknowledge, extend, release, stall and crash.
    LeasedWorkers,
    /// An application that deletes the records before its committed position.
    Purging,
}

impl Workload {
    /// The workloads of which a seed draws a subset. Adding one changes the draws of every seed.
    pub(crate) const DRAWN: [Self; 11] = [
        Self::KafkaProducers,
        Self::HttpProducers,
        Self::Readers,
        Self::ClassicGroup,
        Self::ConsumerGroup,
        Self::HttpConsumers,
        Self::Transactions,
        Self::LegacyTransactions,
        Self::Compaction,
        Self::Schemas,
        Self::Administration,
    ];

    /// The workloads of the native HTTP API, each with the remainders modulo 7 of the seeds that run it.
    pub(crate) const NATIVE: [(Self, &[u64]); 5] = [
        (Self::CursorReaders, &[2, 3, 4]),
        (Self::ConditionalWriters, &[1, 4, 6]),
        (Self::HttpTransactions, &[1, 3]),
        (Self::HttpWorkers, &[0, 2, 5]),
        (Self::LeasedWorkers, &[0, 2, 6]),
    ];
}

impl std::fmt::Display for Workload {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let value = clap::ValueEnum::to_possible_value(self).ok_or(std::fmt::Error)?;
        f.pad(value.get_name())
    }
}

/// The listeners of one broker, each as `host:port`.
#[derive(Debug, Clone)]
pub(crate) struct BrokerAddress {
    /// The listener for the Kafka protocol.
    pub(crate) kafka: String,
    /// The listener for HTTP.
    pub(crate) http: String,
}

/// The configuration of all workloads.
#[derive(Debug, Clone)]
pub(crate) struct Plan {
    /// The seed of every choice that a client makes.
    pub(crate) seed: u64,
    /// The brokers that clients bootstrap from. There must be at least one.
    pub(crate) brokers: Vec<BrokerAddress>,
    /// The replication factor of every topic.
    pub(crate) replication_factor: i16,
    /// Settings for every topic. They must not enable retention or compaction, and a segment must
    /// have room for a batch of 1 KiB.
    pub(crate) topic_settings: Vec<(String, String)>,
    /// The workloads that run.
    pub(crate) enabled: BTreeSet<Workload>,
    /// Whether a mirror copies the topics. Neither records nor tombstones then expire, because a
    /// mirror is right to stop if it misses them.
    pub(crate) is_mirrored: bool,
    /// Whether `topic_settings` turn tiered storage on. The compacted topic turns it off again.
    pub(crate) is_tiered: bool,
    /// The ids of clients, values and transactions start above this number.
    pub(crate) first_id: u32,
}

/// What the clients have achieved so far. Times are on the recorder's clock.
#[derive(Debug, Clone, Default)]
pub(crate) struct Progress {
    /// The number of requests, successful or not.
    pub(crate) operations: u64,
    /// The number of successful operations of each workload.
    pub(crate) successes: BTreeMap<Workload, u64>,
    /// The time of each workload's last successful operation.
    pub(crate) last_success: BTreeMap<Workload, Duration>,
    /// The time of the last acknowledged write to each topic and partition.
    pub(crate) last_write: BTreeMap<(String, u32), Duration>,
}

/// The committed offsets in [`INPUT_TOPIC`], by group and partition.
pub(crate) type GroupOffsets = BTreeMap<(&'static str, PartitionIndex), Offset>;

/// The state that all clients share.
#[derive(Debug)]
struct Shared {
    plan: Plan,
    recorder: Recorder,
    progress: RefCell<Progress>,
    is_stopping: Cell<bool>,
    /// Whether a client may fail, because its topics may become read-only and lose records.
    may_fail: Cell<bool>,
    last_id: Cell<u32>,
    /// The number of topics that the administrator has tried to create.
    scratch_topics: Cell<u32>,
    /// The number of attempts to register a schema.
    registrations: Cell<u32>,
    /// The id of the topic that is deleted and restored, unless it has been purged.
    undeleted_id: Cell<Option<TopicId>>,
    native: RefCell<native::Observations>,
}

/// A client that runs until the workloads stop.
type Task = Pin<Box<dyn Future<Output = Result<()>>>>;

/// The clients of one run. The asynchronous methods must run on a client machine.
#[derive(Debug, Clone)]
pub(crate) struct Workloads {
    shared: Rc<Shared>,
}

impl Workloads {
    /// Creates the workloads without starting them.
    pub(crate) fn new(plan: Plan, recorder: Recorder) -> Self {
        let shared = Rc::new(Shared {
            last_id: Cell::new(plan.first_id),
            plan,
            recorder,
            progress: RefCell::default(),
            is_stopping: Cell::new(false),
            may_fail: Cell::new(false),
            scratch_topics: Cell::new(0),
            registrations: Cell::new(0),
            undeleted_id: Cell::new(None),
            native: RefCell::default(),
        });
        Self { shared }
    }

    /// Creates the topics of the enabled workloads, and waits until they have leaders.
    pub(crate) async fn create_topics(&self) -> Result<()> {
        let mut client = Client::new(&self.shared, None);
        if self.shared.plan.enabled.contains(&Workload::Queues) {
            Box::pin(queues::configure(&mut client)).await?;
        }
        if self.shared.plan.enabled.contains(&Workload::Accounting) {
            Box::pin(accounting::prepare(&mut client)).await?;
        }
        if self.shared.plan.enabled.contains(&Workload::Undelete) {
            Box::pin(undelete::prepare(&mut client)).await?;
        }
        Box::pin(topics::create_all(&mut client)).await
    }

    /// Runs the clients until [`Self::stop`], and then until their requests have ended.
    ///
    /// # Errors
    /// Fails at once if a client receives a response that a correct cluster never gives.
    pub(crate) async fn run(&self) -> Result<()> {
        let mut tasks = JoinSet::new();
        if topics::needs_input(&self.shared.plan) {
            let task = producers::write_input(Client::new(&self.shared, None));
            tasks.spawn_local(async { Box::pin(task).await.context("the input producer failed") });
        }
        for &workload in &self.shared.plan.enabled {
            if Workload::NATIVE
                .iter()
                .any(|(native, _)| *native == workload)
            {
                // The workload must succeed after the faults, even if it never has before.
                let mut progress = self.shared.progress.borrow_mut();
                progress.last_success.insert(workload, Duration::ZERO);
            }
            for task in self.tasks(workload) {
                let describe = move || format!("the workload {workload} failed");
                tasks.spawn_local(async move { task.await.with_context(describe) });
            }
        }
        while let Some(result) = tasks.join_next().await {
            match result.context("a client panicked")? {
                Err(error) if self.shared.may_fail.get() => {
                    tracing::info!(target: "simulation", "a client has ended: {error:#}");
                }
                result => result?,
            }
        }
        Ok(())
    }

    fn tasks(&self, workload: Workload) -> Vec<Task> {
        let client = || Client::new(&self.shared, Some(workload));
        let mut tasks: Vec<Task> = Vec::new();
        let mut repeat = |count, task: &dyn Fn() -> Task| tasks.extend((0..count).map(|_| task()));
        match workload {
            Workload::KafkaProducers => {
                for index in 0..PARTITIONS {
                    tasks.push(Box::pin(producers::write_over_kafka(client(), index)));
                }
                if !self.shared.plan.is_mirrored {
                    tasks.push(Box::pin(producers::write_expiring(client())));
                }
            }
            Workload::HttpProducers => {
                for index in 0..PARTITIONS {
                    tasks.push(Box::pin(producers::write_over_http(client(), index)));
                }
            }
            Workload::Readers => {
                for topic in topics::enabled(&self.shared.plan) {
                    tasks.push(Box::pin(readers::read(client(), topic)));
                }
            }
            Workload::ClassicGroup => repeat(2, &|| Box::pin(groups::classic::consume(client()))),
            Workload::ConsumerGroup => repeat(2, &|| Box::pin(groups::consumer::consume(client()))),
            Workload::HttpConsumers => repeat(2, &|| Box::pin(groups::http::consume(client()))),
            Workload::Transactions => {
                tasks.push(Box::pin(copying::copy(client(), copying::CURRENT)));
            }
            Workload::LegacyTransactions => {
                tasks.push(Box::pin(copying::copy(client(), copying::LEGACY)));
            }
            Workload::Compaction => {
                tasks.push(Box::pin(compaction::write(client())));
                tasks.push(Box::pin(compaction::write_transactions(client())));
            }
            Workload::Schemas => repeat(2, &|| Box::pin(schemas::register(client()))),
            Workload::Administration => {
                tasks.push(Box::pin(administration::change_topics(client())));
                tasks.push(Box::pin(administration::delete_records(client())));
            }
            Workload::CursorReaders => tasks.push(Box::pin(cursors::follow(client()))),
            Workload::ConditionalWriters => repeat(3, &|| Box::pin(conditional::compete(client()))),
            Workload::HttpTransactions => {
                tasks.push(Box::pin(native::transactions::write(client())))
            }
            Workload::HttpWorkers => repeat(2, &|| Box::pin(workers::work(client()))),
            Workload::LeasedWorkers => repeat(2, &|| Box::pin(groups::leased::work(client()))),
            Workload::Purging => tasks.push(Box::pin(purging::run(client()))),
            Workload::Undelete => tasks.push(Box::pin(undelete::run(client()))),
            Workload::Accounting => tasks.push(Box::pin(accounting::run(client()))),
            Workload::Queues => {
                for _ in 0..2 {
                    tasks.push(Box::pin(queues::http::work(client())));
                    tasks.push(Box::pin(queues::kafka::work(client())));
                }
            }
        }
        tasks
    }

    /// Makes every client stop after its current operation.
    pub(crate) fn stop(&self) {
        self.shared.is_stopping.set(true);
    }

    /// Lets each client end at its first fatal error, without failing the run.
    pub(crate) fn allow_failures(&self) {
        self.shared.may_fail.set(true);
    }

    /// Returns the topics of the enabled workloads.
    pub(crate) fn topics(&self) -> Vec<&'static str> {
        topics::enabled(&self.shared.plan)
    }

    /// Returns the offset at which each group continues in each partition of its topic.
    ///
    /// # Errors
    /// Fails if a coordinator stays unavailable for five minutes.
    pub(crate) async fn fetch_offsets(&self) -> Result<GroupOffsets> {
        Box::pin(read_back::read_offsets(&mut Client::new(
            &self.shared,
            None,
        )))
        .await
    }

    /// Waits for [`INPUT_TOPIC`] as a running consumer does, and returns the first offsets that the copier's group has.
    pub(crate) async fn await_positions(&self) -> GroupOffsets {
        let positions = (0..PARTITIONS).map(async |index| {
            let offset = copying::await_position(Client::new(&self.shared, None), index).await;
            ((copying::CURRENT.name, PartitionIndex(index)), offset)
        });
        join_all(positions).await.into_iter().collect()
    }

    /// Records the final state of the partitions, without any write.
    ///
    /// # Errors
    /// Fails if a partition stays unavailable for five minutes.
    pub(crate) async fn read_topics(&self) -> Result<()> {
        let mut client = Client::new(&self.shared, None);
        Box::pin(read_back::read_topics(&mut client, self.topics())).await
    }

    /// Records the final state of everything that the clients wrote. Call it after [`Self::run`]
    /// has returned and the faults have healed.
    ///
    /// # Errors
    /// Fails if something stays unavailable for five minutes.
    pub(crate) async fn read_back(&self) -> Result<()> {
        self.shared.is_stopping.set(false);
        Box::pin(read_back::read_all(&mut Client::new(&self.shared, None))).await
    }

    /// Checks the totals of queues and the lag of groups. Call it after [`Self::read_back`].
    ///
    /// # Errors
    /// Fails if a number is wrong.
    pub(crate) async fn check_accounting(&self) -> Result<()> {
        if !self.shared.plan.enabled.contains(&Workload::Accounting) {
            return Ok(());
        }
        Box::pin(accounting::check(&mut Client::new(&self.shared, None))).await
    }

    /// Checks the workloads of the native HTTP API. Call it after the history checker.
    ///
    /// # Errors
    /// Fails if the final reads contradict a response.
    pub(crate) fn check_native(&self) -> Result<(), Violation> {
        self.shared
            .native
            .borrow()
            .check(&self.shared.recorder.history())
    }

    /// Returns a snapshot of the clients' progress.
    pub(crate) fn progress(&self) -> Progress {
        self.shared.progress.borrow().clone()
    }
}
