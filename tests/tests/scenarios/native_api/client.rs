//! [`Api`]: plain requests to the native HTTP API of one broker.

use std::io::Write as _;

use anyhow::{Context as _, Result, ensure};
use flate2::Compression;
use flate2::write::GzEncoder;
use reqwest::{Method, RequestBuilder, Response};
use serde_json::{Value, json};
use trimaran_tests::client::{JsonResponse, Login};
use trimaran_tests::cluster::{Cluster, NodeName};
use trimaran_tests::until;

use super::TIMEOUT;

pub(crate) const NDJSON: &str = "application/x-ndjson";
pub(crate) const EVENTS: &str = "text/event-stream";

/// A client of one broker. A `target` is a topic and optionally a query, such as `orders?key=7`.
pub(crate) struct Api {
    http: reqwest::Client,
    base: String,
}

impl Api {
    /// Creates a client that is the administrator of a secured cluster.
    pub(crate) fn new(cluster: &Cluster, broker: u32) -> Result<Self> {
        Ok(Self {
            http: cluster.http().clone(),
            base: cluster.url(cluster.node(NodeName::Broker(broker))?.address(), ""),
        })
    }

    pub(crate) fn with_login(cluster: &Cluster, broker: u32, login: &Login) -> Result<Self> {
        Ok(Self {
            http: cluster.http_as(login)?,
            ..Self::new(cluster, broker)?
        })
    }

    pub(crate) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.http
            .request(method, format!("{}{path}", self.base))
            .timeout(TIMEOUT)
    }

    pub(crate) fn post_json(&self, path: &str, body: &Value) -> RequestBuilder {
        self.request(Method::POST, path).json(body)
    }

    pub(crate) fn get(&self, target: &str) -> RequestBuilder {
        self.request(Method::GET, &records_path(target))
    }

    pub(crate) fn post(&self, target: &str) -> RequestBuilder {
        self.request(Method::POST, &records_path(target))
    }

    /// Returns a read that starts at the `cursor` member of `previous`.
    pub(crate) fn resume(&self, target: &str, previous: &Value) -> RequestBuilder {
        let cursor = previous["cursor"].as_str().unwrap_or("missing");
        self.get(target).query(&[("cursor", cursor)])
    }

    /// Writes each element of a JSON array as a record, exactly once.
    pub(crate) async fn write(&self, target: &str, values: Value) -> Result<()> {
        let values = values.as_array().context("not an array")?;
        let lines: Vec<String> = values.iter().map(Value::to_string).collect();
        let request = self
            .post(target)
            .header("content-type", NDJSON)
            .header("idempotency-key", rand::random::<u64>());
        let response = send_with_retries(request.body(lines.join("\n"))).await?;
        check_status(response, 200).await.map(drop)
    }

    /// Reads from the start of `target` until it is caught up, and merges the pages into one.
    pub(crate) async fn read(&self, target: &str) -> Result<Value> {
        self.read_after(target, &json!({ "cursor": "" })).await
    }

    /// Reads from the cursor of `previous` until it is caught up, and merges the pages into one.
    pub(crate) async fn read_after(&self, target: &str, previous: &Value) -> Result<Value> {
        let mut page = previous.clone();
        let mut records = Vec::new();
        until("the end of the topic", TIMEOUT, async || {
            page = expect(self.resume(target, &page), 200).await?;
            records.append(page["records"].as_array_mut().context("no records")?);
            let is_complete = page["caught_up"] == true && page["unavailable_partitions"].is_null();
            Ok(is_complete.then_some(()))
        })
        .await?;
        page["records"] = records.into();
        Ok(page)
    }

    /// Waits until `target` has exactly these values.
    pub(crate) async fn wait_for_values(&self, target: &str, expected: Value) -> Result<()> {
        until(&format!("the values of {target}"), TIMEOUT, async || {
            let page = self.read(target).await?;
            ensure!(values(&page) == expected, "expected {expected} in {page}");
            Ok(Some(()))
        })
        .await
    }
}

fn records_path(target: &str) -> String {
    let (topic, query) = target.split_at(target.find('?').unwrap_or(target.len()));
    format!("/v1/topics/{topic}/records{query}")
}

