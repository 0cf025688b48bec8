//! Requests to `POST /v1/transactions`, and a client that writes to two topics with idempotency keys.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rand::RngExt as _;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use trimaran_api::paths;
use trimaran_tests::history::{
    Attempt, AttemptOutcome, History, Idempotence, Transaction, TransactionOutcome,
};
use trimaran_types::{Offset, PartitionIndex};

use super::{StoredValues, json_headers, workers};
use crate::workloads::client::{CallError, CallResult, Client, tolerate};
use crate::workloads::producers::new_batch;
use crate::workloads::queues::http::parse;
use crate::workloads::topics::random_partition;

/// The topics that every keyed transaction writes to.
pub(crate) const TOPICS: [&str; 2] = ["debits", "credits"];
/// The longest pause between two transactions.
const PAUSE_MS: u64 = 6_000;
/// How long a client repeats a failed request. It is far below the time for which outcomes are stored.
const RETRY_LIMIT: Duration = Duration::from_secs(60);
/// The time in which a healthy cluster finishes a request that its client has abandoned.
pub(super) const SETTLE_TIME: Duration = Duration::from_secs(10);

/// One transaction, which may be sent several times.
#[derive(Debug)]
pub(super) struct Request {
    /// The transaction's id in the history.
    pub(super) id: u64,
    records: Vec<Attempt>,
    headers: String,
    body: Value,
    invoked: Duration,
}

/// The offsets of a transaction's records in one partition.
#[derive(Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Receipt {
    topic: String,
    partition: PartitionIndex,
    offset: Offset,
    count: usize,
}

impl Request {
    /// Records a transaction whose outcome is still unknown. Without `progress`, it gets an idempotency key.
    ///
    /// `progress` is an object with the member `consumer` or `acknowledge`.
    pub(super) fn new(client: &Client, mut records: Vec<Attempt>, progress: Option<Value>) -> Self {
        let id = u64::from(client.next_id());
        let invoked = client.now();
        let mut encoded = Vec::new();
        for record in &mut records {
            record.transaction = Some(id);
            record.idempotence = Idempotence::Keyed;
            record.invoked = invoked;
            record.completed = invoked;
            client.record(record.clone());
            encoded.push(json!({
                "topic": record.topic,
                "partition": record.partition,
                "value": record.value.to_json(0),
            }));
        }
        let headers = json_headers(progress.is_none().then_some(records[0].value));
        let mut body = progress.unwrap_or_default();
        body["records"] = encoded.into();
        Self {
            id,
            records,
            headers,
            body,
            invoked,
        }
    }

    /// Sends the request, and closes the connection at a random time without using the response.
    pub(super) async fn abandon(&self, client: &mut Client) {
        let limit = Duration::from_millis(client.rng.random_range(1..800));
        let send = client.http("POST", paths::TRANSACTIONS, &self.headers, Some(&self.body));
        let _ = timeout(limit, Box::pin(send)).await;
        client.close_http();
    }

    /// Repeats the request until it is decided, and records the outcome.
    pub(super) async fn commit(&self, client: &mut Client) -> CallResult<Vec<Receipt>> {
        if client.one_in(6) {
            // The retry then races with the first attempt.
            self.abandon(client).await;
        }
        let result = self.send(client).await;
        let outcome = match &result {
            Ok(receipts) => {
                self.record_offsets(client, receipts)?;
                client.report_success();
                TransactionOutcome::Committed
            }
            Err(CallError::Http(response)) if response.status == 409 => TransactionOutcome::Aborted,
            Err(_) => TransactionOutcome::Unknown,
        };
        client.record(Transaction {
            id: self.id,
            instance: self.records[0].value.producer,
            invoked: self.invoked,
            completed: client.now(),
            outcome,
            ..Transaction::default()
        });
        result
    }

    /// Repeats a committed request at any broker, and expects the first response.
    pub(super) async fn replay(&self, client: &mut Client, first: &[Receipt]) -> CallResult<()> {
        client.close_http();
        match self.send(client).await {
            Ok(second) if second == first => Ok(()),
            Err(error) if error.is_retriable() => Err(error),
            second => {
                let cause = format!("a transaction got {first:?}, but its retry got {second:?}");
                Err(CallError::Invalid(cause))
            }
        }
    }

    /// Sends another body with the key of a committed request, and expects status 422.
    async fn reuse_key(mut self, client: &mut Client) -> CallResult<()> {
        self.body["records"][0]["value"] = json!("another value");
        match self.send(client).await {
            Err(CallError::Http(response)) if response.status == 422 => Ok(()),
            Err(error) => Err(error),
            Ok(receipts) => Err(CallError::Invalid(format!("a reused key got {receipts:?}"))),
        }
    }

    async fn send(&self, client: &mut Client) -> CallResult<Vec<Receipt>> {
        let attempt = async |client: &mut Client| {
            client
                .http("POST", paths::TRANSACTIONS, &self.headers, Some(&self.body))
                .await
        };
        let mut response = client.retry(RETRY_LIMIT, attempt).await?;
        parse(response.body["partitions"].take())
    }

    fn record_offsets(&self, client: &Client, receipts: &[Receipt]) -> CallResult<()> {
        let mut acknowledged = 0;
        for receipt in receipts {
            let records = self.records.iter().filter(|record| {
                record.topic == receipt.topic && record.partition == receipt.partition
            });
            for (offset, record) in (receipt.offset.0..).zip(records).take(receipt.count) {
                acknowledged += 1;
                client.record(Attempt {
                    completed: client.now(),
                    outcome: AttemptOutcome::Acked(Offset(offset)),
                    ..record.clone()
                });
            }
        }
        if acknowledged != self.records.len() {
            return Err(CallError::Invalid(format!(
                "{} got {receipts:?}",
                self.body
            )));
        }
        Ok(())
    }
}

/// Writes to all [`TOPICS`] atomically until the workloads stop.
pub(crate) async fn write(mut client: Client) -> Result<()> {
    let mut previous: Option<(Request, Vec<Receipt>)> = None;
    while client.pause(PAUSE_MS).await {
        let mut records = Vec::new();
        for topic in TOPICS {
            let partition = random_partition(&mut client, topic);
            records.extend(new_batch(&mut client, &partition));
        }
        let request = Request::new(&client, records, None);
        let result = tolerate(request.commit(&mut client).await);
        let receipts = result.with_context(|| format!("committing {}", request.body))?;
        // An outcome must outlast later transactions, and the faults in between.
        if let Some((earlier, first)) = previous {
            let result = match client.rng.random_range(0..10) {
                0..3 => earlier.replay(&mut client, &first).await,
                3 => earlier.reuse_key(&mut client).await,
                _ => Ok(()),
            };
            tolerate(result).context("repeating a committed transaction")?;
        }
        previous = receipts.map(|receipts| (request, receipts));
    }
    sleep(SETTLE_TIME).await;
    Ok(())
}

/// Checks that each transaction has stored all of its records or none. The history checker needs
/// their offsets for that, which a request without a response lacks.
pub(super) fn check(history: &History, stored: &StoredValues) -> Result<()> {
    let mut outcomes = BTreeMap::new();
    for attempt in &history.attempts {
        if let Some(id) = attempt.transaction
            && (TOPICS.contains(&attempt.topic.as_str()) || attempt.topic == workers::NAME)
        {
            let is_stored = stored.contains_key(&attempt.value);
            ensure!(
                *outcomes.entry(id).or_insert(is_stored) == is_stored,
                "only a part of transaction {id} is visible; it includes {attempt:?}"
            );
        }
    }
    Ok(())
}
