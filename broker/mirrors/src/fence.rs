//! [`Fence`]: creates and removes the ACLs that keep producers from writing to the source.
//!
//! The metadata records each ACL before it exists, so that no sync copies it, and a reversal deletes no other.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::sleep;
use trimaran_api::controller::MirrorChange;
use trimaran_broker_ops::OpResult;
use trimaran_metadata::record::{Mirror, MirrorTopic};
use trimaran_mirror::rules::fence::{FENCE_OPERATIONS, fence_acl};
use trimaran_mirror::source::Source;
use trimaran_security::acl::{Acl, Operation};
use trimaran_types::KafkaError;

use super::{MirrorOps, conflict};

/// How long a change of the ACLs is given to reach the source's brokers.
const PROPAGATION: Duration = Duration::from_millis(500);

/// The fence of one promotion.
#[derive(Debug)]
pub(super) struct Fence<'a> {
    ops: &'a MirrorOps,
    mirror: &'a Mirror,
    topics: &'a [MirrorTopic],
    created: BTreeSet<Acl>,
}

impl<'a> Fence<'a> {
    pub(super) const fn new(
        ops: &'a MirrorOps,
        mirror: &'a Mirror,
        topics: &'a [MirrorTopic],
    ) -> Self {
        Self {
            ops,
            mirror,
            topics,
            created: BTreeSet::new(),
        }
    }

    /// Denies writing to the topics, which the mirror can read. Super users ignore ACLs.
    pub(super) async fn create(&mut self, source: &mut Source) -> OpResult<()> {
        let existing = source.acls().await?.ok_or_else(|| {
conflict("the source has no authoriser, so it cannot be fenced; stop its producers, and promote without the fence")
})?;
        let names: Vec<&str> = self.topics.iter().map(|link| link.name.as_str()).collect();
        let denials = names.iter().map(|name| fence_acl(name, Operation::Write));
        self.add(
            source,
            denials.filter(|acl| !existing.contains(acl)).collect(),
        )
        .await?;
        sleep(PROPAGATION).await;

        // With `allow.everyone.if.no.acl.found`, a topic's first ACL also locks out its readers. Losing
        // access proves that everyone could read, so allowing that again grants nothing new.
        let cluster = source.describe(Some(&names)).await?;
        let locked = cluster
            .errors
            .iter()
            .filter(|(_, error)| error.kafka_error() == Some(KafkaError::TopicAuthorizationFailed));
        let reading = locked.flat_map(|(topic, _)| {
            [Operation::Read, Operation::DescribeConfigs]
                .map(|operation| fence_acl(topic, operation))
        });
        self.add(source, reading.collect()).await
    }

    async fn add(&mut self, source: &mut Source, acls: Vec<Acl>) -> OpResult<()> {
        if !acls.is_empty() {
            // A request that fails may still have taken effect.
            self.created.extend(acls.iter().cloned());
            self.record().await?;
            source.create_acls(&acls).await?;
        }
        Ok(())
    }

    /// Deletes the ACLs again.
    pub(super) async fn remove(&mut self, source: &mut Source) -> OpResult<()> {
        if !self.created.is_empty() {
            source
                .delete_acls(&Vec::from_iter(std::mem::take(&mut self.created)))
                .await?;
            sleep(PROPAGATION).await;
            self.record().await?;
        }
        Ok(())
    }

    /// Records the created ACLs, and those that an interrupted promotion has left.
    async fn record(&self) -> OpResult<()> {
        if !self.ops.has_standbys() {
            return Ok(());
        }
        let fences = self.topics.iter().map(|link| {
            let exists = |operation: &Operation| {
                link.fence.contains(operation)
                    || self
                        .created
                        .contains(&fence_acl(link.name.as_str(), *operation))
            };
            (
                link.topic_id,
                FENCE_OPERATIONS.into_iter().filter(exists).collect(),
            )
        });
        let change = MirrorChange::SetFences(fences.collect());
        self.ops.change_internally(self.mirror, change).await
    }
}
