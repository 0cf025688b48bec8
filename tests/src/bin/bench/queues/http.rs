//! HTTP workers: the latency from a produce to a waiting worker, and acknowledgements per second.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use hdrhistogram::Histogram;
use reqwest::{Client, RequestBuilder};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use trimaran_api::rest::queues::{AppliedReceipts, ReceivedRecords};
use trimaran_load::histogram;
use trimaran_tests::cluster::Cluster;

use super::Figure;
use crate::kafka;
use crate::options::Options;
use crate::statistics::{median, ms};

const V2_JSON: &str = "application/vnd.kafka.json.v2+json";
const PLAIN_TOPIC: &str = "plain";
const QUEUED_TOPIC: &str = "queued";
/// The time between the start of a long poll and the produce, in which the cluster becomes idle.
const IDLE_PAUSE: Duration = Duration::from_millis(20);
const WAIT_MS: u32 = 10_000;
const TIMEOUT: Duration = Duration::from_secs(30);
const WORKERS: usize = 12;

/// A worker that sends its requests to one broker.
struct Worker {
    http: Client,
    queue_url: String,
    topic: &'static str,
}

impl Worker {
    /// Returns once `broker` serves the queue.
    async fn connect(
        cluster: &Cluster,
        broker: &str,
        group: &str,
        topic: &'static str,
    ) -> Result<Self> {
        let worker = Self {
            http: cluster.http().clone(),
            queue_url: format!("http://{broker}/v1/queues/{group}"),
            topic,
        };
        let poll = async || worker.receive(1, 0).await.map(Some);
        let receipts = trimaran_tests::until("the queue", TIMEOUT, poll).await?;
        if !receipts.is_empty() {
            worker.acknowledge(&receipts).await?;
        }
        Ok(worker)
    }

    /// Leases records and returns their receipts.
    async fn receive(&self, max_records: u32, wait_ms: u32) -> Result<Vec<String>> {
        let body = json!({
            "topic": self.topic,
            "max_records": max_records,
            "wait_ms": wait_ms,
            "format": if self.topic == QUEUED_TOPIC { "json" } else { "binary" },
        });
        let request = self.http.post(format!("{}/receive", self.queue_url));
        let received: ReceivedRecords = send(request.json(&body)).await?;
        Ok(received.records.into_iter().map(|it| it.receipt).collect())
    }

    async fn acknowledge(&self, receipts: &[String]) -> Result<usize> {
        let request = self.http.post(format!("{}/acknowledge", self.queue_url));
        let response: AppliedReceipts = send(request.json(&json!({"receipts": receipts}))).await?;
        Ok(response.applied)
    }

    /// Works until `end` or until the queue is empty, and returns the acknowledged records.
    async fn work(self, max_records: u32, end: Instant) -> Result<usize> {
        let mut acknowledged = 0;
        while Instant::now() < end {
            let receipts = self.receive(max_records, 100).await?;
            if receipts.is_empty() {
                break;
            }
            acknowledged += self.acknowledge(&receipts).await?;
        }
        Ok(acknowledged)
    }
}

async fn send<T: DeserializeOwned>(request: RequestBuilder) -> Result<T> {
    let response = request.timeout(TIMEOUT).send().await?;
    let status = response.status();
    let body = response.text().await?;
    ensure!(status.is_success(), "HTTP {status}: {body}");
    Ok(serde_json::from_str(&body)?)
}

