//! [`Source`] selects where metadata is read from: the cluster's current state, an earlier index of
//! its metadata log, or a file.

use std::convert::Infallible;
use std::fs;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use clap::Args;
use serde::Serialize;
use serde_json::Value;
use trimaran_api::controller::MetadataSnapshot;
use trimaran_api::{headers, paths, subtree};
use trimaran_metadata::{ImageFile, MetadataImage};

use crate::connection::Connection;
use crate::failure::{Failure, Result};

/// The path of a broker's metadata image checkpoint, relative to its first log directory.
const IMAGE_CHECKPOINT_PATH: &str = "metadata/image-checkpoint";

/// Where metadata is read from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Source {
    /// The cluster's current metadata.
    Now,
    /// The cluster's metadata up to and including this index of the metadata log.
    Index(u64),
    /// A snapshot file, or a broker's log directory that contains an image checkpoint.
    File(PathBuf),
}

/// Selects the metadata to read. The default is the cluster's current metadata.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct SourceArguments {
    /// Read the metadata as of this index of the metadata log (inclusive).
    #[arg(long, value_name = "INDEX")]
    at: Option<u64>,
    /// Read from a file written by `metadata save`, or from a broker's log directory, instead of
    /// the cluster.
    #[arg(long, value_name = "FILE", conflicts_with = "at")]
    file: Option<PathBuf>,
}

impl FromStr for Source {
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Self, Infallible> {
        Ok(match text.parse() {
            Ok(index) => Self::Index(index),
            Err(_) if text == "now" => Self::Now,
            Err(_) => Self::File(PathBuf::from(text)),
        })
    }
}

impl From<SourceArguments> for Source {
    fn from(arguments: SourceArguments) -> Self {
        match (arguments.at, arguments.file) {
            (Some(index), _) => Self::Index(index),
            (None, Some(file)) => Self::File(file),
            (None, None) => Self::Now,
        }
    }
}

impl Source {
    /// Loads the metadata image from this source.
    pub(crate) async fn image(&self, connection: &Connection) -> Result<MetadataImage> {
        let snapshot = match self {
            Self::File(path) => return read_image_file(path),
            Self::Now => fetch_snapshot(connection, None).await?,
            Self::Index(index) => fetch_snapshot(connection, Some(*index)).await?,
        };
        snapshot_to_image(&snapshot)
    }

    /// Returns the subtree of the metadata at `path`.
    pub(crate) async fn tree(&self, connection: &Connection, path: &str) -> Result<Value> {
        self.tree_to_depth(connection, path, usize::MAX).await
    }

    /// Returns the subtree at `path`, of which only the names in the first `depth` levels must be complete.
    pub(crate) async fn tree_to_depth(
        &self,
        connection: &Connection,
        path: &str,
        depth: usize,
    ) -> Result<Value> {
        /// The level of the index in `topics/NAME/partitions/INDEX`.
        const PARTITION_LEVEL: usize = 4;
        let path_depth = path.split('/').filter(|name| !name.is_empty()).count();
        let includes_partitions = path_depth.saturating_add(depth) >= PARTITION_LEVEL;
        let result = match self {
            // The controllers resolve the path and return only the requested subtree.
            Self::Now => {
                let request_path = format!("{}/{path}", paths::METADATA_TREE);
                let query = (!includes_partitions).then(|| ("partitions", false.to_string()));
                connection.get(&request_path, query.as_slice()).await
            }
            Self::Index(_) | Self::File(_) => {
                let image = self.image(connection).await?;
                subtree(
                    image_to_tree(&image.excerpt(path, includes_partitions))?,
                    path,
                )
                .map_err(Failure::failed)
            }
        };
        result.map_err(|failure| {
            if path.trim_matches('/').is_empty() {
                failure
            } else {
                failure.try_next("trimaran metadata ls   (lists the top-level names)")
            }
        })
    }
}

/// Converts an image to the JSON tree that the `metadata` commands browse.
pub(super) fn image_to_tree(image: &impl Serialize) -> Result<Value> {
    serde_json::to_value(image)
        .map_err(|error| Failure::failed(format!("cannot convert the metadata to JSON: {error}")))
}

