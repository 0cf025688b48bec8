//! The backup in the cluster's bucket, and the state of tiered storage (ADR 0058).
//!
//! Leaders upload the records. One broker, the `writer`, saves the `document` with the metadata and the `offsets`
//! of groups. When its `schedule` is due, it takes a `cut` with every `participant`, and records the `checkpoint`
//! (ADR 0064). `status`, `verification`, `purge` and `restore` are the operations, which read a `source`. `problems` and
//! `metrics` report on this broker. `standby_cut` takes the same cut for a standby.

mod checkpoint;
mod cut;
mod document;
mod metrics;
mod offsets;
mod participant;
mod problems;
mod purge;
mod restore;
mod schedule;
mod settings;
mod source;
mod standby_cut;
mod status;
mod verification;
mod writer;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use trimaran_broker_cluster::peer::routing::PartitionRouter;
use trimaran_data_plane::log_tiering::{Failing, LogTiering};
use trimaran_remote_log::{Bucket, RemoteError};
use trimaran_types::{KafkaError, Timestamp};

use crate::controllers::Controllers;
use crate::groups::GroupOps;
use crate::metadata::BrokerMetadata;
use crate::queues::QueueOps;
use crate::security::Authorizer;
use crate::transactions::TransactionOps;
use crate::{OpError, OpResult, Reason};

pub use offsets::RestoreQueueOffsets;
pub use participant::{BackupStep, StepResult};

/// The timeout of each request that a backup or a restore sends within this cluster.
const INTERNAL_TIMEOUT: Duration = Duration::from_secs(10);

/// How many manifests are read or written at once.
const MANIFESTS_AT_ONCE: usize = 64;

/// The operations on the backup.
#[derive(Debug, Clone)]
pub struct BackupOps {
    pub(crate) metadata: Arc<BrokerMetadata>,
    pub(crate) controllers: Arc<Controllers>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) groups: Arc<GroupOps>,
    pub(crate) queues: Arc<QueueOps>,
    pub(crate) transactions: Arc<TransactionOps>,
    pub(crate) router: Arc<PartitionRouter>,
    /// `None` if this broker has no `remote.log.storage.url`.
    pub(crate) tiering: Option<Arc<LogTiering>>,
    pub(crate) writer: Arc<Mutex<WriterState>>,
}

/// How this broker's backups went, while it is the one that writes them.
#[derive(Debug, Clone, Default)]
pub(crate) struct WriterState {
    /// When the latest complete backup was written, or else when this broker became the writer.
    complete_at: Option<Timestamp>,
    failing: Option<Failing>,
    /// Why the checkpoint that is due has not been written, or is inconsistent.
    checkpoint_failing: Option<Failing>,
    is_checkpoint_requested: bool,
    is_restoring: bool,
    /// Why the store keeps the objects of a purged topic.
    denied_deletion: Option<String>,
    /// The names of the topics whose objects are set aside.
    set_aside: Vec<String>,
}

impl BackupOps {
    fn tiering(&self) -> OpResult<&LogTiering> {
        self.tiering.as_deref().ok_or_else(|| {
            conflict("this broker has no bucket; set remote.log.storage.url on all brokers")
        })
    }

    fn bucket(&self) -> OpResult<&Bucket> {
        let storage = self.tiering()?.storage().ok_or_else(|| {
            conflict("backups need metadata.version 10; run: trimaran features upgrade")
        })?;
        Ok(&storage.bucket)
    }
}

/// Returns the error for a request that the state of the cluster or the bucket does not allow.
fn conflict(message: impl Into<String>) -> OpError {
    OpError::new(KafkaError::InvalidRequest, message).with_reason(Reason::BackupConflict)
}

/// Returns the error for a request that may succeed when it is repeated.
fn unavailable(message: impl Into<String>) -> OpError {
    OpError::new(KafkaError::KafkaStorageError, message)
}

/// Formats a time as `--at` accepts it.
fn format_time(time: Timestamp) -> String {
    const YEAR_9999_MS: i64 = 253_402_300_799_999;
    let since_1970 = Duration::from_millis(time.0.clamp(0, YEAR_9999_MS).unsigned_abs());
    humantime::format_rfc3339_millis(std::time::UNIX_EPOCH + since_1970).to_string()
}

impl From<RemoteError> for OpError {
    fn from(error: RemoteError) -> Self {
        match error {
            RemoteError::Unavailable { .. } | RemoteError::Conflict { .. } => {
                unavailable(error.to_string())
            }
            _ => conflict(error.to_string()),
        }
    }
}
