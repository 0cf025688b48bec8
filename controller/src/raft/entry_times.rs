//! Detects a leader whose entries differ from this controller's although their log ids are equal (ADR 0075).
//!
//! Raft identifies an entry by its term, its leader and its index. A majority that returns to older disks can elect
//! the same leader in the same term again, and then writes other entries under the same ids. Their times differ.

use std::io;

use axum::http::{HeaderMap, HeaderName};
use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use openraft::storage::RaftLogReader as _;
use openraft::type_config::alias::LogIdOf;
use trimaran_raft_store::{LogReader, StoredEntry};
use trimaran_types::Timestamp;

use super::node::RaftNode;
use super::store::StoredCodec;
use super::types::TypeConfig;

/// The time of the entry that precedes those of an append. Earlier releases neither send nor read it.
pub(super) const PREVIOUS_TIME: HeaderName = HeaderName::from_static("trimaran-previous-time");

/// Returns the time of an entry. Only entries with records have one.
fn time_of(entry: &StoredEntry<TypeConfig>) -> Option<Timestamp> {
    match &entry.payload {
        EntryPayload::Normal(data) => Some(data.entry().timestamp),
        EntryPayload::Blank | EntryPayload::Membership(_) => None,
    }
}

/// Returns the time of the entry with `id`, if the log has that entry.
pub(super) async fn stored_time(
    log: &LogReader<TypeConfig, StoredCodec>,
    id: LogIdOf<TypeConfig>,
) -> io::Result<Option<Timestamp>> {
    let entries = log.read(id.index, id.index.saturating_add(1), 1).await?;
    Ok(entries
        .first()
        .filter(|it| it.log_id == id)
        .and_then(time_of))
}

/// Checks that the entries of an append, and the one before them, are those that this controller has under their ids.
///
/// # Errors
/// Fails if one differs, which is permanent and stops the controller. Also fails if the log cannot be read.
pub(crate) async fn check_entry_times(
    node: &RaftNode,
    append: &AppendEntriesRequest<TypeConfig>,
    headers: &HeaderMap,
) -> io::Result<()> {
    let mut log = node.log_reader().clone();
    let own_vote = log.read_vote().await?;
    if own_vote.is_some_and(|own| own.leader_id.term > append.vote.leader_id.term) {
        // Raft rejects this leader.
        return Ok(());
    }
    let previous_time = headers
        .get(PREVIOUS_TIME)
        .and_then(|it| it.to_str().ok()?.parse().ok())
        .map(Timestamp);
    let sent = append.entries.iter();
    let sent = sent.filter_map(|entry| Some((entry.log_id, time_of(entry)?)));
    for (id, time) in append
        .prev_log_id
        .zip(previous_time)
        .into_iter()
        .chain(sent)
    {
        if stored_time(&log, id).await?.is_some_and(|own| own != time) {
            let cause = format!(
                "the leader's log has another entry {} of term {} than this controller: a majority \
                 of the controllers has lost synced data",
                id.index, id.leader_id.term
            );
            return Err(node.snapshots().diverged(cause).into());
        }
    }
    Ok(())
}
