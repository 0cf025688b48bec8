//! [`BaseFile`]: stores the topic defaults of a broker's previous merge in a log directory.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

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
    directory: PathBuf,
}

impl BaseFile {
    /// Selects the log directory that has the file, or else the first one. Returns `None` if there is
    /// no directory.
    pub(super) fn locate(log_dirs: &[&Path]) -> Option<Self> {
        let mut candidates = log_dirs.iter().map(|log_dir| Self {
            directory: log_dir.join(DIRECTORY),
        });
        let existing = candidates.clone().find(|file| file.path().exists());
        existing.or_else(|| candidates.next())
    }

    pub(super) fn path(&self) -> PathBuf {
        self.directory.join(FILE_NAME)
    }

    /// Returns the stored values, of which there are none if the file does not exist.
    pub(super) fn load(&self) -> io::Result<Values> {
        let content: Content = match fs::read(self.path()) {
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
            fs::remove_file(self.path())?;
        } else {
            fs::create_dir_all(&self.directory)?;
            let content = Content {
                version: VERSION,
                values,
            };
            let temp_path = self.path().with_extension("tmp");
            let mut file = File::create(&temp_path)?;
            file.write_all(&serde_json::to_vec_pretty(&content)?)?;
            file.sync_all()?;
            fs::rename(&temp_path, self.path())?;
        }
        File::open(&self.directory)?.sync_all()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_found_after_the_log_directories_are_reordered() {
        let root = tempfile::tempdir().unwrap();
        let (a, b) = (root.path().join("a"), root.path().join("b"));
        let values = Values::from([("log.roll.ms".to_owned(), "5".to_owned())]);
        let file = BaseFile::locate(&[&a, &b]).unwrap();
        assert_eq!(file.load().unwrap(), Values::new());
        file.save(values.clone()).unwrap();
        let file = BaseFile::locate(&[&b, &a]).unwrap();
        assert_eq!(file.path(), a.join("metadata/topic-defaults"));
        assert_eq!(file.load().unwrap(), values);
        file.save(Values::new()).unwrap();
        assert!(!file.path().exists());
    }

    #[test]
    fn only_a_complete_file_of_version_1_is_loaded() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join(DIRECTORY)).unwrap();
        let file = BaseFile::locate(&[root.path()]).unwrap();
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
