//! [`Operation`]: the randomly generated operations on a log, and [`LogSetup`]: the log's configuration.

use proptest::prelude::*;
use proptest::sample::Index;
use trimaran_commit_log::{JournalLimits, LogConfig, PreallocationLimits};
use trimaran_sim_disk::SimDisk;

/// `delete.retention.ms` of every log.
pub(super) const DELETE_RETENTION_MS: i64 = 1500;
/// `segment.ms` of every log.
pub(super) const SEGMENT_MS: i64 = 4000;

/// Each half of the journal holds six small flushes.
pub(super) const JOURNAL: JournalLimits = JournalLimits {
    half_bytes: 8 * 4096,
    flush_bytes_limit: 1500,
    journalled_bytes_max: 128 * 1024,
    chunk_bytes: 4096,
    buffered_bytes_max: 4000,
    logs_min: 1,
};

#[derive(Debug, Clone)]
pub(super) struct RecordSpec {
    pub(super) key: u8,
    pub(super) is_tombstone: bool,
    /// The record's timestamp, relative to now.
    pub(super) ms: i64,
    pub(super) bytes: usize,
}

#[derive(Debug, Clone)]
pub(super) struct BatchSpec {
    pub(super) records: Vec<RecordSpec>,
    /// 0 for no compression, or 1 to 4 to select a codec.
    pub(super) codec: i64,
    pub(super) producer: Option<i64>,
}

/// The parameters of a cleaner pass.
#[derive(Debug, Clone)]
pub(super) struct PassSpec {
    /// The number of slots in the offset map.
    pub(super) slots: usize,
    /// The number of progress callbacks before the pass is stopped.
    pub(super) steps_max: usize,
}

/// An operation that the leader performs before the follower fetches.
#[derive(Debug, Clone)]
pub(super) enum LeaderAction {
    Append(Vec<BatchSpec>),
    Commit,
    Trim(Index),
    Clean(PassSpec),
    /// Enables compaction for the topic.
    AllowGaps,
}

#[derive(Debug, Clone)]
pub(super) struct Follow {
    /// Whether to replicate from the leader's log start offset instead of the follower's log end
    /// offset.
    pub(super) from_scratch: bool,
    /// The offset at which the two logs diverge, if they do.
    pub(super) fork: Option<Index>,
    pub(super) leader_actions: Vec<LeaderAction>,
    pub(super) reads: usize,
    pub(super) bytes_max: usize,
}

/// The unsynced changes that a power cut loses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PowerLoss {
    /// Whether unsynced directory entries are lost.
    pub(super) names: bool,
    /// A bit mask of the files whose unsynced bytes are lost.
    pub(super) files: u64,
}

impl PowerLoss {
    /// No loss, as when only the process dies.
    pub(super) const NOTHING: Self = Self {
        names: false,
        files: 0,
    };

    /// Returns the disk after this loss.
    pub(super) fn apply_to(self, disk: &SimDisk) -> SimDisk {
        disk.after_cut(self.names, |file| self.files >> (file % 64) & 1 == 1)
    }
}

#[derive(Debug, Clone)]
pub(super) enum Operation {
    Append(Vec<BatchSpec>),
    /// A producer resends one of its batches, counting back from 0 for the last.
    Resend(i64, usize),
    Follow(Follow),
    /// Advances the clock and appends, which rolls a segment.
    Roll(Vec<BatchSpec>),
    NewEpoch,
    Read {
        from: Index,
        before: Index,
        bytes_max: usize,
    },
    /// Looks up the first record at or after a timestamp relative to now.
    FindTime(i64, Index),
    FindMaxTime(Index),
    Flush {
        commits: bool,
    },
    /// Runs a flush but delays notifying the log until `Synced`.
    Sync,
    Synced,
    Checkpoint,
    /// Truncates at or above the high watermark.
    Truncate(Index),
    /// Empties the log and restarts it at this distance from the log end offset.
    TruncateFully(i64),
    Trim(Index),
    Retain {
        bytes: Option<u64>,
        ms: Option<u64>,
    },
    Clean(PassSpec),
    Wait(i64),
    Crash(PowerLoss),
    Close(PowerLoss),
}

fn record() -> impl Strategy<Value = RecordSpec> {
    let key = prop_oneof![2 => 0..5_u8, 1 => 0..40_u8];
    let ms = prop_oneof![3 => -300..300_i64, 1 => -6000..6000_i64];
    let bytes = prop_oneof![4 => 0..60_usize, 1 => 0..250_usize];
    (key, prop::bool::weighted(0.2), ms, bytes).prop_map(|(key, is_tombstone, ms, bytes)| {
        RecordSpec {
            key,
            is_tombstone,
            ms,
            bytes,
        }
    })
}

fn batches() -> impl Strategy<Value = Vec<BatchSpec>> {
    let batch = (
        prop::collection::vec(record(), 1..5),
        0..5_i64,
        prop_oneof![2 => Just(None), 1 => (0..3_i64).prop_map(Some)],
    );
    let batch = batch.prop_map(|(records, codec, producer)| BatchSpec {
        records,
        codec,
        producer,
    });
    prop::collection::vec(batch, 1..7)
}

