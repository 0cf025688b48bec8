//! Sends the largest legal forms of every Kafka request and HTTP route to a node that has the memory
//! of the Helm chart's brokers (P-SHARE).
//!
//! The requests are generated from the message declarations and from `/openapi.json`. Unless
//! `TRIMARAN_LONG` is set, they have a fraction of that size, and a lower bound applies.

use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use bytes::{Buf, Bytes};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use trimaran_kafka_wire::{AnyRequest, ApiKey, Inflation, RequestHeader, limit_usage};
use trimaran_tests::cluster::{Server, in_namespace, is_long_run, run_command};
use trimaran_types::TopicId;

use crate::server::support::TIMEOUT;
use crate::server::support::client::{create_topic, produce};
use crate::server::support::user::{User, server_with_logins};

const MIB: usize = 1024 * 1024;
/// `broker.resources.limits.memory` of the Helm chart.
const MEMORY_MIB: usize = 2_048;
/// The name of the topic, the group and everything else, as in the examples of `/openapi.json`.
const NAME: &str = "t";

/// Returns the divisor of every request's size, and by how many MiB a request may grow the node.
fn scale() -> (usize, usize) {
    if is_long_run() { (1, 512) } else { (40, 40) }
}

struct Node {
    server: Server,
    admin: User,
    failures: Vec<String>,
}

impl Node {
    /// Starts a node. The caller must have its own mount namespace.
    async fn start() -> Result<Self> {
        let mut server = server_with_logins()?;
        std::fs::write(
            server.path("meminfo"),
            format!("MemTotal: {} kB\n", MEMORY_MIB * 1024),
        )?;
        run_command(
            Command::new("mount")
                .arg("--bind")
                .arg(server.path("meminfo"))
                .arg("/proc/meminfo"),
        )?;
        // Memory that one request has freed must not hide what the next one takes.
        server.set_variable("MIMALLOC_PURGE_DELAY", 0);
        server.set("group.initial.rebalance.delay.ms", 0);
        server.start().await?;
        let admin = User::admin(&server)?;
        Ok(Self {
            server,
            admin,
            failures: Vec::new(),
        })
    }

    fn status_mib(&self, field: &str) -> Result<usize> {
        let status =
            std::fs::read_to_string(format!("/proc/{}/status", self.server.process_id()?))?;
        let value = status
            .split_whitespace()
            .skip_while(|it| *it != field)
            .nth(1);
        Ok(value.context("the node has exited")?.parse::<usize>()? / 1024)
    }

    /// Runs `exchange`, and records a failure if the node's memory grows by more than `bound_mib`.
    async fn measure(
        &mut self,
        name: &str,
        bound_mib: usize,
        exchange: impl Future<Output = Result<String>>,
    ) -> Result<()> {
        // This resets the peak.
        std::fs::write(
            format!("/proc/{}/clear_refs", self.server.process_id()?),
            "5",
        )?;
        let (before, started) = (self.status_mib("VmRSS:")?, Instant::now());
        let outcome = tokio::time::timeout(2 * TIMEOUT, exchange)
            .await
            .with_context(|| name.to_owned())??;
        let peak = self.status_mib("VmHWM:")?;
        let line = format!(
            "{:4} MiB {:5.1} s {name}: {outcome}",
            peak.saturating_sub(before),
            started.elapsed().as_secs_f32()
        );
        eprintln!("{line}");
        if peak > MEMORY_MIB.min(before + bound_mib) {
            self.failures.push(line);
        }
        Ok(())
    }

    /// Returns the id of the topic, after creating it if a request has deleted it.
    async fn ensure_topic(&self) -> Result<TopicId> {
        let path = format!("/v1/metadata/get/topics/{NAME}/topic_id");
        if self.admin.call("GET", &path, Value::Null).await.is_err() {
            create_topic(&self.server.address, NAME, 1).await?;
        }
        Ok(serde_json::from_value(
            self.admin.call("GET", &path, Value::Null).await?,
        )?)
    }

    async fn finish(self) -> Result<()> {
        ensure!(self.failures.is_empty(), "{}", self.failures.join("\n"));
        ensure!(
            self.server.log_lines("panicked").is_empty(),
            "a task panicked"
        );
        create_topic(&self.server.address, "afterwards", 1).await?;
        produce(&self.server.address, "afterwards", "served").await
    }
}

