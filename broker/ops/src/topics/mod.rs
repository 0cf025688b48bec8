//! Operations on topics and their partitions: look up, describe, create, grow and delete.

mod create;
mod delete;
mod describe;
mod lookup;
mod mutation_quota;
mod permissions;
mod topic_ref;
mod undelete;
mod users;

use std::sync::Arc;

use tokio::sync::Semaphore;

use crate::TopicDefaults;
use crate::controllers::Controllers;
use crate::leaders::Leaders;
use crate::metadata::BrokerMetadata;
use crate::security::Authorizer;
use crate::security::Throttles;

pub use delete::TopicIdentifier;
pub use describe::{MetadataQuery, PageCursor, PageRequest, Replica, TopicPage, is_internal_topic};
pub(super) use lookup::{ResolvedTopic, check_writable};
pub use topic_ref::TopicRef;
pub(crate) use users::{TopicUse, TopicUser, TopicUsers};

/// The operations on topics.
#[derive(Debug, Clone)]
pub struct TopicOps {
    pub(crate) metadata: Arc<BrokerMetadata>,
    pub(crate) controllers: Arc<Controllers>,
    pub(crate) leaders: Arc<Leaders>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) throttles: Arc<Throttles>,
    pub(crate) topic_defaults: TopicDefaults,
    /// Whether this broker has a `remote.log.storage.url`.
    pub(crate) has_bucket: bool,
    /// One permit for each controller lookup of an unknown topic.
    pub(crate) lookups: Arc<Semaphore>,
    pub(crate) users: Arc<TopicUsers>,
}

pub(crate) use topic_ref::partition_id;
