//! Operations on records: produce, fetch, search, offset queries and deletion.
//!
//! Clients are of two kinds. One kind finds each partition's leader itself and exchanges finished
//! batches, so this broker serves it from its own replicas or redirects it. The other kind sends
//! and receives single records through any broker, which routes them to and from the leader.

mod delete;
pub(crate) mod errors;
mod failover;
pub(crate) mod fetch;
pub(crate) mod json;
mod leadership;
mod offsets;
pub(crate) mod produce;
mod read;
mod search;
mod topic_ref;

pub(crate) use delete::{DeleteBefore, DeleteRecords};
pub(super) use failover::{wait_for_failover, wait_for_failure_notice};
pub(crate) use leadership::{PartitionLeader, Route};
pub(crate) use offsets::{
    AuthorizedTopic, ListedOffset, OffsetQuery, OffsetReader, OffsetSpec, ReplicaAddress,
};
pub(crate) use read::{PartitionRead, ReadPosition, ReadStart, RecordPage};
pub(crate) use topic_ref::TopicRef;
pub(super) use topic_ref::denied_topic_id;
pub(crate) use trimaran_commit_log::FileRange;
pub(crate) use trimaran_data_plane::partition::Records;
