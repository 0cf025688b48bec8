//! Restores a quorum that has lost every disk, from a broker's copy of the metadata or a saved file.
//!
//! The command only places the copy in the controller's directory. The controller builds its log from
//! it at its next start, when its id and address are known, and then removes the copy. It starts over
//! if it is interrupted.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use serde::Serialize;
use trimaran_metadata::{ImageFile, MetadataImage};
use trimaran_types::ClusterId;

use super::histories::{Changes, Timeline, find_continuations};
use super::offline::{Recovery, RecoveryError};
use crate::bootstrap::MetadataDirectory;
use crate::config::ControllerConfig;

/// The path of a broker's image file, relative to its log directory.
pub(super) const BROKER_IMAGE_PATH: &str = "metadata/image-checkpoint";
/// The name of the copy in the controller's directory.
const STAGED_IMAGE: &str = "recovery-image";

/// The metadata in an image file.
pub(super) struct MetadataCopy {
    pub(super) path: PathBuf,
    pub(super) cluster_id: ClusterId,
    pub(super) image: MetadataImage,
    /// The changes in the log, if the copy comes from a controller.
    pub(super) changes: Option<Changes>,
}

impl MetadataCopy {
    /// Reads an image file, or the one in a broker's log directory.
    pub(super) fn read(path: &Path) -> Result<Self, RecoveryError> {
        let path = if path.is_dir() {
            path.join(BROKER_IMAGE_PATH)
        } else {
            path.to_owned()
        };
        let bytes = fs::read(&path).map_err(|cause| RecoveryError::image(&path, cause))?;
        Self::parse(path, &bytes)
    }

    /// Parses the content of the image file `path`.
    pub(super) fn parse(path: PathBuf, bytes: &[u8]) -> Result<Self, RecoveryError> {
        let file = ImageFile::open(bytes).map_err(|cause| RecoveryError::image(&path, cause))?;
        Ok(Self {
            cluster_id: file.cluster_id,
            image: file.image()?,
            changes: None,
            path,
        })
    }

    /// Fails unless the copy belongs to `cluster_id`.
    pub(super) fn of_cluster(self, cluster_id: ClusterId) -> Result<Self, RecoveryError> {
        if self.cluster_id == cluster_id {
            return Ok(self);
        }
        let cause = format!(
            "it belongs to cluster {}, not to {cluster_id}",
            self.cluster_id
        );
        Err(RecoveryError::image(&self.path, cause))
    }

    /// Reads the most recent of several copies of one log, except those from controllers that had lost another copy's changes.
    pub(super) fn newest(first: &Path, others: &[PathBuf]) -> Result<Self, RecoveryError> {
        let first = Self::read(first)?;
        let cluster_id = first.cluster_id;
        let mut copies = vec![first];
        for path in others {
            let copy = Self::read(path)?.of_cluster(cluster_id)?;
            let foreign = copies.iter().find(|it| {
                copy.image.is_foreign(it.image.history())
                    || it.image.is_foreign(copy.image.history())
            });
            if let Some(other) = foreign {
                let cause = format!(
                    "it comes from another metadata log than {}",
                    other.path.display()
                );
                return Err(RecoveryError::image(path, cause));
            }
            copies.push(copy);
        }
        let timelines: Vec<_> = copies
            .iter()
            .map(|it| Timeline::new(&it.image, None))
            .collect();
        let copies = copies.into_iter().zip(find_continuations(&timelines));
        let copies = copies.inspect(|(copy, is_continuation)| {
            if *is_continuation {
                copy.warn_that_it_is_ignored();
            }
        });
        // Of equal copies, the first one wins.
        let newest = copies
            .rev()
            .max_by_key(|(Self { image, .. }, is_continuation)| {
                let position = image.position;
                (
                    !is_continuation,
                    position.term,
                    position.index,
                    !image.has_blank_credentials(),
                )
            });
        newest
            .map(|(copy, _)| copy)
            .ok_or(RecoveryError::Interrupted)
    }

