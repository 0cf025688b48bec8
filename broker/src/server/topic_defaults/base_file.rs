//! [`BaseFile`]: stores the topic defaults of a broker's previous merge in a log directory.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use trimaran_commit_log::Disk;

use super::merge::Values;

const DIRECTORY: &str = "metadata";
const FILE_NAME: &str = "topic-defaults";
const VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Content {
    version: u32,
    values: Values,
}

/// The location of the file.
#[derive(Debug, Clone)]
pub(super) struct BaseFile {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
}

impl BaseFile {
    /// Selects the log directory that has the file, or else the first one. Returns `None` if there is
    /// no directory.
    pub(super) fn locate(disk: &Arc<dyn Disk>, log_dirs: &[&Path]) -> Option<Self> {
        let mut candidates = log_dirs.iter().map(|log_dir| Self {
            disk: Arc::clone(disk),
            directory: log_dir.join(DIRECTORY),
        });
        let existing = candidates.clone().find(Self::exists);
        existing.or_else(|| candidates.next())
    }

    pub(super) fn path(&self) -> PathBuf {
        self.directory.join(FILE_NAME)
    }

    fn exists(&self) -> bool {
        let opened = self.disk.open_read_only(&self.path());
        !opened.is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
    }

    fn read(&self) -> io::Result<Vec<u8>> {
        let file = self.disk.open_read_only(&self.path())?;
        let length = usize::try_from(file.bytes()?).map_err(io::Error::other)?;
        let mut bytes = Vec::new();
        file.read_at(0, length, &mut bytes)?;
        Ok(bytes)
    }

    /// Returns the stored values, of which there are none if the file does not exist.
    pub(super) fn load(&self) -> io::Result<Values> {
        let content: Content = match self.read() {
            Ok(bytes) => serde_json::from_slice(&bytes)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Values::new()),
            Err(error) => return Err(error),
        };
        match content.version {
            VERSION => Ok(content.values),
            version => Err(io::Error::other(format!("unknown version {version}"))),
        }
    }

    /// Replaces the file atomically and durably, or removes it if there are no values.
    pub(super) fn save(&self, values: Values) -> io::Result<()> {
        if values.is_empty() {
            self.disk.remove_file(&self.path())?;
        } else {
            self.disk.create_dir(&self.directory)?;
            if let Some(log_dir) = self.directory.parent() {
                self.disk.sync_dir(log_dir)?;
            }
            let content = Content {
                version: VERSION,
                values,
            };
            let temp_path = self.path().with_extension("tmp");
            match self.disk.remove_file(&temp_path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
            let file = self.disk.create_private(&temp_path)?;
            file.write_all_at(0, &serde_json::to_vec_pretty(&content)?)?;
            file.sync_data()?;
            self.disk.rename(&temp_path, &self.path())?;
        }
        self.disk.sync_dir(&self.directory)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use trimaran_commit_log::RealDisk;
    use trimaran_sim_disk::NodeDisk;

    use super::*;

    fn locate(log_dirs: &[&Path]) -> BaseFile {
        let disk: Arc<dyn Disk> = Arc::new(RealDisk);
        BaseFile::locate(&disk, log_dirs).unwrap()
    }

    #[test]
    fn values_are_found_after_the_log_directories_are_reordered() {
        let root = tempfile::tempdir().unwrap();
        let (a, b) = (root.path().join("a"), root.path().join("b"));
        let values = Values::from([("log.roll.ms".to_owned(), "5".to_owned())]);
        let file = locate(&[&a, &b]);
        assert_eq!(file.load().unwrap(), Values::new());
        file.save(values.clone()).unwrap();
        let file = locate(&[&b, &a]);
        assert_eq!(file.path(), a.join("metadata/topic-defaults"));
        assert_eq!(file.load().unwrap(), values);
        file.save(Values::new()).unwrap();
        assert!(!file.path().exists());
    }

    #[test]
    fn first_values_survive_a_power_cut() {
        let values = Values::from([("log.roll.ms".to_owned(), "5".to_owned())]);
        for seed in 0..20 {
            let disk = NodeDisk::new(seed);
            let file = || BaseFile::locate(&disk.mount(), &[Path::new("/")]).unwrap();
            file().save(values.clone()).unwrap();
            disk.cut_power();
            assert_eq!(file().load().unwrap(), values, "seed {seed}");
        }
    }

    #[test]
    fn only_a_complete_file_of_version_1_is_loaded() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join(DIRECTORY)).unwrap();
        let file = locate(&[root.path()]);
        let load = |text: &str| {
            fs::write(file.path(), text).unwrap();
            file.load()
        };
        let text = r#"{"version": 1, "values": {"log.roll.ms": "5"}}"#;
        assert_eq!(load(text).unwrap()["log.roll.ms"], "5");
        assert!(load(&text[..30]).is_err());
        assert!(load(&text.replace('1', "2")).is_err());
    }
}
