//! Decides which log directories and brokers take new replicas.

use std::path::Path;

use trimaran_types::heartbeat::{LogDirectory, SpaceLevel};
use trimaran_types::{BrokerId, DirectoryId};

use super::MetadataImage;
use crate::settings::{ALL_LOG_DIRS, CORDONED};

impl MetadataImage {
    /// Returns what the broker has reported about one of its log directories.
    pub fn log_directory(&self, broker: BrokerId, id: DirectoryId) -> Option<&LogDirectory> {
        self.log_directories
            .get(&broker)?
            .iter()
            .find(|it| it.id == id)
    }

    /// Returns how short of space a log directory is.
    pub fn space_level(&self, broker: BrokerId, id: DirectoryId) -> SpaceLevel {
        self.log_directory(broker, id)
            .map(|it| it.space)
            .unwrap_or_default()
    }

    /// Returns whether `cordoned.log.dirs` covers the broker's directory at `path`.
    pub fn is_path_cordoned(&self, broker: BrokerId, path: &str) -> bool {
        let cordoned = self
            .broker_config(broker, CORDONED.name)
            .unwrap_or_default();
        cordoned
            .split_terminator(',')
            .any(|it| it == ALL_LOG_DIRS || Path::new(it) == Path::new(path))
    }

    /// Iterates over the broker's directories that have neither failed nor been cordoned.
    pub fn open_directories(&self, broker: BrokerId) -> impl Iterator<Item = DirectoryId> {
        let online = self
            .brokers
            .get(broker)
            .into_iter()
            .flat_map(|it| &it.directories)
            .copied();
        online.filter(move |id| {
            !self.is_path_cordoned(
                broker,
                self.log_directory(broker, *id).map_or("", |it| &it.path),
            )
        })
    }

    /// Returns whether the broker must not receive new replicas, for example because it is being
    /// drained.
    pub fn is_cordoned(&self, broker: BrokerId) -> bool {
        self.broker_config(broker, CORDONED.name)
            .is_some_and(|paths| !paths.is_empty())
            && self.open_directories(broker).next().is_none()
    }

    /// Returns whether the broker has an open directory with sufficient space.
    pub fn has_sufficient_space(&self, broker: BrokerId) -> bool {
        self.open_directories(broker)
            .any(|id| self.space_level(broker, id) == SpaceLevel::Sufficient)
    }
}
