//! Verifies that a data directory belongs to this node, or formats it on first use.

use std::io;
use std::path::Path;

use trimaran_types::BrokerId;

use super::{LOGS, LogDir, LogDirError, MetaProperties, io_error_at};
use crate::disk::{Disk, ignore_not_found};

impl LogDir {
    /// Checks that `data_dir` is missing, unused or belongs to `node_id`. Unlike [`Self::open`], it
    /// neither locks nor writes anything.
    ///
    /// # Errors
    /// Fails if the directory belongs to another node, or if its owner cannot be determined.
    pub fn check_owner(
        disk: &dyn Disk,
        data_dir: &Path,
        node_id: BrokerId,
    ) -> Result<(), LogDirError> {
        match MetaProperties::read(disk, data_dir)? {
            Some(stored) => check_node(data_dir, stored, node_id),
            None => check_unused(disk, data_dir, &data_dir.join(LOGS)),
        }
    }
}

/// Verifies the directory's `meta.properties` against `fresh`, or writes `fresh` if the directory
/// is unused.
pub(super) fn verify_or_format(
    disk: &dyn Disk,
    data_dir: &Path,
    logs_dir: &Path,
    fresh: MetaProperties,
) -> Result<MetaProperties, LogDirError> {
    match MetaProperties::read(disk, data_dir)? {
        Some(stored) if stored.cluster_id != fresh.cluster_id => Err(LogDirError::OtherCluster {
            data_dir: data_dir.to_owned(),
            found: stored.cluster_id,
            expected: fresh.cluster_id,
        }),
        Some(stored) => check_node(data_dir, stored, fresh.node_id).map(|()| stored),
        None => {
            check_unused(disk, data_dir, logs_dir)?;
            sync_ancestors(disk, data_dir)?;
            fresh.write(disk, data_dir)?;
            Ok(fresh)
        }
    }
}

fn check_node(
    data_dir: &Path,
    stored: MetaProperties,
    node_id: BrokerId,
) -> Result<(), LogDirError> {
    if stored.node_id != node_id {
        return Err(LogDirError::OtherNode {
            data_dir: data_dir.to_owned(),
            found: stored.node_id,
            expected: node_id,
        });
    }
    Ok(())
}

/// Fails if a directory without `meta.properties` holds logs.
fn check_unused(disk: &dyn Disk, data_dir: &Path, logs_dir: &Path) -> Result<(), LogDirError> {
    let entries = ignore_not_found(disk.list(logs_dir)).map_err(io_error_at(logs_dir))?;
    if entries.iter().flatten().any(|entry| entry.is_dir) {
        return Err(LogDirError::MissingMetaProperties {
            data_dir: data_dir.to_owned(),
        });
    }
    Ok(())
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
