//! [`Source`]: where metadata is read from: the cluster as it is, as it was, or a file.

use std::convert::Infallible;
use std::fs;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use clap::Args;
use serde_json::Value;
use trimaran_api::controller::MetadataSnapshot;
use trimaran_api::{body, headers, paths, subtree};
use trimaran_metadata::{ImageFile, MetadataImage};

use crate::connection::Connection;
use crate::failure::{Failure, Result};

/// Where a broker keeps its image, below its first log directory.
const BROKERS_FILE: &str = "metadata/image-checkpoint";

/// Where metadata is read from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Source {
    /// The cluster, now.
    Now,
    /// The cluster, as it was after this index of its metadata log.
    Index(u64),
    /// A snapshot in a file, or a broker's directory, which has one.
    File(PathBuf),
}

/// Which metadata to read; the cluster's of now, when nothing is said.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct SourceArguments {
    /// As it was after this index of the metadata log.
    #[arg(long, value_name = "INDEX")]
    at: Option<u64>,
    /// Of a file instead of a cluster: one that `metadata save` wrote, or a broker's directory.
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
    /// The image that is read there.
    pub(crate) async fn image(&self, connection: &Connection) -> Result<MetadataImage> {
        let snapshot = match self {
            Self::File(path) => return in_file(path),
            Self::Now => snapshot(connection, None).await?,
            Self::Index(index) => snapshot(connection, Some(*index)).await?,
        };
        image_of(&snapshot)
    }

    /// The part of the tree at `path`.
    pub(crate) async fn tree(&self, connection: &Connection, path: &str) -> Result<Value> {
        let tried = match self {
            // The controllers walk there themselves, and send no more than is asked for.
            Self::Now => {
                let whole = format!("{}/{path}", paths::METADATA_TREE);
                connection.get(&whole, &[]).await
            }
            Self::Index(_) | Self::File(_) => {
                let image = self.image(connection).await?;
                subtree(tree_of(&image)?, path).map_err(Failure::failed)
            }
        };
        tried.map_err(|failure| {
            if path.trim_matches('/').is_empty() {
                failure
            } else {
                failure.try_next("trimaran metadata ls   (the names at the top, to find the way)")
            }
        })
    }
}

/// An image as the tree that people walk.
pub(super) fn tree_of(image: &MetadataImage) -> Result<Value> {
    serde_json::to_value(image)
        .map_err(|error| Failure::failed(format!("the metadata makes no tree: {error}")))
}

/// The cluster's metadata as records.
pub(super) async fn snapshot(connection: &Connection, at: Option<u64>) -> Result<MetadataSnapshot> {
    let query: Vec<_> = at.map(|at| ("at", at.to_string())).into_iter().collect();
    let wait = std::time::Duration::ZERO;
    let accept = Some(headers::MSGPACK);
    let read = connection.read(paths::METADATA_SNAPSHOT, &query, wait, accept);
    read.await.map_err(|error| Failure::from_read_error(&error))
}

pub(super) fn image_of(snapshot: &MetadataSnapshot) -> Result<MetadataImage> {
    snapshot
        .snapshot
        .image()
        .map_err(|error| Failure::failed(format!("the snapshot makes no sense: {error}")))
}

fn in_file(path: &Path) -> Result<MetadataImage> {
    let path = if path.is_dir() {
        path.join(BROKERS_FILE)
    } else {
        path.to_owned()
    };
    let shown = path.display();
    let bytes = fs::read(&path)
        .map_err(|error| Failure::failed(format!("cannot read {shown}: {error}")))?;
    let refused = |cause: String| Failure::failed(format!("{shown} holds no metadata: {cause}"));
    if ImageFile::has_magic(&bytes) {
        let file = ImageFile::open(&bytes).map_err(|cause| refused(cause.to_owned()))?;
        return file.image().map_err(|error| refused(chain(&error)));
    }
    let snapshot: MetadataSnapshot = if bytes.trim_ascii_start().starts_with(b"{") {
        serde_json::from_slice(&bytes).map_err(|error| refused(error.to_string()))?
    } else {
        body::from_msgpack(&bytes)
            .map_err(|_| refused("it is neither a snapshot nor a broker's image".to_owned()))?
    };
    image_of(&snapshot)
}

/// An error with its causes.
fn chain(error: &dyn std::error::Error) -> String {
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
    fn a_word_is_an_index_now_or_a_file() {
        let read = |text: &str| text.parse::<Source>().unwrap();
        assert_eq!(read("17"), Source::Index(17));
        assert_eq!(read("now"), Source::Now);
        assert_eq!(read("a.json"), Source::File(PathBuf::from("a.json")));
    }

    #[test]
    fn every_kind_of_file_is_read_and_others_say_what_is_wrong() {
        let folder = tempfile::tempdir().unwrap();
        let image = MetadataImage::default().advance(7, 2);
        let cluster_id = ClusterId::from_uuid(uuid::Uuid::from_u128(3));
        let snapshot = MetadataSnapshot {
            cluster_id,
            snapshot: trimaran_metadata::Snapshot::from_image(&image),
        };
        let kept = folder.path().join(BROKERS_FILE);
        fs::create_dir_all(kept.parent().unwrap()).unwrap();
        fs::write(&kept, ImageFile::encode(cluster_id, &image).unwrap()).unwrap();
        assert_eq!(in_file(folder.path()).unwrap(), image);
        let file = folder.path().join("snapshot");
        fs::write(&file, serde_json::to_vec(&snapshot).unwrap()).unwrap();
        assert_eq!(in_file(&file).unwrap(), image);
        fs::write(&file, body::to_msgpack(&snapshot).unwrap()).unwrap();
        assert_eq!(in_file(&file).unwrap(), image);
        for (content, cause) in [
            ("TRIMIMG1", "cut short"),
            ("{}", "missing field"),
            ("", "neither"),
        ] {
            fs::write(&file, content).unwrap();
            let failure = in_file(&file).unwrap_err();
            assert!(failure.message().contains(cause), "{failure:?}");
        }
        assert!(in_file(&folder.path().join("none")).is_err());
    }
}
