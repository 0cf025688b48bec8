//! [`Checkpoint`]: an on-disk cache of the metadata image.
//!
//! The single file is replaced atomically: a temporary file is written, synced and renamed, and
//! then the directory is synced. A file that is corrupt, belongs to another cluster or has a newer
//! version is ignored, and the image is fetched from the controllers again.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use trimaran_metadata::{ImageFile, MetadataImage, SnapshotError};
use trimaran_types::ClusterId;

/// Maximum file size, enough for about ten million partitions. Trimaran cannot have written a
/// larger file.
const FILE_BYTES_MAX: u64 = 4 * 1024 * 1024 * 1024;

/// The location of the metadata checkpoint.
#[derive(Debug, Clone)]
pub(crate) struct Checkpoint {
    directory: PathBuf,
}

/// The reason why the checkpoint could not be written or read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CheckpointError {
    /// A file operation failed.
    #[error("cannot access the metadata checkpoint in {directory}")]
    Io {
        /// The checkpoint's directory.
        directory: PathBuf,
        /// The I/O error.
        #[source]
        cause: io::Error,
    },
    /// The file is corrupt or belongs to another cluster.
    #[error("the metadata checkpoint is corrupt: {cause}")]
    Damaged {
        /// The check that failed.
        cause: &'static str,
    },
    /// The image cannot be encoded or decoded.
    #[error("cannot encode or decode the image in the metadata checkpoint")]
    Image(#[from] SnapshotError),
}

impl Checkpoint {
    /// Returns the checkpoint in the `metadata` subdirectory of a log directory.
    pub(crate) fn in_log_dir(log_dir: &Path) -> Self {
        Self {
            directory: log_dir.join("metadata"),
        }
    }

    fn file(&self) -> PathBuf {
        self.directory.join("image-checkpoint")
    }

    /// Loads the checkpointed image of `cluster_id`, or returns `None` if there is no checkpoint.
    ///
    /// # Errors
    /// Fails if the file exists but is unusable.
    pub(crate) fn load(
        &self,
        cluster_id: ClusterId,
    ) -> Result<Option<MetadataImage>, CheckpointError> {
        let file = self.file();
        let bytes = match fs::metadata(&file) {
            Ok(metadata) if metadata.len() > FILE_BYTES_MAX => {
                return Err(CheckpointError::Damaged {
                    cause: "it is too large",
                });
            }
            Ok(_) => fs::read(&file).map_err(|cause| self.io_error(cause))?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(self.io_error(error)),
        };
        let file = ImageFile::open(&bytes).map_err(|cause| CheckpointError::Damaged { cause })?;
        if file.cluster_id != cluster_id {
            return Err(CheckpointError::Damaged {
                cause: "it belongs to another cluster",
            });
        }
        Ok(Some(file.image()?))
    }

    /// Writes `image` durably.
    ///
    /// # Errors
    /// Fails on an I/O error, which leaves the previous file intact.
    pub(crate) fn save(
        &self,
        cluster_id: ClusterId,
        image: &MetadataImage,
    ) -> Result<(), CheckpointError> {
        let content = ImageFile::encode(cluster_id, image)?;
        self.replace(&content).map_err(|cause| self.io_error(cause))
    }

    fn replace(&self, content: &[u8]) -> io::Result<()> {
        fs::create_dir_all(&self.directory)?;
        let temp_path = self.directory.join("image-checkpoint.tmp");
        let mut file = File::create(&temp_path)?;
        file.write_all(content)?;
        file.sync_all()?;
        drop(file);
        fs::rename(&temp_path, self.file())?;
        File::open(&self.directory)?.sync_all()
    }

    fn io_error(&self, cause: io::Error) -> CheckpointError {
        CheckpointError::Io {
            directory: self.directory.clone(),
            cause,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use trimaran_metadata::MetadataEntry;
    use trimaran_metadata::record::Topic;
    use trimaran_types::{MetadataOffset, Timestamp, TopicId, TopicName};

    fn cluster(number: u128) -> ClusterId {
        ClusterId::from_uuid(uuid::Uuid::from_u128(number))
    }

    fn image() -> MetadataImage {
        let topic = Topic {
            name: TopicName::new("flights").unwrap(),
            topic_id: TopicId::from_uuid(uuid::Uuid::from_u128(7)),
        };
        let entry = MetadataEntry {
            term: 2,
            base_offset: MetadataOffset::ZERO,
            timestamp: Timestamp(1),
            records: vec![topic.into()],
        };
        MetadataImage::default().apply(9, 2, &entry).0
    }

    #[test]
    fn saved_image_is_loaded_and_replaced_by_a_newer_one() {
        let directory = tempfile::tempdir().unwrap();
        let checkpoint = Checkpoint::in_log_dir(directory.path());
        assert!(checkpoint.load(cluster(1)).unwrap().is_none());
        checkpoint.save(cluster(1), &image()).unwrap();
        assert_eq!(checkpoint.load(cluster(1)).unwrap(), Some(image()));
        let newer = image().advance(12, 3);
        checkpoint.save(cluster(1), &newer).unwrap();
        assert_eq!(checkpoint.load(cluster(1)).unwrap(), Some(newer));
    }

    #[test]
    fn other_cluster_and_any_corruption_are_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let checkpoint = Checkpoint::in_log_dir(directory.path());
        checkpoint.save(cluster(1), &image()).unwrap();
        assert!(checkpoint.load(cluster(2)).is_err());
        let intact = fs::read(checkpoint.file()).unwrap();
        for position in 0..intact.len() {
            let mut flipped = intact.clone();
            flipped[position] ^= 1;
            fs::write(checkpoint.file(), &flipped).unwrap();
            assert!(
                checkpoint.load(cluster(1)).is_err(),
                "bit flipped at {position}"
            );
            fs::write(checkpoint.file(), &intact[..position]).unwrap();
            assert!(checkpoint.load(cluster(1)).is_err(), "cut at {position}");
        }
    }

    #[test]
    fn interrupted_write_keeps_the_previous_image() {
        let directory = tempfile::tempdir().unwrap();
        let checkpoint = Checkpoint::in_log_dir(directory.path());
        checkpoint.save(cluster(1), &image()).unwrap();
        fs::write(
            directory.path().join("metadata/image-checkpoint.tmp"),
            b"half a fi",
        )
        .unwrap();
        assert_eq!(checkpoint.load(cluster(1)).unwrap(), Some(image()));
    }
}
