//! Checks the OpenAPI description against the listener: routes and descriptions match one to one,
//! and each operation responds as described.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::body::Body;
use axum::http::{HeaderValue, Method, Request, StatusCode, header};
use serde_json::Value;
use trimaran_broker_ops::security::{AuthorizerMode, Security};
use trimaran_metadata::MetadataVersion;
use trimaran_metadata::record::{
    Config, ConfigResourceType, Mirror, MirrorPhase, MirrorScope, MirrorTopic,
};
use trimaran_security::users::ScramCredential;
use trimaran_security::users::ScramMechanism::Sha256;
use trimaran_test_broker::{TestBroker, cluster_id};
use trimaran_types::Timestamp;

use super::describe::operations;
use super::document::{document, error_statuses};
use super::generators::JsonRecordsFirst;
use super::operation::Operation;
use super::{DOCUMENT, path_params};
use crate::client_router::route_paths;
use crate::test_client::HttpClient;

/// A setting that has the same name for topics, brokers and the cluster.
const SETTING: &str = "min.insync.replicas";

/// Replaces each `{name}` in `path` with the name of an existing resource.
fn fill_path(path: &str) -> String {
    let mut path = path.replace("{*", "{");
    for (name, value) in [
        ("cluster", cluster_id().to_string().as_str()),
        ("topic", "t"),
        ("partition", "0"),
        ("broker", "1"),
        ("group", "g"),
        ("mirror", "m"),
        ("instance", "i"),
        ("consumer", "i"),
        ("name", SETTING),
        ("path", "topics"),
        ("user", "alice"),
        ("subject", "t-value"),
        ("version", "1"),
        ("id", "1"),
        ("token_id", "1"),
        ("context", ".staging"),
        ("guid", "00000000-0000-0000-0000-000000000001"),
    ] {
        path = path.replace(&format!("{{{name}}}"), value);
    }
    assert!(
        !path.contains('{'),
        "{path} has a parameter without a test value"
    );
    path
}

/// Returns a broker that mirrors the topic `t`, and points the examples at its source. Nothing can
/// listen on that port.
async fn broker_with_mirror(operations: &mut [Operation]) -> TestBroker {
    const SOURCE: &str = "127.0.0.1:0";
    let mirrors = operations
        .iter_mut()
        .filter(|it| it.route.contains("/mirror"));
    for body in mirrors.flat_map(|it| &mut it.bodies) {
        if let Some(source) = body.example.get_mut("source") {
            *source = SOURCE.into();
        } else if let Some(topics) = body.example.get_mut("topics") {
            topics[0] = "t".into();
        }
    }
    let broker = TestBroker::serving().await;
    let image = Arc::clone(&broker.images.borrow());
    let topic = image
        .topics
        .iter()
        .find(|it| it.name.as_str() == "t")
        .unwrap();
    let mirror = Mirror {
        skipped_topics: Vec::new(),
        source_history: None,
        name: "m".to_owned(),
        source: SOURCE.to_owned(),
        source_cluster_id: String::new(),
        credentials: None,
        scope: MirrorScope::default(),
        is_paused: false,
        adds_topics: true,
    };
    let link = MirrorTopic {
        trimmed_partitions: None,
        fence: Vec::new(),
        rewind: None,
        diverged: None,
        replaces: None,
        has_rejoined: false,
        mirror: mirror.name.clone(),
        topic_id: topic.topic_id,
        name: topic.name.clone(),
        source_topic_id: None,
        joined_at: Timestamp(0),
        phase: MirrorPhase::Mirroring,
    };
    let records = [
        MetadataVersion::LATEST.record().into(),
        mirror.into(),
        link.into(),
    ];
    broker
        .images
        .send_replace(Arc::new(image.replay_pending(&records).unwrap()));
    broker
}

async fn broker_with_latest_version() -> TestBroker {
    let broker = TestBroker::serving().await.with_queue_topic("orders").await;
    let image = broker
        .images
        .borrow()
        .replay_pending(&[MetadataVersion::LATEST.record().into()]);
    broker.images.send_replace(Arc::new(image.unwrap()));
    broker
}

