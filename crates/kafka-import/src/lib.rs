//! Converts the volume of a stopped single-node KRaft Kafka into the data directory of a Trimaran node.
//!
//! The import only reads Kafka's files. It proceeds in this order:
//!
//! 1. `source` finds the logs, and reads their batches as Kafka would after its own recovery.
//! 2. `kraft` replays Kafka's metadata snapshot and log.
//! 3. `security` and `settings` convert that state into metadata records, and `target` checks and marks the
//!    new directory.
//! 4. `copy` appends each partition's batches to a new log, which rebuilds its indexes and producer state.
//!    Groups and transactions need no conversion, because both products store them in the same records;
//!    `internal_topics` checks those.
//! 5. `image` builds the metadata image, from which the controller creates its log at its first start.

mod copy;
mod error;
mod image;
mod internal_topics;
mod kraft;
mod report;
mod security;
mod settings;
mod source;
mod target;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use trimaran_commit_log::{LogDir, RealDisk};
use trimaran_types::{BrokerId, ClusterId, DirectoryId, Timestamp};
use uuid::Uuid;

pub use error::ImportError;
pub use report::{ImportReport, ImportedTopic};
pub use source::find_kafka_directory;
pub use target::{has_kafka_run_since, is_finished, nested_directory};

use copy::LogCopier;
use error::Result;
use image::{BROKER_EPOCH, ImageBuilder};
use internal_topics::{InternalPartition, SHARE_STATE_TOPIC};
use source::{SourceLog, Volume};
use target::Target;

/// What to import, and where to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImportRequest {
    /// Kafka's `log.dirs`, and its `metadata.log.dir` if that is separate.
    pub sources: Vec<PathBuf>,
    /// The new data directory. It must be absent or empty, or hold an interrupted import.
    pub target: PathBuf,
    /// The id of the new node, if it differs from Kafka's.
    pub node_id: Option<BrokerId>,
    /// The cluster id that the volume must have, if one is configured.
    pub cluster_id: Option<ClusterId>,
}

/// How many bytes of Kafka's segments have been read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ImportProgress {
    /// The bytes that have been read.
    pub copied_bytes: u64,
    /// The size of all segments.
    pub total_bytes: u64,
}

/// Imports a volume, and calls `on_progress` after about every megabyte. Blocks.
///
/// # Errors
/// See [`ImportError`]. The files that the import has written are then removed.
pub fn import(
    request: &ImportRequest,
    on_progress: &mut dyn FnMut(ImportProgress),
) -> Result<ImportReport> {
    let volume = Volume::open(&request.sources)?;
    if let Some(expected) = request.cluster_id.filter(|it| *it != volume.cluster_id) {
        let found = volume.cluster_id;
        let reason = format!("it belongs to cluster {found}, but cluster.id is {expected}");
        return Err(ImportError::unsupported(&volume.metadata_directory, reason));
    }
    let node_id = request.node_id.unwrap_or(volume.node_id);
    let mut report = ImportReport::new(&volume, node_id);
    let mut metadata = kraft::load(&volume)?;
    metadata
        .topics
        .retain(|_, it| it.name.as_str() != SHARE_STATE_TOPIC);
    let mut image = ImageBuilder::new(node_id, DirectoryId::from_uuid(Uuid::new_v4()), now());
    image.extend(settings::convert(&metadata, &volume, node_id, &mut report)?);
    image.extend(security::convert(&metadata, &mut report));
    let logs = volume.find_logs(&metadata, &mut report)?;
    let target = Target::claim(&request.target, &volume, &logs)?;

    let log_dir = LogDir::open(
        Arc::new(RealDisk),
        &request.target,
        volume.cluster_id,
        node_id,
        image.directory_id,
    );
    let log_dir = log_dir.map_err(ImportError::write(&request.target))?;
    copy_logs(&log_dir, &logs, &mut image, &mut report, on_progress)?;
    drop(log_dir);
    volume.check_still_stopped()?;
    let image = image.encode(&metadata, volume.cluster_id);
    target.finish(
        &image.map_err(ImportError::write(&request.target))?,
        &volume,
    )?;
    Ok(report)
}

fn copy_logs(
    log_dir: &LogDir,
    logs: &[SourceLog],
    image: &mut ImageBuilder,
    report: &mut ImportReport,
    on_progress: &mut dyn FnMut(ImportProgress),
) -> Result<()> {
    let mut progress = ImportProgress {
        copied_bytes: 0,
        total_bytes: logs.iter().map(SourceLog::bytes).sum(),
    };
    let mut on_read = |bytes| {
        progress.copied_bytes += bytes;
        on_progress(progress);
    };
    let mut high_watermarks = BTreeMap::new();
    for source in logs {
        let mut internal = InternalPartition::for_topic(&source.partition.topic);
        let copied = LogCopier::open(log_dir, source)?.run(internal.as_mut(), &mut on_read)?;
        image.add_partition(source, copied.latest_epoch);
        high_watermarks.insert(source.partition.clone(), copied.end);
        report.add_partition(source, &copied);
        if let Some(internal) = internal {
            internal.add_to(report, &source.partition);
        }
    }
    log_dir
        .write_high_watermarks(&high_watermarks)
        .and_then(|()| log_dir.write_log_starts())
        .and_then(|()| log_dir.sync_flushed_ends())
        .and_then(|()| log_dir.mark_clean_shutdown(Some(BROKER_EPOCH)))
        .map_err(ImportError::write(log_dir.data_dir()))
}

fn now() -> Timestamp {
    let elapsed = trimaran_runtime::wall_clock().duration_since(UNIX_EPOCH);
    Timestamp(i64::try_from(elapsed.unwrap_or_default().as_millis()).unwrap_or(i64::MAX))
}

/// Returns the names in a directory, in order. Kafka writes no name that is not UTF-8.
fn entry_names(directory: &Path) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(directory).map_err(ImportError::read(directory))? {
        let entry = entry.map_err(ImportError::read(directory))?;
        names.push(entry.file_name().to_string_lossy().into_owned());
    }
    names.sort();
    Ok(names)
}
