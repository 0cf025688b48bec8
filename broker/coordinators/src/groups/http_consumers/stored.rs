//! The records that store HTTP consumers in `__consumer_offsets`, alongside Kafka's record types.
//!
//! Their keys start with a version that Kafka does not use, so Kafka's tools skip them.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use trimaran_coordinator::{
    Checkpoint, CheckpointScope, ConsumerProgress, EncodedRecord, GroupId, Subscription,
    TopicPattern,
};
use trimaran_security::Principal;
use trimaran_types::{
    MonotonicTime, PartitionIndex, Timestamp, TopicId, TopicIdPartition, TopicName,
};

use super::consumer::{ConsumerSubscription, HttpConsumer};
use super::leases::Lease;
use super::settings::ConsumerSettings;
use super::{ConsumerName, HttpConsumers};
use crate::groups::ClientIdentity;
use crate::runtime::LogRecord;

/// The two bytes that take the place of Kafka's key version.
const KEY_VERSION: [u8; 2] = *b"TR";

/// The record key, which is stored as `KEY_VERSION` followed by JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::groups) struct Key {
    group: String,
    http_consumer: String,
}

/// The record value, which is stored as JSON. Every release ignores the fields that it does not know.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Value {
    #[serde(flatten)]
    settings: ConsumerSettings,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    topics: Option<Vec<TopicName>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    topic_pattern: Option<String>,
    /// The manually assigned partitions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    partitions: Option<Vec<(TopicId, PartitionIndex)>>,
    #[serde(flatten)]
    progress: Checkpoint,
    /// The principal that created the consumer. An anonymous one is not stored.
    #[serde(default, skip_serializing_if = "Principal::is_anonymous")]
    owner: Principal,
    /// The latest address of an owner that is not anonymous, for ACLs that name a host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    owner_address: Option<IpAddr>,
    /// Set for a member of `/v1/groups`, from `metadata.version` 12 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lease: Option<Lease>,
}

impl Key {
    /// Parses a key. Returns `None` if it is not the key of an HTTP consumer.
    pub(in crate::groups) fn parse(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes.strip_prefix(&KEY_VERSION)?).ok()
    }
}

fn key(name: &ConsumerName) -> Vec<u8> {
    let key = Key {
        group: name.group.to_string(),
        http_consumer: name.instance.clone(),
    };
    let mut bytes = KEY_VERSION.to_vec();
    serde_json::to_writer(&mut bytes, &key).expect("strings serialise to JSON");
    bytes
}

/// The checkpoint of a consumer.
pub(super) fn record(name: &ConsumerName, consumer: &mut HttpConsumer) -> EncodedRecord {
    let (mut topics, mut topic_pattern, mut partitions) = (None, None, None);
    match &consumer.subscription {
        ConsumerSubscription::Unsubscribed => {}
        ConsumerSubscription::Topics(subscription) => {
            topics = Some(subscription.names.iter().cloned().collect());
            topic_pattern = subscription
                .pattern
                .as_ref()
                .map(|it| it.as_str().to_owned());
        }
        ConsumerSubscription::Partitions(assigned) => {
            partitions = Some(
                assigned
                    .iter()
                    .map(|it| (it.topic_id, it.partition))
                    .collect(),
            );
        }
    }
    let scope = if consumer.is_member() {
        CheckpointScope::UncommittedPositions
    } else {
        CheckpointScope::AllPositions
    };
    let owner = &consumer.owner;
    let value = Value {
        settings: consumer.settings.clone(),
        topics,
        topic_pattern,
        partitions,
        progress: consumer.progress.take_checkpoint(scope),
        owner: owner.principal.clone(),
        owner_address: owner.address.filter(|_| !owner.principal.is_anonymous()),
        lease: consumer.lease.as_ref().map(Lease::without_cache),
    };
    EncodedRecord {
        key: key(name),
        value: Some(serde_json::to_vec(&value).expect("a consumer serialises to JSON")),
    }
}

/// Encodes the tombstone of a deleted consumer.
pub(super) fn tombstone(name: &ConsumerName) -> EncodedRecord {
    EncodedRecord {
        key: key(name),
        value: None,
    }
}