/// Returns the methods that the listener lists in its `Allow` header for a path.
async fn allowed_methods(broker: &TestBroker, path: &str) -> BTreeSet<String> {
    let request = Request::builder()
        .method("NOSUCHMETHOD")
        .uri(fill_path(path))
        .body(Body::empty())
        .unwrap();
    let response = broker.request(request).await;
    assert_eq!(response.status, StatusCode::METHOD_NOT_ALLOWED, "{path}");
    let allowed = response.headers[header::ALLOW].to_str().unwrap();
    let methods = allowed.split(',').map(|method| method.trim().to_owned());
    methods.filter(|method| method != "HEAD").collect()
}

#[tokio::test]
async fn every_route_has_a_description_and_every_description_a_route() {
    let broker = TestBroker::impatient().await;
    let mut described: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for Operation { route, method, .. } in operations() {
        let is_new = described
            .entry(route.clone())
            .or_default()
            .insert(method.to_string());
        assert!(is_new, "{method} {route} is described twice");
    }
    let mut routed = BTreeMap::new();
    for path in route_paths() {
        let methods = allowed_methods(&broker, &path).await;
        // A path under `/kafka` is an alias, which must have the methods of the described path.
        if let Some(described_path) = path.strip_prefix("/kafka") {
            assert_eq!(described.get(described_path), Some(&methods), "{path}");
        } else {
            routed.insert(path, methods);
        }
    }
    assert_eq!(
        described, routed,
        "left: described in openapi/describe; right: routes of the listener"
    );
}

#[test]
fn every_path_parameter_is_documented() {
    for operation in operations() {
        for name in path_params::param_names(&operation.path()) {
            let param = path_params::find(name);
            assert!(
                param.is_some(),
                "'{name}' of {} has no entry in path_params.rs",
                operation.route
            );
        }
    }
}

/// Builds a query string from the parameters that are required or have an example.
fn example_query(operation: &Operation) -> String {
    let parameters = operation.parameters.iter();
    let pairs = parameters
        .filter(|it| it.location == "query")
        .filter_map(|it| {
            let has_choices = it.is_required && it.schema["enum"].is_array();
            let source = if has_choices { "enum" } else { "examples" };
            Some(format!("{}={}", it.name, it.schema[source][0].as_str()?))
        });
    match pairs.collect::<Vec<_>>().join("&") {
        query if query.is_empty() => query,
        query => format!("?{query}"),
    }
}

/// Builds the requests to `path` that the description allows: one per example body, and one without
/// a body if the body is optional.
fn example_requests(operation: &Operation, path: &str) -> Vec<Request<Body>> {
    let request_builder = || {
        // A read must specify its start offset.
        let is_read = path.ends_with("/records") || path.ends_with("/messages");
        let query = if is_read && operation.group.name != "records" {
            "?offset=0&timeout=0".to_owned()
        } else {
            example_query(operation)
        };
        Request::builder()
            .method(operation.method.clone())
            .uri(format!("{path}{query}"))
    };
    let is_body_optional = operation.bodies.is_empty() || operation.is_body_optional;
    let without_body = is_body_optional.then(|| request_builder().body(Body::empty()).unwrap());
    let bodies = operation.bodies.iter().map(|body| {
        let text = body.example.to_string();
        request_builder()
            .header(header::CONTENT_TYPE, body.media)
            .body(Body::from(text))
            .unwrap()
    });
    bodies.chain(without_body).collect()
}

/// Sends the request, and panics unless the operation documents its response.
async fn assert_documented_response(
    broker: &TestBroker,
    operation: &Operation,
    request: Request<Body>,
) {
    let label = format!("{} {}", request.method(), request.uri());
    let response = broker.request(request).await;
    let status = response.status.as_u16();
    let documented = operation
        .responses
        .iter()
        .find(|documented| documented.status == status);
    let media = documented.map_or(operation.group.error_media, |documented| documented.media);
    // No controller is running, so changes and views fail with 5xx. The broker has no bucket and no
    // hanging transaction. Any other error would mean that the description's example is invalid.
    let lacks_bucket = operation.group.name == "backup" && status == 409;
    let lacks_transaction = status == 404 && response.text.contains("no hanging transaction");
    assert!(
        documented.is_some() || status >= 500 || lacks_bucket || lacks_transaction,
        "{label}: {response:?}"
    );
    assert!(
        documented.is_some() || error_statuses(operation).contains(&status),
        "{label}: {status}"
    );
    let content_type = response.headers.get(header::CONTENT_TYPE);
    let content_type = content_type.map(|value| value.to_str().unwrap().split(';').next().unwrap());
    assert!(
        content_type.map_or(media.is_empty(), |content_type| media
            .contains(&content_type)),
        "{label}: {content_type:?}"
    );
}

