//! The permission checks of a fetch. Every denial is `TOPIC_AUTHORIZATION_FAILED`, as in Kafka, even
//! that of a follower.

use trimaran_metadata::MetadataImage;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::KafkaError;

use super::{Fetcher, PartitionFetch};
use crate::RequestContext;
use crate::records::RecordOps;
use crate::security::Access;
use crate::topics::TopicRef;

const DENIED: KafkaError = KafkaError::TopicAuthorizationFailed;

/// What the fetcher's role decides about all topics of a fetch.
#[derive(Debug, Clone, Copy)]
pub(super) enum FetchPermission {
    /// Each topic needs Read.
    PerTopic,
    /// The client is a follower with ClusterAction.
    AllTopics,
    /// The client claims to be a follower, but lacks ClusterAction.
    NoTopics,
}

impl FetchPermission {
    pub(super) fn of(access: &Access<'_>, fetcher: Fetcher) -> Self {
        if !matches!(fetcher, Fetcher::Broker(_)) {
            return Self::PerTopic;
        }
        match access.require(Operation::ClusterAction, Resource::CLUSTER) {
            Ok(()) => Self::AllTopics,
            Err(_) => Self::NoTopics,
        }
    }

    /// Checks one topic, which the caller must then find in the same `image`.
    pub(super) fn check(
        self,
        access: &Access<'_>,
        image: &MetadataImage,
        topic: &TopicRef,
    ) -> Result<(), KafkaError> {
        match self {
            Self::PerTopic => (topic.authorize(access, image, Operation::Read)).map_err(|_| DENIED),
            Self::AllTopics => Ok(()),
            Self::NoTopics => Err(DENIED),
        }
    }
}

/// Fails the partitions whose permission has been revoked while the fetch waited.
pub(super) fn fail_revoked(
    ops: &RecordOps,
    context: &RequestContext,
    fetcher: Fetcher,
    topics: &mut [(TopicRef, Vec<PartitionFetch>)],
) {
    let access = ops.authorizer.access(context);
    if !access.is_restricted() {
        return;
    }
    let image = ops.metadata.image();
    let permission = FetchPermission::of(&access, fetcher);
    for (topic, partitions) in topics {
        let Err(error) = permission.check(&access, &image, topic) else {
            continue;
        };
        for partition in partitions {
            (partition.id, partition.result) = (Err(error), Err(error));
        }
    }
}
