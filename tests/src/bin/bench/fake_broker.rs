//! [`FakeBroker`]: a broker that only registers and sends heartbeats, so that a controller can be measured with
//! many partitions and no logs.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use axum::routing::get;
use axum::{Json, Router};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::time::sleep;
use trimaran_api::controller::LoadReport;
use trimaran_api::paths;
use trimaran_tests::cluster::Cluster;

const HEARTBEAT: Duration = Duration::from_millis(250);

/// A client of one controller, which forwards requests to the active controller.
#[derive(Debug, Clone)]
pub(crate) struct ControllerClient {
    http: reqwest::Client,
    address: String,
    cluster_id: String,
}

impl ControllerClient {
    pub(crate) async fn find(cluster: &Cluster) -> Result<Self> {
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

    pub(crate) async fn post(&self, path: &str, body: &Value) -> Result<Value> {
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
pub(crate) struct FakeBroker {
    controller: ControllerClient,
    listener: TcpListener,
    heartbeat: Value,
}

impl FakeBroker {
    pub(crate) async fn join(
        controller: ControllerClient,
        id: u32,
        directories: usize,
    ) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?.to_string();
        // The ids only need to be distinct.
        let own = |first: char| format!("{first}{id:019}AA");
        let directories: Vec<String> = ('a'..='z').take(directories).map(own).collect();
        let features = controller
            .http
            .get(format!("http://{}/v1/features", controller.address));
        let features: Value = features.send().await?.json().await?;
        let registration = json!({
            "cluster_id": controller.cluster_id, "broker_id": id, "incarnation_id": own('X'),
            "client_address": address, "inter_node_address": address,
            "directories": directories, "metadata_version_max": features["metadata_version"],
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

    /// Responds to the controller's queries for its load, without sending heartbeats.
    pub(crate) async fn report_empty_disks(self) -> Result<()> {
        let report = async || Json(LoadReport::default());
        let routes = Router::new().route(paths::LOAD_REPORT, get(report));
        Ok(axum::serve(self.listener, routes).await?)
    }

    pub(crate) async fn run(self) -> Result<()> {
        loop {
            tokio::select! {
                // A liveness probe only checks that the connection is accepted.
                probe = self.listener.accept() => drop(probe),
                () = sleep(HEARTBEAT) => self.send_heartbeat().await?,
            }
        }
    }
}
