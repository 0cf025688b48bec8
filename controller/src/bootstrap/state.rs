//! [`BootstrapState`]: the directory's bootstrap status, shared by the HTTP handlers and the start-up task.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use tokio::sync::watch;
use trimaran_api::ApiError;
use trimaran_api::controller::{BootstrapRequest, BootstrapStatus, BootstrapVoter};
use trimaran_metadata::MetadataVersion;
use trimaran_types::{ClusterId, ControllerId, DirectoryId, KafkaError};

use super::directory::{DirectoryError, MetadataDirectory, Storage};
use super::meta_properties::MetaProperties;
use crate::config::ControllerConfig;

/// The reason why this directory cannot adopt a bootstrap record.
#[derive(Debug, thiserror::Error)]
pub enum AdoptError {
    /// This directory belongs to a cluster already.
    #[error("controller {node} belongs to cluster {own} and cannot join cluster {other}")]
    OtherCluster {
        /// This controller.
        node: ControllerId,
        /// The cluster that this controller belongs to.
        own: ClusterId,
        /// The cluster in the bootstrap record.
        other: ClusterId,
    },
    /// The bootstrap record does not list this directory.
    #[error(
        "the disk of controller {node} was replaced: cluster {cluster} has it registered with a \
         directory other than {directory}; restore the original disk, never an older copy of it; \
         until then the quorum continues with the other controllers. If the disk is lost: \
         trimaran quorum remove {node}, start this controller again, then trimaran quorum add \
         {node}@HOST:PORT"
    )]
    ReplacedDisk {
        /// This controller.
        node: ControllerId,
        /// The cluster.
        cluster: ClusterId,
        /// The id of the current directory.
        directory: DirectoryId,
    },
    /// The voters in the bootstrap record differ from the configured voters.
    #[error(
        "cluster {cluster} was bootstrapped with controllers {initial_voters:?}, but \
         controller.quorum.voters lists {configured:?}: correct the setting"
    )]
    OtherVoters {
        /// The cluster.
        cluster: ClusterId,
        /// The cluster's initial voters.
        initial_voters: Vec<u64>,
        /// The configured voters.
        configured: Vec<u64>,
    },
    /// The identity could not be written.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// The write was interrupted.
    #[error("the write of meta.properties was interrupted")]
    Interrupted,
}

impl From<AdoptError> for ApiError {
    fn from(error: AdoptError) -> Self {
        let kind = match error {
            AdoptError::OtherCluster { .. } => KafkaError::InconsistentClusterId,
            AdoptError::ReplacedDisk { .. } | AdoptError::OtherVoters { .. } => {
                KafkaError::InvalidRequest
            }
            AdoptError::Directory(_) | AdoptError::Interrupted => KafkaError::KafkaStorageError,
        };
        Self::kafka(kind, error.to_string())
    }
}

/// The controller id, cluster id and voters from the configuration.
#[derive(Debug, Clone)]
struct ConfiguredIdentity {
    controller_id: ControllerId,
    cluster: Option<ClusterId>,
    /// `None` with a dynamic quorum.
    voters: Option<BTreeSet<u64>>,
}

/// The directory's identity, and the step that start-up is waiting for.
pub(crate) struct BootstrapState {
    configured: ConfiguredIdentity,
    directory: Arc<Mutex<MetadataDirectory>>,
    status: watch::Sender<BootstrapStatus>,
    waiting_for: Mutex<String>,
    /// Whether the quorum has this voter with another directory, so that an operator must replace it.
    pub(crate) awaits_replacement: AtomicBool,
}

impl BootstrapState {
    /// Creates the state for an open directory.
    pub(crate) fn new(config: &ControllerConfig, directory: MetadataDirectory) -> Self {
        let status = watch::Sender::new(directory_status(&directory));
        let voters = config.voters.iter().map(|voter| voter.controller_id.0);
        Self {
            configured: ConfiguredIdentity {
                controller_id: config.node_id,
                cluster: config.cluster_id,
                voters: config.dynamic_quorum.is_none().then(|| voters.collect()),
            },
            directory: Arc::new(Mutex::new(directory)),
            status,
            waiting_for: Mutex::new("it is opening its directory".to_owned()),
            awaits_replacement: AtomicBool::new(false),
        }
    }

    pub(crate) fn controller_id(&self) -> ControllerId {
        self.configured.controller_id
    }

    /// Returns the directory's identity and its bootstrap record, if any.
    pub(crate) fn status(&self) -> BootstrapStatus {
        self.status.borrow().clone()
    }

    /// Returns whether this controller is about to found a cluster alone.
    pub(crate) fn is_founding_alone(&self) -> bool {
        let is_sole_voter = self
            .configured
            .voters
            .as_ref()
            .is_some_and(|it| it.len() == 1);
        is_sole_voter && self.status.borrow().cluster_id.is_none()
    }

    /// Subscribes to changes of [`Self::status`].
    pub(crate) fn watch(&self) -> watch::Receiver<BootstrapStatus> {
        self.status.subscribe()
    }

    pub(crate) fn storage(&self) -> Storage {
        self.directory.lock().storage().clone()
    }

