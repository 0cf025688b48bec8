//! An in-process controller cluster and HTTP helpers for the tests.

use std::future::Future;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::TcpListener;
use trimaran_config::Settings;
use trimaran_controller::{Controller, ControllerConfig};
use trimaran_metadata::MetadataVersion;

/// The time after which a waiting test fails.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(15);

const ELECTION_TIMEOUT: &str = "controller.quorum.election.timeout.ms";

pub(crate) struct Cluster {
    pub(crate) controllers: Vec<Option<Controller>>,
    pub(crate) addresses: Vec<SocketAddr>,
    pub(crate) http: reqwest::Client,
    /// The scheme with which `http` reaches the controllers.
    pub(crate) scheme: &'static str,
    /// The settings of the next start. `{id}` stands for the controller's id.
    pub(crate) settings: String,
    temp_dir: TempDir,
}

/// The status and JSON body of a response.
pub(crate) type JsonResponse = (u16, Value);

/// Binds `count` listeners on ports that stay reserved while a controller is stopped.
pub(crate) async fn listeners(count: usize) -> Vec<TcpListener> {
    let mut listeners = Vec::new();
    for _ in 0..count {
        let port = trimaran_test_support::free_port().unwrap();
        listeners.push(TcpListener::bind(("127.0.0.1", port)).await.unwrap());
    }
    listeners
}

/// Returns addresses for simulated brokers, which stay open until the process exits.
pub(crate) async fn broker_addresses(count: usize) -> Vec<SocketAddr> {
    let listeners = listeners(count).await;
    let addresses = addresses(&listeners);
    // Closing the listeners would make the controllers fence the brokers.
    std::mem::forget(listeners);
    addresses
}

pub(crate) fn addresses(listeners: &[TcpListener]) -> Vec<SocketAddr> {
    listeners
        .iter()
        .map(|listener| listener.local_addr().unwrap())
        .collect()
}

pub(crate) fn config(
    index: usize,
    addresses: &[SocketAddr],
    directory: &Path,
    settings: &str,
) -> ControllerConfig {
    let voters: Vec<String> = addresses
        .iter()
        .enumerate()
        .map(|(index, address)| format!("{}@{address}", index + 1))
        .collect();
    let election_timeout = match settings.contains(ELECTION_TIMEOUT) {
        true => String::new(),
        false => format!("{ELECTION_TIMEOUT} = 500"),
    };
    let text = format!(
        "node.id = {}\nmetadata.log.dir = '{}'\ncontroller.quorum.voters = '{}'\n\
         {election_timeout}\n{settings}\n",
        index + 1,
        directory.display(),
        voters.join(",")
    );
    ControllerConfig::from_settings(Settings::parse(&text, &[]).unwrap()).unwrap()
}

pub(crate) fn http() -> reqwest::Client {
    trimaran_api::client::http_client(Duration::from_secs(1)).unwrap()
}

pub(crate) fn init_logging() {
    let filter = tracing_subscriber::EnvFilter::try_from_default_env().unwrap_or_default();
    drop(
        tracing_subscriber::fmt()
            .with_env_filter(filter)
            .with_test_writer()
            .try_init(),
    );
}

impl Cluster {
    pub(crate) async fn start(count: usize, settings: &str) -> Self {
        Self::start_with_client(count, settings, "http", http()).await
    }

    /// Starts three controllers for a test without a failover. A busy machine would otherwise cause
    /// one, and the changes in flight would fail.
    pub(crate) async fn start_with_stable_leader(settings: &str) -> Self {
        Self::start(3, &format!("{ELECTION_TIMEOUT} = 10000\n{settings}")).await
    }

