//! The bodies of Raft requests and responses, and their conversions to and from openraft's types.
//!
//! Controllers of different releases exchange them during an upgrade, so their encoding must not change.

use std::collections::{BTreeMap, BTreeSet};

use openraft::raft::{self, AppendError, AppendResult, TransferLeaderError};
use openraft::type_config::alias::{LogIdOf, MembershipOf, SnapshotMetaOf, VoteOf};
use openraft::vote::leader_id_std::CommittedLeaderId;
use openraft::{EntryPayload, StoredMembership};
use serde::{Deserialize, Serialize};

use super::types::{ControllerNode, LogData, TypeConfig};

type C = TypeConfig;

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Candidacy {
    term: u64,
    voted_for: u64,
}

/// A vote for a candidate. It is committed once a majority has granted it.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Vote {
    leader_id: Candidacy,
    committed: bool,
}

impl From<VoteOf<C>> for Vote {
    fn from(vote: VoteOf<C>) -> Self {
        Self {
            leader_id: Candidacy {
                term: vote.leader_id.term,
                voted_for: vote.leader_id.voted_for,
            },
            committed: vote.committed,
        }
    }
}

impl From<Vote> for VoteOf<C> {
    fn from(vote: Vote) -> Self {
        Self {
            committed: vote.committed,
            ..Self::new(vote.leader_id.term, vote.leader_id.voted_for)
        }
    }
}

/// Identifies a log entry.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct LogId {
    #[serde(rename = "leader_id")]
    term: u64,
    index: u64,
}

impl From<LogIdOf<C>> for LogId {
    fn from(id: LogIdOf<C>) -> Self {
        Self {
            term: id.leader_id.term,
            index: id.index,
        }
    }
}

impl From<LogId> for LogIdOf<C> {
    fn from(id: LogId) -> Self {
        Self::new(CommittedLeaderId::new(id.term), id.index)
    }
}

/// A membership that is validated when it is decoded.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(try_from = "Voters", into = "Voters")]
struct Membership(MembershipOf<C>);

#[derive(Serialize, Deserialize)]
struct Voters {
    /// One set of voters, or two while the membership changes.
    configs: Vec<BTreeSet<u64>>,
    nodes: BTreeMap<u64, ControllerNode>,
}

impl From<Membership> for Voters {
    fn from(Membership(membership): Membership) -> Self {
        Self {
            configs: membership.get_joint_config().clone(),
            nodes: membership
                .nodes()
                .map(|(id, node)| (*id, node.clone()))
                .collect(),
        }
    }
}

impl TryFrom<Voters> for Membership {
    type Error = String;

    fn try_from(voters: Voters) -> Result<Self, String> {
        openraft::Membership::new(voters.configs, voters.nodes)
            .map(Self)
            .map_err(|error| error.to_string())
    }
}

#[derive(Debug, Serialize, Deserialize)]
enum Payload {
    Blank,
    Normal(LogData),
    Membership(Membership),
}

#[derive(Debug, Serialize, Deserialize)]
struct Entry {
    log_id: LogId,
    payload: Payload,
}

/// Replicates entries. A heartbeat has none.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct AppendRequest {
    vote: Vote,
    prev_log_id: Option<LogId>,
    entries: Vec<Entry>,
    leader_commit: Option<LogId>,
}

impl From<raft::AppendEntriesRequest<C>> for AppendRequest {
    fn from(request: raft::AppendEntriesRequest<C>) -> Self {
        let entries = request.entries.into_iter().map(|entry| Entry {
            log_id: entry.log_id.into(),
            payload: match entry.payload {
                EntryPayload::Blank => Payload::Blank,
                EntryPayload::Normal(data) => Payload::Normal(data),
                EntryPayload::Membership(voters) => Payload::Membership(Membership(voters)),
            },
        });
        Self {
            vote: request.vote.into(),
            prev_log_id: request.prev_log_id.map(Into::into),
            entries: entries.collect(),
            leader_commit: request.leader_commit.map(Into::into),
        }
    }
}

