//! Compares the group offsets that a mirror has copied with the groups' commits.

use std::collections::BTreeMap;
use std::time::Duration;

use trimaran_tests::history::{
    History, OffsetCommit, Outcome as CommitOutcome, TransactionOutcome,
};
use trimaran_types::{Offset, PartitionIndex};

use super::generation::unavailable;
use super::{Cutover, Outcome, Site};
use crate::checks::wait_for;
use crate::runtime::{Violation, elapsed};
use crate::workloads::{COMPACTED_TOPIC, INPUT_TOPIC};

const CHECK: &str = "P-MIRROR group-offsets";
/// The time after which a client has recorded a commit, even if no response has arrived.
const RECORDING_DELAY_MAX: Duration = Duration::from_secs(30);

/// Returns whether `commit` has taken effect, or `None` if the client cannot know.
fn has_effect(history: &History, commit: &OffsetCommit) -> Option<bool> {
    let mut transactions = history.transactions.iter();
    let transaction = commit.transaction.map(|id| {
        let entry = transactions.find(|it| it.id == id);
        entry.map_or(TransactionOutcome::Unknown, |it| it.outcome)
    });
    match (&commit.outcome, transaction) {
        (CommitOutcome::Rejected(_), _)
        | (CommitOutcome::Acked, Some(TransactionOutcome::Aborted)) => Some(false),
        (CommitOutcome::Acked, None | Some(TransactionOutcome::Committed)) => Some(true),
        _ => None,
    }
}

/// Returns the highest offset among a group's commits whose effect satisfies `is_counted`.
fn highest_commit(
    history: &History,
    (group, partition): (&str, PartitionIndex),
    is_counted: fn(Option<bool>) -> bool,
) -> Offset {
    let commits = history.offset_commits.iter();
    let commits = commits.filter(|it| it.group == group && it.partition == partition);
    let commits = commits.filter(|it| is_counted(has_effect(history, it)));
    commits.map(|it| it.offset).max().unwrap_or(Offset::ZERO)
}

/// Checks that no offset on `site` exceeds all commits that the clients may have made. The commits of
/// clients that a `failover` left behind are valid up to the end of its copy, and need no history.
pub(super) async fn check_not_ahead(
    site: &Site,
    histories: impl Fn() -> Vec<History>,
    failover: Option<&Cutover>,
) -> Outcome {
    let offsets = site.inspector.fetch_offsets().await.map_err(unavailable)?;
    let fetched_at = elapsed();
    wait_for(CHECK, RECORDING_DELAY_MAX, async || {
        let mut histories = histories();
        for history in &mut histories {
            history.offset_commits.retain(|it| it.invoked <= fetched_at);
        }
        for (&key, &offset) in &offsets {
            let (group, partition) = key;
            let highest = |history| highest_commit(history, key, |it| it != Some(false));
            let copied = failover.map(|it| it.end(INPUT_TOPIC, partition));
            let limit = histories.iter().map(highest).chain(copied).max();
            let limit = limit.unwrap_or(Offset::ZERO);
            if offset > limit {
                return Err(format!(
                    "{group} continues in {INPUT_TOPIC}-{partition} at {offset}, but has not \
                     read the records from {limit} on"
                ));
            }
        }
        Ok(())
    })
    .await
}

/// Checks that the `promoted` cluster has the last commits of `history`, which the clients made on `source`.
pub(super) async fn check_not_behind(promoted: &Site, source: &Site, history: &History) -> Outcome {
    let copies = promoted
        .inspector
        .fetch_offsets()
        .await
        .map_err(unavailable)?;
    for (key @ (group, partition), offset) in copies {
        let committed = highest_commit(history, key, |it| it == Some(true));
        // A delayed commit may have lowered the source's offset too.
        if offset < committed
            && offset
                < source
                    .inspector
                    .fetch_offsets()
                    .await
                    .map_err(unavailable)?[&key]
        {
            let detail = format!(
                "{group} has committed {committed} in {INPUT_TOPIC}-{partition}, but continues at \
                 {offset} after the promotion"
            );
            return Err(Violation::new(CHECK, detail));
        }
    }
    Ok(())
}

/// Checks that a consistent failover has kept either all records and `offsets` of each committed transaction, or none.
pub(super) fn check_whole_transactions(
    history: &History,
    cutover: &Cutover,
    offsets: &BTreeMap<(&str, PartitionIndex), Offset>,
) -> Outcome {
    let mut kept: BTreeMap<Option<u64>, Vec<bool>> = BTreeMap::new();
    for attempt in history
        .attempts
        .iter()
        .filter(|attempt| attempt.acked_offset().is_some() && attempt.topic != COMPACTED_TOPIC)
    {
        kept.entry(attempt.transaction)
            .or_default()
            .push(!cutover.omits(attempt) && !cutover.aborts(attempt));
    }
    for commit in history
        .offset_commits
        .iter()
        .filter(|commit| commit.outcome == CommitOutcome::Acked)
    {
        let offset = offsets.get(&(commit.group.as_str(), commit.partition));
        kept.entry(commit.transaction)
            .or_default()
            .extend(offset.map(|offset| *offset >= commit.offset));
    }
    for transaction in history
        .transactions
        .iter()
        .filter(|transaction| transaction.outcome == TransactionOutcome::Committed)
    {
        if let Some(parts) = kept
            .get(&Some(transaction.id))
            .filter(|parts| parts.contains(&true) && parts.contains(&false))
        {
            return Err(Violation::new(
                "P-MIRROR whole-transactions",
                format!(
                    "the failover has kept {parts:?} of the records and offsets of {transaction:?}"
                ),
            ));
        }
    }
    Ok(())
}
