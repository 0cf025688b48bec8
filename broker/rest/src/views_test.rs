//! Tests the relay of the controllers' views.

use axum::Router;
use axum::routing::get;
use serde_json::json;
use tokio::net::TcpListener;
use trimaran_api::{headers, paths};
use trimaran_test_broker::TestBroker;

use crate::test_client::HttpClient;

/// Starts a fake controller that reports `view` as the observer and `leader` as the quorum
/// leader.
fn spawn_fake_controller(listener: TcpListener, view: &'static str, leader: String) {
    let handler = move || {
        let leader = leader.clone();
        async move {
            let name = [(headers::CONTROLLER_LEADER, leader)];
            (name, axum::Json(json!({ "observed_by": view })))
        }
    };
    let router = Router::new().route(paths::QUORUM, get(handler));
    tokio::spawn(async move { axum::serve(listener, router).await });
}

async fn observer(follower: TcpListener, leader: &str) -> String {
    let address = follower.local_addr().unwrap().to_string();
    spawn_fake_controller(follower, "follower", format!("3@{leader}"));
    let broker = TestBroker::serving_with_controller(address).await;
    let view = broker.get(paths::QUORUM).await.json();
    view["observed_by"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn quorum_view_prefers_the_leader() {
    let listen = async || TcpListener::bind("127.0.0.1:0").await.unwrap();
    let leader = listen().await;
    let address = leader.local_addr().unwrap().to_string();
    spawn_fake_controller(leader, "leader", format!("3@{address}"));
    assert_eq!(observer(listen().await, &address).await, "leader");
    // If the leader is down, the view of the responding controller is returned.
    let dead_leader = listen().await.local_addr().unwrap().to_string();
    assert_eq!(observer(listen().await, &dead_leader).await, "follower");
}

#[tokio::test]
async fn each_route_relays_its_own_view_with_the_query() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let leader = [(headers::CONTROLLER_LEADER, format!("1@{address}"))];
    let echo = move |uri: axum::http::Uri| std::future::ready((leader.clone(), uri.to_string()));
    tokio::spawn(async move { axum::serve(listener, Router::new().fallback(echo)).await });
    let broker = TestBroker::serving_with_controller(address).await;
    for target in [
        paths::BROKERS,
        paths::FEATURES,
        paths::TOPICS,
        paths::METADATA_TREE,
        "/v1/topics/t?partition=3",
        "/v1/metadata/log?from=7&wait_ms=1",
        "/v1/metadata/snapshot?at=2",
        "/v1/metadata/get/topics/a%20b",
    ] {
        assert_eq!(broker.get(target).await.text, target);
    }
    let escape = broker.get("/v1/metadata/get/%2e%2e/log").await;
    assert_eq!((escape.status.as_u16(), escape.error_code()), (404, 404));
}
