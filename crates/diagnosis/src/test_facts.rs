//! Test fixtures for a cluster of three brokers, three controllers and one topic.

use trimaran_metadata::record::{Partition, RegisterBroker, Topic};
use trimaran_metadata::{ChangeReason, FenceReason, LeaderRecovery, MetadataImage, MetadataRecord};
use trimaran_types::{
    BrokerEpoch, BrokerId, LeaderEpoch, PartitionEpoch, PartitionIndex, Timestamp, TopicId,
    TopicName, TopicPartition,
};

use crate::{ClusterFacts, ProcessManager};

pub(crate) fn orders_0() -> TopicPartition {
    TopicPartition {
        topic: TopicName::new("orders").unwrap(),
        partition: PartitionIndex(0),
    }
}

fn ids(ids: &[u32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

fn uuid(number: u32) -> uuid::Uuid {
    uuid::Uuid::from_u128(0xffff + u128::from(number))
}

/// Returns the registrations of brokers 1 to 3. The brokers in `fenced` are fenced with the given
/// reason.
pub(crate) fn brokers(fenced: &[(u32, FenceReason)]) -> Vec<MetadataRecord> {
    let register = |id: u32| {
        let fence_entry = fenced.iter().find(|(fenced, _)| *fenced == id);
        RegisterBroker {
            broker_id: BrokerId(id),
            incarnation_id: trimaran_types::IncarnationId::from_uuid(uuid(id)),
            broker_epoch: BrokerEpoch(u64::from(id)),
            client_address: format!("127.0.0.1:{}", 8000 + id),
            inter_node_address: format!("127.0.0.1:{}", 9000 + id),
            kafka_address: None,
            listeners: Vec::new(),
            rack: None,
            directories: vec![trimaran_types::DirectoryId::from_uuid(uuid(id))],
            fenced: fence_entry.is_some(),
            in_controlled_shutdown: false,
            reason: fence_entry.map_or(FenceReason::CaughtUp, |(_, reason)| *reason),
            origin: None,
        }
        .into()
    };
    (1..=3).map(register).collect()
}

/// Returns the records of the topic `orders`, which has one partition on brokers 1 to 3 with the
/// given leader and ISR.
fn orders(leader: Option<u32>, isr: &[u32], reason: ChangeReason) -> [MetadataRecord; 2] {
    let topic_id = TopicId::from_uuid(uuid(9));
    let topic = Topic::new(TopicName::new("orders").unwrap(), topic_id);
    let directory = |id: &BrokerId| trimaran_types::DirectoryId::from_uuid(uuid(id.0));
    let replicas = ids(&[1, 2, 3]);
    let partition = Partition {
        topic_id,
        partition: PartitionIndex(0),
        directories: replicas.iter().map(directory).collect(),
        replicas,
        isr: ids(isr),
        leader: leader.map(BrokerId),
        leader_epoch: LeaderEpoch(4),
        partition_epoch: PartitionEpoch(9),
        leader_recovery: LeaderRecovery::Recovered,
        history: trimaran_metadata::record::ReplicaHistory::default(),
        adding_replicas: Vec::new(),
        removing_replicas: Vec::new(),
        eligible_leader_replicas: Vec::new(),
        last_known_eligible: if isr.is_empty() {
            ids(&[1])
        } else {
            Vec::new()
        },
        reason,
        reason_broker: Some(BrokerId(1)),
        origin: None,
    };
    [topic.into(), partition.into()]
}

/// Builds the facts of the test cluster. `contacts` holds the milliseconds since the leader,
/// controller 1, last had contact with each of the other controllers.
pub(crate) fn facts(
    fenced: &[(u32, FenceReason)],
    (leader, isr, reason): (Option<u32>, &[u32], ChangeReason),
    contacts: [Option<u64>; 2],
) -> ClusterFacts {
    let mut records = brokers(fenced);
    records.extend(orders(leader, isr, reason));
    let image = MetadataImage::default().replay_pending(&records).unwrap();
    let voters: Vec<serde_json::Value> = [None, contacts[0], contacts[1]]
        .iter()
        .zip(1..)
        .map(|(contact, id): (_, u32)| {
            serde_json::json!({
                "controller_id": id, "directory_id": "AAAAAAAAAAAAAAAAAAAAAQ",
                "address": format!("127.0.0.1:{}", 9090 + id),
                "role": if id == 1 { "leader" } else { "follower" },
                "log_end": 7, "lag": 0, "last_contact_ms": contact,
            })
        })
        .collect();
    let quorum = serde_json::json!({
        "cluster_id": "AAAAAAAAAAAAAAAAAAAAAg", "observed_by": 1, "leader_id": 1,
        "leader_epoch": 3, "high_watermark": 7, "applied_index": 6, "snapshot_index": null,
        "log_start": 0, "voters": voters,
    });
    ClusterFacts {
        image,
        brokers: Vec::new(),
        features: None,
        problems: Vec::new(),
        disks: std::collections::BTreeMap::new(),
        quorum: Ok(serde_json::from_value(quorum).unwrap()),
        now: Timestamp(14_000),
        process_manager: ProcessManager::Dev,
    }
}
