//! Memory of controllers that know a hundred thousand partitions. Their brokers are three names that send
//! heartbeats: no machine is needed that could hold as many logs.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::sleep;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, Storage};

use super::options::Options;
use super::report::Report;
use super::resources::resident_mib;
use super::statistics::largest;

const PART: &str = "controller-memory";
const PARTITIONS_A_TOPIC: u32 = 1_000;
const HEARTBEAT: Duration = Duration::from_millis(250);

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let spec = ClusterSpec::new(3, 0).storage(Storage::Disk);
    let cluster = Cluster::start(&spec).await?;
    let figures = fill(options, &cluster).await;
    let (empty, full) = figures.with_context(|| cluster.report())?;
    let partitions = options.known_topics() * PARTITIONS_A_TOPIC;
    let what = "largest controller without topics".to_owned();
    report.add(PART, what, empty, "MiB");
    let what = format!("the same with {partitions} partitions, RF 3");
    report.add(PART, what, full, "MiB");
    Ok(())
}

async fn fill(options: &Options, cluster: &Cluster) -> Result<(f64, f64)> {
    let controller = Caller::find(cluster).await?;
    let mut brokers = JoinSet::new();
    for id in 1..=3 {
        let broker = Broker::join(controller.clone(), id).await?;
        brokers.spawn(broker.live());
    }
    let empty = memory(cluster)?;
    for number in 0..options.known_topics() {
        let topic = json!({
            "name": format!("known-{number}"), "partitions": PARTITIONS_A_TOPIC,
            "replication_factor": 3,
        });
        controller.post("/v1/topics", &topic).await?;
    }
    // The followers apply the last entries, and snapshots are written.
    sleep(options.row_length()).await;
    if let Some(ended) = brokers.try_join_next() {
        ended.context("a broker panicked")??;
    }
    Ok((empty, memory(cluster)?))
}

fn memory(cluster: &Cluster) -> Result<f64> {
    let sizes: Result<Vec<f64>> = (1..=3)
        .map(|id| resident_mib(cluster, NodeName::Controller(id)))
        .collect();
    Ok(largest(&sizes?))
}

/// Calls one controller, which passes on what the active one has to do.
#[derive(Debug, Clone)]
struct Caller {
    http: reqwest::Client,
    address: String,
    cluster_id: String,
}

impl Caller {
    async fn find(cluster: &Cluster) -> Result<Self> {
        let address = cluster.controller_addresses().swap_remove(0);
        let http = cluster.http().clone();
        let answer = http.get(format!("http://{address}/v1/cluster")).send();
        let known: Value = serde_json::from_slice(&answer.await?.bytes().await?)?;
        let cluster_id = known["cluster_id"].as_str().context("no cluster id")?;
        Ok(Self {
            cluster_id: cluster_id.to_owned(),
            http,
            address,
        })
    }

    async fn post(&self, path: &str, body: &Value) -> Result<Value> {
        let url = format!("http://{}{path}", self.address);
        let named = self
            .http
            .post(url)
            .header("trimaran-cluster-id", &self.cluster_id);
        let answer = named.json(body).send().await?;
        let (status, text) = (answer.status(), answer.text().await?);
        ensure!(status.is_success(), "{path} was answered {status}: {text}");
        Ok(serde_json::from_str(&text)?)
    }
}

/// A broker as the controllers see it: it listens, and says that it lives.
struct Broker {
    controller: Caller,
    listener: TcpListener,
    heartbeat: Value,
}

impl Broker {
    async fn join(controller: Caller, id: u32) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?.to_string();
        // Any ids will do, as long as they differ.
        let own = |first: char| format!("{first}{}{id}AA", "A".repeat(18));
        let registration = json!({
            "cluster_id": controller.cluster_id, "broker_id": id, "incarnation_id": own('x'),
            "client_address": address, "inter_node_address": address,
            "directories": [own('y')], "metadata_version_max": 3,
        });
        let registered = controller.post("/v1/brokers", &registration).await?;
        let heartbeat = json!({
            "broker_id": id, "broker_epoch": registered["broker_epoch"],
            // Beyond the end: it has always applied everything.
            "metadata_end": u32::MAX, "want_fence": false, "want_shutdown": false,
        });
        let broker = Self {
            controller,
            listener,
            heartbeat,
        };
        broker.beat().await?;
        Ok(broker)
    }

    async fn beat(&self) -> Result<()> {
        let path = "/v1/brokers/heartbeat";
        let answer = self.controller.post(path, &self.heartbeat).await?;
        ensure!(
            answer["is_fenced"] == false,
            "a broker was fenced: {answer}"
        );
        Ok(())
    }

    async fn live(self) -> Result<()> {
        loop {
            tokio::select! {
                // A probe only wants to see that somebody is there.
                probe = self.listener.accept() => drop(probe),
                () = sleep(HEARTBEAT) => self.beat().await?,
            }
        }
    }
}
