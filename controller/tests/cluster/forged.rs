//! Tests that controllers reject implausible Raft messages and misaddressed requests.

use serde_json::{Value, json};
use trimaran_api::body::to_msgpack;
use trimaran_types::IncarnationId;

use crate::support::{Cluster, JsonResponse, broker_addresses, eventually, send_request};

impl Cluster {
    /// Sends a Raft request with valid identity headers for controller `index`.
    async fn send_raft_request(&self, index: usize, path: &str, body: &Value) -> JsonResponse {
        send_request(self.raft_request(index, path, body)).await
    }

    fn raft_request(&self, index: usize, path: &str, body: &Value) -> reqwest::RequestBuilder {
        let property = |name: &str| self.property(index, name).unwrap();
        self.http
            .post(format!("http://{}{path}", self.addresses[index]))
            .header("trimaran-cluster-id", property("cluster.id"))
            .header("trimaran-source-node", "controller-9")
            .header("trimaran-target-node", format!("controller-{}", index + 1))
            .header("trimaran-target-directory", property("directory.id"))
            .header("trimaran-raft-format", "1")
            .body(to_msgpack(body).unwrap())
    }
}

/// The leader of a cloned quorum sends such requests.
#[tokio::test(flavor = "multi_thread")]
async fn append_from_a_copy_of_the_leader_is_rejected() {
    let cluster = Cluster::start_with_stable_leader("").await;
    let (leader, follower) = (cluster.leader().await, cluster.follower().await);
    let vote = json!({"leader_id": {"term": 0, "voted_for": leader + 1}, "committed": true});
    let append = json!({"vote": vote, "prev_log_id": null, "entries": [], "leader_commit": null});
    let process = IncarnationId::from_uuid(uuid::Uuid::from_u128(7)).to_string();
    let is_rejected = || async {
        let request = cluster.raft_request(follower, "/raft/append", &append);
        let (status, body) = send_request(request.header("trimaran-incarnation", &process)).await;
        (status == 409 && body.to_string().contains("is a copy of")).then_some(())
    };
    eventually("the copy is rejected", is_rejected).await;
}

#[tokio::test]
async fn a_forged_term_or_index_never_reaches_raft() {
    let cluster = Cluster::start(3, "").await;
    let follower = cluster.follower().await;
    let (_, quorum) = cluster.get(follower, "/v1/quorum").await;
    let term = quorum["leader_epoch"].as_u64().unwrap();
    let vote = |term: u64, committed: bool| json!({"leader_id": {"term": term, "voted_for": 1}, "committed": committed});
    let log_id = |term: u64, index: u64| json!({"leader_id": term, "index": index});
    let append = |term: u64, prev: Value| json!({"vote": vote(term, true), "prev_log_id": prev, "entries": [], "leader_commit": null});
    let candidate =
        |term: u64, last: Value| json!({"vote": vote(term, false), "last_log_id": last});
    let calls = [
        ("/raft/vote", candidate(u64::MAX, Value::Null)),
        (
            "/raft/vote",
            candidate(u64::MAX, log_id(u64::MAX, u64::MAX)),
        ),
        ("/raft/vote", candidate(term, log_id(term, u64::MAX))),
        ("/raft/pre-vote", candidate(u64::MAX, Value::Null)),
        ("/raft/append", append(u64::MAX, Value::Null)),
        ("/raft/append", append(term, log_id(term, u64::MAX))),
        (
            "/raft/transfer-leader",
            json!({"from_leader": vote(u64::MAX, true), "to_node_id": follower + 1, "last_log_id": null}),
        ),
    ];
    for (path, body) in calls {
        let (status, rejection) = cluster.send_raft_request(follower, path, &body).await;
        assert_eq!(status, 400, "{path} {body}: {rejection}");
        let message = rejection["message"].as_str().unwrap();
        assert!(message.contains("too far above"), "{message}");
    }
    // Raft handles a vote within the bounds, which shows that the requests above were well-formed.
    let (status, vote_response) = cluster
        .send_raft_request(follower, "/raft/vote", &candidate(1, Value::Null))
        .await;
    assert_eq!(status, 200, "{vote_response}");
    let leader = cluster.leader().await;
    let address = broker_addresses(1).await[0];
    cluster.join(leader, 1, address).await;
    assert_eq!(cluster.create_topic(leader, "after").await.0, 200);
}

#[tokio::test]
async fn wrong_cluster_or_target_is_rejected_on_every_route() {
    let cluster = Cluster::start(3, "").await;
    let leader = cluster.leader().await;
    let call = |index: usize, method: &str, path: &str| {
        let url = format!("http://{}{path}", cluster.addresses[index]);
        let method = reqwest::Method::from_bytes(method.as_bytes()).unwrap();
        cluster.http.request(method, url).json(&json!({}))
    };
    let routes = [
        ("POST", "/v1/brokers"),
        ("POST", "/v1/brokers/heartbeat"),
        ("GET", "/v1/brokers/1/session?broker_epoch=1"),
        ("POST", "/v1/partitions/alter"),
        ("POST", "/v1/topics"),
        ("DELETE", "/v1/topics/a"),
        ("GET", "/v1/metadata/log"),
    ];
    let cluster_id = cluster.property(leader, "cluster.id").unwrap();
    for (method, path) in routes {
        let foreign =
            call(leader, method, path).header("trimaran-cluster-id", "AAAAAAAAAAAAAAAAAAAAAA");
        let (status, rejection) = send_request(foreign).await;
        assert_eq!(status, 409, "{path}: {rejection}");
        assert_eq!(
            rejection["kafka_error"],
            json!("INCONSISTENT_CLUSTER_ID"),
            "{path}"
        );
        let other = call(leader, method, path)
            .header("trimaran-cluster-id", &cluster_id)
            .header("trimaran-target-node", "controller-9");
        let (status, rejection) = send_request(other).await;
        assert_eq!(status, 409, "{path}: {rejection}");
    }
    // Broker routes require the cluster id; other routes do not.
    for (method, path) in &routes[1..4] {
        assert_eq!(
            send_request(call(leader, method, path)).await.0,
            409,
            "{path}"
        );
    }
    assert_eq!(send_request(call(leader, "GET", "/v1/topics")).await.0, 200);
    // A request that a follower forwards still carries the cluster id.
    let address = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let epoch = cluster.join(leader, 1, address.local_addr().unwrap()).await;
    let follower = cluster.follower().await;
    let (status, heartbeat_response) = cluster.heartbeat(follower, 1, epoch).await;
    assert_eq!(status, 200, "{heartbeat_response}");
    // A reported metadata end offset is capped at the controller's own.
    let (_, position) = cluster.get(leader, "/v1/metadata/get/position").await;
    let (_, brokers) = cluster.get(leader, "/v1/brokers").await;
    let claimed = brokers["brokers"][0]["metadata_end"].as_u64().unwrap();
    assert!(
        claimed <= position["next_offset"].as_u64().unwrap(),
        "{brokers}"
    );
}