    pub(crate) async fn start_with_client(
        count: usize,
        settings: &str,
        scheme: &'static str,
        http: reqwest::Client,
    ) -> Self {
        init_logging();
        let listeners = listeners(count).await;
        let addresses = addresses(&listeners);
        let temp_dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let mut cluster = Self {
            controllers: Vec::new(),
            addresses,
            http,
            scheme,
            settings: settings.to_owned(),
            temp_dir,
        };
        for (index, listener) in listeners.into_iter().enumerate() {
            let config = cluster.config(index);
            cluster
                .controllers
                .push(Some(Controller::start_on(config, listener).await.unwrap()));
        }
        cluster.wait_for_first_record().await;
        cluster
    }

    /// Waits until every controller has the record with the initial `metadata.version`. The
    /// controllers of a new cluster are ready shortly before it is committed.
    async fn wait_for_first_record(&self) {
        let leader = self.leader().await;
        eventually("the initial metadata version is committed", || async {
            let (_, features) = self.get(leader, "/v1/features").await;
            (features["metadata_version"].as_u64()? > 1).then_some(())
        })
        .await;
        let end = self.applied_end(leader).await;
        for index in self.running() {
            eventually("the controller has applied the first record", || async {
                (self.applied_end(index).await >= end).then_some(())
            })
            .await;
        }
    }

    pub(crate) fn directory(&self, index: usize) -> std::path::PathBuf {
        self.temp_dir
            .path()
            .join(format!("controller-{}", index + 1))
    }

    pub(crate) fn config(&self, index: usize) -> ControllerConfig {
        config(
            index,
            &self.addresses,
            &self.directory(index),
            &self.settings.replace("{id}", &(index + 1).to_string()),
        )
    }

    pub(crate) async fn kill(&mut self, index: usize) {
        self.controllers[index]
            .take()
            .unwrap()
            .stop_immediately()
            .await
            .unwrap();
    }

    pub(crate) async fn stop(&mut self, index: usize) {
        self.controllers[index]
            .take()
            .unwrap()
            .stop()
            .await
            .unwrap();
    }

    pub(crate) async fn restart(&mut self, index: usize) {
        let address = self.addresses[index];
        let listener = eventually("the port is free", || async move {
            TcpListener::bind(address).await.ok()
        })
        .await;
        let controller = Controller::start_on(self.config(index), listener)
            .await
            .unwrap();
        self.controllers[index] = Some(controller);
    }

    pub(crate) fn url(&self, index: usize, path: &str) -> String {
        format!("{}://{}{path}", self.scheme, self.addresses[index])
    }

    pub(crate) async fn get(&self, index: usize, path: &str) -> JsonResponse {
        let url = self.url(index, path);
        send_request(self.with_cluster_id(self.http.get(url))).await
    }

    pub(crate) async fn post(&self, index: usize, path: &str, body: &Value) -> JsonResponse {
        let url = self.url(index, path);
        send_request(self.with_cluster_id(self.http.post(url).json(body))).await
    }

    /// Adds the cluster id header, as nodes do, once the cluster is bootstrapped.
    pub(crate) fn with_cluster_id(
        &self,
        request: reqwest::RequestBuilder,
    ) -> reqwest::RequestBuilder {
        match self.property(0, "cluster.id") {
            Some(id) => request.header("trimaran-cluster-id", id),
            None => request,
        }
    }

    /// Returns a value from a controller's `meta.properties`.
    pub(crate) fn property(&self, index: usize, name: &str) -> Option<String> {
        let text = std::fs::read_to_string(self.directory(index).join("meta.properties")).ok()?;
        let mut lines = text.lines();
        lines
            .find_map(|line| line.strip_prefix(name)?.strip_prefix('='))
            .map(str::to_owned)
    }

    fn running(&self) -> Vec<usize> {
        (0..self.controllers.len())
            .filter(|index| self.controllers[*index].is_some())
            .collect()
    }

    /// Waits until all running controllers are ready and agree on a leader, and returns its index.
    pub(crate) async fn leader(&self) -> usize {
        eventually("all agree on a leader", || async {
            let mut leader = None;
            for index in self.running() {
                let (status, quorum) = self.get(index, "/v1/quorum").await;
                let reported_leader = quorum["leader_id"].as_u64().filter(|_| status == 200)?;
                if *leader.get_or_insert(reported_leader) != reported_leader
                    || self.get(index, "/readyz").await.0 != 200
                {
                    return None;
                }
            }
            let index = usize::try_from(leader?).ok()? - 1;
            self.controllers[index].is_some().then_some(index)
        })
        .await
    }

