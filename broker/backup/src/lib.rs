//! The backup in the cluster's bucket, and the state of tiered storage (ADR 0058).
//!
//! Leaders upload the records. One broker, the `writer`, saves the `document` with the metadata and the `offsets`
//! of groups. When its `schedule` is due, it takes a `cut` with every `participant`, and records the `checkpoint`
//! (ADR 0064). Its `cleanup` deletes what neither the history nor the `claims` of restores need. `status`, `verification`, `purge` and `restore` are the operations, which read a `source`. `problems` and
//! `metrics` report on this broker. `standby_cut` takes the same cut for a standby.

#![expect(
    missing_docs,
    reason = "only the other crates of the broker use this one"
)]

mod checkpoint;
mod claims;
mod cleanup;
mod cut;
mod document;
mod known_damage;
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
use prometheus_client::registry::Registry;
use trimaran_api::problems::Problem;
use trimaran_broker_cluster::peer::routing::PartitionRouter;
use trimaran_broker_ops::groups::GroupOps;
use trimaran_broker_ops::queues::QueueOps;
use trimaran_broker_ops::security::Authorizer;
use trimaran_broker_ops::topics::TopicOps;
use trimaran_broker_ops::transactions::TransactionOps;
use trimaran_broker_ops::{
    AttachedSubject, BrokerMetadata, Components, Controllers, OpError, OpResult, Ops, Reason,
};
use trimaran_data_plane::log_tiering::{Failing, LogTiering};
use trimaran_recovery::verdict::Verdict;
use trimaran_remote_log::Bucket;
use trimaran_types::{KafkaError, Timestamp};

pub use offsets::{RestoreGroupOffsets, RestoreQueueOffsets};
pub use participant::{BackupStep, StepResult};
pub use restore::Provenance;

/// The timeout of each request that a backup or a restore sends within this cluster.
const INTERNAL_TIMEOUT: Duration = Duration::from_secs(10);

/// The logger of backups. Operators select it by this name, or as a module of `trimaran_broker_ops`.
const LOG_TARGET: &str = "trimaran_broker_ops::backup::writer";

/// How many manifests are read or written at once.
const MANIFESTS_AT_ONCE: usize = 64;

/// The operations on the backup.
#[derive(Debug, Clone)]
pub struct BackupOps {
    metadata: Arc<BrokerMetadata>,
    controllers: Arc<Controllers>,
    authorizer: Arc<Authorizer>,
    topics: Arc<TopicOps>,
    groups: Arc<GroupOps>,
    queues: Arc<QueueOps>,
    transactions: Arc<TransactionOps>,
    router: Arc<PartitionRouter>,
    /// `None` if this broker has no `remote.log.storage.url`.
    tiering: Option<Arc<LogTiering>>,
    writer: Arc<Mutex<WriterState>>,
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
    /// When this broker became the writer.
    began_at: Option<Timestamp>,
    /// The verdict on the newest checkpoint.
    verdict: Verdict,
    /// An object of that checkpoint that a verification has found damaged.
    damage: Option<known_damage::KnownDamage>,
    /// Why the store keeps objects that have expired or were purged, and whether it denies their deletion.
    failed_deletion: Option<(Failing, bool)>,
    /// The URLs of the folders without a recorded owner.
    unowned: Vec<String>,
    /// The restores that have not ended.
    restores: Vec<claims::Claim>,
    /// The names of the topics whose objects are set aside.
    set_aside: Vec<String>,
}

impl AttachedSubject for BackupOps {
    fn problems(&self) -> Vec<Problem> {
        self.backup_problems()
    }

    fn register_metrics(&self, registry: &mut Registry) {
        self.register_backup_metrics(registry);
    }
}

impl BackupOps {
    pub fn new(ops: &Ops, components: &Components) -> Self {
        Self {
            metadata: Arc::clone(&ops.metadata),
            controllers: Arc::clone(&components.controllers),
            authorizer: Arc::clone(&ops.authorizer),
            topics: Arc::clone(&ops.topics),
            groups: Arc::clone(&ops.groups),
            queues: Arc::clone(&ops.queues),
            transactions: Arc::clone(&ops.transactions),
            router: Arc::clone(&components.router),
            tiering: components.tiering.clone(),
            writer: Arc::default(),
        }
    }

    /// Checks that this broker has a bucket.
    ///
    /// # Errors
    /// Fails with the setting that gives it one.
    pub fn require_bucket(&self) -> OpResult<()> {
        self.bucket().map(drop)
    }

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

/// Joins the first names, and counts the others.
fn list_names(names: impl IntoIterator<Item = impl ToString>) -> String {
    const NAMES_MAX: usize = 20;
    let mut names = names.into_iter();
    let mut listed: Vec<String> = names
        .by_ref()
        .take(NAMES_MAX)
        .map(|name| name.to_string())
        .collect();
    if let more @ 1.. = names.count() {
        listed.push(format!("and {more} more"));
    }
    listed.join(", ")
}

/// Formats a time as `--at` accepts it.
fn format_time(time: Timestamp) -> String {
    const YEAR_9999_MS: i64 = 253_402_300_799_999;
    let since_1970 = Duration::from_millis(time.0.clamp(0, YEAR_9999_MS).unsigned_abs());
    humantime::format_rfc3339_millis(std::time::UNIX_EPOCH + since_1970).to_string()
}
