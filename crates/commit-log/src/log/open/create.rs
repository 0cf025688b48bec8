//! Creates a new log: its directory, its `partition.metadata` and its first segment.

use std::path::Path;

use trimaran_types::Offset;

use super::error::{OpenError, io_error_at, sync_dir, write_error_at};
use super::{Listing, SyncedEnd};
use crate::dir::LogOpenParams;
use crate::dir::context::LogContext;
use crate::disk::change_error::ChangeError;
use crate::disk::{OpenMode, atomic_file};
use crate::log::recover::{RecoveredState, RecoveryReport};
use crate::segment::damage::Damage;
use crate::segment::epochs::EpochCache;
use crate::segment::index::{IndexTail, Indexer};
use crate::segment::names::{PARTITION_METADATA, SegmentFile};
use crate::segment::partition_metadata;

pub(super) fn create_dir(context: &LogContext, dir: &Path) -> Result<(), ChangeError> {
    context.disk.create_dir(dir)?;
    dir.parent()
        .map_or(Ok(()), |parent| sync_dir(context, parent))
}

/// Checks that the directory belongs to the topic, or writes the topic id for a new log.
pub(super) fn check_topic(
    context: &LogContext,
    dir: &Path,
    params: &LogOpenParams,
    listing: &Listing,
) -> Result<(), OpenError> {
    let path = dir.join(PARTITION_METADATA);
    let text = atomic_file::read_text(context.disk.as_ref(), &path).map_err(io_error_at(&path))?;
    // A corrupt file is treated as missing.
    match text.as_deref().and_then(partition_metadata::parse) {
        Some(stored) if stored == params.topic_id => Ok(()),
        Some(stored) => {
            let expected = params.topic_id;
            Err(OpenError::OtherTopic {
                dir: dir.to_owned(),
                found: stored,
                expected,
            })
        }
        // The file is written before the first segment, so it must exist if there are segments.
        _ if !listing.segments.is_empty() => Err(OpenError::TopicIdMissing {
            dir: dir.to_owned(),
        }),
        _ => {
            let content = partition_metadata::format(params.topic_id);
            atomic_file::replace(context.disk.as_ref(), &path, content.as_bytes())
                .map_err(write_error_at(context, &path))
        }
    }
}

/// Creates the first segment of an empty log.
pub(super) fn start_empty(
    context: &LogContext,
    dir: &Path,
    params: &LogOpenParams,
    synced: SyncedEnd,
) -> Result<RecoveredState, OpenError> {
    let base = params.log_start.unwrap_or(Offset::ZERO);
    if synced.at_least > base {
        return Err(OpenError::Corrupt {
            file: dir.to_owned(),
            position: 0,
            offset: base,
            cause: Damage::EndsTooEarly {
                end: base,
                synced_end: synced.at_least,
            },
        });
    }
    let path = SegmentFile::Log.path(dir, base);
    context
        .open(&path, OpenMode::OrCreate)
        .map_err(ChangeError::from)
        .and_then(|_| sync_dir(context, dir))
        .map_err(write_error_at(context, dir))?;
    Ok(RecoveredState {
        segments: vec![(base, 0)],
        epochs: EpochCache::default(),
        offsets: IndexTail::default(),
        times: IndexTail::default(),
        indexer: Indexer::new(base, None),
        log_end: base,
        scanned_from: base,
        has_producers: false,
        report: RecoveryReport::default(),
    })
}
