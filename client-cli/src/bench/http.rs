//! [`HttpSender`] and [`HttpReader`]: the requests of a load over HTTP.

use std::time::Duration;

use bytes::Bytes;
use reqwest::Client;
use reqwest::header::CONTENT_TYPE;
use serde::Deserialize;
use serde::de::IgnoredAny;
use trimaran_api::headers::KAFKA_ACKS;
use trimaran_api::paths;
use trimaran_api::rest::ProduceResponseV2;
use trimaran_load::{Sender, json_records};
use trimaran_types::TopicName;

use super::read_back::{Reader, Response};
use super::{Acks, PartitionCycle, Workload};
use crate::connection::{Connection, MUTATION_TIMEOUT, RequestError};
use crate::failure::{Failure, Result};

const JSON_V2: &str = "application/vnd.kafka.json.v2+json";
/// How long a request is repeated while its records get retriable errors, as they do during an election.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// The v2 error code of a record that may be sent again.
const RETRIABLE_ERROR: u32 = 50003;
/// The most records in one response.
const READ_RECORDS_MAX: u32 = 10_000;

/// Sends the same records again and again to one of the servers, which forwards them to the leaders.
pub(super) struct HttpSender {
    connection: Connection,
    topic: TopicName,
    partitions: PartitionCycle,
    acks: Acks,
    body: Bytes,
}

/// Returns the senders of `workload`, spread over the servers.
pub(super) fn senders(
    connection: &Connection,
    topic: &TopicName,
    workload: Workload,
) -> Vec<HttpSender> {
    let body = Bytes::from(json_records(workload.batch.into(), workload.record_bytes));
    let sender = |number: u16| HttpSender {
        connection: connection.starting_at(number.into()),
        topic: topic.clone(),
        partitions: workload.partitions_of(number),
        acks: workload.acks,
        body: body.clone(),
    };
    (0..workload.concurrency).map(sender).collect()
}

impl Sender for HttpSender {
    type Error = Failure;

    async fn send(&mut self) -> Result {
        let partition = self.partitions.advance();
        let request = |http: &Client, base: &str| {
            http.post(format!(
                "{base}/topics/{}/partitions/{partition}",
                self.topic
            ))
            .header(CONTENT_TYPE, JSON_V2)
            .header(KAFKA_ACKS, self.acks.name())
            .timeout(MUTATION_TIMEOUT)
            .body(self.body.clone())
        };
        let deadline = tokio::time::Instant::now() + RETRY_TIMEOUT;
        loop {
            let response = self.connection.send_with_retries(&request).await?;
            let response: ProduceResponseV2 = response.json().map_err(RequestError::from)?;
            let mut offsets = response.offsets.into_iter();
            let Some(failed) = offsets.find(|offset| offset.error_code.is_some()) else {
                return Ok(());
            };
            if failed.error_code != Some(RETRIABLE_ERROR) || tokio::time::Instant::now() >= deadline
            {
                let cause = failed.error.unwrap_or_default();
                return Err(Failure::failed(format!(
                    "a write over HTTP failed: {cause}"
                )));
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

/// Reads by cursor from one of the servers, which forwards the reads to the leaders.
pub(super) struct HttpReader {
    connection: Connection,
    path: String,
}

/// Returns the readers of `workload`, spread over the servers.
pub(super) fn readers(
    connection: &Connection,
    topic: &TopicName,
    workload: Workload,
) -> Vec<HttpReader> {
    let reader = |number: u16| HttpReader {
        connection: connection.starting_at(number.into()),
        path: paths::fill(paths::RECORDS, &[topic]),
    };
    (0..workload.readers()).map(reader).collect()
}

#[derive(Deserialize)]
struct Page {
    records: Vec<IgnoredAny>,
    cursor: String,
    caught_up: bool,
}

impl Reader for HttpReader {
    type Position = String;

    async fn read(&mut self, partition: u16, cursor: &mut String) -> Result<Response> {
        let query = [
            ("partition", partition.to_string()),
            ("cursor", std::mem::take(cursor)),
            ("max_records", READ_RECORDS_MAX.to_string()),
        ];
        let page: Page = self.connection.get(&self.path, &query).await?;
        *cursor = page.cursor;
        Ok(Response {
            records: page.records.len() as u64,
            is_last: page.caught_up,
        })
    }
}
