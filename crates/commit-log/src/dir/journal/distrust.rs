//! Handles `flush-journal-distrust`, in which an earlier release listed the logs that may have lost
//! synced records to a corrupt journal. These logs are retired, so they count as lost and are
//! replicated again from their leaders. If the file itself is corrupt, every log is retired.

use std::collections::BTreeSet;
use std::path::Path;

use super::scan::retry_unreadable;
use crate::dir::parse_partition_dir;
use crate::dir::partitions::{RetireReason, retired_path};
use crate::disk::change_error::{ChangeError, sync_entries};
use crate::disk::{Disk, atomic_file, checksum_line, is_unreadable};

const FILE: &str = "flush-journal-distrust";

/// Retires the logs listed in the file, if it exists, and then removes the file.
///
/// # Errors
/// Returns the I/O error. The call may be retried unless a sync failed.
pub(in crate::dir) fn retire_distrusted_logs(
    disk: &dyn Disk,
    logs_dir: &Path,
) -> Result<(), ChangeError> {
    let path = logs_dir.join(FILE);
    let text = match retry_unreadable(|| atomic_file::read_text(disk, &path)) {
        Ok(None) => return Ok(()),
        Ok(Some(text)) => text,
        Err(error) if is_unreadable(&error) => String::new(),
        Err(error) => return Err(error.into()),
    };
    let listed: Option<BTreeSet<&str>> =
        checksum_line::verify_and_strip(&text).map(|names| names.lines().skip(2).collect());
    let dir_handle = disk.open_dir(logs_dir)?;
    for entry in disk.list(logs_dir)? {
        let is_listed = listed.as_ref().is_none_or(|it| it.contains(&*entry.name));
        if let Some(partition) = parse_partition_dir(&entry.name).filter(|_| is_listed) {
            let target = retired_path(disk, logs_dir, &partition, RetireReason::Distrusted)?;
            tracing::warn!(
                log = entry.name,
                kept_as = %target.display(),
                "a log may have lost synced records and will be replicated again from its leader"
            );
            disk.rename(&logs_dir.join(&entry.name), &target)?;
        }
    }
    sync_entries(dir_handle.as_ref())?;
    disk.remove_file(&path)?;
    sync_entries(dir_handle.as_ref())
}
