//! Mirrors, which copy topics from another cluster with their offsets (ADR 0057).
//!
//! - `manage`, `check`, `verify`, `promote`, `failover` and `reverse` are the operations. `equality` compares everything but
//!   records for them. `status` and `readiness` report the state.
//! - `background` runs the fetchers of `trimaran_mirror`, and on one broker for each mirror also `sync`,
//!   which copies topics, settings, `group_offsets`, `schemas` and `access` rules, or all that a `standby` needs.
//! - `history` binds a standby to its source's metadata log.
//! - `leaders` completes promotions and reversals in the partitions that this broker leads. Their `diverged` records and
//!   a `replacement` of their logs go to `side_topics`.
//! - `drill` compares restored topics with their originals, as `verify` does for a mirror.
//! - `source_queries` serves the mirrors of other clusters.
//!
//! Whatever changes a mirror or connects to a source needs Alter on the cluster.

mod access;
mod background;
mod check;
mod diverged;
mod drill;
mod equality;
mod failover;
mod fence;
mod group_offsets;
mod group_operations;
mod history;
mod key_scan;
mod leaders;
mod log_starts;
mod manage;
mod metrics;
mod problems;
mod promote;
mod readiness;
mod replacement;
mod reverse;
mod reverse_probes;
mod salvages;
mod schemas;
mod side_topics;
mod source_queries;
mod standby;
mod status;
mod sync;
mod verify;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use prometheus_client::registry::Registry;
use serde_json::Value;
use trimaran_api::controller::{MirrorChange, MirrorChangeRequest, MirrorChanged};
use trimaran_api::paths;
use trimaran_api::problems::Problem;
use trimaran_broker_backup::BackupOps;
use trimaran_broker_cluster::peer::PeerClient;
use trimaran_broker_cluster::peer::routing::PartitionRouter;
use trimaran_broker_ops::groups::GroupOps;
use trimaran_broker_ops::queues::QueueOps;
use trimaran_broker_ops::schemas::SchemaOps;
use trimaran_broker_ops::security::Authorizer;
use trimaran_broker_ops::topics::TopicOps;
use trimaran_broker_ops::{
    AttachedSubject, BrokerMetadata, Components, Controllers, OpError, OpResult, Ops, Reason,
    RequestContext,
};
use trimaran_data_plane::codec_work::CodecWork;
use trimaran_metadata::record::Mirror;
use trimaran_metadata::{MetadataImage, MetadataVersion, MirroredTopic, TopicImage};
use trimaran_mirror::fetcher::Progress;
use trimaran_mirror::rules::selection::Patterns;
use trimaran_mirror::source::Source;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::KafkaError;

pub use group_operations::{CopyOffsets, CopyQueue};
pub use status::MirrorReport;
use status::SyncReport;

/// The timeout of each request that a mirror's background work sends within this cluster.
const INTERNAL_TIMEOUT: Duration = Duration::from_secs(10);

/// The operations on mirrors.
#[derive(Debug, Clone)]
pub struct MirrorOps {
    metadata: Arc<BrokerMetadata>,
    controllers: Arc<Controllers>,
    authorizer: Arc<Authorizer>,
    topics: Arc<TopicOps>,
    groups: Arc<GroupOps>,
    schemas: Arc<SchemaOps>,
    router: Arc<PartitionRouter>,
    peers: PeerClient,
    codecs: CodecWork,
    queues: Arc<QueueOps>,
    backup: Arc<BackupOps>,
    served_catalogs: Arc<Mutex<source_queries::ServedCatalogs>>,
    /// The comparisons of keys that a later request of a verification continues.
    key_scans: Arc<Mutex<Vec<key_scan::KeyScan>>>,
    /// This broker's part in each mirror, by name.
    local: Arc<Mutex<BTreeMap<String, LocalMirror>>>,
}

/// This broker's part in a mirror.
#[derive(Debug, Clone, Default)]
pub(crate) struct LocalMirror {
    progress: Arc<Progress>,
    /// The result of the latest round, if this broker syncs the mirror.
    sync: Option<SyncReport>,
    /// The ids of all groups that a standby's source has had since that time, if this broker syncs the standby.
    source_groups: Option<(
        trimaran_types::Timestamp,
        std::collections::BTreeSet<String>,
    )>,
    /// What keeps the groups of a topic from returning to its failover point.
    blocked_topics: BTreeMap<trimaran_types::TopicId, String>,
}

/// A topic of a mirror that is not deleted.
type LiveTopic<'a> = (&'a MirroredTopic, &'a TopicImage);

/// Creates the subject of mirrors, and that of the backup, which it uses.
pub fn attach_with_backup(ops: &Ops, components: &Components) -> Vec<Arc<dyn AttachedSubject>> {
    let backup = Arc::new(BackupOps::new(ops, components));
    let mirrors = Arc::new(MirrorOps {
        metadata: Arc::clone(&ops.metadata),
        controllers: Arc::clone(&components.controllers),
        authorizer: Arc::clone(&ops.authorizer),
        topics: Arc::clone(&ops.topics),
        groups: Arc::clone(&ops.groups),
        schemas: Arc::clone(&ops.schemas),
        router: Arc::clone(&components.router),
        peers: components.peers.clone(),
        codecs: components.codecs.clone(),
        queues: Arc::clone(&ops.queues),
        backup: Arc::clone(&backup),
        served_catalogs: Arc::default(),
        key_scans: Arc::default(),
        local: Arc::default(),
    });
    vec![mirrors, backup]
}

