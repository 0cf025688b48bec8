//! Builds a [`Log`] from the state recovered from its directory.

use std::path::Path;
use std::sync::{Arc, Weak};

use trimaran_types::Offset;

use super::synced_end::partition_of;
use crate::dir::context::LogContext;
use crate::dir::tail_budget::HasTail;
use crate::dir::{FlushedEndSlot, LogOpenParams};
use crate::log::config::LogConfig;
use crate::log::open::restore_producers::RestoredProducers;
use crate::log::recover::{RecoveredState, RecoveryReport};
use crate::log::shared::{ReadState, SegmentView, Shared};
use crate::log::sync::flush::FlushState;
use crate::log::sync::journalled::{JournalHandle, UnsyncedAppends};
use crate::log::tail::TailCache;
use crate::log::write::flush_sizes::FlushSizes;
use crate::log::{ActiveSegment, Log};
use crate::segment::epochs::EpochCache;

/// The state recovered from a log's directory.
pub(super) struct LogParts {
    pub(super) epochs_on_disk: EpochCache,
    pub(super) recovered: RecoveredState,
    pub(super) restored: RestoredProducers,
    pub(super) flushed_end_slot: Option<Arc<FlushedEndSlot>>,
    pub(super) journal: Option<JournalHandle>,
}

pub(super) fn assemble(
    context: &LogContext,
    dir: &Path,
    config: LogConfig,
    params: &LogOpenParams,
    parts: LogParts,
) -> (Log, RecoveryReport) {
    let LogParts {
        epochs_on_disk,
        recovered,
        restored,
        flushed_end_slot,
        journal,
    } = parts;
    let segments = views(context, &recovered);
    let first = segments[0].base;
    let last = segments[segments.len() - 1];
    let log_end = recovered.log_end;
    let log_start = params.log_start.unwrap_or(first).clamp(first, log_end);
    let mut epochs = recovered.epochs;
    epochs.advance_start(log_start);
    let state = ReadState {
        generation: 0,
        truncations: 0,
        log_start,
        log_end,
        epochs: epochs.clone(),
        segments,
        offsets: recovered.offsets,
        times: recovered.times,
        aborted: restored.aborted,
        sealed_txn_checksums: restored.sealed_txn_checksums,
        tail: TailCache::default(),
    };
    let shared = Arc::new(Shared::new(
        context.clone(),
        dir.to_owned(),
        config.compacted,
        state,
    ));
    let log: Weak<dyn HasTail> = Arc::<Shared>::downgrade(&shared);
    context.tails.register(log);
    let log = Log {
        shared,
        topic_partition: partition_of(dir),
        config,
        epochs,
        epochs_on_disk: Some(epochs_on_disk.entries().to_vec()),
        txn_checksums_on_disk: restored.sums_on_disk,
        has_appended_marker: false,
        active: ActiveSegment::new(last, recovered.indexer, context),
        log_start,
        lost_from: None,
        log_end,
        flush: FlushState::new(
            log_end,
            params.recovery_point,
            flushed_end_slot,
            &context.unsynced,
        ),
        flush_sizes: FlushSizes::default(),
        unsynced: journal.map(|handle| UnsyncedAppends::new(handle, log_end)),
        oldest_age: None,
        producers: restored.states,
        snapshots: restored.snapshots,
    };
    (log, recovered.report)
}

fn views(context: &LogContext, recovered: &RecoveredState) -> Vec<SegmentView> {
    let view = |&(base, bytes): &(Offset, u64)| SegmentView {
        id: context.files.next_id(),
        base,
        bytes,
    };
    recovered.segments.iter().map(view).collect()
}
