//! [`ClusterSpec`]: the size and settings of a test cluster.

use std::ffi::OsString;

/// The `num.network.threads` of a test's brokers. With the default, a machine with fewer than four
/// cores would test only the single-threaded runtime.
pub const NETWORK_THREADS: u32 = 4;

/// Where the nodes keep their data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Storage {
    /// On a tmpfs, if the system has one. Syncs are free, so tests run quickly.
    Memory,
    /// On a real disk, for durability tests and measurements.
    Disk,
}

/// The node counts and settings of a cluster. Settings use their TOML key names.
#[derive(Debug, Clone)]
pub struct ClusterSpec {
    pub(super) controllers: u32,
    pub(super) brokers: u32,
    pub(super) storage: Storage,
    pub(super) controller_settings: Vec<(String, String)>,
    pub(super) broker_settings: Vec<(String, String)>,
    pub(super) environment: Vec<(String, OsString)>,
    pub(super) has_links: bool,
    pub(super) is_secure: bool,
}

impl ClusterSpec {
    /// Creates a spec with controllers `1..=controllers` and brokers `1..=brokers`, in-memory
    /// storage and default settings, except for [`NETWORK_THREADS`].
    pub fn new(controllers: u32, brokers: u32) -> Self {
        Self::for_benchmark(controllers, brokers)
            .broker_setting("num.network.threads", NETWORK_THREADS)
    }

    /// Creates a spec like [`Self::new`], whose brokers choose their own number of threads.
    pub fn for_benchmark(controllers: u32, brokers: u32) -> Self {
        Self {
            controllers,
            brokers,
            storage: Storage::Memory,
            controller_settings: Vec::new(),
            broker_settings: Vec::new(),
            environment: Vec::new(),
            has_links: false,
            is_secure: false,
        }
    }

    /// Creates a spec with three controllers and three brokers.
    pub fn three_and_three() -> Self {
        Self::new(3, 3)
    }

    /// Sets where the nodes store their data.
    #[must_use]
    pub fn storage(mut self, storage: Storage) -> Self {
        self.storage = storage;
        self
    }

    /// Sets the broker session timeout to 1.5 s, for tests in which a hung broker is detected only
    /// by session expiry.
    #[must_use]
    pub fn short_sessions(self) -> Self {
        let key = "broker.session.timeout.ms";
        self.controller_setting(key, 1_500)
            .broker_setting(key, 1_500)
    }

    /// Routes inter-node traffic through relays that [`Cluster::cut`](super::Cluster::cut) can
    /// block.
    #[must_use]
    pub const fn with_links(mut self) -> Self {
        self.has_links = true;
        self
    }

    /// Secures every node as [`Cluster::secure_node`](super::Cluster::secure_node) describes.
    #[must_use]
    pub const fn secure(mut self) -> Self {
        self.is_secure = true;
        self
    }

    /// Adds a setting to every controller.
    #[must_use]
    pub fn controller_setting(mut self, key: &str, value: impl ToString) -> Self {
        self.controller_settings
            .push((key.to_owned(), value.to_string()));
        self
    }

    /// Adds an environment variable to every node.
    #[must_use]
    pub fn environment(mut self, name: &str, value: impl Into<OsString>) -> Self {
        self.environment.push((name.to_owned(), value.into()));
        self
    }

    /// Adds a setting to every broker.
    #[must_use]
    pub fn broker_setting(mut self, key: &str, value: impl ToString) -> Self {
        self.broker_settings
            .push((key.to_owned(), value.to_string()));
        self
    }
}
