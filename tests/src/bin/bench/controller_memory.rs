//! Measures controller memory with 100,000 partitions. Three fake brokers only send heartbeats, so
//! no logs are created.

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
const PARTITIONS_PER_TOPIC: u32 = 1_000;
const HEARTBEAT: Duration = Duration::from_millis(250);

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let spec = ClusterSpec::for_benchmark(3, 0).storage(Storage::Disk);
    let cluster = Cluster::start(&spec).await?;
    let figures = fill(options, &cluster).await;
    let (empty, full) = figures.with_context(|| cluster.report())?;
    let partitions = options.controller_memory_topics() * PARTITIONS_PER_TOPIC;
    let what = "largest controller without topics".to_owned();
    report.add(PART, what, empty, "MiB");
    let what = format!("the same with {partitions} partitions, RF 3");
    report.add(PART, what, full, "MiB");
    Ok(())
}

async fn fill(options: &Options, cluster: &Cluster) -> Result<(f64, f64)> {
    let controller = ControllerClient::find(cluster).await?;
    let mut brokers = JoinSet::new();
    for id in 1..=3 {
        let broker = FakeBroker::join(controller.clone(), id).await?;
        brokers.spawn(broker.run());
    }
    let empty = memory(cluster)?;
    for number in 0..options.controller_memory_topics() {
        let topic = json!({
            "name": format!("known-{number}"), "partitions": PARTITIONS_PER_TOPIC,
            "replication_factor": 3,
        });
        controller.post("/v1/topics", &topic).await?;
    }
    // Wait for the followers to apply the last entries and for snapshots to be written.
    sleep(options.row_duration()).await;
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

/// A client of one controller, which forwards requests to the active controller.
#[derive(Debug, Clone)]
struct ControllerClient {
    http: reqwest::Client,
    address: String,
    cluster_id: String,
}

impl ControllerClient {
    async fn find(cluster: &Cluster) -> Result<Self> {
        let address = cluster.controller_addresses().swap_remove(0);
        let http = cluster.http().clone();
        let response = http.get(format!("http://{address}/v1/cluster")).send();
        let description: Value = serde_json::from_slice(&response.await?.bytes().await?)?;
        let cluster_id = description["cluster_id"]
            .as_str()
            .context("no cluster id")?;
        Ok(Self {
            cluster_id: cluster_id.to_owned(),
            http,
            address,
        })
    }

    async fn post(&self, path: &str, body: &Value) -> Result<Value> {
        let url = format!("http://{}{path}", self.address);
        let request = self
            .http
            .post(url)
            .header("trimaran-cluster-id", &self.cluster_id);
        let response = request.json(body).send().await?;
        let (status, text) = (response.status(), response.text().await?);
        ensure!(status.is_success(), "{path} returned {status}: {text}");
        Ok(serde_json::from_str(&text)?)
    }
}

/// A fake broker that accepts connections and sends heartbeats.
struct FakeBroker {
    controller: ControllerClient,
    listener: TcpListener,
    heartbeat: Value,
}

impl FakeBroker {
    async fn join(controller: ControllerClient, id: u32) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?.to_string();
        // The ids only need to be distinct.
        let own = |first: char| format!("{first}{}{id}AA", "A".repeat(18));
        let registration = json!({
            "cluster_id": controller.cluster_id, "broker_id": id, "incarnation_id": own('x'),
            "client_address": address, "inter_node_address": address,
            "directories": [own('y')], "metadata_version_max": 6,
        });
        let registered = controller.post("/v1/brokers", &registration).await?;
        let heartbeat = json!({
            "broker_id": id, "broker_epoch": registered["broker_epoch"],
            // Report an offset past the log end, so that the broker always counts as caught up.
            "metadata_end": u32::MAX, "want_fence": false, "want_shutdown": false,
        });
        let broker = Self {
            controller,
            listener,
            heartbeat,
        };
        broker.send_heartbeat().await?;
        Ok(broker)
    }

    async fn send_heartbeat(&self) -> Result<()> {
        let path = "/v1/brokers/heartbeat";
        let response = self.controller.post(path, &self.heartbeat).await?;
        ensure!(
            response["is_fenced"] == false,
            "a broker was fenced: {response}"
        );
        Ok(())
    }

    async fn run(self) -> Result<()> {
        loop {
            tokio::select! {
                // A liveness probe only checks that the connection is accepted.
                probe = self.listener.accept() => drop(probe),
                () = sleep(HEARTBEAT) => self.send_heartbeat().await?,
            }
        }
    }
}
