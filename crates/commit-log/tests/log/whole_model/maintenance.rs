//! The operations that permanently remove records: record deletion, retention and compaction.

use bytes::Bytes;
use trimaran_commit_log::{CleanError, CleanerSettings, CompactionSettings, LogConfig};
use trimaran_records::split;
use trimaran_types::Offset;

use super::cleaning::CleanerOracle;
use super::model::{Batch, Model};
use super::operation::{DELETE_RETENTION_MS, PassSpec};
use super::replica::{Replica, partition};
use crate::clean_rig;

/// A segment's properties, read from its file.
struct Segment {
    end: i64,
    bytes: u64,
    largest_timestamp: i64,
    /// The earliest and latest possible time of the last write.
    written_at: (i64, i64),
}

impl Replica {
    pub(super) fn trim(&mut self, to: &proptest::sample::Index) {
        let model = &self.model;
        let to = Model::pick_offset(to, model.log_start, model.committed);
        self.log.advance_log_start(Offset(to));
        self.model.raise_start(to);
    }

    /// Returns each segment's base offset, contents and modification time, oldest first.
    pub(super) fn segment_files(&self) -> Vec<(i64, Vec<u8>, i64)> {
        let dir = self.dir.partition_dir(&partition());
        let files = self.disk.files(&dir, ".log").into_iter();
        files
            .map(|(name, bytes, at)| (name.trim_end_matches(".log").parse().unwrap(), bytes, at.0))
            .collect()
    }

    fn segments(&self) -> Vec<Segment> {
        let files = self.segment_files();
        let finished = &files[..files.len() - 1];
        let finished_bytes: u64 = finished.iter().map(|file| file.1.len() as u64).sum();
        let active_bytes = self.log.bytes() - finished_bytes;
        let mut segments = Vec::new();
        for (at, (base, content, written_at)) in files.iter().enumerate() {
            let next = files.get(at + 1).map(|next| next.0);
            let end = next.unwrap_or(self.model.log_end);
            let bytes = next.map_or(active_bytes, |_| content.len() as u64);
            let data = &content[..usize::try_from(bytes).unwrap()];
            let batches = split(Bytes::copy_from_slice(data)).map(Result::unwrap);
            let times = batches.map(|batch| batch.header().max_timestamp.0);
            let is_in_segment = |batch: &&Batch| (*base..end).contains(&batch.base);
            let last = self.model.batches.iter().rfind(is_in_segment);
            segments.push(Segment {
                end,
                bytes,
                largest_timestamp: times.max().unwrap_or(-1),
                written_at: (last.map_or(*written_at, |it| it.appended_at), *written_at),
            });
        }
        segments
    }

    /// Returns the log start offset that retention should produce. A segment with a future
    /// timestamp ages from its last write, and `pick_write_time` selects that time from the
    /// possible range.
    fn expected_log_start(
        &self,
        bytes_max: Option<u64>,
        ms_max: Option<u64>,
        pick_write_time: fn((i64, i64)) -> i64,
    ) -> Option<i64> {
        let segments = self.segments();
        let now = self.now().0;
        let mut remaining: u64 = segments.iter().map(|segment| segment.bytes).sum();
        let mut end = None;
        for segment in segments {
            let newest = if segment.largest_timestamp > now {
                pick_write_time(segment.written_at)
            } else {
                segment.largest_timestamp
            };
            let age_ms = u64::try_from(now - newest).unwrap_or(0);
            let is_deletable = segment.end <= self.model.log_start
                || bytes_max.is_some_and(|bytes_max| remaining >= bytes_max + segment.bytes)
                || ms_max.is_some_and(|ms_max| age_ms > ms_max);
            if segment.bytes == 0 || segment.end > self.model.committed || !is_deletable {
                break;
            }
            remaining -= segment.bytes;
            end = Some(segment.end.max(self.model.log_start));
        }
        end
    }

    /// Runs one round of retention, as a broker does.
    pub(super) fn retain(&mut self, bytes: Option<u64>, ms: Option<u64>) {
        let config = LogConfig {
            retention_bytes: bytes,
            retention_ms: ms,
            ..self.log.config().clone()
        };
        self.log.set_config(config).unwrap();
        let at_least = self.expected_log_start(bytes, ms, |(_, latest)| latest);
        let at_most = self.expected_log_start(bytes, ms, |(earliest, _)| earliest);
        let committed = Offset(self.model.committed);
        let retained = self.log.apply_retention(committed, self.now()).unwrap();
        let start = retained.map(|retained| retained.log_start.0);
        assert!(
            (at_least..=at_most).contains(&start),
            "{start:?} is not from {at_least:?} to {at_most:?}"
        );
        let Some(retained) = retained else { return };
        if retained.rolled {
            self.dir.sync_log(&partition()).unwrap();
        }
        self.model.raise_start(retained.log_start.0);
        self.write_start();
        while let Some(deleted) = self.log.delete_segments(retained.log_start).unwrap() {
            deleted.sync().unwrap();
            deleted.remove().unwrap();
        }
        let bases: Vec<i64> = self.segment_files().iter().map(|file| file.0).collect();
        let start = self.model.log_start;
        assert!(bases[0] <= start && bases.get(1).is_none_or(|next| *next > start));
    }

    /// Runs a cleaner pass over the committed records.
    pub(super) fn clean(&mut self, pass: &PassSpec) {
        // Persist the log start offset first, because the pass may rewrite records below it, which
        // must not reappear.
        self.write_start();
        let pass = clean_rig::CleanerPass {
            settings: CompactionSettings {
                dirty_ratio_min: 0.0,
                delete_retention_ms: DELETE_RETENTION_MS.unsigned_abs(),
                ..CompactionSettings::default()
            },
            cleaner: CleanerSettings {
                map_bytes_max: pass.slots * 24,
                io_bytes: 300,
            },
            now: self.now(),
            limit: Offset(self.model.committed),
            steps_max: pass.steps_max,
            ..clean_rig::CleanerPass::default()
        };
        let reader = self.log.reader();
        let Some(plan) = reader.plan_cleaning(pass.limit, &pass.settings, pass.now) else {
            return;
        };
        assert!(plan.end_offset <= pass.limit);
        let clean_end = match pass.run(&mut self.log) {
            Some(Ok(report)) => Some(report.clean_end.0),
            Some(Err(CleanError::Stopped)) => None,
            other => panic!("{other:?}"),
        };
        let oracle = CleanerOracle {
            log_start: self.model.log_start,
            before: plan.end_offset.0,
            clean_end,
            now: pass.now.0,
        };
        let mut remaining: Vec<Batch> = self.read_all().iter().map(Batch::read).collect();
        for batch in &mut remaining {
            let candidate = &self.model.batches;
            let matching = candidate.binary_search_by_key(&batch.base, |candidate| candidate.base);
            batch.appended_at = matching.map_or(0, |at| candidate[at].appended_at);
        }
        oracle.check(self.model.visible(), &remaining);
        self.model.batches = remaining;
    }
}
