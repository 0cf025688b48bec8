//! [`Node`]: a controller or a broker with its machine and its disk, and the service manager that
//! restarts it.

use std::cell::{Cell, RefCell};
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use tokio_util::sync::CancellationToken;
use trimaran_broker::server::RecurringLogs;
use trimaran_broker::server::config::BrokerConfig;
use trimaran_controller::{ControllerConfig, MemoryDisk, Storage};
use trimaran_sim_disk::NodeDisk;

use super::{CONTROLLER_PORT, HTTP_PORT, LOG_DIR, Settings};
use crate::checks::wait_for;
use crate::runtime::{Machine, Violation, random, violation};
use crate::store::StoreClient;

/// The time in which a node must exit after SIGTERM: the longest controlled shutdown and a minute.
const SHUTDOWN_LIMIT: Duration = Duration::from_secs(90);

/// The storage of a node, which outlives the node's processes.
#[derive(Debug)]
pub(crate) enum Disk {
    Controller(MemoryDisk),
    Broker(NodeDisk),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Stopped,
    Running,
    /// The process exited by itself, and the service manager will restart it.
    Failed,
}

#[derive(Debug)]
pub(crate) struct Node {
    /// The `node.id`.
    pub(crate) id: u32,
    pub(crate) machine: &'static Machine,
    pub(crate) disk: Disk,
    /// Whether a fault allows the process to exit by itself. Otherwise an exit fails the run.
    pub(crate) may_exit: Cell<bool>,
    /// How often the process has exited by itself on its present disk.
    pub(crate) exits: Cell<u32>,
    /// The port of a controller.
    port: Cell<u16>,
    config_file: RefCell<String>,
    host_prefix: &'static str,
    first_producer_id: u64,
    prefers_journal: bool,
    healthy_disk_latency: Duration,
    state: Cell<State>,
    stop: RefCell<CancellationToken>,
}

impl Node {
    pub(super) fn controller(id: u32, settings: &Settings) -> Rc<Self> {
        let disk = Disk::Controller(MemoryDisk::default());
        let file = settings.controller_file(id);
        Self::create(&format!("controller-{id}"), id, disk, file, settings)
    }

    pub(super) fn broker(id: u32, settings: &Settings) -> Rc<Self> {
        let disk = Disk::Broker(NodeDisk::new(random::next()));
        let file = settings.broker_file(id);
        Self::create(&format!("broker-{id}"), id, disk, file, settings)
    }

    /// Creates another machine with a copy of this node's disk. Its file differs only in its own host name.
    pub(crate) fn copy(&self, name: &str, settings: &Settings) -> Rc<Self> {
        let disk = match &self.disk {
            Disk::Controller(disk) => Disk::Controller(disk.snapshot()),
            Disk::Broker(disk) => {
                let copy = NodeDisk::new(random::next());
                copy.restore(&disk.snapshot());
                Disk::Broker(copy)
            }
        };
        let (own, new) = (format!("{}:", self.name()), format!("{name}:"));
        let file = self.config_file.borrow().replace(&own, &new);
        let copy = Self::create(name, self.id, disk, file, settings);
        copy.port.set(self.port.get());
        copy
    }

    /// Returns whether a controller has left the address that the other nodes' files name.
    pub(crate) fn has_moved(&self) -> bool {
        self.port.get() != CONTROLLER_PORT
    }

    /// Gives a stopped controller another port, which only its own file has.
    pub(crate) fn change_address(&self) {
        let old = self.http_address();
        self.port.set(self.port.get() + 1);
        let file = self
            .config_file
            .borrow()
            .replace(&old, &self.http_address());
        self.config_file.replace(file);
    }

    /// Gives a controller a new file with the present addresses of all `controllers`.
    pub(crate) fn update_addresses(&self, controllers: &[Rc<Self>], settings: &Settings) {
        let file = controllers
            .iter()
            .fold(settings.controller_file(self.id), |file, it| {
                let first = format!("{}:{CONTROLLER_PORT}", it.name());
                file.replace(&first, &it.http_address())
            });
        self.config_file.replace(file);
    }

    fn create(name: &str, id: u32, disk: Disk, file: String, settings: &Settings) -> Rc<Self> {
        let node = Self {
            id,
            machine: Machine::create(format!("{}{name}", settings.host_prefix)),
            disk,
            may_exit: Cell::new(false),
            exits: Cell::new(0),
            port: Cell::new(CONTROLLER_PORT),
            config_file: RefCell::new(file),
            host_prefix: settings.host_prefix,
            first_producer_id: settings.first_producer_id,
            prefers_journal: settings.prefers_journal,
            healthy_disk_latency: settings.disk_latency_max,
            state: Cell::new(State::Stopped),
            stop: RefCell::default(),
        };
        node.slow_down_disk(Duration::ZERO);
        Rc::new(node)
    }

