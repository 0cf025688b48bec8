//! Measures how fast one HTTP worker finishes a backlog: in a group under `/v1`, and as a v2 consumer.
//!
//! Both commit every response, and take turns at the same records.

use anyhow::{Context as _, Result, ensure};
use reqwest::RequestBuilder;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::json;
use tokio::time::Instant;
use trimaran_tests::cluster::{Cluster, ClusterSpec, Storage};

use crate::options::Options;
use crate::report::Report;
use crate::resources::cpu_seconds;
use crate::statistics::median;

const PART: &str = "groups";
const TOPIC: &str = "backlog";
const RECORDS: usize = 120_000;
const RECORDS_PER_WRITE: usize = 2_000;

#[derive(Deserialize)]
struct Received {
    records: Vec<IgnoredAny>,
    receipt: String,
}

struct Worker<'a> {
    cluster: &'a Cluster,
    broker: &'a str,
    group: String,
    records_max: usize,
}

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let cluster = Cluster::start(&ClusterSpec::for_benchmark(3, 3).storage(Storage::Disk)).await?;
    let compared = compare(options, &cluster, report).await;
    compared.with_context(|| cluster.report())
}

async fn compare(options: &Options, cluster: &Cluster, report: &mut Report) -> Result<()> {
    let (_, admin) = cluster.clients()?;
    admin.create_topic(TOPIC, 6, 3, &[]).await?;
    let brokers = cluster.broker_addresses();
    let lines = format!("{}\n", json!({ "text": "x".repeat(90) })).repeat(RECORDS_PER_WRITE);
    for write in 0..RECORDS / RECORDS_PER_WRITE {
        let url = format!(
            "http://{}/v1/topics/{TOPIC}/records?batch=lines&partition={}",
            brokers[0],
            write % 6
        );
        send::<IgnoredAny>(cluster.http().post(url).body(lines.clone())).await?;
    }
    for records_max in [100, 2_000] {
        let (mut rates, mut speed_ratios, mut cpu_ratios) = (Vec::new(), Vec::new(), Vec::new());
        // Each API gets every broker in turn, because only one of them is the group's coordinator.
        for round in 0..options.rounds() {
            let (mut native, mut proxy) = (Cost::default(), Cost::default());
            for broker in &brokers {
                let worker = Worker {
                    cluster,
                    broker,
                    group: format!("backlog-{records_max}-{round}"),
                    records_max,
                };
                native.add(cluster, worker.read_natively()).await?;
                worker.delete_group().await?;
                proxy.add(cluster, worker.read_with_v2()).await?;
                worker.delete_group().await?;
            }
            rates.push((RECORDS * brokers.len()) as f64 / native.seconds);
            speed_ratios.push(proxy.seconds / native.seconds * 100.0);
            cpu_ratios.push(native.cpu_seconds / proxy.cpu_seconds * 100.0);
        }
        let label = format!("backlog under /v1, {records_max} records a response");
        report.add(PART, label.clone(), median(&rates), "/s");
        report.add(
            PART,
            format!("{label}: speed relative to v2"),
            median(&speed_ratios),
            "%",
        );
        report.add(
            PART,
            format!("{label}: CPU time relative to v2"),
            median(&cpu_ratios),
            "%",
        );
    }
    Ok(())
}

#[derive(Default)]
struct Cost {
    seconds: f64,
    cpu_seconds: f64,
}

impl Cost {
    async fn add(
        &mut self,
        cluster: &Cluster,
        work: impl Future<Output = Result<()>>,
    ) -> Result<()> {
        let (start, cpu_before) = (Instant::now(), cpu_seconds(cluster)?);
        work.await?;
        self.seconds += start.elapsed().as_secs_f64();
        self.cpu_seconds += cpu_seconds(cluster)? - cpu_before;
        Ok(())
    }
}

impl Worker<'_> {
    fn url(&self, prefix: &str, suffix: &str) -> String {
        format!("http://{}/{prefix}/{}{suffix}", self.broker, self.group)
    }

    async fn read_natively(&self) -> Result<()> {
        let http = self.cluster.http();
        let (mut receipt, mut count) = (String::new(), 0);
        while count < RECORDS {
            let body =
                json!({ "topic": TOPIC, "acknowledge": receipt, "max_records": self.records_max });
            let received: Received =
                send(http.post(self.url("v1/groups", "/receive")).json(&body)).await?;
            count += received.records.len();
            receipt = received.receipt;
        }
        let acknowledge = http.post(self.url("v1/groups", "/acknowledge"));
        acknowledge
            .json(&json!({ "receipt": receipt }))
            .send()
            .await?
            .error_for_status()?;
        Ok(())
    }

    async fn read_with_v2(&self) -> Result<()> {
        let http = self.cluster.http();
        let url = |suffix: &str| self.url("consumers", &format!("/instances/a{suffix}"));
        let settings = json!({
            "name": "a", "format": "json", "auto.offset.reset": "earliest", "auto.commit.enable": false,
            "isolation.level": "read_committed", "max.poll.records": self.records_max,
        });
        send::<IgnoredAny>(http.post(self.url("consumers", "")).json(&settings)).await?;
        http.post(url("/subscription"))
            .json(&json!({ "topics": [TOPIC] }))
            .send()
            .await?
            .error_for_status()?;
        let (mut token, mut count) = ("start".to_owned(), 0);
        while count < RECORDS {
            let response = http
                .get(url(&format!("/records?token={token}")))
                .send()
                .await?
                .error_for_status()?;
            response
                .headers()
                .get("consumer-token")
                .context("no token")?
                .to_str()?
                .clone_into(&mut token);
            count += response.json::<Vec<IgnoredAny>>().await?.len();
            send::<IgnoredAny>(http.post(url(&format!("/offsets?token={token}")))).await?;
        }
        http.delete(url("")).send().await?.error_for_status()?;
        Ok(())
    }

    async fn delete_group(&self) -> Result<()> {
        self.cluster
            .http()
            .delete(self.url("v1/groups", ""))
            .send()
            .await?
            .error_for_status()?;
        Ok(())
    }
}

async fn send<T: DeserializeOwned>(request: RequestBuilder) -> Result<T> {
    let response = request.send().await?;
    let (status, body) = (response.status(), response.bytes().await?);
    ensure!(
        status.is_success(),
        "HTTP {status}: {}",
        String::from_utf8_lossy(&body)
    );
    Ok(serde_json::from_slice(&body)?)
}