impl From<AppendRequest> for raft::AppendEntriesRequest<C> {
    fn from(request: AppendRequest) -> Self {
        let entries = request.entries.into_iter().map(|entry| openraft::Entry {
            log_id: entry.log_id.into(),
            payload: match entry.payload {
                Payload::Blank => EntryPayload::Blank,
                Payload::Normal(data) => EntryPayload::Normal(data),
                Payload::Membership(Membership(voters)) => EntryPayload::Membership(voters),
            },
        });
        Self {
            vote: request.vote.into(),
            prev_log_id: request.prev_log_id.map(Into::into),
            entries: entries.collect(),
            leader_commit: request.leader_commit.map(Into::into),
        }
    }
}

/// The response to an [`AppendRequest`].
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) enum AppendResponse {
    /// The follower has all entries of the request.
    Success,
    /// The follower lacks the entry that precedes them.
    Conflict,
    HigherVote(Vote),
}

impl From<AppendResult<C>> for AppendResponse {
    fn from(result: AppendResult<C>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote.into()),
        }
    }
}

impl AppendResponse {
    /// Returns the result of `request`, or `None` for a conflict at the start of the log, which is impossible.
    pub(crate) fn result_of(self, request: &AppendRequest) -> Option<AppendResult<C>> {
        let last = request.entries.last().map(|entry| entry.log_id);
        Some(match self {
            Self::Success => Ok(last.or(request.prev_log_id).map(Into::into)),
            Self::Conflict => Err(AppendError::Conflict {
                log_id: request.prev_log_id?.into(),
                hint: None,
            }),
            Self::HigherVote(vote) => Err(AppendError::HigherVote(vote.into())),
        })
    }
}

/// Requests a vote or a pre-vote.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct VoteRequest {
    vote: Vote,
    last_log_id: Option<LogId>,
    /// Whether the leader has handed over or died, so that the voter need not wait for its lease to end.
    #[serde(default)]
    leadership_transfer: bool,
}

impl From<raft::VoteRequest<C>> for VoteRequest {
    fn from(request: raft::VoteRequest<C>) -> Self {
        Self {
            vote: request.vote.into(),
            last_log_id: request.last_log_id.map(Into::into),
            leadership_transfer: request.leadership_transfer_from.is_some(),
        }
    }
}

impl VoteRequest {
    /// Converts the request for a voter whose vote is `current`.
    pub(crate) fn for_voter(self, current: VoteOf<C>) -> raft::VoteRequest<C> {
        raft::VoteRequest {
            vote: self.vote.into(),
            last_log_id: self.last_log_id.map(Into::into),
            leadership_transfer_from: self.leadership_transfer.then_some(current),
        }
    }
}

/// The response to a [`VoteRequest`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct VoteResponse {
    vote: Vote,
    vote_granted: bool,
    last_log_id: Option<LogId>,
}

impl From<raft::VoteResponse<C>> for VoteResponse {
    fn from(response: raft::VoteResponse<C>) -> Self {
        Self {
            vote: response.vote.into(),
            vote_granted: response.vote_granted,
            last_log_id: response.last_log_id.map(Into::into),
        }
    }
}

impl From<VoteResponse> for raft::VoteResponse<C> {
    fn from(response: VoteResponse) -> Self {
        Self {
            vote: response.vote.into(),
            vote_granted: response.vote_granted,
            last_log_id: response.last_log_id.map(Into::into),
        }
    }
}

/// Announces the leader's successor to every voter.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TransferRequest {
    from_leader: Vote,
    to_node_id: u64,
    last_log_id: Option<LogId>,
}

impl From<raft::TransferLeaderRequest<C>> for TransferRequest {
    fn from(request: raft::TransferLeaderRequest<C>) -> Self {
        Self {
            from_leader: (*request.from_leader()).into(),
            to_node_id: *request.to_node_id(),
            last_log_id: request.last_log_id().copied().map(Into::into),
        }
    }
}

