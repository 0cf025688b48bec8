//! [`MetadataCheckpoint`]: an on-disk cache of the metadata image.
//!
//! The single file is replaced atomically: a temporary file is written, synced and renamed, and
//! then the directory is synced. A file that is corrupt, belongs to another cluster or has a newer
//! version is ignored, and the image is fetched from the controllers again.
//!
//! If the registry has schemas, a checkpoint is appended without those that the file already has, until
//! the file is twice as large as the registry.
//!
//! The image includes the users' credentials, so only the file's owner may read it.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use trimaran_commit_log::{Disk, OpenMode};
use trimaran_metadata::{ImageFile, MetadataImage, MetadataVersion, SchemasImage, SnapshotError};
use trimaran_types::ClusterId;

/// Maximum file size, enough for about ten million partitions. Trimaran cannot have written a
/// larger file.
const FILE_BYTES_MAX: u64 = 4 * 1024 * 1024 * 1024;

const IMAGE_FILE: &str = "image-checkpoint";
/// The file with the addresses of the voters, one on each line.
const VOTERS_FILE: &str = "voters";
/// The file that records why the controllers have rejected these log directories as a copy.
const COPY_FILE: &str = "copied-node";

/// The bounds of the time from a change to its checkpoint. A restart replays the entries after the
/// last checkpoint.
const DELAY_MIN: Duration = Duration::from_secs(5);
const DELAY_MAX: Duration = Duration::from_secs(300);

/// Decides when the next checkpoint is written. A checkpoint visits the whole image, so it waits
/// 1 ms for each partition and schema. Its share of the broker's time is then independent of the
/// cluster's size.
#[derive(Debug)]
pub(super) struct Schedule {
    changed_at: Instant,
    /// The delay when the image was last measured, which takes a pass over the topics.
    delay: Duration,
}

impl Schedule {
    /// Starts the delay at the first change after a checkpoint.
    pub(super) const fn after_change(changed_at: Instant) -> Self {
        Self {
            changed_at,
            delay: DELAY_MIN,
        }
    }

    /// Returns whether `image` should be checkpointed now.
    pub(super) fn is_due(&mut self, now: Instant, image: &MetadataImage) -> bool {
        if now >= self.changed_at + self.delay {
            let partitions: usize = image.topics.iter().map(|it| it.partition_count()).sum();
            let items = partitions + image.schemas.schema_count();
            self.delay = Duration::from_millis(items as u64).clamp(DELAY_MIN, DELAY_MAX);
        }
        now >= self.changed_at + self.delay
    }
}

/// The location of the metadata checkpoint.
#[derive(Debug, Clone)]
pub struct MetadataCheckpoint {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    /// The length of the file and its schemas, if a checkpoint can be appended to it.
    appendable: Arc<Mutex<Option<(u64, SchemasImage)>>>,
}

/// The reason why the checkpoint could not be written or read.
#[derive(Debug, thiserror::Error)]
pub enum CheckpointError {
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

impl MetadataCheckpoint {
    /// Returns the checkpoint in the `metadata` subdirectory of a log directory.
    pub fn in_log_dir(disk: Arc<dyn Disk>, log_dir: &Path) -> Self {
        Self {
            disk,
            directory: log_dir.join("metadata"),
            appendable: Arc::default(),
        }
    }

    fn file(&self) -> PathBuf {
        self.directory.join(IMAGE_FILE)
    }

