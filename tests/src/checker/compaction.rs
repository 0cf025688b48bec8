//! Determines which records a log must serve, and checks P-COMPACTED: a deleted key stays deleted.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::Check;
use super::decisions::Decisions;
use super::log::Log;
use super::record::{Content, KnownRecord};
use super::report::Report;
use crate::history::{AttemptOutcome, Idempotence};

/// Sets `is_visible` and `is_required` for every record of `log`.
pub(super) fn classify(log: &mut Log<'_>, decisions: &Decisions<'_>) {
    let settings = log.settings;
    let mut replaced_keys = keys_with_unplaced_tombstones(log, decisions);
    for record in log.records.iter_mut().rev() {
        let is_aborted = record.write.is_some_and(|it| decisions.is_aborted(it));
        let is_committed = match record.write {
            Some(write) if write.first.transaction.is_some() => {
                record.ack.is_some() && decisions.of(write).is_some_and(|it| it.is_commit)
            }
            Some(_) => true,
            None => !settings.transactional,
        };
        record.is_visible = !is_aborted && (is_committed || record.committed_read.is_some());
        record.is_required = record.is_visible;
        if let Some(key) = record.key()
            && settings.compacted
            && !is_aborted
        {
            let is_latest = replaced_keys.insert(key);
            record.is_required &= is_latest && !record.is_tombstone();
        }
    }
}

/// Returns the keys of tombstones that may be at an unknown offset. Such a tombstone can remove any
/// value of its key and then be purged, without any client seeing it.
fn keys_with_unplaced_tombstones(log: &Log<'_>, decisions: &Decisions<'_>) -> HashSet<u32> {
    let mut keys = HashSet::new();
    for attempt in &log.attempts {
        if attempt.tombstone
            && matches!(attempt.outcome, AttemptOutcome::Unknown(_))
            && let Some(&write) = log.writes.get(&attempt.value)
            && (!write.is_acked || write.idempotence == Idempotence::None)
            && !decisions.is_aborted(write)
        {
            keys.extend(attempt.key);
        }
    }
    keys
}

/// Finds keys whose last record in a final read precedes a tombstone.
pub(super) fn resurrected(log: &Log<'_>, report: &mut Report) {
    if !log.settings.compacted {
        return;
    }
    for &read in &log.final_reads {
        let served: HashSet<_> = read.records.iter().map(|it| it.offset).collect();
        let mut last_served: HashMap<u32, &KnownRecord<'_>> = HashMap::new();
        let mut missed = BTreeMap::new();
        for record in log.range(read.start, read.stable_end.unwrap_or(read.end)) {
            let Some(key) = record.key() else { continue };
            if served.contains(&record.offset) {
                last_served.insert(key, record);
                missed.remove(&key);
            } else if record.is_visible
                && record.is_tombstone()
                && let Some(&value) = last_served.get(&key)
                && matches!(value.content, Content::Value(_))
            {
                missed.insert(key, (value, record));
            }
        }
        for (key, (value, tombstone)) in missed {
            report.add(
                Check::ResurrectedKey,
                log,
                format_args!(
                    "{} serves key {key} at {}, but not its tombstone at {}",
                    read.through, value.offset, tombstone.offset
                ),
                &[&value.first, &tombstone.first, &read],
            );
        }
    }
}
