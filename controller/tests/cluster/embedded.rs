//! Tests `serve_embedded` with a disk in memory.

use std::net::SocketAddr;
use std::path::Path;

use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use trimaran_controller::{Environment, MemoryDisk, ServeError, Storage, serve_embedded};

use crate::support::{
    JsonResponse, TIMEOUT, addresses, broker_addresses, config, eventually, http, listeners,
    registration, send_request,
};

/// A single-voter quorum.
struct EmbeddedController {
    address: SocketAddr,
    stop: CancellationToken,
    task: JoinHandle<Result<(), ServeError>>,
}

impl EmbeddedController {
    /// Starts the controller and waits until it is ready.
    async fn start(address: SocketAddr, directory: &Path, disk: &MemoryDisk) -> Self {
        let stop = CancellationToken::new();
        let environment = Environment {
            storage: Storage::Memory(disk.clone()),
            stop: stop.clone(),
        };
        let config = config(0, &[address], directory, "");
        let task = tokio::spawn(serve_embedded(config, environment));
        let controller = Self {
            address,
            stop,
            task,
        };
        eventually("the controller is ready", || async {
            (controller.get("/readyz").await.0 == 200).then_some(())
        })
        .await;
        controller
    }

    async fn get(&self, path: &str) -> JsonResponse {
        send_request(http().get(format!("http://{}{path}", self.address))).await
    }

    async fn cluster_id(&self) -> String {
        let (_, cluster) = self.get("/v1/cluster").await;
        cluster["cluster_id"].as_str().unwrap().to_owned()
    }

    /// Sends a request that appends to the metadata log, and returns its status.
    async fn register_broker(&self, broker: u32, inter_node: SocketAddr) -> u16 {
        let request = http()
            .post(format!("http://{}/v1/brokers", self.address))
            .json(&registration(broker, inter_node));
        send_request(request).await.0
    }

    async fn wait_for_exit(self) -> Result<(), ServeError> {
        timeout(TIMEOUT, self.task).await.unwrap().unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn embedded_controller_restarts_from_memory_and_exits_when_the_disk_fails() {
    let temp_dir = tempfile::tempdir().unwrap();
    let directory = temp_dir.path().join("controller");
    let brokers = broker_addresses(2).await;
    let address = addresses(&listeners(1).await)[0];
    let disk = MemoryDisk::default();

    let first = EmbeddedController::start(address, &directory, &disk).await;
    let cluster_id = first.cluster_id().await;
    assert_eq!(first.register_broker(1, brokers[0]).await, 200);
    first.stop.cancel();
    first.wait_for_exit().await.unwrap();
    disk.lose_power(0);

    let second = EmbeddedController::start(address, &directory, &disk).await;
    assert_eq!(second.cluster_id().await, cluster_id);
    eventually("the registration is replayed", || async {
        let (_, registered) = second.get("/v1/metadata/get/brokers").await;
        registered.get("1").map(drop)
    })
    .await;

    disk.set_failing(true);
    assert_ne!(second.register_broker(2, brokers[1]).await, 200);
    let error = second.wait_for_exit().await.unwrap_err();
    assert_eq!(error.exit_status(), 70, "{error}");
    assert!(!directory.exists());
}