    /// Loads the checkpointed image of `cluster_id`, or returns `None` if there is no checkpoint.
    ///
    /// # Errors
    /// Fails if the file exists but is unusable.
    pub fn load(&self, cluster_id: ClusterId) -> Result<Option<MetadataImage>, CheckpointError> {
        let bytes = match self.read(&self.file()) {
            Ok(Some(bytes)) => bytes,
            Ok(None) => {
                return Err(CheckpointError::Damaged {
                    cause: "it is too large",
                });
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(self.io_error(error)),
        };
        let file = ImageFile::open(&bytes).map_err(|cause| CheckpointError::Damaged { cause })?;
        if file.cluster_id != cluster_id {
            return Err(CheckpointError::Damaged {
                cause: "it belongs to another cluster",
            });
        }
        let image = file.image()?;
        if image.has_blank_credentials() {
            return Err(CheckpointError::Damaged {
                cause: "it lacks the users' credentials",
            });
        }
        *self.appendable.lock() = file
            .is_appendable
            .then(|| (bytes.len() as u64, image.schemas.clone()));
        Ok(Some(image))
    }

    /// Returns the stored addresses of the voters. A wrong one only costs a failed request, so they have no checksum.
    pub fn load_voters(&self) -> Vec<String> {
        let text = self.read_text(VOTERS_FILE).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }

    /// Returns the message with which the controllers have rejected these log directories as a copy, if they have.
    pub fn load_copy_rejection(&self) -> Option<String> {
        self.read_text(COPY_FILE)
    }

    /// Stores that message durably.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn save_copy_rejection(&self, message: &str) -> io::Result<()> {
        self.replace(COPY_FILE, message.as_bytes())
    }

    fn read_text(&self, name: &str) -> Option<String> {
        String::from_utf8(self.read(&self.directory.join(name)).ok()??).ok()
    }

    /// Stores the addresses of the voters durably.
    ///
    /// # Errors
    /// Fails on an I/O error, which leaves the previous addresses intact.
    pub fn save_voters(&self, voters: &[String]) -> io::Result<()> {
        self.replace(VOTERS_FILE, voters.join("\n").as_bytes())
    }

    /// Returns a file's content, or `None` if it exceeds [`FILE_BYTES_MAX`].
    fn read(&self, path: &Path) -> io::Result<Option<Vec<u8>>> {
        let file = self.disk.open_read_only(path)?;
        let length = file.bytes()?;
        if length > FILE_BYTES_MAX {
            return Ok(None);
        }
        let (length, mut bytes) = (
            usize::try_from(length).map_err(io::Error::other)?,
            Vec::new(),
        );
        file.read_at(0, length, &mut bytes)?;
        Ok(Some(bytes))
    }

    /// Writes `image` durably.
    ///
    /// # Errors
    /// Fails on an I/O error, which leaves the previous checkpoint intact.
    pub fn save(
        &self,
        cluster_id: ClusterId,
        image: &MetadataImage,
    ) -> Result<(), CheckpointError> {
        let appendable = self.appendable.lock().take();
        if image.metadata_version() < MetadataVersion::V9 || image.schemas.schema_count() == 0 {
            let content = ImageFile::encode(cluster_id, image)?;
            return self
                .replace(IMAGE_FILE, &content)
                .map_err(|cause| self.io_error(cause));
        }
        if let Some((length, written)) = appendable
            && length <= 2 * image.schemas.bytes() as u64
        {
            let section = ImageFile::encode_section(cluster_id, image, Some(&written))?;
            if self.append(length, &section).is_ok() {
                *self.appendable.lock() =
                    Some((length + section.len() as u64, image.schemas.clone()));
                return Ok(());
            }
        }
        let content = ImageFile::encode_section(cluster_id, image, None)?;
        self.replace(IMAGE_FILE, &content)
            .map_err(|cause| self.io_error(cause))?;
        *self.appendable.lock() = Some((content.len() as u64, image.schemas.clone()));
        Ok(())
    }

    fn append(&self, length: u64, section: &[u8]) -> io::Result<()> {
        let file = self.disk.open(&self.file(), OpenMode::Existing)?;
        if file.bytes()? != length {
            return Err(io::Error::other("the file was replaced"));
        }
        file.write_all_at(length, section)?;
        file.sync_data()
    }

