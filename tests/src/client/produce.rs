//! [`ProduceRequest`]: sends one produce request and classifies each record's outcome.

use std::time::Duration;

use serde_json::{Value, json};
use trimaran_api::headers::IDEMPOTENCY_KEY;
use trimaran_types::{Offset, PartitionIndex};

use super::{JsonResponse, Rest};
use crate::history::ValueId;

/// Timeout for producing a single record.
const SINGLE_RECORD_TIMEOUT: Duration = Duration::from_secs(60);

/// A request to append several values to one partition, in order.
#[derive(Debug, Clone)]
pub struct ProduceRequest<'a> {
    /// The topic.
    pub topic: &'a str,
    /// The partition.
    pub partition: PartitionIndex,
    /// The values.
    pub values: &'a [ValueId],
    /// Bytes of padding added to each value.
    pub padding_bytes: usize,
    /// The client-side timeout.
    pub timeout: Duration,
    /// Whether to send an idempotency key, so that retries create no duplicates.
    pub keyed: bool,
}

/// The outcome of producing one record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RecordOutcome {
    /// Written to all in-sync replicas at this offset.
    Acked(Offset),
    /// The record was definitely not written.
    Rejected {
        /// Whether a retry may succeed.
        retriable: bool,
        /// The error message.
        why: String,
    },
    /// The record may or may not have been written.
    Unknown(String),
}

impl ProduceRequest<'_> {
    /// Sends the request to a random broker and returns the outcome of each value, in order.
    pub async fn send(&self, rest: &Rest) -> Vec<RecordOutcome> {
        let broker = rest.any_broker();
        let path = format!("/topics/{}/partitions/{}", self.topic, self.partition);
        let url = rest.url(broker, &path);
        let mut request = rest
            .http()
            .post(url)
            .timeout(self.timeout)
            .header("content-type", "application/vnd.kafka.json.v2+json")
            .body(self.body().to_string());
        if let (true, Some(first)) = (self.keyed, self.values.first()) {
            let key = format!("{}-{}", first.producer, first.sequence);
            request = request.header(IDEMPOTENCY_KEY, key);
        }
        let reply = match request.send().await {
            Ok(response) => JsonResponse::read(response).await,
            Err(error) => Err(error),
        };
        match reply {
            Ok(reply) => self.outcomes(&reply),
            Err(error) => {
                rest.mark_unresponsive(broker);
                self.outcome_for_all_values(&classify_transport_error(&error, broker))
            }
        }
    }

    /// Returns the request's JSON body.
    pub fn body(&self) -> Value {
        let record = |value: &ValueId| {
            let key = format!("producer-{}", value.producer);
            json!({ "key": key, "value": value.to_json(self.padding_bytes) })
        };
        json!({ "records": self.values.iter().map(record).collect::<Vec<_>>() })
    }

    /// Returns the outcome of each value, in order, according to `reply`.
    pub fn outcomes(&self, reply: &JsonResponse) -> Vec<RecordOutcome> {
        if !reply.is_success() {
            return self.outcome_for_all_values(&classify_error_response(reply));
        }
        let entries = reply.body.get("offsets").and_then(Value::as_array);
        match entries {
            Some(entries) if entries.len() == self.values.len() => entries
                .iter()
                .map(|entry| classify_entry(entry, self.partition))
                .collect(),
            _ => self.outcome_for_all_values(&RecordOutcome::Unknown(format!(
                "unexpected response {reply}"
            ))),
        }
    }

    fn outcome_for_all_values(&self, outcome: &RecordOutcome) -> Vec<RecordOutcome> {
        vec![outcome.clone(); self.values.len()]
    }
}

/// Classifies a transport error. Only a failure to connect proves that nothing was written.
fn classify_transport_error(error: &reqwest::Error, broker: &str) -> RecordOutcome {
    if error.is_connect() {
        let why = format!("cannot connect to {broker}");
        return RecordOutcome::Rejected {
            retriable: true,
            why,
        };
    }
    RecordOutcome::Unknown(format!("no response from {broker}: {error}"))
}