#[tokio::test]
async fn every_operation_accepts_its_examples_and_responds_as_described() {
    let broker = &TestBroker::serving().await;
    // The `broker-configs` resource exposes only settings that are set cluster-wide.
    let config = Config {
        resource_type: ConfigResourceType::Broker,
        resource_name: String::new(),
        name: SETTING.to_owned(),
        value: Some("1".to_owned()),
    };
    let image = broker.images.borrow().replay_pending(&[config.into()]);
    broker.images.send_replace(Arc::new(image.unwrap()));
    let credential = ScramCredential::from_salted_password(Sha256, b"hash", vec![1], 4_096);
    broker.edit_image(|image| image.users.insert("alice", Sha256, credential));
    // ACLs can be changed only if the authoriser is on.
    let reporting = &TestBroker::with_security(Security {
        mode: AuthorizerMode::Report,
        ..Security::default()
    })
    .await;
    let with_queues = &TestBroker::serving().await.with_queue_topic("jobs").await;
    let with_latest_version = &broker_with_latest_version().await;
    let mut operations = operations();
    let with_mirror = &broker_with_mirror(&mut operations).await;
    // The example of a move must name a replica and a directory of this broker.
    let dirs = broker
        .app
        .ops()
        .unwrap()
        .cluster
        .local_log_dir_statuses(None);
    let moves = operations
        .iter_mut()
        .filter(|it| it.route.ends_with("/log-dirs"));
    for body in moves.flat_map(|it| &mut it.bodies) {
        body.example["topic"] = "t".into();
        body.example["path"] = dirs[0].path.to_str().into();
    }
    let hanging = operations
        .iter_mut()
        .filter(|operation| operation.route.contains("/hanging-transactions"));
    for body in hanging.flat_map(|operation| &mut operation.bodies) {
        body.example["topic"] = "t".into();
    }
    let checks = operations.iter().flat_map(|operation| {
        let broker = match &operation.route {
            route if route.contains("/acls") => reporting,
            route if route.contains("/queues") => with_queues,
            route if route.contains("/mirror") => with_mirror,
            _ if ["records", "groups"].contains(&operation.group.name) => with_latest_version,
            _ => broker,
        };
        let examples = example_requests(operation, &fill_path(&operation.path())).into_iter();
        examples.map(move |request| assert_documented_response(broker, operation, request))
    });
    futures_util::future::join_all(checks).await;
}

#[tokio::test]
async fn invalid_path_parameters_are_rejected_as_described() {
    let broker = TestBroker::impatient().await;
    for (part, wrong) in [
        ("{cluster}", "x"),
        ("{topic}", "a%20b"),
        ("{partition}", "-1"),
        ("{broker}", "x"),
        ("{subject}", "a%0Ab"),
        ("{version}", "0"),
        ("{id}", "x"),
        ("{guid}", "x"),
    ] {
        let operations = operations().into_iter();
        for operation in operations.filter(|it| it.path().contains(part)) {
            let path = fill_path(&operation.path().replace(part, wrong));
            for request in example_requests(&operation, &path) {
                let label = format!("{} {path}", operation.method);
                let status = broker.request(request).await.status.as_u16();
                let is_documented = error_statuses(&operation).contains(&status);
                assert!(status < 500 && is_documented, "{label}: {status}");
            }
        }
    }
}

#[tokio::test]
async fn invalid_header_values_are_rejected_as_described() {
    let broker = TestBroker::coordinating().await;
    let mut rejected = 0;
    for operation in operations() {
        let parameters = operation.parameters.iter();
        let headers =
            parameters.filter(|it| it.location == "header" && it.schema.get("enum").is_some());
        for header in headers {
            for mut request in example_requests(&operation, &fill_path(&operation.path())) {
                let label = format!("{} {} {}", request.method(), request.uri(), header.name);
                let wrong = HeaderValue::from_static("{}");
                request.headers_mut().insert(header.name, wrong);
                let status = broker.request(request).await.status.as_u16();
                // The handler may detect the missing consumer before it checks the header.
                assert!(matches!(status, 400 | 404), "{label}: {status}");
                assert!(
                    error_statuses(&operation).contains(&status),
                    "{label}: {status}"
                );
                rejected += usize::from(status == 400);
            }
        }
    }
    assert!(rejected > 5, "only {rejected}");
}

