//! Ten group members join, leave, pause and die at random over 48 partitions, while a producer
//! writes and brokers are killed.
//!
//! Each member saves a record and its offset in a shared store, then commits. The group may deliver
//! a record twice, but the store accepts each offset once and in order. It therefore detects gaps
//! and must end with every acknowledged record exactly once.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::sleep;
use trimaran_tests::client::{GroupConsumer, GroupRecord, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, is_long_run, scenario};
use trimaran_tests::until;

const TIMEOUT: Duration = Duration::from_secs(90);
const SEED: u64 = 13;
const TOPIC: &str = "shipments";
const PARTITIONS: u64 = 48;
const MEMBERS: u64 = 10;
/// A member expires after this long without a request.
const SESSION: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(50);
/// The number of records in each produce request.
const RECORDS_PER_REQUEST: u64 = 8;

/// The records that the members have processed.
#[derive(Debug, Default)]
struct Store {
    /// The next offset of each partition.
    next: BTreeMap<u32, i64>,
    /// When each value was acknowledged to the producer.
    written: BTreeMap<u64, Instant>,
    /// When each value was processed.
    processed: BTreeMap<u64, Instant>,
    redeliveries: usize,
    /// Gaps and duplicates detected so far.
    violations: Vec<String>,
    /// Set once members should stop leaving and dying.
    faults_stopped: bool,
    producer_is_done: bool,
}

type Shared = Arc<Mutex<Store>>;

impl Store {
    /// Stores a record unless it was already processed.
    fn process(&mut self, record: &GroupRecord) {
        let (partition, offset) = (record.partition, record.offset);
        let next = self.next.entry(partition).or_default();
        if offset < *next {
            self.redeliveries += 1;
            return;
        }
        if offset > *next {
            let gap =
                format!("partition {partition} continues at offset {offset}, expected {next}");
            self.violations.push(gap);
        }
        *next = offset + 1;
        let value = record.value.as_u64().unwrap_or(u64::MAX);
        if self.processed.insert(value, Instant::now()).is_some() {
            self.violations
                .push(format!("value {value} is in the log twice"));
        }
    }

    fn has_everything(&self) -> bool {
        let mut written = self.written.keys();
        self.producer_is_done && written.all(|value| self.processed.contains_key(value))
    }

    /// Returns the longest time between a record's acknowledgement and its processing.
    fn max_processing_delay(&self) -> Duration {
        let waits = self.written.iter().filter_map(|(value, written)| {
            let processed = self.processed.get(value)?;
            Some(processed.saturating_duration_since(*written))
        });
        waits.max().unwrap_or_default()
    }
}