/// Classifies a failed request by the outcome that the server reports. Without one, only a 4xx
/// status proves that nothing was written.
fn classify_error_response(reply: &JsonResponse) -> RecordOutcome {
    let outcome = reply
        .body
        .pointer("/details/outcome")
        .and_then(Value::as_str);
    let nothing_written = match outcome {
        Some(outcome) => outcome == "nothing-written",
        None => matches!(reply.status, 400..=499),
    };
    if nothing_written {
        let retriable = reply.is_retriable();
        RecordOutcome::Rejected {
            retriable,
            why: reply.to_string(),
        }
    } else {
        RecordOutcome::Unknown(reply.to_string())
    }
}

/// Classifies one entry of a produce response.
fn classify_entry(entry: &Value, partition: PartitionIndex) -> RecordOutcome {
    let number = |key: &str| entry.get(key).and_then(Value::as_i64);
    match (number("error_code"), number("offset"), number("partition")) {
        (None, Some(offset), Some(actual)) if actual == i64::from(partition.0) => {
            RecordOutcome::Acked(Offset(offset))
        }
        (Some(code), _, _)
            if entry.get("outcome").and_then(Value::as_str) == Some("nothing-written") =>
        {
            RecordOutcome::Rejected {
                retriable: code == 50003,
                why: entry.to_string(),
            }
        }
        _ => RecordOutcome::Unknown(entry.to_string()),
    }
}

/// Produces a single record and returns its outcome.
pub async fn send_one(rest: &Rest, topic: &str, partition: u32) -> RecordOutcome {
    let request = ProduceRequest {
        topic,
        partition: PartitionIndex(partition),
        values: &[ValueId {
            producer: 0,
            sequence: 0,
        }],
        padding_bytes: 100,
        timeout: SINGLE_RECORD_TIMEOUT,
        keyed: false,
    };
    let mut outcomes = request.send(rest).await;
    outcomes.remove(0)
}

/// Produces a single record and returns its offset, or fails if it is not acknowledged.
pub async fn write_one(rest: &Rest, topic: &str, partition: u32) -> anyhow::Result<Offset> {
    match send_one(rest, topic, partition).await {
        RecordOutcome::Acked(offset) => Ok(offset),
        outcome => anyhow::bail!("{topic}-{partition}: {outcome:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome_of(status: u16, body: Value) -> RecordOutcome {
        let request = ProduceRequest {
            topic: "t",
            partition: PartitionIndex(4),
            values: &[ValueId {
                producer: 0,
                sequence: 0,
            }],
            padding_bytes: 0,
            timeout: Duration::ZERO,
            keyed: false,
        };
        request.outcomes(&JsonResponse { status, body }).remove(0)
    }

    #[test]
    fn only_definite_failures_count_as_rejected() {
        let entry = |entry: Value| json!({ "offsets": [entry] });
        let acked = entry(json!({"partition": 4, "offset": 7, "error_code": null, "error": null}));
        assert_eq!(outcome_of(200, acked), RecordOutcome::Acked(Offset(7)));
        let wrong_partition = entry(json!({"partition": 5, "offset": 7, "error_code": null}));
        let rejected = entry(json!({"error_code": 50003, "outcome": "nothing-written"}));
        let unknown_entry = entry(json!({"error_code": 50003, "outcome": "unknown"}));
        let unknown = |outcome| matches!(outcome, RecordOutcome::Unknown(_));
        let is_rejected = |outcome, expected| matches!(outcome, RecordOutcome::Rejected { retriable, .. } if retriable == expected);
        assert!(unknown(outcome_of(200, wrong_partition)));
        assert!(is_rejected(outcome_of(200, rejected), true));
        assert!(unknown(outcome_of(200, unknown_entry)));
        assert!(unknown(outcome_of(200, json!({ "offsets": [] }))));
        assert!(unknown(outcome_of(
            503,
            json!({"error_code": 50302, "retriable": true})
        )));
        assert!(is_rejected(
            outcome_of(404, json!({"error_code": 40401})),
            false
        ));
        let nothing_written = json!({
            "error_code": 50302, "retriable": true, "details": {"outcome": "nothing-written"}
        });
        assert!(is_rejected(outcome_of(503, nothing_written), true));
        let in_doubt = json!({"error_code": 409, "details": {"outcome": "unknown"}});
        assert!(unknown(outcome_of(409, in_doubt)));
    }
}