    /// Warns the operator that this copy belongs to a continuation.
    pub(super) fn warn_that_it_is_ignored(&self) {
        eprintln!(
            "warning: ignored {}: it comes from controllers that had lost metadata. The changes that they have \
             made since will be LOST",
            self.path.display()
        );
    }

    pub(super) fn report(&self) -> RestoreReport {
        let image = &self.image;
        let lacks_credentials = image.has_blank_users();
        let lost_users = image.users.iter().filter(|_| lacks_credentials);
        RestoreReport {
            cluster_id: self.cluster_id,
            source: self.path.display().to_string(),
            last_index: image.position.index,
            last_term: image.position.term,
            topics: image.topics.len(),
            partitions: image.partitions().count(),
            brokers: image.brokers.len(),
            lost_users: lost_users.map(|(name, _)| name.to_owned()).collect(),
        }
    }

    /// Durably places the copy in `directory`, without the users whose credentials it lacks. Mirrors
    /// that lack theirs are paused.
    pub(super) fn stage(mut self, directory: &Path) -> Result<(), RecoveryError> {
        if self.image.has_blank_users() {
            self.image.users = Default::default();
        }
        self.image.mirrors.pause_without_credentials();
        let _lock = MetadataDirectory::create_and_lock(directory)?;
        let staged = directory.join(STAGED_IMAGE);
        let temporary = staged.with_extension("new");
        let mut file = File::options()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&temporary)?;
        file.write_all(&ImageFile::encode(self.cluster_id, &self.image)?)?;
        file.sync_all()?;
        fs::rename(temporary, staged)?;
        Ok(sync_directory(directory)?)
    }
}

/// The summary shown before a quorum is restored.
#[derive(Debug, Serialize)]
pub(super) struct RestoreReport {
    cluster_id: ClusterId,
    source: String,
    last_index: u64,
    last_term: u64,
    topics: usize,
    partitions: usize,
    brokers: usize,
    /// The users that must be created again, because the copy lacks their credentials.
    lost_users: Vec<String>,
}

impl RestoreReport {
    /// Formats the report for the operator.
    pub(super) fn text(&self) -> String {
        let Self {
            cluster_id,
            source,
            last_index,
            last_term,
            topics,
            partitions,
            brokers,
            lost_users,
        } = self;
        let mut text = format!(
            "This controller will become the only voter of cluster {cluster_id}. Continue only if no \
             other controller still has the cluster's log.\n\nIt will continue from the metadata in \
             {source}: entry {last_index} of term {last_term}; {topics} topics, {partitions} \
             partitions, {brokers} brokers.\n\nLater changes will be LOST. If a partition's leader \
             has changed since, acknowledged records can be lost too.\nTo use the most recent copy, \
             stop all brokers and pass each one's log directory with --image."
        );
        if !lost_users.is_empty() {
            text +=
                &format!("\n\nThe file has no passwords. Create these users again: {lost_users:?}");
        }
        text
    }
}

/// Replaces the log in `directory` if a copy has been staged there.
///
/// # Errors
/// Fails if the copy is damaged or belongs to another cluster, or if the directory cannot be written.
pub(crate) async fn restore_staged(
    config: &ControllerConfig,
    mut directory: MetadataDirectory,
) -> Result<MetadataDirectory, RecoveryError> {
    let staged = config.metadata_directory.join(STAGED_IMAGE);
    if !staged.try_exists()? {
        return Ok(directory);
    }
    // Blocking is harmless here, because the controller does not serve yet.
    let copy = MetadataCopy::read(&staged)?;
    let cluster_id = config.cluster_id.unwrap_or(copy.cluster_id);
    let image = copy.of_cluster(cluster_id)?.image;
    tracing::warn!(
        index = image.position.index,
        "restoring the metadata from a copy"
    );
    directory.reset(cluster_id)?;
    let recovery = Recovery::from_image(directory, image, config.own_address().to_owned())?;
    let directory = recovery.execute().await?;
    fs::remove_file(staged)?;
    sync_directory(&config.metadata_directory)?;
    Ok(directory)
}

fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}
