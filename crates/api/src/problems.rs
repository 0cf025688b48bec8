//! The problems that brokers report about themselves.

use serde::{Deserialize, Serialize};
use trimaran_disk_health::{DiskCall, DiskStatus};
use trimaran_limits::{Reached, Reporter};
use trimaran_types::BrokerId;

/// The remedy for controllers that have lost metadata which a broker has. A broker's heartbeat carries its problem as
/// text, so the other nodes recognise this one by its remedy.
pub const RECOVER_FROM_BROKERS: &str =
    "stop all nodes and run: trimaran quorum recover CONTROLLER_DIR --image BROKER_LOG_DIR";

/// The remedy for a running broker after a recovery of the quorum, by which the other nodes recognise that problem.
pub const RESTART_AFTER_RECOVERY: &str = "restart this broker to load the controller's metadata";

/// The values of [`Problem::kind`]. Later releases may add more.
pub mod kinds {
    /// The process has used up, or nearly used up, its file descriptors.
    pub const FILE_DESCRIPTORS: &str = "file-descriptors";
    /// Writes to partitions that the broker leads do not complete.
    pub const WRITES_TIMING_OUT: &str = "writes-timing-out";
    /// The log cleaner keeps failing on a log, or has given up on it.
    pub const COMPACTION: &str = "compaction";
    /// A damaged log stays in service because no other replica is in sync.
    pub const DAMAGED_LOG: &str = "damaged-log";
    /// Replicas are damaged or cannot be opened.
    pub const REPLICAS_OFFLINE: &str = "replicas-offline";
    /// The broker cannot replicate from a leader.
    pub const REPLICATION: &str = "replication";
    /// A log directory is full or has failed.
    pub const LOG_DIRECTORY: &str = "log-directory";
    /// A broker or a disk is silent, slow or failing.
    pub const STRAGGLER: &str = "straggler";
    /// A log directory is short of space, or will be soon.
    pub const DISK_SPACE: &str = "disk-space";
    /// Deleted topics were purged before the end of their grace period.
    pub const EARLY_PURGE: &str = "early-purge";
    /// Self-healing has work, or cannot do it.
    pub const SELF_HEALING: &str = "self-healing";
    /// A configured controller does not take part in the quorum.
    pub const MISSING_VOTER: &str = "missing-voter";
    /// A copy of a running node was started, and rejected.
    pub const COPIED_NODE: &str = "copied-node";
    /// The broker does not follow the metadata log.
    pub const METADATA_FEED: &str = "metadata-feed";
    /// The broker has not finished starting.
    pub const STARTING: &str = "starting";
    /// A group or transaction coordinator does not finish loading.
    pub const COORDINATOR_LOADING: &str = "coordinator-loading";
    /// An internal topic has fewer replicas than its replication factor.
    pub const INTERNAL_TOPIC_REPLICAS: &str = "internal-topic-replicas";
    /// A certificate expires soon or has expired, or the certificate files cannot be reloaded.
    pub const CERTIFICATE: &str = "certificate";
    /// The keys for verifying OAuth tokens cannot be fetched.
    pub const IDENTITY_PROVIDER: &str = "identity-provider";
    /// The audit log has lost events.
    pub const AUDIT_LOG: &str = "audit-log";
    /// A TLS listener still accepts plaintext, or ACLs are only reported.
    pub const SECURITY_MIGRATION: &str = "security-migration";
    /// Scoped tokens last longer than a new one may.
    pub const LONG_LIVED_TOKENS: &str = "long-lived-tokens";
    /// A setting of the broker needs a higher `metadata.version` than the cluster has.
    pub const METADATA_VERSION: &str = "metadata-version";
    /// Logs that the broker no longer serves are kept on its disks.
    pub const SET_ASIDE_LOGS: &str = "set-aside-logs";
    /// A damaged log was salvaged, and some of its records are lost.
    pub const ACCEPTED_LOSS: &str = "accepted-loss";
    /// A queue has discarded records, has lost them to retention, or cannot make progress.
    pub const QUEUE: &str = "queue";
    /// The HTTP workers of a consumer group keep losing their work, have skipped records, or lack requested settings.
    pub const HTTP_GROUP: &str = "http-group";
    /// The members of a streams group get no tasks, because a topic is missing or has the wrong size.
    pub const STREAMS_GROUP: &str = "streams-group";
    /// The bucket is unusable, lacks an object, or is behind the logs.
    pub const REMOTE_STORAGE: &str = "remote-storage";
    /// A mirror has stopped, makes no progress, or has missed records of its source.
    pub const MIRROR: &str = "mirror";
    /// The broker keeps logging the same warning or error.
    pub const RECURRING_LOG_LINE: &str = "recurring-log-line";
    /// The broker is in service but did not respond to the request for its problems.
    pub const UNREACHABLE: &str = "unreachable";
    /// The broker is cut off from the rest of the cluster.
    pub const ISOLATED: &str = "isolated";
    /// The configuration has settings without an effect.
    pub const IGNORED_SETTINGS: &str = "ignored-settings";
    /// A thread or task of the node has panicked, which is a bug in Trimaran.
    pub const PANIC: &str = "panic";
    /// A limit has recently rejected or omitted something.
    pub const LIMIT: &str = "limit";
    /// A node's clock differs from those of the other nodes.
    pub const CLOCK_SKEW: &str = "clock-skew";
    /// Replicas wait for a broker or a log directory that can take them.
    pub const PLACEMENT: &str = "placement";
    /// Partitions have their replicas in fewer racks than they could.
    pub const RACKS: &str = "racks";
    /// A replica keeps committed records that its leader lacks.
    pub const COMMITTED_RECORDS: &str = "committed-records";
    /// A partition has an open transaction that no coordinator will end.
    pub const HANGING_TRANSACTION: &str = "hanging-transaction";
    /// A group's committed offset is beyond the end of a log, so the group would skip new records.
    pub const OFFSET_BEYOND_END: &str = "offset-beyond-end";
    /// Producer ids or idempotency keys are evicted so soon that a retry may be stored twice.
    pub const DEDUPLICATION_WINDOW: &str = "deduplication-window";
    /// Logs were missing at start-up although the broker was in sync, and were created empty.
    pub const MISSING_LOGS: &str = "missing-logs";
}

