//! Makes the log replicate from a second log, which starts as its copy and then acts as the leader.

use bytes::Bytes;
use trimaran_types::Offset;

use super::model::{Batch, Model};
use super::operation::{Follow, LeaderAction};
use super::replica::Replica;

impl Replica {
    pub(super) fn follow(&mut self, follow: &Follow) {
        let mut leader = self.copied();
        let mut shared_end = self.model.log_end;
        if let Some(fork) = &follow.fork {
            let to = Model::pick_offset(fork, leader.model.committed, leader.model.log_end);
            leader.truncate(to);
            shared_end = leader.model.log_end;
        }
        leader.new_epoch();
        for action in &follow.leader_actions {
            leader.apply_as_leader(action);
            leader.check();
        }
        // Both logs are equal below the high watermark, so the truncation is at or above it.
        self.truncate(shared_end);
        let start = leader.model.log_start;
        if follow.from_scratch || self.model.log_end < start {
            self.truncate_fully(start);
        }
        for _ in 0..follow.reads {
            self.fetch(&leader, follow.bytes_max);
            self.check();
        }
    }

    fn apply_as_leader(&mut self, action: &LeaderAction) {
        match action {
            LeaderAction::Append(batches) => self.append(batches),
            LeaderAction::Commit => {
                self.flush();
                self.commit();
            }
            LeaderAction::Trim(to) => self.trim(to),
            LeaderAction::Clean(pass) => self.clean(pass),
            LeaderAction::AllowGaps => self.log.allow_gaps().unwrap(),
        }
    }

    /// Reads once from the leader's log and appends the result unchanged.
    fn fetch(&mut self, leader: &Self, bytes_max: usize) {
        let from = self.model.log_end;
        let reader = leader.log.reader();
        let bytes = reader
            .read(Offset(from), Offset(i64::MAX), bytes_max)
            .unwrap();
        if bytes.is_empty() {
            assert_eq!(from, leader.model.log_end);
            return;
        }
        let now = self.now();
        let mut remaining: Bytes = bytes.clone();
        let is_next = |batch: &&Batch| batch.last >= from;
        for batch in leader.model.visible().iter().filter(is_next) {
            if remaining.is_empty() {
                break;
            }
            assert!(
                remaining.starts_with(&batch.bytes),
                "expected the batch at {}",
                batch.base
            );
            let _ = remaining.split_to(batch.bytes.len());
            if batch.base < from {
                // The leader's log start offset is inside its first batch.
                assert_eq!(self.model.durable_start, from);
                self.model.durable_start = batch.base;
                self.model.committed = batch.base;
            }
            self.model.push(Batch {
                appended_at: now.0,
                ..batch.clone()
            });
        }
        assert!(remaining.is_empty());
        self.model.assigned = None;
        let appended = self.log.append_as_follower(bytes, now).unwrap();
        assert_eq!(appended.end.0, self.model.log_end);
    }
}
