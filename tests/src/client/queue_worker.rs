//! [`QueueWorker`]: uses one queue through the HTTP API of one broker.

use std::time::Duration;

use anyhow::{Result, ensure};
use reqwest::Method;
use serde_json::{Value, json};
use trimaran_api::rest::queues::{
    AppliedReceipts, LeasedRecord, QueueDescription, ReceivedRecords,
};

use super::{JsonResponse, Rest};
use crate::until;

/// Timeout of a request, which exceeds the longest long poll.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(90);
/// Maximum wait for records or for a state of the queue.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// An HTTP worker that reads one topic. Methods with `fields` add that JSON object to the request body.
#[derive(Debug, Clone)]
pub struct QueueWorker {
    rest: Rest,
    url: String,
    topic: String,
}

impl QueueWorker {
    /// Creates a worker of `group` that sends all its requests to `broker`.
    pub fn new(rest: &Rest, broker: &str, group: &str, topic: &str) -> Self {
        Self {
            rest: rest.clone(),
            url: rest.url(broker, &format!("/v1/queues/{group}")),
            topic: topic.to_owned(),
        }
    }

    /// Sends a `POST` to an action such as `redrive`, and returns the response unchecked.
    pub async fn post(&self, action: &str, body: &Value) -> Result<JsonResponse> {
        self.send(Method::POST, &format!("/{action}"), Some(body))
            .await
    }

    /// Sends one request for records, and returns the response unchecked.
    pub async fn try_receive(&self, mut fields: Value) -> Result<JsonResponse> {
        fields["topic"] = json!(self.topic);
        self.post("receive", &fields).await
    }

    /// Sends one request for records.
    pub async fn receive(&self, fields: Value) -> Result<Vec<LeasedRecord>> {
        let received: ReceivedRecords = self.try_receive(fields).await?.success()?;
        Ok(received.records)
    }

    /// Repeats the request until `count` records have arrived.
    pub async fn receive_exactly(&self, count: usize, fields: Value) -> Result<Vec<LeasedRecord>> {
        let mut records = Vec::new();
        let what = format!("{count} records from {}", self.url);
        until(&what, WAIT_TIMEOUT, async || {
            let mut fields = fields.clone();
            fields["max_records"] = json!(count - records.len());
            records.extend(self.receive(fields).await?);
            Ok((records.len() >= count).then_some(()))
        })
        .await?;
        ensure!(records.len() == count, "waited for {what}: {records:?}");
        Ok(records)
    }

    /// Sends the receipts of `records` to an action such as `release`, and returns the response unchecked.
    pub async fn try_apply(
        &self,
        action: &str,
        records: &[LeasedRecord],
        mut fields: Value,
    ) -> Result<JsonResponse> {
        let receipts: Vec<&String> = records.iter().map(|it| &it.receipt).collect();
        fields["receipts"] = json!(receipts);
        self.post(action, &fields).await
    }

    /// Sends the receipts of `records` to an action, and fails unless all of them are applied.
    pub async fn apply(&self, action: &str, records: &[LeasedRecord], fields: Value) -> Result<()> {
        let result: AppliedReceipts = self.try_apply(action, records, fields).await?.success()?;
        ensure!(result.applied == records.len(), "{action}: {result:?}");
        Ok(())
    }

    /// Acknowledges `records`.
    pub async fn acknowledge(&self, records: &[LeasedRecord]) -> Result<()> {
        self.apply("acknowledge", records, json!({})).await
    }

    /// Changes settings of the group. Other brokers may learn of the change later.
    pub async fn configure(&self, settings: Value) -> Result<()> {
        let response = self.send(Method::PUT, "/settings", Some(&settings)).await?;
        ensure!(response.is_success(), "{response}");
        Ok(())
    }

    /// Describes the queue.
    pub async fn describe(&self) -> Result<QueueDescription> {
        self.send(Method::GET, "", None).await?.success()
    }

    /// Waits until the queue's description satisfies `is_reached`, and returns that description.
    pub async fn wait_for(
        &self,
        what: &str,
        is_reached: impl Fn(&QueueDescription) -> bool,
    ) -> Result<QueueDescription> {
        until(what, WAIT_TIMEOUT, async || {
            let queue = self.describe().await?;
            ensure!(is_reached(&queue), "{queue:?}");
            Ok(Some(queue))
        })
        .await
    }

    /// Sends one request to delete the queue, and returns the response unchecked.
    pub async fn try_delete(&self) -> Result<JsonResponse> {
        self.send(Method::DELETE, "", None).await
    }

    async fn send(&self, method: Method, path: &str, body: Option<&Value>) -> Result<JsonResponse> {
        let url = format!("{}{path}", self.url);
        let mut request = self.rest.http().request(method, url);
        if let Some(body) = body {
            request = request.json(body);
        }
        let response = request.timeout(REQUEST_TIMEOUT).send().await?;
        Ok(JsonResponse::read(response).await?)
    }
}
