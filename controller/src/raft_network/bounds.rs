//! [`MessageBounds`]: limits how far a message's terms and indexes may exceed this node's. Pure.
//!
//! Raft adopts and propagates any higher term. One forged or corrupt value near the end of the
//! range would prevent all later elections, so such messages never reach Raft.

use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, TransferLeaderRequest,
    VoteRequest, VoteResponse,
};
use openraft::type_config::alias::{LogIdOf, VoteOf};
use trimaran_raft_store::{INDEX_MAX, TERM_MAX};

use super::snapshot_frame::SnapshotHead;
use crate::type_config::TypeConfig;

/// How many elections a controller can have missed: one a second for 136 years.
pub(crate) const TERM_LEAP_MAX: u64 = 1 << 32;

/// How many entries a controller can have missed: 10,000 a second for three years.
pub(crate) const INDEX_LEAP_MAX: u64 = 1 << 40;

type C = TypeConfig;

/// The reason why a message is implausible.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum BoundsError {
    #[error("term {found} is too far above {own}, the newest known here")]
    Term { found: u64, own: u64 },
    #[error("index {found} is too far above {own}, the last entry known here")]
    Index { found: u64, own: u64 },
    #[error("an entry of term {term} comes with a vote of term {vote}")]
    TermAboveVote { term: u64, vote: u64 },
    #[error("entry {found} comes where entry {expected} was to come")]
    NotConsecutive { found: u64, expected: u64 },
}

/// This node's latest term and index, from which the limits are derived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct MessageBounds {
    term: u64,
    index: u64,
}

impl MessageBounds {
    /// Of a node that knows `term`, and whose log ends with `index`.
    pub(crate) fn of(term: u64, index: Option<u64>) -> Self {
        Self {
            term,
            index: index.unwrap_or(0),
        }
    }

    /// Returns the bounds for the response to a request with this vote.
    pub(crate) fn of_call(vote: &VoteOf<C>, last: Option<&LogIdOf<C>>) -> Self {
        Self::of(vote.leader_id.term, last.map(|last| last.index))
    }

    fn term(self, found: u64) -> Result<(), BoundsError> {
        if found > self.term.saturating_add(TERM_LEAP_MAX).min(TERM_MAX) {
            return Err(BoundsError::Term {
                found,
                own: self.term,
            });
        }
        Ok(())
    }

    fn log_id(self, log_id: Option<&LogIdOf<C>>) -> Result<(), BoundsError> {
        let Some(log_id) = log_id else {
            return Ok(());
        };
        self.term(log_id.leader_id.term)?;
        if log_id.index > self.index.saturating_add(INDEX_LEAP_MAX).min(INDEX_MAX) {
            return Err(BoundsError::Index {
                found: log_id.index,
                own: self.index,
            });
        }
        Ok(())
    }

    /// A log id that a leader of `vote` can have.
    fn log_id_under(
        self,
        vote: &VoteOf<C>,
        log_id: Option<&LogIdOf<C>>,
    ) -> Result<(), BoundsError> {
        self.log_id(log_id)?;
        match log_id.map(|log_id| log_id.leader_id.term) {
            Some(term) if term > vote.leader_id.term => Err(BoundsError::TermAboveVote {
                term,
                vote: vote.leader_id.term,
            }),
            _ => Ok(()),
        }
    }

    /// # Errors
    /// When the candidate's term or log is out of reach.
    pub(crate) fn vote(self, rpc: &VoteRequest<C>) -> Result<(), BoundsError> {
        self.term(rpc.vote.leader_id.term)?;
        self.log_id(rpc.last_log_id.as_ref())
    }

    /// # Errors
    /// When the leader's term or an entry is out of reach, or the entries do not follow each other.
    pub(crate) fn append(self, rpc: &AppendEntriesRequest<C>) -> Result<(), BoundsError> {
        self.term(rpc.vote.leader_id.term)?;
        self.log_id_under(&rpc.vote, rpc.prev_log_id.as_ref())?;
        self.log_id_under(&rpc.vote, rpc.leader_commit.as_ref())?;
        let mut expected = rpc
            .prev_log_id
            .as_ref()
            .map_or(0, |prev| prev.index.saturating_add(1));
        for entry in &rpc.entries {
            self.log_id_under(&rpc.vote, Some(&entry.log_id))?;
            let found = entry.log_id.index;
            if found != expected {
                return Err(BoundsError::NotConsecutive { found, expected });
            }
            expected = expected.saturating_add(1);
        }
        Ok(())
    }

    /// # Errors
    /// When the leader's term, or what the snapshot covers, is out of reach.
    pub(crate) fn snapshot(self, head: &SnapshotHead) -> Result<(), BoundsError> {
        self.term(head.vote.leader_id.term)?;
        self.log_id_under(&head.vote, head.meta.last_log_id.as_ref())?;
        let membership = head.meta.last_membership.log_id().as_ref();
        self.log_id_under(&head.vote, membership)
    }

    /// # Errors
    /// When the leader's term or log is out of reach.
    pub(crate) fn transfer(self, rpc: &TransferLeaderRequest<C>) -> Result<(), BoundsError> {
        self.term(rpc.from_leader().leader_id.term)?;
        self.log_id(rpc.last_log_id())
    }

    /// # Errors
    /// When the voter's term or log is out of reach.
    pub(crate) fn check_vote_response(self, response: &VoteResponse<C>) -> Result<(), BoundsError> {
        self.term(response.vote.leader_id.term)?;
        self.log_id(response.last_log_id.as_ref())
    }

    /// # Errors
    /// When the term that the follower names is out of reach.
    pub(crate) fn check_append_response(
        self,
        response: &AppendEntriesResponse<C>,
    ) -> Result<(), BoundsError> {
        match response {
            AppendEntriesResponse::HigherVote(vote) => self.term(vote.leader_id.term),
            _ => Ok(()),
        }
    }

    /// # Errors
    /// When the term that the follower names is out of reach.
    pub(crate) fn check_snapshot_response(
        self,
        response: &SnapshotResponse<C>,
    ) -> Result<(), BoundsError> {
        self.term(response.vote.leader_id.term)
    }
}

#[cfg(test)]
#[path = "reach_test.rs"]
mod tests;
