//! Verifies that a data directory belongs to this node, or formats it on first use.

use std::io;
use std::path::Path;

use super::{LogDirError, MetaProperties, io_error_at};
use crate::disk::Disk;

/// Verifies the directory's `meta.properties` against `fresh`, or writes `fresh` if the directory
/// is unused.
pub(super) fn verify_or_format(
    disk: &dyn Disk,
    data_dir: &Path,
    logs_dir: &Path,
    fresh: MetaProperties,
) -> Result<MetaProperties, LogDirError> {
    let data_dir_owned = || data_dir.to_owned();
    match MetaProperties::read(disk, data_dir)? {
        Some(stored) if stored.cluster_id != fresh.cluster_id => Err(LogDirError::OtherCluster {
            data_dir: data_dir_owned(),
            found: stored.cluster_id,
            expected: fresh.cluster_id,
        }),
        Some(stored) if stored.node_id != fresh.node_id => Err(LogDirError::OtherNode {
            data_dir: data_dir_owned(),
            found: stored.node_id,
            expected: fresh.node_id,
        }),
        Some(stored) => Ok(stored),
        None => {
            if disk
                .list(logs_dir)
                .map_err(io_error_at(logs_dir))?
                .iter()
                .any(|entry| entry.is_dir)
            {
                return Err(LogDirError::MissingMetaProperties {
                    data_dir: data_dir_owned(),
                });
            }
            sync_ancestors(disk, data_dir)?;
            fresh.write(disk, data_dir)?;
            Ok(fresh)
        }
    }
}

/// Syncs all ancestors of the directory, because they may have just been created. Stops at an
/// ancestor that is not readable, since this process cannot have created it.
fn sync_ancestors(disk: &dyn Disk, data_dir: &Path) -> Result<(), LogDirError> {
    for ancestor in data_dir.ancestors().skip(1) {
        let ancestor = if ancestor.as_os_str().is_empty() {
            Path::new(".")
        } else {
            ancestor
        };
        match disk.sync_dir(ancestor) {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => break,
            synced => synced.map_err(io_error_at(ancestor))?,
        }
    }
    Ok(())
}
