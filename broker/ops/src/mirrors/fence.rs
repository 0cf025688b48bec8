//! [`Fence`]: the ACLs that keep producers from writing to the source during and after a promotion.

use std::time::Duration;

use tokio::time::sleep;
use trimaran_mirror::source::Source;
use trimaran_security::acl::{Acl, Operation, PatternType, Permission, ResourceType};
use trimaran_types::KafkaError;

use super::conflict;
use crate::OpResult;

/// How long a new ACL is given to reach the source's brokers.
const PROPAGATION: Duration = Duration::from_millis(500);

/// The ACLs that one promotion has created.
#[derive(Debug, Default)]
pub(super) struct Fence {
    created: Vec<Acl>,
}

fn for_everyone(topic: &str, permission: Permission, operation: Operation) -> Acl {
    Acl {
        resource_type: ResourceType::Topic,
        resource_name: topic.to_owned(),
        pattern_type: PatternType::Literal,
        principal: "User:*".to_owned(),
        host: "*".to_owned(),
        operation,
        permission,
    }
}

/// Returns whether a promotion may have created this ACL.
pub(super) fn is_fence(acl: &Acl) -> bool {
    *acl == for_everyone(&acl.resource_name, Permission::Deny, Operation::Write)
}

impl Fence {
    /// Denies writing to `topics`, which the mirror can read. Super users ignore ACLs.
    pub(super) async fn create(&mut self, source: &mut Source, topics: &[&str]) -> OpResult<()> {
        let existing = source.acls().await?.ok_or_else(|| {
            conflict("the source has no authoriser, so it cannot be fenced; stop its producers, and promote without the fence")
        })?;
        let denials = topics
            .iter()
            .map(|it| for_everyone(it, Permission::Deny, Operation::Write));
        self.add(
            source,
            denials.filter(|it| !existing.contains(it)).collect(),
        )
        .await?;
        sleep(PROPAGATION).await;
        // With `allow.everyone.if.no.acl.found`, a topic's first ACL also locks out its readers. Losing
        // access proves that everyone could read, so allowing that again grants nothing new.
        let cluster = source.describe(Some(topics)).await?;
        let locked = cluster
            .errors
            .iter()
            .filter(|(_, error)| error.kafka_error() == Some(KafkaError::TopicAuthorizationFailed));
        let reading = locked.flat_map(|(topic, _)| {
            [Operation::Read, Operation::DescribeConfigs]
                .map(|it| for_everyone(topic, Permission::Allow, it))
        });
        self.add(source, reading.collect()).await
    }

    async fn add(&mut self, source: &mut Source, acls: Vec<Acl>) -> OpResult<()> {
        if !acls.is_empty() {
            // A request that fails may still have taken effect.
            self.created.extend_from_slice(&acls);
            source.create_acls(&acls).await?;
        }
        Ok(())
    }

    /// Deletes the ACLs again.
    pub(super) async fn remove(self, source: &mut Source) -> OpResult<()> {
        if !self.created.is_empty() {
            source.delete_acls(&self.created).await?;
        }
        Ok(())
    }
}
