//! Restores a log's producer state when it is opened, from the latest valid snapshot and the
//! batches after it. Also rebuilds any transaction index that does not match `txnindex-checksums`.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use trimaran_types::Offset;

use crate::dir::LogOpenParams;
use crate::dir::context::LogContext;
use crate::disk::change_error::{ChangeError, sync_data, sync_entries};
use crate::disk::{OpenMode, atomic_file, ignore_not_found};
use crate::log::open::replay::ProducerReplay;
use crate::log::open::{Listing, OpenError, io_error_at, sync_dir, write_error_at};
use crate::log::recover::RecoveredState;
use crate::segment::aborted::{
    AbortedTransaction, TxnIndexChecksum, TxnIndexChecksums, TxnIndexTail, parse_sums,
};
use crate::segment::names::{SegmentFile, TXN_INDEX_CHECKSUMS};
use crate::segment::producers::{ProducerStates, SnapshotFiles};

pub(crate) struct RestoredProducers {
    pub states: ProducerStates,
    pub snapshots: SnapshotFiles,
    /// The active segment's transaction index.
    pub aborted: TxnIndexTail,
    /// The checksums of the sealed segments' transaction indexes.
    pub sealed_txn_checksums: TxnIndexChecksums,
    /// The content of `txnindex-checksums`; `None` if the file is corrupt.
    pub sums_on_disk: Option<TxnIndexChecksums>,
}

/// The snapshot and transaction index files from a directory listing.
#[derive(Debug, Default)]
pub(crate) struct ProducerFiles {
    snapshots: BTreeSet<Offset>,
    /// The size in bytes of each aborted transaction index.
    aborted: BTreeMap<Offset, u64>,
    /// The segments that have records but no offset index.
    unindexed: BTreeSet<Offset>,
}

impl ProducerFiles {
    pub(crate) fn take_from(listing: &mut Listing) -> Self {
        let segments = listing.segments.iter();
        let unindexed = segments
            .filter(|(base, bytes)| **bytes > 0 && !listing.offset_indexes.contains_key(base));
        Self {
            unindexed: unindexed.map(|(base, _)| *base).collect(),
            snapshots: std::mem::take(&mut listing.snapshots),
            aborted: std::mem::take(&mut listing.aborted),
        }
    }

    /// Restores the producer state of a recovered log.
    pub(crate) fn restore(
        self,
        context: &LogContext,
        dir: &Path,
        params: &LogOpenParams,
        gaps_allowed: bool,
        recovered: &RecoveredState,
    ) -> Result<RestoredProducers, OpenError> {
        let clean = params.clean_shutdown;
        let log_start = params.log_start.unwrap_or(Offset::ZERO);
        let mut restorer = ProducerRestorer {
            context,
            dir,
            recovered,
            bases: recovered.segments.iter().map(|(base, _)| *base).collect(),
            aborted: self.aborted,
            sums: None,
            rebuild_from: (!clean).then_some(recovered.scanned_from),
            log_start: log_start.min(recovered.log_end),
            gaps_allowed,
        };
        restorer.remove_orphans()?;
        restorer.load_sums(&self.unindexed)?;
        restorer.check_indexes()?;
        let (states, snapshots, replayed) = restorer.replay(self.snapshots)?;
        let (aborted, sealed_txn_checksums) = restorer.write_aborted(replayed)?;
        Ok(RestoredProducers {
            states,
            snapshots,
            aborted,
            sealed_txn_checksums,
            sums_on_disk: restorer.sums,
        })
    }
}

type AbortedBySegment = BTreeMap<Offset, Vec<AbortedTransaction>>;

struct ProducerRestorer<'a> {
    context: &'a LogContext,
    dir: &'a Path,
    recovered: &'a RecoveredState,
    bases: BTreeSet<Offset>,
    aborted: BTreeMap<Offset, u64>,
    /// The stored index checksums, or `None` if they are unavailable.
    sums: Option<TxnIndexChecksums>,
    /// Entries whose markers are at or after this offset are rebuilt.
    rebuild_from: Option<Offset>,
    /// Data below this offset was deleted, but may partly remain on disk.
    log_start: Offset,
    gaps_allowed: bool,
}

