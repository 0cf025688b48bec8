//! [`StoredTypes`]: the openraft type configs that this store supports.

use openraft::vote::leader_id_std::{CommittedLeaderId, LeaderId};
use openraft::{Entry, EntryPayload, LogId, Membership, RaftTypeConfig, SnapshotMeta, Vote};

/// A stored log id. Each term has one leader, so the term identifies the leader.
pub type StoredLogId = LogId<CommittedLeaderId<u64>>;

/// A stored vote.
pub type StoredVote = Vote<LeaderId<u64, u64>>;

/// A log entry for the type config `C`.
pub type StoredEntry<C> = Entry<
    CommittedLeaderId<u64>,
    EntryPayload<<C as RaftTypeConfig>::D, Membership<u64, <C as RaftTypeConfig>::Node>>,
>;

/// A membership with the log id of the entry that set it.
pub type StoredMembership<C> = openraft::StoredMembership<
    CommittedLeaderId<u64>,
    Membership<u64, <C as RaftTypeConfig>::Node>,
>;

/// The last log id and membership that a snapshot covers.
pub type StoredMeta<C> =
    SnapshotMeta<CommittedLeaderId<u64>, Membership<u64, <C as RaftTypeConfig>::Node>>;

/// A Raft type config with numeric node ids and terms, one leader per term, and openraft's default
/// entry type. Implemented for every such config.
pub trait StoredTypes:
    RaftTypeConfig<
        D: Clone,
        NodeId = u64,
        Term = u64,
        LeaderId = LeaderId<u64, u64>,
        Vote = StoredVote,
        Membership = Membership<u64, <Self as RaftTypeConfig>::Node>,
        Payload = EntryPayload<
            <Self as RaftTypeConfig>::D,
            Membership<u64, <Self as RaftTypeConfig>::Node>,
        >,
        Entry = StoredEntry<Self>,
    >
{
}

impl<C> StoredTypes for C where
    C: RaftTypeConfig<
            D: Clone,
            NodeId = u64,
            Term = u64,
            LeaderId = LeaderId<u64, u64>,
            Vote = StoredVote,
            Membership = Membership<u64, <C as RaftTypeConfig>::Node>,
            Payload = EntryPayload<
                <C as RaftTypeConfig>::D,
                Membership<u64, <C as RaftTypeConfig>::Node>,
            >,
            Entry = StoredEntry<C>,
        >
{
}
