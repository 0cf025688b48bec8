//! Tests of the ACL checks of the routes for operators.

use axum::body::Body;
use axum::http::Request;
use trimaran_api::paths;
use trimaran_security::acl::{Operation, Resource};
use trimaran_test_broker::TestBroker;

use crate::test_client::HttpClient;

#[tokio::test]
async fn common_routes_check_acls_only_on_the_client_listener() {
    let broker = TestBroker::enforcing().await;
    for path in [paths::METRICS, paths::PROBLEMS] {
        assert_eq!(broker.get(path).await.error_code(), 40301, "{path}");
        let request = Request::get(path).body(Body::empty()).unwrap();
        assert_eq!(broker.request_as_node(request).await.status, 200, "{path}");
    }
    for path in [paths::HEALTHZ, paths::READYZ] {
        assert_eq!(broker.get(path).await.status, 200, "{path}");
    }
    broker.allow("ANONYMOUS", Operation::Describe, Resource::CLUSTER);
    for path in [paths::METRICS, paths::PROBLEMS] {
        assert_eq!(broker.get(path).await.status, 200, "{path}");
    }
}

#[tokio::test]
async fn metadata_views_need_both_describe_and_describe_configs() {
    let views = [
        paths::METADATA_LOG,
        paths::METADATA_SNAPSHOT,
        paths::METADATA_TREE,
        "/v1/metadata/get/topics",
    ];
    // A request that passes the check finds no controller.
    for (operations, status) in [
        (&[Operation::Describe][..], 403),
        (&[Operation::DescribeConfigs], 403),
        (&[Operation::Describe, Operation::DescribeConfigs], 503),
    ] {
        let broker = TestBroker::enforcing().await;
        for operation in operations {
            broker.allow("ANONYMOUS", *operation, Resource::CLUSTER);
        }
        for path in views {
            assert_eq!(
                broker.get(path).await.status,
                status,
                "{operations:?} {path}"
            );
        }
    }
}

#[tokio::test]
async fn diagnosis_is_denied_before_it_reveals_an_unknown_subject() {
    let broker = TestBroker::enforcing().await;
    broker.allow("ANONYMOUS", Operation::All, Resource::topic("*"));
    let explain = |topic: &str| paths::fill(paths::EXPLAIN_PARTITION, &[&topic, &0]);
    let (existing, unknown) = (explain("t"), explain("unknown"));
    for path in [
        paths::HEALTH,
        paths::BROKER_PROBLEMS,
        paths::REBALANCE,
        paths::BROKERS,
        &existing,
        &unknown,
    ] {
        assert_eq!(broker.get(path).await.error_code(), 40301, "{path}");
    }
}

#[tokio::test]
async fn not_ready_error_has_no_details_if_acls_are_enforced() {
    for (broker, has_details) in [
        (TestBroker::serving().await, true),
        (TestBroker::enforcing().await, false),
    ] {
        let problem = Some("cannot reach 192.0.2.1:9093".to_owned());
        broker
            .app
            .readiness
            .set_phase(trimaran_broker_ops::readiness::Phase::Metadata { problem });
        let response = broker.get("/topics").await;
        assert_eq!(response.status, 503);
        assert_eq!(
            response.text.contains("192.0.2.1"),
            has_details,
            "{response:?}"
        );
    }
}