impl From<TransferRequest> for raft::TransferLeaderRequest<C> {
    fn from(request: TransferRequest) -> Self {
        Self::new(
            request.from_leader.into(),
            request.to_node_id,
            request.last_log_id.map(Into::into),
        )
    }
}

/// The response to a [`TransferRequest`].
pub(crate) type TransferResponse = Result<(), TransferRejection>;

/// Why the successor does not stand for election.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum TransferRejection {
    VoteChanged {
        expected: Vote,
        actual: Vote,
    },
    LogNotFlushed {
        expected: Option<LogId>,
        actual: Option<LogId>,
    },
}

impl From<TransferLeaderError<C>> for TransferRejection {
    fn from(error: TransferLeaderError<C>) -> Self {
        match error {
            TransferLeaderError::VoteChanged { expected, actual } => Self::VoteChanged {
                expected: expected.into(),
                actual: actual.into(),
            },
            TransferLeaderError::LogNotFlushed { expected, actual } => Self::LogNotFlushed {
                expected: expected.map(Into::into),
                actual: actual.map(Into::into),
            },
        }
    }
}

impl From<TransferRejection> for TransferLeaderError<C> {
    fn from(rejection: TransferRejection) -> Self {
        match rejection {
            TransferRejection::VoteChanged { expected, actual } => Self::VoteChanged {
                expected: expected.into(),
                actual: actual.into(),
            },
            TransferRejection::LogNotFlushed { expected, actual } => Self::LogNotFlushed {
                expected: expected.map(Into::into),
                actual: actual.map(Into::into),
            },
        }
    }
}

/// The sender's vote and the snapshot's metadata, length and checksum.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(from = "SnapshotRequest", into = "SnapshotRequest")]
pub(crate) struct SnapshotHeader {
    pub(crate) vote: VoteOf<C>,
    pub(crate) meta: SnapshotMetaOf<C>,
    pub(crate) length: u64,
    pub(crate) checksum: u32,
}

#[derive(Serialize, Deserialize)]
struct SnapshotRequest {
    vote: Vote,
    meta: SnapshotMeta,
    length: u64,
    checksum: u32,
}

#[derive(Serialize, Deserialize)]
struct SnapshotMeta {
    last_log_id: Option<LogId>,
    last_membership: MembershipEntry,
    /// Always empty.
    #[serde(default)]
    snapshot_id: String,
}

#[derive(Serialize, Deserialize)]
struct MembershipEntry {
    log_id: Option<LogId>,
    membership: Membership,
}

impl From<SnapshotHeader> for SnapshotRequest {
    fn from(header: SnapshotHeader) -> Self {
        let stored = header.meta.last_membership;
        let meta = SnapshotMeta {
            last_log_id: header.meta.last_log_id.map(Into::into),
            last_membership: MembershipEntry {
                log_id: stored.log_id().map(Into::into),
                membership: Membership(stored.membership().clone()),
            },
            snapshot_id: String::new(),
        };
        Self {
            vote: header.vote.into(),
            meta,
            length: header.length,
            checksum: header.checksum,
        }
    }
}

impl From<SnapshotRequest> for SnapshotHeader {
    fn from(request: SnapshotRequest) -> Self {
        let entry = request.meta.last_membership;
        let meta = openraft::SnapshotMeta {
            last_log_id: request.meta.last_log_id.map(Into::into),
            last_membership: StoredMembership::new(
                entry.log_id.map(Into::into),
                entry.membership.0,
            ),
        };
        Self {
            vote: request.vote.into(),
            meta,
            length: request.length,
            checksum: request.checksum,
        }
    }
}

/// The response to a snapshot.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SnapshotResponse {
    pub(crate) vote: Vote,
}

#[cfg(test)]
mod golden_test;
