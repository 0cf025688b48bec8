//! P-COMMIT, and P-WHOLE for offsets: a group's committed offset is that of its latest commit, and
//! the group skips no record.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use trimaran_types::Offset;

use super::Check;
use super::decisions::Decisions;
use super::log::Log;
use super::register::{Freshness, Read, Register, Violation, Write};
use super::report::Report;
use super::timeline::{END_OF_RUN, Timeline};
use crate::history::{OffsetCommit, OffsetFetch, Outcome};

/// Checks the commits and fetches of every group for one partition.
pub(super) fn committed_offsets(log: &Log<'_>, decisions: &Decisions<'_>, report: &mut Report) {
    let mut groups: BTreeMap<&str, (Vec<&OffsetCommit>, Vec<&OffsetFetch>)> = BTreeMap::new();
    for &commit in &log.commits {
        groups
            .entry(commit.group.as_str())
            .or_default()
            .0
            .push(commit);
    }
    for &fetch in &log.fetches {
        groups
            .entry(fetch.group.as_str())
            .or_default()
            .1
            .push(fetch);
    }
    for (commits, fetches) in groups.values() {
        zombie_members(log, commits, report);
        // Deleting a topic deletes its committed offsets.
        if !log.settings.deleted {
            illegal_fetches(log, commits, fetches, decisions, report);
        }
    }
}

fn illegal_fetches(
    log: &Log<'_>,
    commits: &[&OffsetCommit],
    fetches: &[&OffsetFetch],
    decisions: &Decisions<'_>,
    report: &mut Report,
) {
    let writes: Vec<_> = commits
        .iter()
        .filter_map(|&it| to_write(it, decisions))
        .collect();
    let reads: Vec<_> = fetches.iter().map(|&fetch| to_read(fetch)).collect();
    let register = Register::new(&writes, &reads);
    let by_offset: BTreeMap<Offset, &OffsetCommit> = commits
        .iter()
        .map(|&commit| (commit.offset, commit))
        .collect();
    for (fetch, read) in fetches.iter().zip(&reads) {
        let Some(violation) = register.check(read) else {
            continue;
        };
        let commit = fetch.offset.and_then(|offset| by_offset.get(&offset));
        let transaction = commit.and_then(|commit| commit.transaction);
        let offset = fetch.offset.map_or("none".to_owned(), |it| it.to_string());
        let group = &fetch.group;
        match violation {
            Violation::Replaced {
                by,
                is_transactional,
            } => report.add(
                if is_transactional {
                    Check::TornOffset
                } else {
                    Check::LostCommit
                },
                log,
                format_args!("the offset of group {group} was {offset} after a later commit"),
                &[by, fetch],
            ),
            Violation::Phantom => {
                let decision = transaction.and_then(|id| decisions.get(id));
                report.add(
                    transaction.map_or(Check::PhantomCommit, |_| Check::AbortedOffset),
                    log,
                    format_args!("the offset of group {group} was {offset}, which is uncommitted"),
                    &[&commit, &decision.map(|it| &it.proof), fetch],
                );
            }
        }
    }
}

/// Returns the effect of a commit, or `None` if it certainly has none.
fn to_write<'a>(commit: &'a OffsetCommit, decisions: &Decisions<'_>) -> Option<Write<'a, Offset>> {
    if matches!(commit.outcome, Outcome::Rejected(_)) {
        return None;
    }
    let is_acked = commit.outcome == Outcome::Acked;
    let mut write = Write {
        value: Some(commit.offset),
        at_least: commit.at_least,
        invoked: commit.invoked,
        visible_from: commit.invoked,
        settled: (is_acked && commit.transaction.is_none()).then_some(commit.completed),
        is_transactional: commit.transaction.is_some(),
        operation: commit,
    };
    if let Some(id) = commit
        .transaction
        .filter(|id| decisions.binds(*id, is_acked))
    {
        write.visible_from = decisions.entry(id).map_or(commit.invoked, |it| it.invoked);
        match decisions.get(id) {
            Some(decision) if !decision.is_commit => return None,
            Some(decision) if is_acked => write.settled = Some(decision.by),
            Some(_) | None => {}
        }
    }
    Some(write)
}

fn to_read(fetch: &OffsetFetch) -> Read<'_, Offset> {
    let after_final_reads = fetch
        .is_final
        .then_some(END_OF_RUN + Duration::from_secs(1));
    let is_stable = fetch.stable || fetch.is_final;
    Read {
        value: fetch.offset,
        invoked: after_final_reads.unwrap_or(fetch.invoked),
        completed: after_final_reads.unwrap_or(fetch.completed),
        freshness: if is_stable {
            Freshness::Stable
        } else {
            Freshness::Current
        },
        operation: fetch,
    }
}

fn zombie_members(log: &Log<'_>, commits: &[&OffsetCommit], report: &mut Report) {
    // A negative generation marks a commit from outside the group.
    let accepted: Vec<(i32, &OffsetCommit)> = commits
        .iter()
        .filter(|commit| commit.outcome == Outcome::Acked)
        .filter_map(|&commit| Some((commit.generation.filter(|it| *it >= 0)?, commit)))
        .collect();
    let generations: Timeline<i32, &OffsetCommit> = accepted
        .iter()
        .map(|&(generation, it)| (it.completed, generation, it))
        .collect();
    for (generation, commit) in accepted {
        if let Some((newest, earlier)) = generations.highest_before(commit.invoked)
            && generation < newest
        {
            report.add(
                Check::ZombieMember,
                log,
                format_args!(
                    "group {} accepted a commit of generation {generation} after one of {newest}",
                    commit.group
                ),
                &[&earlier, &commit],
            );
        }
    }
}

/// Finds records below a group's highest delivered or committed offset that no member received.
pub(super) fn skipped(log: &Log<'_>, report: &mut Report) {
    let mut by_group: BTreeMap<&str, BTreeSet<Offset>> = BTreeMap::new();
    for read in &log.reads {
        if let Some(group) = &read.group {
            let delivered = by_group.entry(group.as_str()).or_default();
            delivered.extend(read.records.iter().map(|record| record.offset));
        }
    }
    for (group, delivered) in by_group {
        let fetches = log.fetches.iter().filter(|fetch| fetch.group == group);
        let fetch = fetches.max_by_key(|fetch| fetch.offset);
        let committed = fetch.and_then(|fetch| fetch.offset);
        let position = committed
            .max(delivered.last().copied())
            .unwrap_or(Offset::ZERO);
        for record in log.range(log.retained_from(), position) {
            if record.is_required && !delivered.contains(&record.offset) {
                report.add(
                    Check::GroupSkipped,
                    log,
                    format_args!(
                        "group {group} reached {position}, but no member received offset {}",
                        record.offset
                    ),
                    &[&record.first, &fetch],
                );
            }
        }
    }
}
