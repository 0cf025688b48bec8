//! [`Cluster`]: the nodes, and the operator's view of them. Its methods run on the operator's
//! machine.

mod admin;
mod node;
mod settings;

use std::rc::Rc;
use std::time::Duration;

use tokio::task::spawn_local;
use trimaran_api::controller::QuorumStatus;
use trimaran_api::paths;

use crate::checks::MetadataModel;
use crate::runtime::{Machine, network, random};
use crate::store;
use admin::Admin;
pub(crate) use node::{Disk, Node};
pub(crate) use settings::Settings;

/// The log directory of every node.
pub(crate) const LOG_DIR: &str = "/data";
/// The log directories of a broker that has two. They share its disk.
pub(crate) const LOG_DIRS: [&str; 2] = [LOG_DIR, "/data-2"];
pub(crate) const KAFKA_PORT: u16 = 9092;
const HTTP_PORT: u16 = 8082;
const INTER_NODE_PORT: u16 = 8083;
const CONTROLLER_PORT: u16 = 9093;
/// The usual number of controllers.
pub(crate) const CONTROLLERS: u32 = 3;
/// The interval at which the service manager restarts failed processes.
const RESTART_INTERVAL: Duration = Duration::from_secs(2);

pub(crate) struct Cluster {
    pub(crate) settings: Settings,
    pub(crate) controllers: Vec<Rc<Node>>,
    pub(crate) brokers: Vec<Rc<Node>>,
    /// The machine on which the workloads run.
    pub(crate) clients: &'static Machine,
    pub(crate) admin: Admin,
    /// The committed metadata, as far as the operator has read it.
    pub(crate) metadata: MetadataModel,
}

impl Cluster {
    /// Starts all nodes, and the tasks that restart them and follow their metadata.
    pub(crate) fn start(settings: Settings) -> Rc<Self> {
        network::with(|network| {
            network.buffer_bytes = settings.socket_buffer_bytes;
            network.latency_max = settings.network_latency_max;
        });
        store::with(|store| store.latency_max = settings.store_latency_max);
        let controllers = (1..=settings.controllers).map(|id| Node::controller(id, &settings));
        let controllers = controllers.collect();
        let brokers = (1..=settings.brokers).map(|id| Node::broker(id, &settings));
        let brokers = brokers.collect();
        let clients = Machine::create(format!("{}clients", settings.host_prefix));
        let cluster = Rc::new(Self {
            settings,
            controllers,
            brokers,
            clients,
            admin: Admin::new(),
            metadata: MetadataModel::default(),
        });
        cluster.nodes().for_each(Node::start);
        for controller in &cluster.controllers {
            spawn_local(MetadataModel::follow(
                Rc::clone(&cluster),
                Rc::clone(controller),
            ));
        }
        spawn_local(Rc::clone(&cluster).restart_failed_nodes());
        cluster
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = &Rc<Node>> {
        self.controllers.iter().chain(&self.brokers)
    }

    /// Returns a controller that considers itself active, with its view of the quorum.
    pub(crate) async fn active_controller(&self) -> Result<(Rc<Node>, QuorumStatus), String> {
        for controller in random::shuffled(&self.controllers) {
            if !controller.is_running() {
                continue;
            }
            let request = self.admin.get::<QuorumStatus>(controller, paths::QUORUM);
            // A paused controller must not delay the caller for long.
            if let Ok(Ok(status)) = tokio::time::timeout(Duration::from_secs(1), request).await
                && status
                    .leader_id
                    .is_some_and(|id| id.0 == u64::from(controller.id))
            {
                return Ok((Rc::clone(controller), status));
            }
        }
        Err("no controller is active".to_owned())
    }

    async fn restart_failed_nodes(self: Rc<Self>) {
        loop {
            tokio::time::sleep(RESTART_INTERVAL).await;
            self.nodes().for_each(Node::restart_if_failed);
        }
    }
}
