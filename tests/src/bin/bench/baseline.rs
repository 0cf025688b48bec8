//! [`Baseline`]: an axum handler that only parses a produce request and returns a response of the usual size.
//!
//! It measures the cost of HTTP and JSON alone, which gives an upper bound on the cluster's
//! throughput.

use std::net::Ipv4Addr;

use anyhow::Result;
use axum::Router;
use axum::body::Bytes;
use axum::extract::DefaultBodyLimit;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::post;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

/// The running baseline server.
#[derive(Debug)]
pub(crate) struct Baseline {
    pub(crate) address: String,
    task: JoinHandle<()>,
}

#[derive(Deserialize)]
struct Body<'a> {
    #[serde(borrow)]
    records: Vec<Record<'a>>,
}

#[derive(Deserialize)]
struct Record<'a> {
    #[serde(borrow)]
    value: &'a RawValue,
}

/// The body of a v2 produce response.
#[derive(Serialize)]
struct ProduceResponse {
    offsets: Vec<Entry>,
    key_schema_id: Option<u64>,
    value_schema_id: Option<u64>,
}

#[derive(Serialize)]
struct Entry {
    partition: u32,
    offset: usize,
    error_code: Option<u32>,
    error: Option<String>,
}

impl Baseline {
    pub(crate) async fn start() -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?.to_string();
        let router = Router::new()
            .route("/topics/{topic}", post(parse))
            .route("/topics/{topic}/partitions/{partition}", post(parse))
            .layer(DefaultBodyLimit::max(
                trimaran_types::limits::REQUEST_BODY_BYTES_MAX,
            ));
        let task = tokio::spawn(async move {
            // The server runs until the task is aborted.
            let _ = axum::serve(listener, router).await;
        });
        Ok(Self { address, task })
    }
}

impl Drop for Baseline {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn parse(body: Bytes) -> impl IntoResponse {
    let Ok(body) = serde_json::from_slice::<Body<'_>>(&body) else {
        return (
            StatusCode::BAD_REQUEST,
            [(header::CONTENT_TYPE, "text/plain")],
            Vec::new(),
        );
    };
    let entry = |(offset, record): (usize, Record<'_>)| Entry {
        partition: 0,
        // Use the length so that the parsing cannot be optimised away.
        offset: offset + record.value.get().len(),
        error_code: None,
        error: None,
    };
    let offsets = body.records.into_iter().enumerate().map(entry).collect();
    let response = ProduceResponse {
        offsets,
        key_schema_id: None,
        value_schema_id: None,
    };
    let response = serde_json::to_vec(&response).unwrap_or_default();
    (
        StatusCode::OK,
        [(header::CONTENT_TYPE, "application/vnd.kafka.v2+json")],
        response,
    )
}