    pub(crate) async fn follower(&self) -> usize {
        let leader = self.leader().await;
        self.running()
            .into_iter()
            .find(|index| *index != leader)
            .unwrap()
    }

    /// Registers and unfences a broker, and returns its epoch.
    pub(crate) async fn join(&self, index: usize, broker: u32, inter_node: SocketAddr) -> u64 {
        let (status, registered) = self
            .post(index, "/v1/brokers", &registration(broker, inter_node))
            .await;
        assert_eq!(status, 200, "{registered}");
        let epoch = registered["broker_epoch"].as_u64().unwrap();
        let (status, heartbeat_response) = self.heartbeat(index, broker, epoch).await;
        assert_eq!(status, 200, "{heartbeat_response}");
        assert_eq!(
            heartbeat_response["is_fenced"],
            json!(false),
            "{heartbeat_response}"
        );
        epoch
    }

    pub(crate) async fn heartbeat(&self, index: usize, broker: u32, epoch: u64) -> JsonResponse {
        let body = json!({
            "broker_id": broker, "broker_epoch": epoch, "metadata_end": u32::MAX,
            "want_fence": false, "want_shutdown": false,
        });
        self.post(index, "/v1/brokers/heartbeat", &body).await
    }

    pub(crate) async fn create_topic(&self, index: usize, name: &str) -> JsonResponse {
        self.post(index, "/v1/topics", &json!({"name": name, "partitions": 2}))
            .await
    }

    /// Returns the names of the topics in a controller's own applied image.
    pub(crate) async fn applied_topics(&self, index: usize) -> Vec<String> {
        let (_, topics) = self.get(index, "/v1/metadata/get/topics").await;
        topics
            .as_object()
            .map(|map| map.keys().cloned().collect())
            .unwrap_or_default()
    }

    pub(crate) async fn applied_end(&self, index: usize) -> u64 {
        let (_, page) = self.get(index, "/v1/metadata/log?from=0&max_bytes=1").await;
        page["applied_end"].as_u64().unwrap_or(0)
    }
}

pub(crate) fn registration(broker: u32, inter_node: SocketAddr) -> Value {
    let id_string = |high: u128| {
        trimaran_types::DirectoryId::from_uuid(uuid::Uuid::from_u128(
            (high << 64) + u128::from(broker),
        ))
        .to_string()
    };
    json!({
        "cluster_id": null, "broker_id": broker, "incarnation_id": id_string(1),
        "client_address": "127.0.0.1:1", "inter_node_address": inter_node.to_string(),
        "directories": [id_string(2)], "metadata_version_max": MetadataVersion::LATEST,
    })
}

pub(crate) async fn send_request(request: reqwest::RequestBuilder) -> JsonResponse {
    match request.send().await {
        Ok(response) => {
            let status = response.status().as_u16();
            (status, response.json().await.unwrap_or(Value::Null))
        }
        Err(error) => (0, json!(error.to_string())),
    }
}

/// Polls until `poll` returns a value.
pub(crate) async fn eventually<T, F: Future<Output = Option<T>>>(
    description: &str,
    poll: impl Fn() -> F,
) -> T {
    let polling = async {
        loop {
            if let Some(value) = poll().await {
                return value;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, polling)
        .await
        .unwrap_or_else(|_| panic!("timed out waiting until {description}"))
}

pub(crate) fn copy_directory(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for item in std::fs::read_dir(from).unwrap() {
        let item = item.unwrap();
        let target = to.join(item.file_name());
        if item.file_type().unwrap().is_dir() {
            copy_directory(&item.path(), &target);
        } else {
            std::fs::copy(item.path(), target).unwrap();
        }
    }
}