/// Creates a topic with a replica on each broker, and waits until each broker can read it.
pub(crate) async fn create_topic(
    cluster: &Cluster,
    topic: &str,
    partitions: u32,
    settings: &[(&str, &str)],
) -> Result<()> {
    let (_, admin) = cluster.clients()?;
    let brokers = u32::try_from(cluster.broker_addresses().len())?;
    admin
        .create_topic(topic, partitions, brokers, settings)
        .await?;
    for broker in 1..=brokers {
        Api::new(cluster, broker)?
            .wait_for_values(topic, json!([]))
            .await?;
    }
    Ok(())
}

/// Returns the leader of partition 0, once all replicas are in sync.
pub(super) async fn leader(cluster: &Cluster, topic: &str) -> Result<u32> {
    let (_, admin) = cluster.clients()?;
    admin.wait_for_full_isr(topic, TIMEOUT).await?;
    Ok(admin
        .partition(topic, 0)
        .await?
        .leader
        .context("no leader")?
        .0)
}

/// Sends a request once, checks the status, and returns the body.
pub(crate) async fn expect(request: RequestBuilder, status: u16) -> Result<Value> {
    check_status(request.send().await?, status).await
}

/// Repeats a request until it gets `status`, and returns that body.
pub(crate) async fn wait_for_status(request: RequestBuilder, status: u16) -> Result<Value> {
    until("a status", TIMEOUT, async || {
        let request = request.try_clone().context("the body is a stream")?;
        expect(request, status).await.map(Some)
    })
    .await
}

pub(super) async fn check_status(response: Response, status: u16) -> Result<Value> {
    let url = response.url().clone();
    let response = JsonResponse::read(response).await?;
    ensure!(
        response.status == status,
        "{url}: expected {status}, not {response}"
    );
    ensure!(
        response.is_success() || !response.message().is_empty(),
        "{url}: no message in {response}"
    );
    Ok(response.body)
}

/// Repeats a request after network errors, 429 and 5xx, as a client should.
pub(super) async fn send_with_retries(request: RequestBuilder) -> Result<Response> {
    until("a definite response", TIMEOUT, async || {
        let request = request.try_clone().context("the body is a stream")?;
        let response = request.send().await?;
        let is_temporary = response.status() == 429 || response.status().is_server_error();
        ensure!(!is_temporary, "{}", response.text().await?);
        Ok(Some(response))
    })
    .await
}

/// Checks that a request gets the stored response `first`.
pub(super) async fn expect_replay(request: RequestBuilder, first: &Value) -> Result<()> {
    let response = send_with_retries(request).await?;
    let is_replayed = header(&response, "idempotent-replayed") == "true";
    let body = check_status(response, 200).await?;
    ensure!(
        is_replayed && body == *first,
        "{body} is not a replay of {first}"
    );
    Ok(())
}

/// Returns a header's value, which is empty if the header is absent.
pub(super) fn header<'a>(response: &'a Response, name: &str) -> &'a str {
    let value = response.headers().get(name);
    value
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default()
}

/// Returns the member `name` of each element of an array.
pub(crate) fn column(array: &Value, name: &str) -> Value {
    let elements = array.as_array().into_iter().flatten();
    elements.map(|element| element[name].clone()).collect()
}

/// Returns the values of a page, ordered by partition and then as received.
pub(crate) fn values(page: &Value) -> Value {
    let mut records = page["records"].as_array().cloned().unwrap_or_default();
    records.sort_by_key(|record| record["partition"].as_u64());
    column(&records.into(), "value")
}

/// Checks that `actual` has each member of `expected`. Null stands for an absent member too.
pub(crate) fn check_members(actual: &Value, expected: &Value) -> Result<()> {
    for (name, value) in expected.as_object().context("not an object")? {
        ensure!(
            actual[name] == *value,
            "expected {name} to be {value} in {actual}"
        );
    }
    Ok(())
}

pub(crate) fn with_gzip(request: RequestBuilder, body: &[u8]) -> Result<RequestBuilder> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(body)?;
    Ok(request
        .header("content-encoding", "gzip")
        .body(encoder.finish()?))
}

/// Opens a stream of this media type.
pub(crate) async fn open_stream(request: RequestBuilder, media_type: &str) -> Result<Response> {
    let response = request.header("accept", media_type).send().await?;
    let is_stream =
        response.status() == 200 && header(&response, "content-type").starts_with(media_type);
    ensure!(is_stream, "{response:?}");
    Ok(response)
}
