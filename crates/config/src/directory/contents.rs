//! Determines which program a directory's data belongs to.
//!
//! `meta.properties` has the same keys in Kafka and in Trimaran, so it cannot decide alone. The
//! layouts differ: Kafka keeps partitions and checkpoints at the top level, a Trimaran broker keeps
//! them in `logs/`, and a Trimaran controller has `raft/`.

use std::fs::{self, File};
use std::io::Read as _;
use std::path::{Path, PathBuf};

use super::{
    DirectoryRole, IMPORT_MARKER, UnusableDirectory, belongs_to_volume, is_partition_name,
};

pub(super) const KAFKA: &str = "Apache Kafka";
const REDPANDA: &str = "Redpanda";
const META_PROPERTIES: &str = "meta.properties";
/// A broker writes this file at its first start, after `meta.properties`.
const BROKER_CHECKPOINT: &str = "logs/recovery-point-offset-checkpoint";
/// The limit on how much of `meta.properties` is read. A valid file is far smaller.
const META_PROPERTIES_BYTES_MAX: u64 = 64 * 1024;

/// The paths that identify another product. Trimaran creates none of them at the top level.
const MARKERS: &[(&str, &str)] = &[
    (KAFKA, "__cluster_metadata-0"),
    (KAFKA, "bootstrap.checkpoint"),
    (KAFKA, "recovery-point-offset-checkpoint"),
    (KAFKA, "replication-offset-checkpoint"),
    (KAFKA, "log-start-offset-checkpoint"),
    (KAFKA, "cleaner-offset-checkpoint"),
    (KAFKA, ".kafka_cleanshutdown"),
    (REDPANDA, "redpanda/controller"),
    (REDPANDA, "redpanda/kvstore"),
    (REDPANDA, ".redpanda_data_dir"),
];

/// Another product's name, and the relative path that identifies it.
type Evidence = (&'static str, PathBuf);

/// Fails if `directory` holds the data of another product or of the other role.
pub(super) fn check(directory: &Path, role: DirectoryRole) -> Result<(), UnusableDirectory> {
    let contents = Contents::read(directory);
    if contents.has(IMPORT_MARKER) {
        return Err(UnusableDirectory::UnfinishedImport(directory.to_owned()));
    }
    // Earlier releases adopted directories that Kafka had formatted or used. A node keeps a
    // directory in which it has already stored data, whatever else is there.
    let is_in_use = match role {
        DirectoryRole::Broker => contents.has_broker_data(),
        DirectoryRole::Controller => contents.has_controller_data(),
    };
    if is_in_use {
        return Ok(());
    }
    if let Some((product, evidence)) = contents.foreign().or_else(|| contents.nested_foreign()) {
        return Err(UnusableDirectory::Foreign {
            directory: directory.to_owned(),
            role,
            product,
            evidence,
        });
    }
    match role {
        DirectoryRole::Broker if contents.has_controller_data() => {
            Err(UnusableDirectory::BelongsToController(directory.to_owned()))
        }
        // A controller never stores a cluster id without `raft.initialized`.
        DirectoryRole::Controller
            if contents.has(BROKER_CHECKPOINT) || contents.has_property("cluster.id") =>
        {
            Err(UnusableDirectory::BelongsToBroker(directory.to_owned()))
        }
        _ => Ok(()),
    }
}

/// A directory and the text of its `meta.properties`, which is empty if it cannot be read.
struct Contents<'a> {
    directory: &'a Path,
    properties: String,
}

impl<'a> Contents<'a> {
    fn read(directory: &'a Path) -> Self {
        let read = |file: File| {
            let mut bytes = Vec::new();
            let mut limited = file.take(META_PROPERTIES_BYTES_MAX);
            limited.read_to_end(&mut bytes).map(|_| bytes)
        };
        let bytes = File::open(directory.join(META_PROPERTIES)).and_then(read);
        Self {
            directory,
            properties: String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned(),
        }
    }

    fn has(&self, path: &str) -> bool {
        self.directory.join(path).exists()
    }

    fn has_property(&self, key: &str) -> bool {
        let mut pairs = self.properties.lines().filter_map(|it| it.split_once('='));
        pairs.any(|(name, _)| name.trim() == key)
    }

    /// Java starts every properties file with a comment, and Trimaran writes none. Only Kafka's
    /// ZooKeeper mode has `broker.id`.
    fn has_kafka_properties(&self) -> bool {
        self.properties.starts_with('#') || self.has_property("broker.id")
    }

    fn has_broker_data(&self) -> bool {
        self.has(META_PROPERTIES)
            && self.has(BROKER_CHECKPOINT)
            && !self.has("logs/meta.properties")
    }

    fn has_controller_data(&self) -> bool {
        self.has_property("raft.initialized")
            || (self.has("raft.synced-end") && !self.has_kafka_properties())
    }

    /// Looks for another product's data in the directory itself.
    fn foreign(&self) -> Option<Evidence> {
        if let Some((product, marker)) = MARKERS.iter().find(|(_, marker)| self.has(marker)) {
            return Some((product, marker.into()));
        }
        if self.has_kafka_properties() && !self.has_broker_data() && !self.has_controller_data() {
            return Some((KAFKA, META_PROPERTIES.into()));
        }
        let mut partitions = entry_names(self.directory).filter(|name| is_partition_name(name));
        let partition = partitions.find(|name| has_segment(&self.directory.join(name)))?;
        Some((KAFKA, partition.into()))
    }

    /// Looks for another product's data one level down, where images keep it in their volumes:
    /// Bitnami's uses `data/`. Starting there would look like the loss of all topics.
    fn nested_foreign(&self) -> Option<Evidence> {
        let is_formatted = self.has(META_PROPERTIES);
        entry_names(self.directory).find_map(|name| {
            let path = self.directory.join(&name);
            // A broker's own `logs/` resembles Kafka's directory, but has no `meta.properties`.
            let is_candidate = match name.as_str() {
                "logs" => path.join(META_PROPERTIES).exists(),
                name => !is_formatted && !belongs_to_volume(name),
            };
            let (product, evidence) = is_candidate.then(|| Contents::read(&path).foreign())??;
            Some((product, Path::new(&name).join(evidence)))
        })
    }
}

/// Returns the names in `directory` in order, or none if it cannot be listed.
fn entry_names(directory: &Path) -> impl Iterator<Item = String> + use<> {
    let entries = fs::read_dir(directory).into_iter().flatten();
    let mut names: Vec<_> = entries
        .map_while(Result::ok)
        .filter_map(|entry| entry.file_name().into_string().ok())
        .collect();
    names.sort();
    names.into_iter()
}

fn has_segment(partition: &Path) -> bool {
    entry_names(partition).any(|name| {
        name.strip_suffix(".log")
            .is_some_and(|offset| offset.len() == 20 && offset.parse::<u64>().is_ok())
    })
}
