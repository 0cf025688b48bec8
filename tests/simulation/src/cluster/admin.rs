//! [`Admin`]: the operator's HTTP client, which no fault separates from any node.

use std::cell::Cell;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use http::header::CONTENT_TYPE;
use http::{Method, Request};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use trimaran_transport::{Body, Connector};

use super::{Cluster, Node};
use crate::checks::{PROBE_TOPIC, wait_for};
use crate::runtime::{Violation, random};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const TOPIC_CREATION_LIMIT: Duration = Duration::from_secs(120);

/// Sends JSON requests. An error is a description for a violation's detail.
#[derive(Debug)]
pub(crate) struct Admin {
    connector: Connector,
    /// The number of calls of [`Cluster::commit_metadata`].
    commits: Cell<u64>,
    /// The id of the controller at which the last change failed.
    failed_controller: Cell<Option<u32>>,
}

impl Admin {
    pub(super) fn new() -> Self {
        Self {
            connector: Connector::new(REQUEST_TIMEOUT),
            commits: Cell::new(0),
            failed_controller: Cell::new(None),
        }
    }

    pub(crate) async fn get<T: DeserializeOwned>(
        &self,
        node: &Node,
        path: &str,
    ) -> Result<T, String> {
        let request = Request::get(path).body(Body::empty());
        parse(path, &self.send(node, request).await?)
    }

    /// Sends a `GET` request, and ignores the body of a successful response.
    pub(crate) async fn expect_success(&self, node: &Node, path: &str) -> Result<(), String> {
        let request = Request::get(path).body(Body::empty());
        self.send(node, request).await.map(drop)
    }

    pub(crate) async fn post(
        &self,
        node: &Node,
        path: &str,
        body: &Value,
    ) -> Result<Value, String> {
        self.post_as(node, path, "application/json", body).await
    }

    pub(crate) async fn post_as(
        &self,
        node: &Node,
        path: &str,
        content_type: &str,
        body: &Value,
    ) -> Result<Value, String> {
        let request = Request::builder().method(Method::POST).uri(path);
        let request = request.header(CONTENT_TYPE, content_type);
        let request = request.body(Body::from(body.to_string()));
        parse(path, &self.send(node, request).await?)
    }

    /// Starts an operation whose response may take up to `limit`.
    pub(crate) async fn run_operation(
        &self,
        node: &Node,
        path: &str,
        body: &Value,
        limit: Duration,
    ) -> Result<Value, String> {
        let request = Request::post(path).header(CONTENT_TYPE, "application/json");
        let request = request.body(Body::from(body.to_string()));
        parse(path, &self.send_within(node, request, limit).await?)
    }

    pub(crate) async fn delete(&self, node: &Node, path: &str) -> Result<(), String> {
        let request = Request::delete(path).body(Body::empty());
        self.send(node, request).await.map(drop)
    }

    async fn send(
        &self,
        node: &Node,
        request: http::Result<Request<Body>>,
    ) -> Result<Vec<u8>, String> {
        self.send_within(node, request, REQUEST_TIMEOUT).await
    }

    /// Returns the body of a successful response.
    async fn send_within(
        &self,
        node: &Node,
        request: http::Result<Request<Body>>,
        limit: Duration,
    ) -> Result<Vec<u8>, String> {
        let request = request.expect("the simulator's paths and headers are valid");
        let subject = format!("{} {} at {}", request.method(), request.uri(), node.name());
        let exchange = Box::pin(async {
            let response = self
                .connector
                .send(&node.http_address(), request, None)
                .await?;
            let status = response.status();
            let chunks: Vec<bytes::Bytes> = response.into_body().try_collect().await?;
            let body = chunks.concat();
            anyhow::ensure!(
                status.is_success(),
                "{status} {}",
                String::from_utf8_lossy(&body)
            );
            anyhow::Ok(body)
        });
        match tokio::time::timeout(limit, exchange).await {
            Ok(result) => result.map_err(|error| format!("{subject}: {error:#}")),
            Err(_) => Err(format!("{subject}: no response")),
        }
    }
}

fn parse<T: DeserializeOwned>(path: &str, body: &[u8]) -> Result<T, String> {
    let body = if body.is_empty() { b"null" } else { body };
    serde_json::from_slice(body).map_err(|error| format!("invalid response from {path}: {error}"))
}

/// The operator's requests to the controllers.
impl Cluster {
    /// Sends a change to a random controller, which forwards it to the active one. After a failure, the
    /// next change goes to another controller, if there is one.
    pub(crate) async fn change(&self, path: &str, body: &Value) -> Result<Value, String> {
        let failed = &self.admin.failed_controller;
        let others = self
            .controllers
            .iter()
            .filter(|it| Some(it.id) != failed.get() || self.controllers.len() == 1);
        let controller = random::pick(&others.collect::<Vec<_>>());
        let result = self.admin.post(controller, path, body).await;
        failed.set(result.is_err().then_some(controller.id));
        result
    }

    /// Creates a topic with three replicas of each partition, and retries until it exists.
    pub(crate) async fn create_topic(&self, name: &str, partitions: u32) -> Result<(), Violation> {
        let settings = self.settings.topic.iter();
        let configs: Vec<Value> = settings
            .map(|(name, value)| json!({ "name": name, "value": value }))
            .collect();
        let body = json!({
            "name": name,
            "partitions": partitions,
            "replication_factor": 3,
            "configs": configs,
        });
        self.create_topic_from(name, &body).await
    }

    /// Sends `body`, which creates the topic `name`, until that topic exists.
    pub(crate) async fn create_topic_from(
        &self,
        name: &str,
        body: &Value,
    ) -> Result<(), Violation> {
        wait_for("cluster-starts", TOPIC_CREATION_LIMIT, async || {
            let created = self.change("/v1/topics", body).await;
            let image = self.metadata.image();
            if image.topics.iter().any(|topic| topic.name.as_str() == name) {
                return Ok(());
            }
            created.map(drop)
        })
        .await
    }

    /// Commits a metadata change without any effect, to prove that the quorum works.
    pub(crate) async fn commit_metadata(&self) -> Result<(), String> {
        let commits = self.admin.commits.get() + 1;
        self.admin.commits.set(commits);
        // The probe topic is not compacted, so it ignores this setting.
        let setting = json!({ "name": "delete.retention.ms", "value": commits.to_string() });
        let path = format!("/v1/topics/{PROBE_TOPIC}/configs");
        let changed = self.change(&path, &json!({ "configs": [setting] })).await;
        changed.map(drop)
    }

    /// Returns the number of calls of [`Self::commit_metadata`] so far.
    pub(crate) fn metadata_commits(&self) -> u64 {
        self.admin.commits.get()
    }

    /// Succeeds if all brokers but one have applied a change of [`Self::commit_metadata`] that came
    /// after its first `earlier_commits` calls.
    pub(crate) async fn check_brokers_follow(&self, earlier_commits: u64) -> Result<(), String> {
        let path = format!("/topics/{PROBE_TOPIC}");
        let mut stale = Vec::new();
        for broker in &self.brokers {
            let topic: Value = self.admin.get(broker, &path).await.unwrap_or_default();
            let setting = topic["configs"]["delete.retention.ms"].as_str();
            let applied = setting.and_then(|it| it.parse::<u64>().ok());
            if applied.is_none_or(|applied| applied <= earlier_commits) {
                stale.push(broker.name());
            }
        }
        if stale.len() > 1 {
            return Err(format!("{} apply no new metadata", stale.join(", ")));
        }
        Ok(())
    }
}