/// Returns the request with the longest array that the decoder accepts, and that array's name.
fn largest_request(
    header: &RequestHeader,
    mut inflation: Inflation,
) -> Option<(Bytes, &'static str)> {
    let mut encode = |length| {
        inflation.length = length;
        let (request, array) = AnyRequest::inflated(header, &inflation)?;
        let mut frame = request.encode(header);
        Some((frame.copy_to_bytes(frame.remaining()), array))
    };
    let [one, two] = [encode(1)?, encode(2)?]
        .map(|(frame, _)| limit_usage(frame.slice(4..)).expect("a small request is legal"));
    let lengths = one
        .iter()
        .zip(two)
        .map(|((one, limit), (two, _))| (limit - one) / (two - one));
    encode((lengths.min()? / scale().0).max(1))
}

async fn exchange(address: String, frame: Bytes) -> Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(&frame).await?;
    let Ok(length) = stream.read_u32().await else {
        return Ok(format!("{} bytes were rejected", frame.len()));
    };
    tokio::io::copy(&mut stream.take(length.into()), &mut tokio::io::sink()).await?;
    Ok(format!("{} bytes got {length}", frame.len()))
}

#[test]
fn largest_kafka_requests_fit_into_memory() -> Result<()> {
    in_namespace(4, async || {
        let mut node = Node::start().await?;
        for &api_key in ApiKey::ALL {
            let topic_id = node.ensure_topic().await?.as_uuid();
            let (oldest, newest) = api_key.versions().into_inner();
            // The oldest versions have names where the newest have ids.
            for (api_version, is_distinct, name_bytes) in [
                (newest, false, 1),
                (newest, true, 1),
                (oldest, true, 16_000),
            ] {
                let header = RequestHeader {
                    api_key,
                    api_version,
                    correlation_id: 0,
                    client_id: None,
                };
                let inflation = |array| Inflation {
                    array,
                    length: 0,
                    is_distinct,
                    text: NAME.repeat(name_bytes),
                    topic_id,
                };
                for (frame, array) in
                    (0..).map_while(|array| largest_request(&header, inflation(array)))
                {
                    let name = format!(
                        "{api_key} {api_version} {array}, distinct {is_distinct}, names of {name_bytes}"
                    );
                    node.measure(
                        &name,
                        scale().1,
                        exchange(node.server.address.clone(), frame),
                    )
                    .await?;
                }
            }
        }
        let rejected = [
            node.server.log_lines("split the request"),
            node.server.log_lines("500000 elements"),
        ]
        .concat();
        ensure!(
            rejected.is_empty(),
            "a generated request is not legal: {rejected:?}"
        );
        node.finish().await
    })
}

/// Returns the JSON pointers of `value` and of everything in it, apart from later elements of arrays.
fn pointers(value: &Value, own: String) -> Vec<String> {
    let children = match value {
        Value::Object(members) => members
            .iter()
            .map(|(name, it)| (name.as_str(), it))
            .collect(),
        Value::Array(items) => items.iter().take(1).map(|it| ("0", it)).collect(),
        _ => Vec::new(),
    };
    let below = children
        .into_iter()
        .flat_map(|(name, it)| pointers(it, format!("{own}/{name}")));
    below.chain([own.clone()]).collect()
}