    pub(crate) fn name(&self) -> &'static str {
        &self.machine.name
    }

    pub(crate) const fn is_broker(&self) -> bool {
        matches!(self.disk, Disk::Broker(_))
    }

    /// Returns the disk if the node is a broker.
    pub(crate) const fn log_disk(&self) -> Option<&NodeDisk> {
        match &self.disk {
            Disk::Broker(disk) => Some(disk),
            Disk::Controller(_) => None,
        }
    }

    /// Returns the disk if the node is a controller.
    pub(crate) const fn metadata_disk(&self) -> Option<&MemoryDisk> {
        match &self.disk {
            Disk::Controller(disk) => Some(disk),
            Disk::Broker(_) => None,
        }
    }

    /// Returns the content of a broker's copy of the metadata, if it has one.
    pub(crate) fn image_file(&self) -> Option<Vec<u8>> {
        let path = Path::new(LOG_DIR).join("metadata/image-checkpoint");
        self.log_disk()?.read(&path)
    }

    /// Returns the address at which the node serves operators and HTTP clients.
    pub(crate) fn http_address(&self) -> String {
        match self.disk {
            Disk::Controller(_) => format!("{}:{}", self.name(), self.port.get()),
            Disk::Broker(_) => format!("{}:{HTTP_PORT}", self.name()),
        }
    }

    pub(crate) fn is_running(&self) -> bool {
        self.state.get() == State::Running
    }

    /// Starts the node's process, unless it is running.
    pub(crate) fn start(self: &Rc<Self>) {
        if self.state.replace(State::Running) == State::Running {
            return;
        }
        let stop = CancellationToken::new();
        self.stop.replace(stop.clone());
        let node = Rc::clone(self);
        self.machine.start(async move {
            tracing::info!(target: "simulation", "process started");
            let result = Box::pin(node.serve(stop.clone())).await;
            let outcome = result.map_or_else(|error| format!("{error:#}"), |()| "no error".into());
            tracing::info!(target: "simulation", outcome, "process exited");
            node.kill();
            if stop.is_cancelled() {
                return;
            }
            node.state.set(State::Failed);
            node.exits.set(node.exits.get() + 1);
            if !node.may_exit.get() {
                let detail = format!("{} exited with a healthy disk: {outcome}", node.name());
                violation("no-unexpected-exit", detail);
            }
        });
    }

    async fn serve(&self, stop: CancellationToken) -> Result<()> {
        let settings = trimaran_config::Settings::parse(&self.config_file.borrow(), &[])?;
        match &self.disk {
            Disk::Controller(disk) => {
                let mut config = ControllerConfig::from_settings(settings)?;
                config.first_producer_id = self.first_producer_id;
                let storage = Storage::Memory(disk.clone());
                let environment = trimaran_controller::Environment { storage, stop };
                Box::pin(trimaran_controller::serve_embedded(config, environment)).await?;
            }
            Disk::Broker(disk) => {
                let mut config = BrokerConfig::from_settings(settings)?;
                if let Some(journal) = &mut config.logs.journal
                    && self.prefers_journal
                {
                    journal.logs_min = 1;
                }
                let environment = trimaran_broker::server::Environment {
                    store: Some(Arc::new(StoreClient {
                        broker: self.id,
                        prefix: match self.host_prefix {
                            Settings::STANDBY_PREFIX => "",
                            prefix => prefix,
                        },
                    })),
                    disk: disk.mount(),
                    stop,
                    recurring_logs: RecurringLogs::default(),
                };
                trimaran_broker::server::serve_embedded(config, environment).await?;
            }
        }
        Ok(())
    }

    /// Restarts the process if it has exited by itself.
    pub(super) fn restart_if_failed(self: &Rc<Self>) {
        if self.state.get() == State::Failed {
            self.start();
        }
    }

    /// Sends SIGKILL. Unsynced data stays in the page cache.
    pub(crate) fn kill(&self) {
        self.state.set(State::Stopped);
        self.machine.kill();
        if let Disk::Broker(disk) = &self.disk {
            disk.kill();
        }
    }

    /// Cuts the power, which loses a random part of the unsynced data.
    pub(crate) fn cut_power(&self) {
        self.state.set(State::Stopped);
        self.machine.cut_power();
        match &self.disk {
            Disk::Controller(disk) => {
                disk.lose_power(random::between(0, disk.unsynced_writes() as u64) as usize);
            }
            Disk::Broker(disk) => disk.cut_power(),
        }
    }

    /// Cuts the power, and replaces the disk with an empty one.
    pub(crate) fn wipe(&self) {
        self.cut_power();
        match &self.disk {
            Disk::Controller(disk) => disk.wipe(),
            Disk::Broker(disk) => disk.wipe(),
        }
        self.exits.set(0);
        self.slow_down_disk(Duration::ZERO);
    }

    /// Sends SIGTERM, and waits for the process to exit.
    pub(crate) async fn shut_down(&self) -> Result<(), Violation> {
        self.stop.borrow().cancel();
        wait_for("shutdown-ends", SHUTDOWN_LIMIT, async || {
            if self.is_running() {
                return Err(format!("{} still runs after SIGTERM", self.name()));
            }
            Ok(())
        })
        .await
    }

    /// Adds `extra` to the latency of the healthy disk.
    pub(crate) fn slow_down_disk(&self, extra: Duration) {
        let latency = self.healthy_disk_latency + extra;
        match &self.disk {
            Disk::Controller(disk) => disk.set_sync_latency(latency),
            Disk::Broker(_) => self.machine.set_disk_latency_max(latency),
        }
    }
}
