//! [`Log::open`] creates an empty log, or recovers an existing one from its recovery point.

mod assemble;
mod create;
mod error;
mod listing;
pub(crate) mod replay;
pub(crate) mod restore_producers;
mod synced_end;

use std::io;
use std::path::Path;
use std::sync::Arc;

use trimaran_types::Offset;

pub use error::OpenError;
pub(super) use error::{io_error_at, sync_dir, write_error_at};
pub(super) use listing::Listing;
pub(super) use synced_end::SyncedEnd;
pub(crate) use synced_end::partition_of;

use super::Log;
use super::recover::{Recovery, RecoveryReport};
use crate::dir::LogOpenParams;
use crate::dir::context::LogContext;
use crate::disk::atomic_file;
use crate::disk::change_error::ChangeError;
use crate::log::config::LogConfig;
use crate::log::open::restore_producers::ProducerFiles;
use crate::log::swap::finish_swap::finish_swap;
use crate::log::swap::gaps::mark_gaps;
use crate::log::sync::journalled::JournalHandle;
use crate::segment::epoch_file;
use crate::segment::epochs::EpochCache;
use crate::segment::names::{GAPS_ALLOWED, LEADER_EPOCH_CHECKPOINT};
use assemble::{LogParts, assemble};
use create::{check_topic, create_dir, start_empty};
use listing::list_and_clean_up;
use synced_end::{claim_flushed_end_slot, stored_flushed_end};

impl Log {
    /// Opens the log in `dir`, creating it if it is missing and was never synced. Everything in the
    /// opened log is durable.
    pub fn open(
        context: &LogContext,
        dir: &Path,
        config: LogConfig,
        params: LogOpenParams,
    ) -> Result<(Self, RecoveryReport), OpenError> {
        let flushed_end = stored_flushed_end(context, dir, &params);
        Self::open_synced_to(context, dir, config, params, flushed_end)
    }

    /// Opens the log like `open`, with a stored flushed end offset that the caller has looked up.
    pub(crate) fn open_synced_to(
        context: &LogContext,
        dir: &Path,
        config: LogConfig,
        params: LogOpenParams,
        flushed_end: Option<Offset>,
    ) -> Result<(Self, RecoveryReport), OpenError> {
        context.health.check()?;
        config.check()?;
        let mut config = config;
        let journal = attach_journal(context, dir)?;
        let synced = SyncedEnd::new(params.recovery_point, flushed_end);
        let listing = match context.disk.list(dir) {
            Ok(entries) => Some(entries),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) if error.kind() == io::ErrorKind::NotADirectory => {
                let path = dir.to_owned();
                return Err(OpenError::NoDirectory { path });
            }
            Err(error) => return Err(io_error_at(dir)(error)),
        };
        let mut listing = match listing {
            Some(entries) => {
                let entries = finish_swap(context, dir, entries)?;
                config.compacted |= entries.iter().any(|entry| entry.name == GAPS_ALLOWED);
                list_and_clean_up(context, dir, entries)?
            }
            None if synced.at_least > Offset::ZERO => {
                return Err(OpenError::Missing {
                    dir: dir.to_owned(),
                    recovery_point: synced.at_least,
                });
            }
            None => {
                create_dir(context, dir).map_err(write_error_at(context, dir))?;
                Listing::default()
            }
        };
        check_topic(context, dir, &params, &listing)?;
        let producer_files = ProducerFiles::take_from(&mut listing);
        if config.compacted {
            mark_gaps(context, dir).map_err(write_error_at(context, dir))?;
        }

        let first_segment = listing.segments.keys().next().copied();
        let (epochs, recovered) = if listing.segments.is_empty() {
            (None, start_empty(context, dir, &params, synced)?)
        } else {
            let epochs = load_epochs(context, dir)?;
            (
                epochs.clone(),
                Recovery::new(context, dir, &config, &params, synced, listing, epochs).run()?,
            )
        };
        let restored =
            producer_files.restore(context, dir, &params, config.compacted, &recovered)?;
        let flushed_end_slot = claim_flushed_end_slot(context, dir, &params, recovered.log_end)?;
        let lost_from = first_segment
            .and_then(|first| lost_from(&params, epochs.as_ref(), first, recovered.log_end));
        let parts = LogParts {
            epochs_on_disk: epochs.unwrap_or_default(),
            recovered,
            restored,
            flushed_end_slot,
            journal,
        };
        let (mut log, report) = assemble(context, dir, config, &params, parts);
        log.lost_from = lost_from;
        log.load_purged_end().map_err(io_error_at(dir))?;
        log.clamp_checkpoints()
            .map_err(write_error_at(context, dir))?;
        Ok((log, report))
    }

    /// Lowers stale checkpoints. A log start offset that is too high would delete records after the
    /// next restart, and a cleaner offset beyond the log end would mark future records as cleaned.
    fn clamp_checkpoints(&self) -> Result<(), ChangeError> {
        if let Some(partition) = &self.topic_partition {
            self.context()
                .cleaner_offsets
                .lower(partition, self.log_end)?;
            let log_starts = &self.context().log_starts;
            log_starts.lower(partition, self.log_start)?;
            if self.log_start > Offset::ZERO {
                self.record_log_start();
            }
        }
        Ok(())
    }
}

/// Returns the offset from which the log must have its records. A deletion stores the new start before it removes a
/// file, and a log that begins anew at a later offset stores it before its first append.
pub(super) fn expected_start(params: &LogOpenParams, epochs: Option<&EpochCache>) -> Offset {
    // A log without a stored start begins at 0, unless the checkpoint was lost. The epochs then tell.
    let first_epoch = || Some(epochs?.entries().first()?.start);
    params
        .log_start
        .or_else(first_epoch)
        .unwrap_or(Offset::ZERO)
}

/// Returns the offset from which segments are missing before the one at `first`.
fn lost_from(
    params: &LogOpenParams,
    epochs: Option<&EpochCache>,
    first: Offset,
    log_end: Offset,
) -> Option<Offset> {
    // A log that begins anew clears its epochs first, so a crash can leave it empty with its former start.
    let has_begun_anew =
        log_end == first && epochs.is_none_or(|epochs| epochs.entries().is_empty());
    Some(expected_start(params, epochs)).filter(|start| *start < first && !has_begun_anew)
}

/// Returns the directory's journal, if any, with the log's name. Purges the log's existing entries,
/// because replaying them could undo a truncation by recovery.
fn attach_journal(context: &LogContext, dir: &Path) -> Result<Option<JournalHandle>, OpenError> {
    let journal = context.journal.as_ref().filter(|it| it.covers(dir));
    let (Some(journal), Some(partition)) = (journal, partition_of(dir)) else {
        return Ok(None);
    };
    let name: Arc<str> = Arc::from(partition.to_string());
    journal.purge(std::slice::from_ref(&name))?;
    Ok(Some((Arc::clone(journal), name)))
}

/// Loads the epoch checkpoint. Returns `None` if it is missing or corrupt and must be rebuilt.
fn load_epochs(context: &LogContext, dir: &Path) -> Result<Option<EpochCache>, OpenError> {
    let path = dir.join(LEADER_EPOCH_CHECKPOINT);
    let text = atomic_file::read_text(context.disk.as_ref(), &path).map_err(io_error_at(&path))?;
    Ok(text.as_deref().and_then(epoch_file::parse))
}