    fn replace(&self, name: &str, content: &[u8]) -> io::Result<()> {
        self.disk.create_dir(&self.directory)?;
        if let Some(log_dir) = self.directory.parent() {
            self.disk.sync_dir(log_dir)?;
        }
        let temp_path = self.directory.join(format!("{name}.tmp"));
        // The mode applies only to a new file, so a leftover of an interrupted write is not reused.
        match self.disk.remove_file(&temp_path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let file = self.disk.create_private(&temp_path)?;
        file.write_all_at(0, content)?;
        file.sync_data()?;
        drop(file);
        self.disk.rename(&temp_path, &self.directory.join(name))?;
        self.disk.sync_dir(&self.directory)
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
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    use trimaran_commit_log::RealDisk;
    use trimaran_metadata::MetadataEntry;
    use trimaran_metadata::record::{DeleteSubjectVersions, Schema, SubjectVersion, Topic};
    use trimaran_security::users::{ScramCredential, ScramMechanism};
    use trimaran_sim_disk::NodeDisk;
    use trimaran_types::schemas::{
        SchemaDefinition, SchemaGuid, SchemaId, SchemaType, SchemaVersion, SubjectName,
    };
    use trimaran_types::{MetadataOffset, Timestamp, TopicId, TopicName};

    use super::*;

    fn cluster(number: u128) -> ClusterId {
        ClusterId::from_uuid(uuid::Uuid::from_u128(number))
    }

    fn image() -> MetadataImage {
        let topic = Topic::new(
            TopicName::new("flights").unwrap(),
            TopicId::from_uuid(uuid::Uuid::from_u128(7)),
        );
        let entry = MetadataEntry {
            term: 2,
            base_offset: MetadataOffset::ZERO,
            timestamp: Timestamp(1),
            records: vec![topic.into()],
        };
        MetadataImage::default().apply(9, 2, &entry).0
    }

    #[test]
    fn checkpoint_waits_longer_if_the_image_has_grown() {
        let (small, changed_at) = (image(), Instant::now());
        let large = trimaran_test_replicas::image("large", &[Some(1); 8_000]);
        let is_due = |seconds, image| {
            let now = changed_at + Duration::from_secs(seconds);
            Schedule::after_change(changed_at).is_due(now, image)
        };
        assert_eq!([is_due(4, &small), is_due(5, &small)], [false, true]);
        assert_eq!([is_due(7, &large), is_due(8, &large)], [false, true]);
    }

    #[test]
    fn saved_image_is_loaded_and_replaced_by_a_newer_one() {
        let directory = tempfile::tempdir().unwrap();
        let checkpoint = MetadataCheckpoint::in_log_dir(Arc::new(RealDisk), directory.path());
        assert!(checkpoint.load(cluster(1)).unwrap().is_none());
        checkpoint.save(cluster(1), &image()).unwrap();
        assert_eq!(checkpoint.load(cluster(1)).unwrap(), Some(image()));
        let newer = image().advance(12, 3);
        checkpoint.save(cluster(1), &newer).unwrap();
        assert_eq!(checkpoint.load(cluster(1)).unwrap(), Some(newer));
    }

    #[test]
    fn replaced_checkpoint_survives_a_power_cut() {
        for seed in 0..20 {
            let disk = NodeDisk::new(seed);
            let (mounted, root) = (disk.mount(), Path::new("/"));
            let checkpoint = MetadataCheckpoint::in_log_dir(mounted, root);
            let newer = image().advance(12, 3);
            checkpoint.save(cluster(1), &image()).unwrap();
            checkpoint.save(cluster(1), &newer).unwrap();
            disk.cut_power();
            let loaded = MetadataCheckpoint::in_log_dir(disk.mount(), root).load(cluster(1));
            assert_eq!(loaded.unwrap(), Some(newer), "seed {seed}");
        }
    }

    #[test]
    fn other_cluster_and_any_corruption_are_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let checkpoint = MetadataCheckpoint::in_log_dir(Arc::new(RealDisk), directory.path());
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
    fn checkpoint_is_readable_only_by_its_owner_even_after_an_interrupted_write() {
        let directory = tempfile::tempdir().unwrap();
        let checkpoint = MetadataCheckpoint::in_log_dir(Arc::new(RealDisk), directory.path());
        let leftover = directory.path().join("metadata/image-checkpoint.tmp");
        fs::create_dir(directory.path().join("metadata")).unwrap();
        fs::write(&leftover, b"half a fi").unwrap();
        fs::set_permissions(&leftover, fs::Permissions::from_mode(0o644)).unwrap();
        checkpoint.save(cluster(1), &image()).unwrap();
        let permissions = fs::metadata(checkpoint.file()).unwrap().permissions();
        assert_eq!(permissions.mode() & 0o777, 0o600);
    }

    #[test]
    fn credentials_are_restored_and_an_image_with_blank_ones_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let checkpoint = MetadataCheckpoint::in_log_dir(Arc::new(RealDisk), directory.path());
        let mechanism = ScramMechanism::Sha256;
        let credential = ScramCredential::from_salted_password(mechanism, b"p", vec![1], 4_096);
        let mut image = image();
        image.users.insert("alice", mechanism, credential.clone());
        checkpoint.save(cluster(1), &image).unwrap();
        assert_eq!(checkpoint.load(cluster(1)).unwrap().as_ref(), Some(&image));
        image.users.insert("alice", mechanism, credential.blanked());
        checkpoint.save(cluster(1), &image).unwrap();
        let error = checkpoint.load(cluster(1)).unwrap_err().to_string();
        assert!(error.contains("lacks the users' credentials"), "{error}");
    }

    #[test]
    fn interrupted_write_keeps_the_previous_image() {
        let directory = tempfile::tempdir().unwrap();
        let checkpoint = MetadataCheckpoint::in_log_dir(Arc::new(RealDisk), directory.path());
        checkpoint.save(cluster(1), &image()).unwrap();
        fs::write(
            directory.path().join("metadata/image-checkpoint.tmp"),
            b"half a fi",
        )
        .unwrap();
        assert_eq!(checkpoint.load(cluster(1)).unwrap(), Some(image()));
    }

    fn with_schema(image: &MetadataImage, subject: &str, id: i32, bytes: usize) -> MetadataImage {
        let (subject, id) = (SubjectName::new(subject).unwrap(), SchemaId(id));
        let definition = SchemaDefinition {
            schema_type: SchemaType::Avro,
            text: " ".repeat(bytes).into(),
            references: Vec::new(),
            metadata: None,
            rule_set: None,
        };
        let schema = Schema {
            context: subject.context(),
            id,
            guid: SchemaGuid([1; 16]),
            definition,
        };
        let version = SubjectVersion {
            subject,
            version: SchemaVersion(1),
            id,
            deleted: true,
        };
        image
            .replay_pending(&[
                MetadataVersion::V9.record().into(),
                schema.into(),
                version.into(),
            ])
            .unwrap()
    }

    #[test]
    fn checkpoint_appends_only_new_schemas_and_survives_a_torn_append() {
        let directory = tempfile::tempdir().unwrap();
        let open = || MetadataCheckpoint::in_log_dir(Arc::new(RealDisk), directory.path());
        let save_after_restart = |image: &MetadataImage| {
            let checkpoint = open();
            checkpoint.load(cluster(1)).unwrap();
            checkpoint.save(cluster(1), image).unwrap();
            assert_eq!(
                open().load(cluster(1)).unwrap().unwrap().schemas,
                image.schemas
            );
            fs::read(checkpoint.file()).unwrap()
        };
        let without = |image: &MetadataImage, subject: &str| {
            let deletion = DeleteSubjectVersions {
                subject: subject.parse().unwrap(),
                version: None,
                permanent: true,
            };
            image.replay_pending(&[deletion.into()]).unwrap()
        };
        let first = with_schema(&with_schema(&image(), "large", 1, 100_000), "small", 2, 10);
        let second = with_schema(&without(&first, "small"), ":.other:large", 1, 20);
        let (before, after) = (save_after_restart(&first), save_after_restart(&second));
        assert!(after.starts_with(&before) && after.len() < before.len() + 2_000);
        for length in [before.len() + 3, after.len() - 1] {
            fs::write(open().file(), &after[..length]).unwrap();
            assert_eq!(
                open().load(cluster(1)).unwrap().unwrap().schemas,
                first.schemas
            );
            save_after_restart(&second);
        }
        assert!(save_after_restart(&without(&second, "large")).len() < 2_000);
    }
}