/// How much a problem affects clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    /// Worth knowing; the cluster still counts as healthy.
    Note,
    /// Requests succeed, but an operator needs to act.
    Degraded,
    /// Requests fail.
    Critical,
}

/// A current problem of one broker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Problem {
    /// A stable name for programs, such as `file-descriptors`.
    pub kind: String,
    /// How much the problem affects clients.
    pub severity: Severity,
    /// What is wrong.
    pub summary: String,
    /// The cause of the problem.
    pub cause: String,
    /// What an operator can do.
    pub remedy: String,
    /// The number of affected partitions; 0 if the problem is not about particular partitions.
    #[serde(default)]
    pub partitions: usize,
}

impl Problem {
    /// Returns the problem of a directory with a fault. `noun` precedes its path, and `is_outlier` is the
    /// active controller's verdict.
    pub fn of_disk(noun: &str, status: &DiskStatus, is_outlier: bool) -> Option<Self> {
        let fault = status.fault.as_ref()?;
        let is_pause = fault.call == DiskCall::Timer;
        let cause = if is_outlier && !is_pause {
            format!("{fault}, while the disks of the other nodes work well")
        } else {
            fault.to_string()
        };
        let remedy = if is_pause {
            "give the broker more processor time or memory: check its CPU limit, swapping, and the other \
             processes on its machine"
        } else if fault.is_saturated {
            "add disks or brokers, or limit the clients with `trimaran quota`"
        } else {
            "check the disk and its throughput limits, and replace it if the fault persists"
        };
        Some(Self {
            kind: kinds::STRAGGLER.to_owned(),
            severity: if is_outlier || fault.is_serious() {
                Severity::Degraded
            } else {
                Severity::Note
            },
            summary: if is_pause {
                format!("the process is too slow to serve {noun} {}", status.path)
            } else {
                format!("{noun} {} is {}", status.path, fault.adjective())
            },
            cause,
            remedy: remedy.to_owned(),
            partitions: 0,
        })
    }

    /// Returns a problem for each limit that this process has reached recently.
    pub fn of_limits(role: Reporter) -> Vec<Self> {
        let describe = |reached: Reached| Self {
            kind: kinds::LIMIT.to_owned(),
            severity: if reached.degrades_health {
                Severity::Degraded
            } else {
                Severity::Note
            },
            summary: format!(
                "the limit `{}` was reached {} s ago: {}",
                reached.limit.name(),
                reached.age.as_secs(),
                reached.limit.effect()
            ),
            cause: reached.cause,
            remedy: reached.limit.remedy().to_owned(),
            partitions: 0,
        };
        let reached = trimaran_limits::reached(role);
        reached.into_iter().map(describe).collect()
    }

    /// Returns the problem of a node whose panics `cause` describes.
    pub fn panic(cause: String) -> Self {
        Self {
            kind: kinds::PANIC.to_owned(),
            severity: Severity::Degraded,
            summary: "a task has panicked, which is a bug in Trimaran".to_owned(),
            cause,
            remedy: "report the bug with this node's log, then restart the node".to_owned(),
            partitions: 0,
        }
    }
}

/// Response to `GET /v1/problems`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ProblemsResponse {
    /// The problems of the responding broker, the most severe first.
    pub problems: Vec<Problem>,
}

/// The problems of one broker in a [`ClusterProblemsResponse`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BrokerProblems {
    /// The broker.
    pub broker_id: BrokerId,
    /// Its problems, the most severe first.
    pub problems: Vec<Problem>,
}

/// Response to `GET /v1/brokers/problems`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClusterProblemsResponse {
    /// Every broker in service, by id.
    pub brokers: Vec<BrokerProblems>,
}
