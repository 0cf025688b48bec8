//! Produces a fixed number of records, so that slow machines also yield a result.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use tokio::task::JoinSet;

use super::connection::Connection;
use super::produce::request;
use super::row::Row;

const ROW: Row = Row {
    records: 500,
    acks: "all",
    connections: 12,
};
/// Total size of the record values in one request.
const REQUEST_BYTES: f64 = 500.0 * 1_024.0;

/// Sends `requests` requests of 500 records of 1 KiB on each of twelve connections, and returns the
/// bytes written.
pub(super) async fn write(
    servers: &[String],
    topic: &str,
    partitions: usize,
    requests: u32,
) -> Result<f64> {
    let mut writers = JoinSet::new();
    for (index, server) in (0..ROW.connections).zip(servers.iter().cycle()) {
        let partition = index % partitions.max(1);
        let path = format!("/topics/{topic}/partitions/{partition}");
        let (server, bytes): (_, Arc<[u8]>) = (server.clone(), request(ROW, &path).into());
        writers.spawn(async move {
            let mut connection = Connection::open(&server).await?;
            for _ in 0..requests {
                connection.exchange(&bytes).await?;
            }
            anyhow::Ok(f64::from(requests) * REQUEST_BYTES)
        });
    }
    let mut bytes = 0.0;
    while let Some(ended) = writers.join_next().await {
        bytes += ended.context("a writer panicked")??;
    }
    Ok(bytes)
}