/// Measures a waiting worker and a waiting partition read in turns. The producer and the reader use
/// every pair of brokers equally often, so the result does not depend on where the leaders are.
pub(super) async fn latency(options: &Options, cluster: &Cluster) -> Result<Vec<Figure>> {
    let (_, admin) = cluster.clients()?;
    // A broker that serves the queue also knows the plain topic, because that is created first.
    admin.create_topic(PLAIN_TOPIC, 1, 3, &[]).await?;
    admin.create_topic(QUEUED_TOPIC, 1, 3, &[]).await?;
    let (http, brokers) = (cluster.http(), cluster.broker_addresses());
    let mut workers = Vec::new();
    for broker in &brokers {
        workers.push(Worker::connect(cluster, broker, "latency", QUEUED_TOPIC).await?);
    }
    let (mut queued, mut plain) = (histogram(), histogram());
    let pairs = brokers.len() * brokers.len();
    for offset in 0..pairs + options.queue_latency_samples() {
        let producer = &brokers[offset % brokers.len()];
        let reader = offset / brokers.len() % brokers.len();
        let receive = workers[reader].receive(1, WAIT_MS);
        let receipts = time_delivery(http, producer, QUEUED_TOPIC, receive, &mut queued).await?;
        workers[reader].acknowledge(&receipts).await?;

        let partition = format!(
            "http://{}/topics/{PLAIN_TOPIC}/partitions/0",
            brokers[reader]
        );
        let url = format!("{partition}/records?offset={offset}&timeout={WAIT_MS}");
        let read = send::<Vec<Value>>(http.get(url).header("accept", V2_JSON));
        time_delivery(http, producer, PLAIN_TOPIC, read, &mut plain).await?;
        // The first pass over the pairs opens the connections.
        if offset < pairs {
            queued.reset();
            plain.reset();
        }
    }
    let mut figures = Vec::new();
    for (reader, latencies) in [("worker", &queued), ("partition read", &plain)] {
        for (name, quantile) in [("p50", 0.5), ("p99", 0.99)] {
            let latency = Duration::from_micros(latencies.value_at_quantile(quantile));
            let label = format!("HTTP, from produce to a waiting {reader}, {name}");
            figures.push((label, ms(latency), "ms"));
        }
    }
    Ok(figures)
}

/// Starts the long poll `read`, produces one record, and records the time from sending the record
/// until `read` has returned it.
async fn time_delivery<T>(
    http: &Client,
    broker: &str,
    topic: &str,
    read: impl Future<Output = Result<Vec<T>>>,
    latencies: &mut Histogram<u64>,
) -> Result<Vec<T>> {
    let request = http
        .post(format!("http://{broker}/topics/{topic}/partitions/0"))
        .header("content-type", V2_JSON)
        .header("kafka-acks", "all")
        .body(json!({"records": [{"value": "x".repeat(1_022)}]}).to_string());
    let produce = async {
        sleep(IDLE_PAUSE).await;
        let sent = Instant::now();
        send::<Value>(request).await.map(|_| sent)
    };
    let read = async { read.await.map(|records| (records, Instant::now())) };
    let (sent, (records, received)) = tokio::try_join!(produce, read)?;
    let count = records.len();
    ensure!(count == 1, "read {count} records of {topic} instead of one");
    latencies.saturating_record(u64::try_from((received - sent).as_micros())?);
    Ok(records)
}

/// Measures workers that receive and acknowledge preloaded records, with a new group in each round.
pub(super) async fn throughput(
    options: &Options,
    cluster: &Cluster,
    flush_messages: &str,
) -> Result<Vec<Figure>> {
    kafka::write(options, cluster, flush_messages).await?;
    let brokers = cluster.broker_addresses();
    let mut figures = Vec::new();
    for max_records in [1, 100] {
        let mut rates = Vec::new();
        for round in 0..options.rounds() {
            let group = format!("throughput-{max_records}-{round}");
            let mut workers = Vec::new();
            for broker in brokers.iter().cycle().take(WORKERS) {
                workers.push(Worker::connect(cluster, broker, &group, kafka::TOPIC).await?);
            }
            let start = Instant::now();
            let mut tasks = JoinSet::new();
            for worker in workers {
                tasks.spawn(worker.work(max_records, start + options.row_duration()));
            }
            let mut acknowledged = 0;
            while let Some(result) = tasks.join_next().await {
                acknowledged += result.context("a worker panicked")??;
            }
            rates.push(acknowledged as f64 / start.elapsed().as_secs_f64());
        }
        let label = format!("HTTP, records acknowledged, up to {max_records} per request");
        figures.push((label, median(&rates), "/s"));
    }
    kafka::delete(cluster).await?;
    Ok(figures)
}
