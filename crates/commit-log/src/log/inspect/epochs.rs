//! Checks the leader epoch checkpoint against the batches.

use std::path::Path;

use trimaran_types::Offset;

use super::dry_run::RecoveryOutcome;
use super::reporter::{InspectStop, Reporter};
use super::segment::ScanProgress;
use super::{Checkpointed, Finding, InspectEvent, Problem, Severity};
use crate::disk::{Disk, atomic_file};
use crate::segment::epoch_file;
use crate::segment::epochs::EpochStart;
use crate::segment::names::LEADER_EPOCH_CHECKPOINT;

/// Compares the epoch checkpoint with the epochs of the batches. It may list epochs without
/// records, and may omit epochs below the log start offset and the latest ones, because it is
/// written only at checkpoints. Any other mismatch is damage unless the next start repairs it,
/// because readers reject a batch whose epoch differs from the epoch cache.
pub(super) fn inspect(
    disk: &dyn Disk,
    dir: &Path,
    scanned: &ScanProgress,
    checkpointed: &Checkpointed,
    start: &RecoveryOutcome,
    reporter: &mut Reporter<'_, '_>,
) -> Result<(), InspectStop> {
    let file = dir.join(LEADER_EPOCH_CHECKPOINT);
    let Some(text) = atomic_file::read_text(disk, &file)? else {
        return Ok(());
    };
    let Some(cache) = epoch_file::parse(&text) else {
        return reporter.report(Finding::new(&file, Severity::Rebuilt, Problem::Unreadable));
    };
    reporter.emit(&InspectEvent::Epochs(cache.entries()))?;
    let started = scanned
        .epochs
        .partition_point(|epoch| Some(epoch.start) <= checkpointed.log_start);
    // If all records are deleted, none of their epochs need to be listed.
    let is_empty = checkpointed.log_start.is_some() && scanned.end <= checkpointed.log_start;
    let live_epochs = &scanned.epochs[started.saturating_sub(usize::from(!is_empty))..];
    let Some(start_offset) = first_mismatch(live_epochs, cache.entries(), checkpointed.log_start)
    else {
        return Ok(());
    };
    let is_damage = match start {
        RecoveryOutcome::Opened(opened) => {
            let retained = live_epochs.partition_point(|epoch| epoch.start < opened.log_end);
            first_mismatch(
                &live_epochs[..retained],
                &opened.epochs,
                checkpointed.log_start,
            )
            .is_some()
        }
        // Recovery trusts the file below the recovery point.
        _ => Some(start_offset) < checkpointed.recovery_point,
    };
    let severity = if is_damage {
        Severity::Damage
    } else {
        Severity::Rebuilt
    };
    let problem = Problem::EpochsDiffer {
        start: start_offset,
    };
    reporter.report(Finding {
        offset: Some(start_offset),
        ..Finding::new(&file, severity, problem)
    })
}

/// Returns the start offset of the first scanned epoch that does not match `list`.
fn first_mismatch(
    scanned: &[EpochStart],
    list: &[EpochStart],
    log_start: Option<Offset>,
) -> Option<Offset> {
    let last_listed = list.last().map(|entry| entry.epoch);
    let differs = scanned.iter().enumerate().find(|(number, scanned)| {
        match list.iter().find(|listed| listed.epoch == scanned.epoch) {
            // The log start offset may be past the epoch's start, and crash recovery rebuilds the
            // epoch only from the segment that contains the log start offset.
            Some(listed) if *number == 0 => Some(listed.start) > log_start.max(Some(scanned.start)),
            Some(listed) => listed.start != scanned.start,
            None => Some(scanned.epoch) < last_listed,
        }
    });
    differs.map(|(_, epoch)| epoch.start)
}