impl HttpConsumers {
    /// Applies a record from the log.
    pub(in crate::groups) fn replay(&mut self, key: Key, record: &LogRecord<'_>) {
        let Ok(group) = GroupId::new(&key.group) else {
            return;
        };
        let name = ConsumerName {
            group,
            instance: key.http_consumer,
        };
        let Some(bytes) = record.value else {
            self.remove(&name);
            return;
        };
        match serde_json::from_slice::<Value>(bytes) {
            Ok(value) => self.insert(&name, value.into_consumer(record.timestamp)),
            Err(error) => tracing::warn!(
                %error,
                ?name,
                "skipped an unreadable HTTP consumer in __consumer_offsets; its client has to \
                 create it again"
            ),
        }
    }
}

impl Value {
    fn into_consumer(self, written_at: Timestamp) -> HttpConsumer {
        let owner = ClientIdentity {
            principal: self.owner,
            address: self.owner_address,
        };
        let mut consumer = HttpConsumer::new(self.settings, owner, MonotonicTime::default());
        consumer.lease = self.lease;
        let id = |(topic_id, partition)| TopicIdPartition {
            topic_id,
            partition,
        };
        consumer.subscription = match (self.topics, self.partitions) {
            (Some(names), _) => ConsumerSubscription::Topics(Subscription {
                names: names.into_iter().collect(),
                pattern: self
                    .topic_pattern
                    .and_then(|text| TopicPattern::new(&text).ok()),
            }),
            (None, Some(partitions)) => {
                ConsumerSubscription::Partitions(partitions.into_iter().map(id).collect())
            }
            (None, None) => ConsumerSubscription::Unsubscribed,
        };
        consumer.progress =
            ConsumerProgress::restore(!consumer.settings.auto_commit, self.progress, written_at);
        consumer
    }
}

#[cfg(test)]
mod tests {
    use trimaran_test_replicas::uuid;

    use super::*;

    #[test]
    fn a_checkpoint_of_the_previous_release_restores_offsets_but_no_deliveries() {
        let topic_id = serde_json::to_string(&TopicId::from_uuid(uuid(1))).unwrap();
        let stored = format!(
            r#"{{"format":"json","reset":"earliest","auto_commit":false,"fetch_min_bytes":null,
                "request_timeout_ms":null,"instance_timeout_ms":300000,"topics":["t"],
                "positions":[[{topic_id},2,7]]}}"#
        );
        let value: Value = serde_json::from_str(&stored).unwrap();
        let mut progress = value.into_consumer(Timestamp(5)).progress;
        let id = TopicIdPartition {
            topic_id: TopicId::from_uuid(uuid(1)),
            partition: PartitionIndex(2),
        };
        progress.assign(&[id].into(), |_| None);
        assert_eq!(
            progress.uncommitted_processed(),
            [(id, trimaran_types::Offset(7))].into()
        );
        assert_eq!(
            progress.begin_commit(None),
            Err(trimaran_coordinator::UnknownDeliveries::NotStored)
        );
    }

    #[test]
    fn owner_is_stored_unless_it_is_anonymous() {
        let anonymous = concat!(
            r#"{"format":"json","reset":"latest","auto_commit":true,"fetch_min_bytes":null,"#,
            r#""request_timeout_ms":null,"instance_timeout_ms":1000,"isolation":"read_uncommitted"}"#
        );
        let restore = |text: &str| {
            serde_json::from_str::<Value>(text)
                .unwrap()
                .into_consumer(Timestamp(5))
        };
        let name = ConsumerName {
            group: GroupId::new("g").unwrap(),
            instance: "i".to_owned(),
        };
        let store = |consumer: &mut HttpConsumer| {
            String::from_utf8(record(&name, consumer).value.unwrap()).unwrap()
        };
        let mut consumer = restore(anonymous);
        assert_eq!(consumer.owner, ClientIdentity::default());
        consumer.owner.address = Some(IpAddr::from([192, 0, 2, 7]));
        assert_eq!(store(&mut consumer), anonymous);

        consumer.owner.principal = Principal::user("alice");
        let owned = store(&mut consumer);
        let fields = r#","owner":"User:alice","owner_address":"192.0.2.7"}"#;
        assert_eq!(owned, anonymous.replace('}', fields));
        assert_eq!(restore(&owned).owner, consumer.owner);
    }
}