fn pass() -> impl Strategy<Value = PassSpec> {
    let steps_max = prop_oneof![4 => Just(usize::MAX), 1 => 1..60_usize];
    (17..60_usize, steps_max).prop_map(|(slots, steps_max)| PassSpec { slots, steps_max })
}

fn follow() -> impl Strategy<Value = Follow> {
    let leader_actions = prop_oneof![
        6 => batches().prop_map(LeaderAction::Append),
        3 => Just(LeaderAction::Commit),
        1 => any::<Index>().prop_map(LeaderAction::Trim),
        3 => pass().prop_map(LeaderAction::Clean),
        1 => Just(LeaderAction::AllowGaps),
    ];
    (
        prop::bool::weighted(0.25),
        prop::option::weighted(0.3, any::<Index>()),
        prop::collection::vec(leader_actions, 1..8),
        0..12_usize,
        1..3000_usize,
    )
        .prop_map(
            |(from_scratch, fork, leader_actions, reads, bytes_max)| Follow {
                from_scratch,
                fork,
                leader_actions,
                reads,
                bytes_max,
            },
        )
}

fn loss() -> impl Strategy<Value = PowerLoss> {
    let files = prop_oneof![1 => Just(0), 2 => Just(u64::MAX), 2 => any::<u64>()];
    (any::<bool>(), files).prop_map(|(names, files)| PowerLoss { names, files })
}

fn operation() -> impl Strategy<Value = Operation> {
    prop_oneof![
        12 => batches().prop_map(Operation::Append),
        3 => (0..3_i64, 0..6_usize).prop_map(|(producer, back)| Operation::Resend(producer, back)),
        3 => follow().prop_map(Operation::Follow),
        3 => batches().prop_map(Operation::Roll),
        1 => Just(Operation::NewEpoch),
        5 => (any::<Index>(), any::<Index>(), 0..3000_usize)
            .prop_map(|(from, before, bytes_max)| Operation::Read { from, before, bytes_max }),
        4 => (-7000..7000_i64, any::<Index>()).prop_map(|(ms, before)| Operation::FindTime(ms, before)),
        4 => any::<Index>().prop_map(Operation::FindMaxTime),
        5 => any::<bool>().prop_map(|commits| Operation::Flush { commits }),
        1 => Just(Operation::Sync),
        1 => Just(Operation::Synced),
        1 => Just(Operation::Checkpoint),
        3 => any::<Index>().prop_map(Operation::Truncate),
        1 => (-200..200_i64).prop_map(Operation::TruncateFully),
        2 => any::<Index>().prop_map(Operation::Trim),
        2 => (prop::option::of(0..8000_u64), prop::option::of(0..9000_u64))
            .prop_map(|(bytes, ms)| Operation::Retain { bytes, ms }),
        5 => pass().prop_map(Operation::Clean),
        2 => (1..3000_i64).prop_map(Operation::Wait),
        2 => loss().prop_map(Operation::Crash),
        1 => loss().prop_map(Operation::Close),
    ]
}

pub(super) fn operations() -> impl Strategy<Value = Vec<Operation>> {
    prop::collection::vec(operation(), 1..120)
}

/// The storage configuration of the log under test.
#[derive(Debug, Clone, Copy)]
pub(super) struct LogSetup {
    pub(super) compacted: bool,
    pub(super) has_journal: bool,
    pub(super) preallocated_bytes: Option<u64>,
    pub(super) tail_bytes_max: usize,
}

impl LogSetup {
    pub(super) fn config(self) -> LogConfig {
        LogConfig {
            segment_bytes: 2048,
            segment_ms: SEGMENT_MS.unsigned_abs(),
            index_interval_bytes: 200,
            index_bytes_max: 120,
            compacted: self.compacted,
            tail_bytes_max: self.tail_bytes_max,
            preallocate: self.preallocated_bytes.is_some(),
            producer_id_expiration_ms: u64::MAX,
            ..LogConfig::default()
        }
    }

    pub(super) fn preallocation(self) -> PreallocationLimits {
        let chunk_bytes = self.preallocated_bytes.unwrap_or(0);
        PreallocationLimits {
            chunk_bytes_min: chunk_bytes,
            chunk_bytes_max: chunk_bytes,
            flushes_min: 1,
            ..PreallocationLimits::default()
        }
    }
}

pub(super) fn log_setup() -> impl Strategy<Value = LogSetup> {
    let preallocated_bytes = prop_oneof![Just(None), Just(Some(100)), Just(Some(3000))];
    let tail_bytes_max = prop_oneof![Just(0), Just(700), Just(1 << 20)];
    let fields = (
        prop::bool::weighted(0.75),
        any::<bool>(),
        preallocated_bytes,
        tail_bytes_max,
    );
    fields.prop_map(
        |(compacted, has_journal, preallocated_bytes, tail_bytes_max)| LogSetup {
            compacted,
            has_journal,
            preallocated_bytes,
            tail_bytes_max,
        },
    )
}