    /// Returns the path of the Raft store.
    pub(crate) fn raft_path(&self) -> std::path::PathBuf {
        self.directory.lock().raft_path()
    }

    /// Returns whether the Raft log was initialised in this directory.
    pub(crate) fn is_raft_initialized(&self) -> bool {
        self.directory.lock().properties().is_raft_initialized
    }

    /// Returns a human-readable description of what start-up is waiting for.
    pub(crate) fn waiting_for(&self) -> String {
        self.waiting_for.lock().clone()
    }

    /// Sets what start-up is waiting for. Returns true if it changed.
    pub(crate) fn set_waiting_for(&self, text: String) -> bool {
        let mut waiting = self.waiting_for.lock();
        let changed = *waiting != text;
        *waiting = text;
        changed
    }

    /// Durably adopts a bootstrap record as one of its initial voters. Idempotent.
    ///
    /// # Errors
    /// Fails if the record conflicts with this directory or the configuration, or cannot be
    /// written.
    pub(crate) async fn adopt(&self, record: BootstrapRequest) -> Result<(), AdoptError> {
        let configured = self.configured.clone();
        // Check under the directory lock, so that the second of two concurrent requests sees the
        // first.
        self.store(move |status, properties| {
            configured.check(status, &record)?;
            properties.cluster_id = Some(record.cluster_id);
            properties.voters = record.voters;
            properties.metadata_version = record.metadata_version;
            Ok(())
        })
        .await
    }

    /// Durably adopts the bootstrap record of a cluster that this controller will join. The
    /// controller votes once the cluster has added it.
    ///
    /// # Errors
    /// Fails if the directory belongs to another cluster, or cannot be written.
    pub(crate) async fn join(&self, record: BootstrapRequest) -> Result<(), AdoptError> {
        let configured = self.configured.clone();
        self.store(move |status, properties| {
            configured.check_cluster(status, record.cluster_id)?;
            properties.cluster_id = Some(record.cluster_id);
            properties.voters = record.voters;
            properties.metadata_version = record.metadata_version;
            Ok(())
        })
        .await
    }

    /// Durably records that the Raft log is initialised.
    pub(crate) async fn set_raft_initialized(&self) -> Result<(), AdoptError> {
        if self.is_raft_initialized() {
            return Ok(());
        }
        self.store(|_, properties| {
            properties.is_raft_initialized = true;
            Ok(())
        })
        .await
    }

    async fn store(
        &self,
        change: impl FnOnce(&BootstrapStatus, &mut MetaProperties) -> Result<(), AdoptError>
        + Send
        + 'static,
    ) -> Result<(), AdoptError> {
        let directory = Arc::clone(&self.directory);
        let status = self.status.clone();
        trimaran_runtime::spawn_blocking(move || {
            let mut directory = directory.lock();
            let mut properties = directory.properties().clone();
            change(&directory_status(&directory), &mut properties)?;
            if properties != *directory.properties() {
                directory.store(properties)?;
            }
            // Publish under the lock, so that an earlier status never replaces a later one.
            status.send_replace(directory_status(&directory));
            Ok(())
        })
        .await
        .map_err(|_| AdoptError::Interrupted)?
    }
}

impl ConfiguredIdentity {
    fn check_cluster(&self, status: &BootstrapStatus, other: ClusterId) -> Result<(), AdoptError> {
        match status.cluster_id.or(self.cluster) {
            Some(own) if own != other => Err(AdoptError::OtherCluster {
                node: self.controller_id,
                own,
                other,
            }),
            _ => Ok(()),
        }
    }

    /// Checks that a directory with this `status` may adopt `record`.
    fn check(&self, status: &BootstrapStatus, record: &BootstrapRequest) -> Result<(), AdoptError> {
        let (node, cluster) = (self.controller_id, record.cluster_id);
        self.check_cluster(status, cluster)?;
        let directory = status.directory_id;
        let is_this_voter =
            |voter: &BootstrapVoter| voter.controller_id == node && voter.directory_id == directory;
        if !record.voters.iter().any(is_this_voter) {
            return Err(AdoptError::ReplacedDisk {
                node,
                cluster,
                directory,
            });
        }
        let initial_voters: BTreeSet<u64> = record
            .voters
            .iter()
            .map(|voter| voter.controller_id.0)
            .collect();
        if let Some(configured) = self.voters.as_ref().filter(|it| **it != initial_voters) {
            return Err(AdoptError::OtherVoters {
                cluster,
                initial_voters: initial_voters.into_iter().collect(),
                configured: configured.iter().copied().collect(),
            });
        }
        Ok(())
    }
}

fn directory_status(directory: &MetadataDirectory) -> BootstrapStatus {
    let properties = directory.properties();
    let metadata_version = match properties.cluster_id {
        Some(_) => properties.metadata_version,
        None => MetadataVersion::LATEST,
    };
    BootstrapStatus {
        controller_id: properties.node_id,
        directory_id: properties.directory_id,
        cluster_id: properties.cluster_id,
        voters: properties.voters.clone(),
        metadata_version,
    }
}
