//! Tests clients that close their write half after the request, as `nc -N` does. They must get a
//! response, but long polls return immediately because a half-close looks like a disconnect.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use trimaran_tests::client::{Admin, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, scenario};

use super::request::{JSON_V2, Request};

const TOPIC: &str = "half";

/// Well below the timeout of the long polls.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

#[test]
fn half_closed_client_still_gets_a_response() {
    scenario(&ClusterSpec::new(1, 1), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let rest = Rest::new(cluster.http().clone(), cluster.broker_addresses(), 1)?;
    Admin::new(rest.clone())
        .create_topic(TOPIC, 1, 1, &[])
        .await?;
    let path = format!("/topics/{TOPIC}/partitions/0");
    let produce = Request::post(&path, JSON_V2, r#"{"records":[{"value":1}]}"#);
    let metadata_log: Value = rest.get("/v1/metadata/log").await?.success()?;
    let log = format!(
        "/v1/metadata/log?from={}&wait_ms=60000",
        metadata_log["next"]
    );
    // The second and third requests wait for data that never arrives.
    let read = |offset| Request::get(&format!("{path}/records?offset={offset}&timeout=60000"));
    for (request, expected) in [
        (produce, "\"offset\":0"),
        (read(1), "\r\n\r\n[]"),
        (Request::get(&log), "\"next\":"),
        (read(0), "\"offset\":0"),
    ] {
        let mut response = String::new();
        let mut stream = half_closed(rest.any_broker(), &request).await?;
        let read = stream.read_to_string(&mut response);
        timeout(RESPONSE_TIMEOUT, read)
            .await
            .context("no response")??;
        ensure!(response.starts_with("HTTP/1.1 200"), "{response:?}");
        ensure!(response.contains(expected), "{response:?}");
    }
    Ok(())
}

async fn half_closed(address: &str, request: &Request) -> Result<TcpStream> {
    let mut stream = TcpStream::connect(address).await?;
    for piece in &request.pieces {
        stream.write_all(piece).await?;
    }
    stream.shutdown().await?;
    Ok(stream)
}
