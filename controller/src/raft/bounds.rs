//! [`MessageBounds`]: limits how far a message's terms and indexes may exceed this node's. Pure.
//!
//! Raft adopts and propagates any higher term. One forged or corrupt value near the end of the
//! range would prevent all later elections, so such messages never reach Raft.

use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    VoteRequest, VoteResponse,
};
use openraft::type_config::alias::{LogIdOf, VoteOf};
use trimaran_raft_store::{INDEX_MAX, TERM_MAX};

use super::messages::SnapshotHeader;
use super::types::TypeConfig;

/// The maximum number of elections that a controller can have missed: one per second for 136 years.
pub(crate) const TERM_JUMP_MAX: u64 = 1 << 32;

/// The maximum number of entries that a controller can have missed: 10,000 per second for three
/// years.
pub(crate) const INDEX_JUMP_MAX: u64 = 1 << 40;

type C = TypeConfig;

/// The reason why a message is implausible.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum BoundsError {
    #[error("term {found} is too far above {own}, the latest term on this controller")]
    Term { found: u64, own: u64 },
    #[error("index {found} is too far above {own}, the last log index on this controller")]
    Index { found: u64, own: u64 },
    #[error("an entry has term {term}, which is above the leader's term {vote}")]
    TermAboveVote { term: u64, vote: u64 },
    #[error("entries are not consecutive: expected index {expected}, got {found}")]
    NotConsecutive { found: u64, expected: u64 },
}

/// This node's latest term and index, from which the limits are derived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct MessageBounds {
    term: u64,
    index: u64,
}

impl MessageBounds {
    /// Creates the bounds for a node whose term is `term` and whose last log index is `index`.
    pub(crate) fn new(term: u64, index: Option<u64>) -> Self {
        Self {
            term,
            index: index.unwrap_or(0),
        }
    }

    /// Returns the bounds for the response to a request with this vote.
    pub(crate) fn for_request(vote: &VoteOf<C>, last: Option<&LogIdOf<C>>) -> Self {
        Self::new(vote.leader_id.term, last.map(|last| last.index))
    }

    fn check_term(self, found: u64) -> Result<(), BoundsError> {
        if found > self.term.saturating_add(TERM_JUMP_MAX).min(TERM_MAX) {
            return Err(BoundsError::Term {
                found,
                own: self.term,
            });
        }
        Ok(())
    }

    fn check_log_id(self, check_log_id: Option<&LogIdOf<C>>) -> Result<(), BoundsError> {
        let Some(log_id) = check_log_id else {
            return Ok(());
        };
        self.check_term(log_id.leader_id.term)?;
        if log_id.index > self.index.saturating_add(INDEX_JUMP_MAX).min(INDEX_MAX) {
            return Err(BoundsError::Index {
                found: log_id.index,
                own: self.index,
            });
        }
        Ok(())
    }

    /// Checks that a log id is within bounds and that its term does not exceed the leader's `vote`.
    fn check_leader_log_id(
        self,
        vote: &VoteOf<C>,
        log_id: Option<&LogIdOf<C>>,
    ) -> Result<(), BoundsError> {
        self.check_log_id(log_id)?;
        match log_id.map(|log_id| log_id.leader_id.term) {
            Some(term) if term > vote.leader_id.term => Err(BoundsError::TermAboveVote {
                term,
                vote: vote.leader_id.term,
            }),
            _ => Ok(()),
        }
    }

    /// Validates a vote request.
    ///
    /// # Errors
    /// Fails if the candidate's term or last log id is out of bounds.
    pub(crate) fn check_vote_request(self, rpc: &VoteRequest<C>) -> Result<(), BoundsError> {
        self.check_term(rpc.vote.leader_id.term)?;
        self.check_log_id(rpc.last_log_id.as_ref())
    }

    /// Validates an append request.
    ///
    /// # Errors
    /// Fails if the leader's term or a log id is out of bounds, or if the entries are not
    /// consecutive.
    pub(crate) fn check_append_request(
        self,
        rpc: &AppendEntriesRequest<C>,
    ) -> Result<(), BoundsError> {
        self.check_term(rpc.vote.leader_id.term)?;
        self.check_leader_log_id(&rpc.vote, rpc.prev_log_id.as_ref())?;
        self.check_leader_log_id(&rpc.vote, rpc.leader_commit.as_ref())?;
        let mut expected = rpc
            .prev_log_id
            .as_ref()
            .map_or(0, |prev| prev.index.saturating_add(1));
        for entry in &rpc.entries {
            self.check_leader_log_id(&rpc.vote, Some(&entry.log_id))?;
            let found = entry.log_id.index;
            if found != expected {
                return Err(BoundsError::NotConsecutive { found, expected });
            }
            expected = expected.saturating_add(1);
        }
        Ok(())
    }

    /// Validates a snapshot header.
    ///
    /// # Errors
    /// Fails if the leader's term or a log id of the snapshot is out of bounds.
    pub(crate) fn check_snapshot_request(self, head: &SnapshotHeader) -> Result<(), BoundsError> {
        self.check_term(head.vote.leader_id.term)?;
        self.check_leader_log_id(&head.vote, head.meta.last_log_id.as_ref())?;
        let membership = head.meta.last_membership.log_id().as_ref();
        self.check_leader_log_id(&head.vote, membership)
    }

    /// Validates a leadership transfer request.
    ///
    /// # Errors
    /// Fails if the leader's term or last log id is out of bounds.
    pub(crate) fn check_transfer_request(
        self,
        rpc: &TransferLeaderRequest<C>,
    ) -> Result<(), BoundsError> {
        self.check_term(rpc.from_leader().leader_id.term)?;
        self.check_log_id(rpc.last_log_id())
    }

    /// Validates a vote response.
    ///
    /// # Errors
    /// Fails if the voter's term or last log id is out of bounds.
    pub(crate) fn check_vote_response(self, response: &VoteResponse<C>) -> Result<(), BoundsError> {
        self.check_term(response.vote.leader_id.term)?;
        self.check_log_id(response.last_log_id.as_ref())
    }

    /// Validates an append response.
    ///
    /// # Errors
    /// Fails if the follower's term is out of bounds.
    pub(crate) fn check_append_response(
        self,
        response: &AppendResult<C>,
    ) -> Result<(), BoundsError> {
        match response {
            Err(AppendError::HigherVote(vote)) => self.check_term(vote.leader_id.term),
            _ => Ok(()),
        }
    }

    /// Validates a snapshot response.
    ///
    /// # Errors
    /// Fails if the follower's term is out of bounds.
    pub(crate) fn check_snapshot_response(
        self,
        response: &SnapshotResponse<C>,
    ) -> Result<(), BoundsError> {
        self.check_term(response.vote.leader_id.term)
    }
}

#[cfg(test)]
mod bounds_test;