/// Fetches a snapshot of the cluster's metadata: at log index `at` if set, otherwise the latest.
pub(super) async fn fetch_snapshot(
    connection: &Connection,
    at: Option<u64>,
) -> Result<MetadataSnapshot> {
    let query: Vec<_> = at.map(|at| ("at", at.to_string())).into_iter().collect();
    let wait = std::time::Duration::ZERO;
    let accept = Some(headers::MSGPACK);
    let read = connection.read_undecoded(paths::METADATA_SNAPSHOT, &query, wait, accept);
    let snapshot = read
        .await
        .and_then(|response| Ok(response.metadata_snapshot()?));
    snapshot.map_err(|error| Failure::from_read_error(&error))
}

pub(super) fn snapshot_to_image(snapshot: &MetadataSnapshot) -> Result<MetadataImage> {
    snapshot
        .snapshot
        .image()
        .map_err(|error| Failure::failed(format!("invalid metadata snapshot: {error}")))
}

fn read_image_file(path: &Path) -> Result<MetadataImage> {
    let path = if path.is_dir() {
        path.join(IMAGE_CHECKPOINT_PATH)
    } else {
        path.to_owned()
    };
    let display_path = path.display();
    let bytes = fs::read(&path)
        .map_err(|error| Failure::failed(format!("cannot read {display_path}: {error}")))?;
    let invalid_file =
        |cause: String| Failure::failed(format!("{display_path} holds no metadata: {cause}"));
    if ImageFile::has_magic(&bytes) {
        let file = ImageFile::open(&bytes).map_err(|cause| invalid_file(cause.to_owned()))?;
        return file
            .image()
            .map_err(|error| invalid_file(format_error_chain(&error)));
    }
    let snapshot = if bytes.trim_ascii_start().starts_with(b"{") {
        MetadataSnapshot::from_json(&bytes).map_err(|error| invalid_file(error.to_string()))?
    } else {
        MetadataSnapshot::from_msgpack(&bytes)
            .map_err(|_| invalid_file("it is neither a snapshot nor a broker's image".to_owned()))?
    };
    snapshot_to_image(&snapshot)
}

/// Formats an error followed by its chain of causes.
fn format_error_chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(inner) = cause {
        text.push_str(&format!(": {inner}"));
        cause = inner.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use trimaran_types::ClusterId;

    #[test]
    fn source_parses_as_index_now_or_file_path() {
        let read = |text: &str| text.parse::<Source>().unwrap();
        assert_eq!(read("17"), Source::Index(17));
        assert_eq!(read("now"), Source::Now);
        assert_eq!(read("a.json"), Source::File(PathBuf::from("a.json")));
    }

    #[test]
    fn reads_all_file_formats_and_reports_why_a_file_is_invalid() {
        let directory = tempfile::tempdir().unwrap();
        let image = MetadataImage::default().advance(7, 2);
        let cluster_id = ClusterId::from_uuid(uuid::Uuid::from_u128(3));
        let snapshot = MetadataSnapshot {
            cluster_id,
            snapshot: trimaran_metadata::Snapshot::from_image(&image),
        };
        let checkpoint_path = directory.path().join(IMAGE_CHECKPOINT_PATH);
        fs::create_dir_all(checkpoint_path.parent().unwrap()).unwrap();
        fs::write(
            &checkpoint_path,
            ImageFile::encode(cluster_id, &image).unwrap(),
        )
        .unwrap();
        assert_eq!(read_image_file(directory.path()).unwrap(), image);
        let file = directory.path().join("snapshot");
        fs::write(&file, serde_json::to_vec(&snapshot).unwrap()).unwrap();
        assert_eq!(read_image_file(&file).unwrap(), image);
        fs::write(&file, trimaran_api::body::to_msgpack(&snapshot).unwrap()).unwrap();
        assert_eq!(read_image_file(&file).unwrap(), image);
        for (content, cause) in [
            ("TRIMIMG1", "cut short"),
            ("{}", "missing field"),
            ("", "neither"),
        ] {
            fs::write(&file, content).unwrap();
            let failure = read_image_file(&file).unwrap_err();
            assert!(failure.message().contains(cause), "{failure:?}");
        }
        assert!(read_image_file(&directory.path().join("none")).is_err());
    }
}