impl ProducerRestorer<'_> {
    /// Removes the indexes of segments that recovery has removed.
    fn remove_orphans(&mut self) -> Result<(), OpenError> {
        for base in self
            .aborted
            .keys()
            .filter(|base| !self.bases.contains(base))
        {
            let path = SegmentFile::TxnIndex.path(self.dir, *base);
            let removed = self.context.disk.remove_file(&path);
            removed.map_err(write_error_at(self.context, &path))?;
        }
        self.aborted.retain(|base, _| self.bases.contains(base));
        Ok(())
    }

    /// Loads the stored checksums. Indexes without a checksum file were written by other software.
    ///
    /// A log without either has no aborted transactions, unless those files were removed together
    /// with the other indexes. The entries are therefore rebuilt from the first `unindexed` segment.
    fn load_sums(&mut self, unindexed: &BTreeSet<Offset>) -> Result<(), OpenError> {
        let path = self.dir.join(TXN_INDEX_CHECKSUMS);
        let has_none = self.aborted.values().all(|bytes| *bytes == 0);
        let text = atomic_file::read_text(self.context.disk.as_ref(), &path)
            .map_err(io_error_at(&path))?;
        if text.is_none() {
            let first = unindexed.range(self.first_live_segment()..).next().copied();
            self.rebuild_from = self.rebuild_from.into_iter().chain(first).min();
        }
        self.sums = match text {
            Some(text) => parse_sums(&text),
            None => has_none.then(TxnIndexChecksums::new),
        };
        Ok(())
    }

    /// Returns the base offset of the segment that contains the log start offset.
    fn first_live_segment(&self) -> Offset {
        let start_segment = self.bases.range(..=self.log_start).next_back();
        start_segment.map_or(self.recovered.segments[0].0, |base| *base)
    }

    /// Schedules a rebuild from the first segment whose index does not match its stored checksum.
    fn check_indexes(&mut self) -> Result<(), OpenError> {
        let first = self.first_live_segment();
        let end = self.rebuild_from.unwrap_or(Offset(i64::MAX));
        if self.sums.is_none() {
            self.rebuild_from = Some(first.min(end));
            return Ok(());
        }
        let live_bases: Vec<Offset> = self.bases.range(first..).copied().collect();
        for base in live_bases.into_iter().take_while(|base| *base < end) {
            if self.verified_entries(base)?.is_none() {
                // A truncation just before a crash leaves a shorter file than the checksum covers,
                // which is not corruption.
                if !self.needs_rebuild(base) {
                    let path = SegmentFile::TxnIndex.path(self.dir, base);
                    tracing::warn!(
                        file = %path.display(),
                        "an aborted transaction index is damaged and will be rebuilt from the \
                         records: check the disk"
                    );
                }
                self.rebuild_from = Some(base);
                break;
            }
        }
        Ok(())
    }

    fn sum_of(&self, base: Offset) -> TxnIndexChecksum {
        let sum = self.sums.as_ref().and_then(|sums| sums.get(&base));
        sum.copied().unwrap_or_default()
    }

    /// Returns whether part of the segment will be replayed.
    fn needs_rebuild(&self, base: Offset) -> bool {
        let next = self.bases.range(base.next()..).next();
        self.rebuild_from
            .is_some_and(|from| next.is_none_or(|next| from < *next))
    }

    /// Returns the index entries that the stored checksum covers, or `None` on a mismatch. A
    /// segment that will be replayed may have additional entries.
    fn verified_entries(&self, base: Offset) -> Result<Option<Vec<AbortedTransaction>>, OpenError> {
        let sum = self.sum_of(base);
        let in_file = self.aborted.get(&base).copied().unwrap_or(0);
        if sum.bytes() != Some(in_file) && !self.needs_rebuild(base) {
            return Ok(None);
        }
        if sum.entries == 0 {
            return Ok(Some(Vec::new()));
        }
        let path = SegmentFile::TxnIndex.path(self.dir, base);
        let file = ignore_not_found(self.context.disk.open(&path, OpenMode::Existing))
            .map_err(io_error_at(&path))?;
        file.map_or(Ok(None), |file| sum.read_from(file.as_ref()))
            .map_err(io_error_at(&path))
    }

    fn replay(
        &self,
        ends: BTreeSet<Offset>,
    ) -> Result<(ProducerStates, SnapshotFiles, AbortedBySegment), OpenError> {
        let disk = self.context.disk.as_ref();
        let recovered = self.recovered;
        let log_end = recovered.log_end;
        let up_to = self.rebuild_from.map_or(log_end, |from| from.min(log_end));
        let mut snapshots = SnapshotFiles::new(ends);
        if snapshots.latest().is_some_and(|latest| latest > up_to) {
            // Remove these snapshots durably, or one could reappear and be trusted once the log
            // grows past it. Open the directory first, because a retry would not see the removed
            // files and would skip the sync.
            let dir_handle = self
                .context
                .open_dir(self.dir)
                .map_err(io_error_at(self.dir))?;
            let removed = snapshots.remove_beyond(disk, self.dir, up_to);
            removed.map_err(write_error_at(self.context, self.dir))?;
            sync_entries(dir_handle.as_ref()).map_err(write_error_at(self.context, self.dir))?;
        }
        let first = self.first_live_segment();
        let loaded = snapshots
            .load(disk, self.dir, up_to)
            .map_err(io_error_at(self.dir))?;
        // A snapshot from before the first segment is stale, because it misses the writes in
        // deleted segments.
        let loaded = loaded.filter(|(_, end)| *end >= first);
        let (mut states, from) = loaded.unwrap_or_else(|| (ProducerStates::default(), first));
        // Recovery has already scanned all headers from `scanned_from` on, so that range is replayed
        // only if one of its batches has a producer id.
        let end = if recovered.has_producers {
            log_end
        } else {
            recovered.scanned_from
        };
        let mut replayed = AbortedBySegment::new();
        let mut on_aborted = |base: Offset, entry: AbortedTransaction| {
            if self
                .rebuild_from
                .is_some_and(|rebuild_offset| entry.last >= rebuild_offset)
            {
                replayed.entry(base).or_default().push(entry);
            }
        };
        let replay = ProducerReplay {
            disk,
            dir: self.dir,
            segments: &recovered.segments,
            first_batch: None,
            verified_from: recovered.scanned_from,
            gaps_allowed: self.gaps_allowed,
        };
        replay.run(from, end, &mut states, &mut on_aborted)?;
        self.write_snapshot(&mut snapshots, &states, log_end)?;
        Ok((states, snapshots, replayed))
    }

    /// Writes a snapshot so that the next start does not repeat the replay.
    fn write_snapshot(
        &self,
        snapshots: &mut SnapshotFiles,
        states: &ProducerStates,
        log_end: Offset,
    ) -> Result<(), OpenError> {
        let disk = self.context.disk.as_ref();
        let first = self.recovered.segments[0].0;
        if snapshots.latest().unwrap_or(first) < log_end
            && let Err(error) = snapshots.write(disk, self.dir, states, log_end)
        {
            let error = ChangeError::from(error);
            let health = &self.context.health;
            health.record_error("write a snapshot in", self.dir, &error)?;
            tracing::warn!(
                dir = %self.dir.display(),
                %error,
                "cannot write a producer snapshot; the next start reads more of the log"
            );
        }
        let strays = snapshots.remove_strays(disk, self.dir, &self.bases);
        strays.map_err(write_error_at(self.context, self.dir))
    }

    /// Updates the index files with the replayed transactions.
    fn write_aborted(
        &self,
        mut replayed: AbortedBySegment,
    ) -> Result<(TxnIndexTail, TxnIndexChecksums), OpenError> {
        let last = self.recovered.segments[self.recovered.segments.len() - 1].0;
        // Rebuild the segment that contains the rebuild offset, and all later ones.
        let first_rebuilt = self
            .rebuild_from
            .and_then(|from| self.bases.range(..=from).next_back().copied());
        let mut tail = TxnIndexTail::default();
        let mut others = TxnIndexChecksums::new();
        for &base in self.bases.range(self.first_live_segment()..) {
            let entries = match self.rebuild_from {
                Some(rebuild_offset)
                    if first_rebuilt.is_none_or(|first_rebuilt| base >= first_rebuilt) =>
                {
                    let replayed = replayed.remove(&base).unwrap_or_default();
                    self.rebuild_index(base, rebuild_offset, replayed, base != last)?
                }
                _ => TxnIndexTail {
                    written: self.sum_of(base),
                    pending: Vec::new(),
                },
            };
            if base == last {
                tail = entries;
            } else if entries.written.entries > 0 {
                others.insert(base, entries.written);
            }
        }
        Ok((tail, others))
    }

    /// Rebuilds one index from its entries below `rebuild_offset` and the replayed ones.
    fn rebuild_index(
        &self,
        base: Offset,
        rebuild_offset: Offset,
        replayed: Vec<AbortedTransaction>,
        complete: bool,
    ) -> Result<TxnIndexTail, OpenError> {
        let mut retained = match base < rebuild_offset {
            true => self.verified_entries(base)?.unwrap_or_default(),
            false => Vec::new(),
        };
        retained.retain(|entry| entry.last < rebuild_offset);
        let mut entries = TxnIndexTail {
            written: TxnIndexChecksum::from_entries(&retained),
            pending: replayed,
        };
        self.write_file(base, &mut entries, complete)?;
        Ok(entries)
    }

    fn write_file(
        &self,
        base: Offset,
        entries: &mut TxnIndexTail,
        complete: bool,
    ) -> Result<(), OpenError> {
        let path = SegmentFile::TxnIndex.path(self.dir, base);
        // This cannot overflow, because the entries were read from a file.
        let retained_bytes = entries.written.bytes().unwrap_or(0);
        let adds = complete && !entries.pending.is_empty();
        if !self.aborted.contains_key(&base) && !adds {
            return Ok(());
        }
        let disk = self.context.disk.as_ref();
        let write = || -> io::Result<_> {
            let file = disk.open(&path, OpenMode::OrCreate)?;
            if file.bytes()? != retained_bytes {
                file.truncate(retained_bytes)?;
            }
            if adds {
                file.write_all_at(retained_bytes, &entries.encode_pending())?;
            }
            Ok(file)
        };
        let file = write().map_err(write_error_at(self.context, &path))?;
        if adds {
            sync_data(file.as_ref())
                .and_then(|()| sync_dir(self.context, self.dir))
                .map_err(write_error_at(self.context, &path))?;
            entries.mark_written();
        }
        Ok(())
    }
}