/// Returns the bodies in which one value of `example` is as large as the limits allow.
fn largest_bodies(example: &Value, pointer: &str) -> Vec<String> {
    let (bytes, values) = ((8 * MIB - 4_096) / scale().0, 150_000 / scale().0);
    let list = |item: &str, count| format!("[{}]", vec![item; count].join(","));
    let mut template = example.clone();
    let original = std::mem::replace(
        template
            .pointer_mut(pointer)
            .expect("the example has this value"),
        json!("@"),
    );
    let replacements = match &original {
        Value::String(_) => vec![
            format!("\"{}\"", "a".repeat(bytes)),
            list(r#"{"":0}"#, values),
        ],
        Value::Array(items) if !items.is_empty() => {
            let item = items[0].to_string();
            let most = (bytes / (item.len() + 1))
                .min(2 * values / pointers(&items[0], String::new()).len());
            // The smaller counts are the limits of single routes.
            let counts = [1_000, 10_000, most].into_iter().filter(|it| *it <= most);
            counts.map(|count| list(&item, count)).collect()
        }
        Value::Object(members) => {
            let added = (0..values).map(|index| (index.to_string(), json!("0")));
            vec![Value::Object(members.clone().into_iter().chain(added).collect()).to_string()]
        }
        _ => Vec::new(),
    };
    replacements
        .iter()
        .map(|it| template.to_string().replace("\"@\"", it))
        .collect()
}

async fn send(request: reqwest::RequestBuilder) -> Result<String> {
    let response = request.send().await?;
    Ok(format!(
        "{}, {} bytes",
        response.status(),
        response.bytes().await?.len()
    ))
}

#[test]
fn largest_http_requests_fit_into_memory() -> Result<()> {
    in_namespace(4, async || {
        let mut node = Node::start().await?;
        let document = node.admin.call("GET", "/openapi.json", Value::Null).await?;
        let cluster = node.admin.cluster_id().await?;
        for (template, operations) in document["paths"].as_object().context("no paths")? {
            let segments = template.split('/').map(|segment| match segment {
                "{group}" if template.contains("queues") => "queue",
                _ if segment.starts_with("{cluster") => &cluster,
                _ if segment.starts_with("{partition") => "0",
                _ if ["{broker", "{version", "{id"]
                    .iter()
                    .any(|it| segment.starts_with(it)) =>
                {
                    "1"
                }
                _ if segment.starts_with('{') => NAME,
                _ => segment,
            });
            let path = segments.collect::<Vec<_>>().join("/");
            for (method, operation) in operations.as_object().context("no operations")? {
                node.ensure_topic().await?;
                if template.starts_with("/consumers") {
                    send(
                        node.admin
                            .request("POST", "/consumers/t")?
                            .json(&json!({ "name": NAME })),
                    )
                    .await?;
                }
                let (method, name) = (method.to_uppercase(), format!("{method} {template}"));
                let Some((media, content)) = operation["requestBody"]["content"]
                    .as_object()
                    .and_then(|it| it.iter().next_back())
                else {
                    node.measure(&name, scale().1, send(node.admin.request(&method, &path)?))
                        .await?;
                    continue;
                };
                for pointer in pointers(&content["example"], String::new()) {
                    for body in largest_bodies(&content["example"], &pointer) {
                        let request = node
                            .admin
                            .request(&method, &path)?
                            .header("content-type", media)
                            .body(body);
                        node.measure(&format!("{name} at '{pointer}'"), scale().1, send(request))
                            .await?;
                    }
                }
            }
        }
        node.finish().await
    })
}

#[test]
fn stalled_requests_and_unread_responses_leave_memory_for_other_users() -> Result<()> {
    in_namespace(4, async || {
        let mut node = Node::start().await?;
        let (shop, bank) = (
            node.admin.create("shop").await?,
            node.admin.create("bank").await?,
        );
        create_topic(&node.server.address, "shared", 1).await?;
        produce(&node.server.address, "shared", &"1".repeat(6 * MIB)).await?;
        let path = "/topics/shared/partitions/0/records?offset=0";
        let read = format!(
            "GET {path} HTTP/1.1\r\nhost: localhost\r\nauthorization: {}\r\n\r\n",
            shop.authorization
        );
        let (kafka, mut streams) = (node.server.address.clone(), Vec::new());
        let stall = async {
            let incomplete = [&(1_u32 << 20).to_be_bytes()[..], &vec![0; 70_000]].concat();
            for _ in 0..200 {
                let mut stream = TcpStream::connect(&kafka).await?;
                stream.write_all(&incomplete).await?;
                streams.push(stream);
            }
            let mut status = [0; 12];
            while !status.ends_with(b"429") {
                ensure!(streams.len() < 300, "unread responses are not limited");
                let mut stream = TcpStream::connect(&shop.address).await?;
                stream.write_all(read.as_bytes()).await?;
                stream.read_exact(&mut status).await?;
                streams.push(stream);
            }
            bank.produce("shared", "", json!({ "value": "a".repeat(MIB) }))
                .await?;
            bank.call("GET", path, Value::Null).await?;
            Ok(format!("{} connections", streams.len()))
        };
        node.measure("stalled clients", 512, stall).await?;
        drop(streams);
        node.finish().await
    })
}