#[test]
fn every_record_is_processed_once_despite_member_churn() {
    scenario(&ClusterSpec::three_and_three(), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    let partitions = u32::try_from(PARTITIONS)?;
    admin.create_topic(TOPIC, partitions, 3, &[]).await?;
    let store = Shared::default();
    let mut clients = JoinSet::new();
    clients.spawn(produce(rest.clone(), Arc::clone(&store)));
    for slot in 0..MEMBERS {
        clients.spawn(member(slot, rest.clone(), Arc::clone(&store)));
    }
    kill_brokers(cluster, &store).await?;
    store.lock().faults_stopped = true;
    until("every record in the store", TIMEOUT, async || {
        Ok(store.lock().has_everything().then_some(()))
    })
    .await?;
    while let Some(result) = clients.join_next().await {
        result??;
    }
    let store = store.lock();
    eprintln!(
        "{} records, {} redeliveries, maximum processing delay {:.1} s",
        store.processed.len(),
        store.redeliveries,
        store.max_processing_delay().as_secs_f32()
    );
    ensure!(store.violations.is_empty(), "{:?}", store.violations);
    Ok(())
}

/// Repeatedly kills a random broker, waits for the group to make progress without it, and restarts
/// it.
async fn kill_brokers(cluster: &mut Cluster, store: &Shared) -> Result<()> {
    let mut rng = StdRng::seed_from_u64(SEED);
    let progress = async |records: usize| {
        let before = store.lock().processed.len();
        until("the group's progress", TIMEOUT, async || {
            Ok((store.lock().processed.len() >= before + records).then_some(()))
        })
        .await
    };
    let kills = if is_long_run() { 15 } else { 3 };
    for _ in 0..kills {
        progress(rng.random_range(200..600)).await?;
        let victim = NodeName::Broker(rng.random_range(1..=3));
        cluster.kill(victim)?;
        progress(200).await?;
        cluster.restart(victim).await?;
    }
    Ok(())
}

/// Produces small batches until the faults stop. Retries reuse the idempotency key, so each value
/// is stored once.
async fn produce(rest: Rest, store: Shared) -> Result<()> {
    let mut first = 0;
    while !store.lock().faults_stopped {
        let values = first..first + RECORDS_PER_REQUEST;
        let records: Vec<Value> = values
            .clone()
            .map(|value| json!({ "partition": value * 7 % PARTITIONS, "value": value }))
            .collect();
        let body = json!({ "records": records }).to_string();
        while !is_acknowledged(&rest, first, &body).await {
            sleep(PAUSE).await;
        }
        let now = Instant::now();
        store
            .lock()
            .written
            .extend(values.map(|value| (value, now)));
        first += RECORDS_PER_REQUEST;
        sleep(PAUSE / 10).await;
    }
    store.lock().producer_is_done = true;
    Ok(())
}

async fn is_acknowledged(rest: &Rest, key: u64, body: &str) -> bool {
    let broker = rest.any_broker();
    let request = rest
        .http()
        .post(format!("http://{broker}/topics/{TOPIC}"))
        .header("content-type", "application/vnd.kafka.json.v2+json")
        .header("idempotency-key", format!("shipment-{key}"))
        .timeout(Duration::from_secs(5))
        .body(body.to_owned());
    let Ok(response) = request.send().await else {
        rest.mark_unresponsive(broker);
        return false;
    };
    let is_success = response.status().is_success();
    let body: Value = response.json().await.unwrap_or_default();
    let entries = body["offsets"].as_array();
    let all = entries.is_some_and(|all| all.iter().all(|it| it["offset"].as_i64() >= Some(0)));
    is_success && all
}

/// Runs successive consumer instances until the store has every record.
async fn member(slot: u64, rest: Rest, store: Shared) -> Result<()> {
    let mut rng = StdRng::seed_from_u64(SEED * 1_000 + slot);
    for incarnation in 0.. {
        if store.lock().has_everything() {
            break;
        }
        let name = format!("member-{slot}-{incarnation}");
        let created = GroupConsumer::create(&rest, "carriers", TOPIC, &name, SESSION).await;
        let Ok(mut consumer) = created else {
            sleep(PAUSE).await;
            continue;
        };
        let reads = rng.random_range(5..40);
        let last = consume(&mut consumer, &store, reads).await;
        match rng.random_range(0..3) {
            0 => drop(consumer.leave().await),
            // The member dies without leaving the group.
            1 => {}
            // The member pauses for longer than its session timeout, then commits stale offsets.
            _ => {
                sleep(SESSION + SESSION / 2).await;
                let _ = consumer.commit(last).await;
            }
        }
    }
    Ok(())
}

/// Polls `reads` times, or until all records are processed once the faults have stopped. Gives up
/// after repeated failures. Returns the offsets of the last commit attempt.
async fn consume(consumer: &mut GroupConsumer, store: &Shared, reads: u32) -> BTreeMap<u32, i64> {
    let (mut failures, mut last) = (0, BTreeMap::new());
    while consumer.subscribe().await.is_err() {
        failures += 1;
        if failures == 10 {
            return last;
        }
        sleep(PAUSE).await;
    }
    let mut read = 0;
    while read < reads || store.lock().faults_stopped {
        if store.lock().has_everything() || failures > 40 {
            break;
        }
        read += 1;
        let Ok(records) = consumer.read(PAUSE * 4).await else {
            failures += 1;
            sleep(PAUSE).await;
            continue;
        };
        let mut next = BTreeMap::new();
        {
            let mut store = store.lock();
            for record in &records {
                store.process(record);
                next.insert(record.partition, record.offset + 1);
            }
        }
        if !next.is_empty() {
            // The commit fails if a partition has moved to another member, which then rereads these
            // records.
            let _ = consumer.commit(next.clone()).await;
            last = next;
        }
    }
    last
}
