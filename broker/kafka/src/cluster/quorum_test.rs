//! Tests the quorum's APIs against a fake controller.

use std::sync::Arc;

use axum::routing::{get, post};
use axum::{Json, Router};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use trimaran_api::{headers, paths};
use trimaran_kafka_wire::ErrorCode;
use trimaran_kafka_wire::cluster::add_raft_voter::{AddRaftVoterRequest, Listener};
use trimaran_kafka_wire::cluster::describe_quorum::{
    DescribeQuorumRequest, RequestPartition, RequestTopic,
};
use trimaran_kafka_wire::cluster::remove_raft_voter::RemoveRaftVoterRequest;
use trimaran_test_broker::{TestBroker, cluster_id};
use trimaran_test_replicas::uuid;
use trimaran_types::{DirectoryId, KafkaError};

use crate::test_client::Client;

/// A broker, and a fake controller that acts both as the leader and as the new controller 4.
/// Controller `n` has the directory `10 + n`.
struct Fixture {
    client: Client,
    controller_port: u16,
    /// The bodies of the changes that reached the controller.
    changes: Arc<Mutex<Vec<Value>>>,
}

fn directory(controller: u32) -> DirectoryId {
    DirectoryId::from_uuid(uuid(10 + u128::from(controller)))
}

async fn start(voters: &[u32]) -> Fixture {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let voters = voters.iter().map(|id| {
        json!({
            "controller_id": id, "directory_id": directory(*id), "address": address,
            "role": "follower", "log_end": 7,
        })
    });
    let quorum = json!({
        "cluster_id": cluster_id(), "observed_by": 1, "leader_id": 1, "leader_epoch": 3,
        "high_watermark": 7, "log_start": 0, "voters": voters.collect::<Vec<_>>(),
    });
    let identity = json!({ "controller_id": 4, "directory_id": directory(4) });
    let leader = [(headers::CONTROLLER_LEADER, format!("1@{address}"))];
    let view = |body: Value| {
        let response = (leader.clone(), Json(body));
        get(move || std::future::ready(response.clone()))
    };
    let changes = Arc::new(Mutex::new(Vec::new()));
    let received = Arc::clone(&changes);
    let change = post(move |Json(body): Json<Value>| {
        received.lock().push(body);
        std::future::ready(Json(json!({ "leader_id": 1, "voters": [] })))
    });
    let router = Router::new()
        .route(paths::QUORUM, view(quorum))
        .route(paths::BOOTSTRAP, view(identity))
        .route(paths::BROKERS, view(json!({ "brokers": [] })))
        .route(paths::QUORUM_ADD, change.clone())
        .route(paths::QUORUM_REMOVE, change);
    tokio::spawn(async move { axum::serve(listener, router).await });
    let broker = TestBroker::serving_with_controller(address.to_string()).await;
    Fixture {
        client: Client::with_broker(broker).await,
        controller_port: address.port(),
        changes,
    }
}

#[tokio::test]
async fn describe_quorum_lists_the_voters_of_the_metadata_partition_only() {
    let mut fixture = start(&[1, 2]).await;
    let request = |partition_index| DescribeQuorumRequest {
        topics: vec![RequestTopic {
            topic_name: "__cluster_metadata".to_owned(),
            partitions: vec![RequestPartition { partition_index }],
        }],
    };
    let response = fixture.client.call_declared(2, &request(0)).await;
    let log = &response.topics[0].partitions[0];
    assert_eq!(
        (log.leader_id, log.leader_epoch, log.high_watermark),
        (1, 3, 7)
    );
    assert_eq!(log.current_voters[1].replica_directory_id, uuid(12));
    assert_eq!(response.nodes[0].listeners[0].port, fixture.controller_port);
    let response = fixture.client.call_declared(2, &request(1)).await;
    let unknown = ErrorCode::from(KafkaError::UnknownTopicOrPartition);
    assert_eq!(response.topics[0].partitions[0].error_code, unknown);
}

#[tokio::test]
async fn add_raft_voter_forwards_only_a_new_voter_with_its_own_directory() {
    let mut fixture = start(&[1, 2, 3]).await;
    let valid = AddRaftVoterRequest {
        cluster_id: Some(cluster_id().to_string()),
        voter_id: 4,
        voter_directory_id: uuid(14),
        listeners: vec![Listener {
            name: "CONTROLLER".to_owned(),
            host: "127.0.0.1".to_owned(),
            port: fixture.controller_port,
        }],
        ..Default::default()
    };
    type Edit = fn(&mut AddRaftVoterRequest);
    let rejections: [(Edit, KafkaError); 6] = [
        (
            |it| it.cluster_id = Some("other".to_owned()),
            KafkaError::InconsistentClusterId,
        ),
        (|it| it.voter_id = -1, KafkaError::InvalidRequest),
        (|it| it.voter_id = 2, KafkaError::DuplicateVoter),
        (
            |it| it.voter_directory_id = uuid(0),
            KafkaError::InvalidRequest,
        ),
        (
            |it| it.voter_directory_id = uuid(99),
            KafkaError::InvalidRequest,
        ),
        (|it| it.listeners.clear(), KafkaError::InvalidRequest),
    ];
    for version in 0..=1 {
        for (edit, expected) in rejections {
            let mut request = valid.clone();
            edit(&mut request);
            let response = fixture.client.call_declared(version, &request).await;
            assert_eq!(
                response.error_code,
                ErrorCode::from(expected),
                "{request:?}"
            );
        }
        let response = fixture.client.call_declared(version, &valid).await;
        assert_eq!(response.error_code, ErrorCode::NONE, "{response:?}");
        let address = format!("127.0.0.1:{}", fixture.controller_port);
        let changes = std::mem::take(&mut *fixture.changes.lock());
        assert_eq!(changes, [json!({ "controller_id": 4, "address": address })]);
    }
}

#[tokio::test]
async fn remove_raft_voter_forwards_only_a_voter_with_its_own_directory() {
    let mut fixture = start(&[1, 2]).await;
    for (cluster_id, voter_id, directory, expected) in [
        (Some("x"), 2, 12, Some(KafkaError::InconsistentClusterId)),
        (None, -1, 12, Some(KafkaError::InvalidRequest)),
        (None, 2, 0, Some(KafkaError::InvalidRequest)),
        (None, 3, 13, Some(KafkaError::VoterNotFound)),
        (None, 2, 11, Some(KafkaError::VoterNotFound)),
        (None, 2, 12, None),
    ] {
        let request = RemoveRaftVoterRequest {
            cluster_id: cluster_id.map(str::to_owned),
            voter_id,
            voter_directory_id: uuid(directory),
        };
        let response = fixture.client.call_declared(0, &request).await;
        assert_eq!(
            response.error_code,
            ErrorCode::from(expected),
            "{request:?}"
        );
    }
    assert_eq!(*fixture.changes.lock(), [json!({ "controller_id": 2 })]);
}

#[tokio::test]
async fn remove_raft_voter_rejects_the_last_voter() {
    let mut fixture = start(&[1]).await;
    let request = RemoveRaftVoterRequest {
        cluster_id: None,
        voter_id: 1,
        voter_directory_id: uuid(11),
    };
    let response = fixture.client.call_declared(0, &request).await;
    assert_eq!(
        response.error_code,
        ErrorCode::from(KafkaError::VoterNotFound)
    );
}