#[test]
fn checked_in_document_is_current() {
    let document = document(&operations(), &route_paths());
    let mut text = Vec::new();
    let formatter = serde_json::ser::PrettyFormatter::with_indent(b" ");
    let mut serializer = serde_json::Serializer::with_formatter(&mut text, formatter);
    serde::Serialize::serialize(&JsonRecordsFirst(&document), &mut serializer).unwrap();
    text.push(b'\n');
    if text != DOCUMENT.as_bytes() {
        std::fs::write("src/openapi/openapi.json", text).unwrap();
        panic!("openapi.json was outdated, and has been regenerated; review and commit it");
    }
}

#[test]
fn document_has_no_null_default() {
    let text = document(&operations(), &route_paths()).to_string();
    let before = text
        .split_once(r#""default":null"#)
        .map(|(before, _)| before);
    let context = before.map(|before| before.rsplit('{').take(3).collect::<Vec<_>>());
    assert_eq!(context, None);
}

#[test]
fn document_has_valid_references_and_unique_operation_ids() {
    let operations = operations();
    let document = document(&operations, &route_paths());
    let text = document.to_string();
    let references = text.split("\"$ref\":\"#").skip(1);
    for pointer in references.filter_map(|rest| rest.split('"').next()) {
        assert!(
            document.pointer(pointer).is_some(),
            "{pointer} does not resolve"
        );
    }
    let items = document["paths"].as_object().unwrap().values();
    let described = items.flat_map(|item| item.as_object().unwrap().values());
    let ids: Vec<&Value> = described.filter_map(|it| it.get("operationId")).collect();
    assert_eq!(ids.len(), operations.len());
    assert_eq!(
        ids.iter()
            .map(|id| id.as_str())
            .collect::<BTreeSet<_>>()
            .len(),
        ids.len()
    );
    // The body is optional: without it, the request commits all delivered records.
    let commit = &document["paths"]["/consumers/{group}/instances/{instance}/offsets"]["post"];
    assert_eq!(commit["requestBody"]["required"], false);
    let topics = &document["paths"]["/v3/clusters/{cluster}/topics"];
    assert_eq!(topics["servers"][1]["url"], "/kafka");
    let body = &topics["post"]["requestBody"]["content"]["application/json"]["schema"];
    let partitions = document
        .pointer(body["$ref"].as_str().unwrap().trim_start_matches('#'))
        .unwrap();
    assert_eq!(
        partitions["required"],
        serde_json::json!(["topic_name"]),
        "{partitions}"
    );
}

#[test]
fn only_the_open_routes_lack_the_login_errors() {
    let document = document(&operations(), &route_paths());
    let mut open = Vec::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        let operations = item.as_object().unwrap().values();
        for operation in operations.filter(|it| it.get("operationId").is_some()) {
            if operation["security"] == serde_json::json!([]) {
                open.push(path.as_str());
                continue;
            }
            for status in ["401", "403", "429"] {
                let content = &operation["responses"][status]["content"];
                assert!(content.get("application/json").is_some(), "{path} {status}");
            }
        }
    }
    open.sort_unstable();
    let expected = [
        "/",
        "/console",
        "/console/",
        "/console/{path}",
        "/docs",
        "/healthz",
        "/openapi.json",
        "/readyz",
    ];
    assert_eq!(open, expected);
    for scheme in ["basic", "bearer"] {
        assert_eq!(
            document["components"]["securitySchemes"][scheme]["scheme"],
            scheme
        );
    }
}

#[tokio::test]
async fn docs_page_and_document_are_served_before_the_broker_is_ready() {
    let broker = TestBroker::starting().await;
    for (path, expected_type) in [
        ("/openapi.json", "application/json"),
        ("/docs", "text/html; charset=utf-8"),
    ] {
        let request = Request::builder().method(Method::GET).uri(path);
        let response = broker.request(request.body(Body::empty()).unwrap()).await;
        assert_eq!(
            (response.status, &response.headers["content-type"]),
            (StatusCode::OK, &expected_type.parse().unwrap())
        );
    }
}