impl AttachedSubject for MirrorOps {
    fn problems(&self) -> Vec<Problem> {
        self.mirror_problems()
    }

    fn register_metrics(&self, registry: &mut Registry) {
        self.register_mirror_metrics(registry);
    }
}

impl MirrorOps {
    /// Runs an operation that needs Alter on the cluster, and writes its outcome to the audit log.
    async fn administer<T>(
        &self,
        context: &RequestContext,
        action: &'static str,
        details: Value,
        operation: impl Future<Output = OpResult<T>>,
    ) -> OpResult<T> {
        self.authorizer
            .require_on_cluster(context, Operation::Alter)?;
        let result = Box::pin(operation).await;
        self.authorizer
            .audit_change(context, action, Resource::CLUSTER, details, &result);
        result
    }

    /// Commits a change, and waits until this broker's metadata has it.
    async fn change(
        &self,
        context: &RequestContext,
        mirror: &str,
        change: MirrorChange,
    ) -> OpResult<()> {
        let request = MirrorChangeRequest {
            mirror: mirror.to_owned(),
            change,
        };
        let changed = self
            .controllers
            .post_change(context, paths::MIRROR_CHANGES, &request);
        let MirrorChanged { index } =
            Box::pin(changed).await.map_err(|error| match error.code {
                KafkaError::InvalidRequest => conflict(error.message),
                _ => error,
            })?;
        self.metadata
            .wait_until(|image| image.position.index >= index)
            .await;
        Ok(())
    }

    /// Commits a change on behalf of the mirror itself.
    async fn change_internally(&self, mirror: &Mirror, change: MirrorChange) -> OpResult<()> {
        self.change(
            &RequestContext::internal(INTERNAL_TIMEOUT),
            &mirror.name,
            change,
        )
        .await
    }

    /// Returns whether the cluster has `metadata.version` 11, which standbys and recorded fences need.
    fn has_standbys(&self) -> bool {
        self.metadata.with_image(MetadataImage::metadata_version) >= MetadataVersion::V11
    }

    fn mirror(&self, name: &str) -> OpResult<Arc<Mirror>> {
        let found = self
            .metadata
            .with_image(|image| image.mirrors.get(name).cloned());
        found.ok_or_else(|| {
            let message = format!("mirror '{name:.255}' does not exist");
            OpError::new(KafkaError::InvalidRequest, message).with_reason(Reason::NotFound)
        })
    }

    /// Rejects a new mirror while controllers of an earlier release may lack the route.
    fn require_level(&self) -> OpResult<()> {
        let level = self.metadata.with_image(MetadataImage::metadata_version);
        if level >= MetadataVersion::V10 {
            return Ok(());
        }
        let message = format!(
            "mirrors need metadata.version {}, and the cluster is at {level}; once every node has the \
             new release: trimaran features upgrade",
            MetadataVersion::V10
        );
        Err(OpError::new(KafkaError::UnsupportedVersion, message))
    }
}

/// Runs an operation to its end, even if its caller disconnects.
async fn to_completion<T: Send + 'static>(
    operation: impl Future<Output = OpResult<T>> + Send + 'static,
) -> OpResult<T> {
    let result = tokio::spawn(Box::pin(operation)).await;
    result.map_err(|error| OpError::new(KafkaError::UnknownServerError, error.to_string()))?
}

async fn source_of(mirror: &Mirror) -> OpResult<Source> {
    let credentials = mirror.credentials.clone().unwrap_or_default();
    let source = Source::new(
        &mirror.source,
        &credentials,
        Some(&mirror.source_cluster_id),
    );
    Ok(Box::pin(source).await?)
}

/// Returns the topics of a mirror that `patterns` select, by name.
///
/// # Errors
/// Fails if a pattern is invalid, or selects no topic.
fn select<'a>(
    image: &'a MetadataImage,
    mirror: &'a str,
    patterns: &[String],
) -> OpResult<Vec<LiveTopic<'a>>> {
    let compiled = Patterns::new(patterns)?;
    let topics = image.mirrored_topics(mirror);
    let mut topics: Vec<_> = topics
        .filter(|(_, topic)| compiled.selects(topic.name.as_str()))
        .collect();
    topics.sort_by_key(|(_, topic)| &topic.name);
    for pattern in patterns {
        let single = Patterns::new(std::slice::from_ref(pattern))?;
        if !topics
            .iter()
            .any(|(_, topic)| single.selects(topic.name.as_str()))
        {
            return Err(invalid(format!(
                "'{pattern:.200}' matches no topic of mirror '{mirror}'"
            )));
        }
    }
    Ok(topics)
}

fn invalid(message: impl Into<String>) -> OpError {
    OpError::new(KafkaError::InvalidRequest, message)
}

/// Returns the error for a request that the mirror's state does not allow.
fn conflict(message: impl Into<String>) -> OpError {
    invalid(message).with_reason(Reason::MirrorConflict)
}
