//! [`Sender`] sends requests to the cluster and retries until every record has an outcome.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::Mutex;
use tokio::time::Instant;
use trimaran_api::headers::IDEMPOTENCY_KEY;
use trimaran_types::TopicName;
use uuid::Uuid;

use super::batch_limit::INITIAL_RECORDS;
use super::outcome::{self, AttemptResult};
use super::request::{Request, RequestWriter};
use super::{DataFormat, Outcome, ProduceRecord, response};
use crate::connection::Connection;
use crate::failure::Failure;

/// Timeout of one request. It is longer than the broker's own timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(45);

/// Initial retry backoff. It doubles after each attempt, up to `MAX_BACKOFF`.
const INITIAL_BACKOFF: Duration = Duration::from_millis(10);
const MAX_BACKOFF: Duration = Duration::from_millis(400);

/// How long to retry an unknown topic, since its metadata may not have reached every broker yet.
const UNKNOWN_TOPIC_TIMEOUT: Duration = Duration::from_secs(1);

/// Reports a progress message to the user.
type ProgressCallback<'a> = &'a dyn Fn(&str);

/// Sends batches of one topic.
pub(crate) struct Sender<'a> {
    connection: &'a Connection,
    topic: &'a TopicName,
    timeout: Duration,
    /// The delay after which retries are reported, and the callback that reports them once per
    /// batch.
    progress: Option<(Duration, ProgressCallback<'a>)>,
    /// Whether a retry has been reported since the last batch started.
    has_reported: Cell<bool>,
    /// Held by the request that waits for the quota. Throttled requests retry one at a time, and the timeout
    /// of each runs only during its turn, because the requests before it use up the quota again.
    quota_lock: Mutex<()>,
    permanent_failure: RefCell<Option<Failure>>,
}

impl<'a> Sender<'a> {
    /// Creates a sender that retries each batch for at most `timeout`.
    pub(crate) fn new(connection: &'a Connection, topic: &'a TopicName, timeout: Duration) -> Self {
        Self {
            connection,
            topic,
            timeout,
            progress: None,
            has_reported: Cell::new(false),
            quota_lock: Mutex::new(()),
            permanent_failure: RefCell::new(None),
        }
    }

    /// Calls `report` with the cause when a batch is still being retried after `delay`.
    pub(crate) fn with_progress(self, delay: Duration, report: ProgressCallback<'a>) -> Self {
        let progress = Some((delay, report));
        Self { progress, ..self }
    }

    /// Returns the TLS, login or permission failure that rejected a batch, if there was one. It
    /// would also reject every later batch.
    pub(crate) fn take_permanent_failure(&self) -> Option<Failure> {
        self.permanent_failure.take()
    }

    /// Sends `records`, which must share one format, in one request and returns their outcomes in
    /// order.
    pub(crate) async fn send(&self, records: &[ProduceRecord]) -> Vec<Outcome> {
        let mut writer = RequestWriter::with_capacity(0);
        for (line, record) in (1..).zip(records) {
            writer.push(line, record.borrowed());
        }
        let first = records.first().map(ProduceRecord::borrowed);
        let request = writer.finish(first.map_or(DataFormat::Json, |it| it.format), None);
        let mut outcomes = [Vec::new()];
        self.send_batch(&[request], &mut outcomes).await;
        let [outcomes] = outcomes;
        outcomes
    }

    /// Sends `requests` concurrently, and fills the corresponding element of `outcomes` with the
    /// outcomes of each, in order. The outcomes that have arrived remain if the future is dropped.
    pub(super) async fn send_batch(&self, requests: &[Request], outcomes: &mut [Vec<Outcome>]) {
        self.has_reported.set(false);
        let requests = requests.iter().zip(outcomes);
        join_all(requests.map(|(request, outcomes)| self.send_request(request, outcomes))).await;
    }

    /// A broker rejects a whole request for one invalid record. To limit how many valid records are
    /// lost with it, a large request is then sent again in parts.
    async fn send_request(&self, request: &Request, outcomes: &mut Vec<Outcome>) {
        let (whole, has_timed_out) = self.deliver(request).await;
        let is_rejected = |outcome: &Outcome| matches!(outcome, Outcome::Rejected { .. });
        let is_invalid = !has_timed_out
            && self.permanent_failure.borrow().is_none()
            && whole.iter().all(is_rejected);
        if !is_invalid || whole.len() <= INITIAL_RECORDS {
            *outcomes = whole;
            return;
        }
        for part in request.split(INITIAL_RECORDS) {
            let (part_outcomes, has_timed_out) = self.deliver(&part).await;
            outcomes.extend(part_outcomes);
            if has_timed_out {
                // Each further part would wait for the whole timeout again.
                outcomes.extend(whole.into_iter().skip(outcomes.len()));
                return;
            }
        }
    }

    /// Returns the outcomes of a request, and whether retrying ended because of the timeout. Retries
    /// resend the identical request, and its idempotency key prevents duplicates.
    async fn deliver(&self, request: &Request) -> (Vec<Outcome>, bool) {
        let mut started = Instant::now();
        let key = Uuid::new_v4().to_string();
        let mut deliveries = vec![
            Delivery::Pending {
                maybe_written: false
            };
            request.lines.len()
        ];
        let mut backoff = INITIAL_BACKOFF;
        let mut quota_lock = None;
        loop {
            let (verdicts, mut retry_after) = self.try_once(request, &key).await;
            if retry_after.is_some() && quota_lock.is_none() {
                quota_lock = self.quota_lock.try_lock().ok();
                if quota_lock.is_none() {
                    let queued = Instant::now();
                    quota_lock = Some(self.quota_lock.lock().await);
                    started += queued.elapsed();
                    // The delay is out of date, so the next attempt gets a new one.
                    retry_after = None;
                }
            }
            let elapsed = started.elapsed();
            let remaining = self.timeout.saturating_sub(elapsed);
            let delay = backoff.max(retry_after.unwrap_or_default().min(remaining));
            let cause = verdicts
                .iter()
                .find_map(AttemptResult::cause)
                .map(str::to_owned);
            for (delivery, verdict) in deliveries.iter_mut().zip(verdicts) {
                let timeout = match verdict {
                    AttemptResult::NotFound { .. } => self.timeout.min(UNKNOWN_TOPIC_TIMEOUT),
                    _ => self.timeout,
                };
                delivery.apply_verdict(verdict, elapsed < timeout);
            }
            if !deliveries
                .iter()
                .any(|delivery| matches!(delivery, Delivery::Pending { .. }))
            {
                let outcomes = deliveries.into_iter().map(Delivery::outcome).collect();
                return (outcomes, cause.is_some());
            }
            if let (Some(cause), Some((report_delay, report))) = (cause, self.progress)
                && elapsed + delay >= report_delay
                && !self.has_reported.replace(true)
            {
                let timeout = self.timeout.as_secs();
                report(&format!(
                    "retrying for up to {timeout} s (--timeout-s): {cause}"
                ));
            }
            tokio::time::sleep(delay).await;
            backoff = (backoff * 2).min(MAX_BACKOFF);
        }
    }

    /// Sends the request once and returns a verdict for each record, and the `Retry-After` of a
    /// throttled request.
    async fn try_once(
        &self,
        request: &Request,
        key: &str,
    ) -> (Vec<AttemptResult>, Option<Duration>) {
        let path = match request.partition {
            Some(partition) => format!("topics/{}/partitions/{partition}", self.topic),
            None => format!("topics/{}", self.topic),
        };
        let post = |http: &reqwest::Client, base: &str| {
            http.post(format!("{base}/{path}"))
                .timeout(REQUEST_TIMEOUT)
                .header(reqwest::header::CONTENT_TYPE, request.format.content_type())
                .header(IDEMPOTENCY_KEY, key)
                .body(request.body.clone())
        };
        let response = self.connection.try_once_undecoded(&post).await;
        let response = response.and_then(|it| Ok(response::decode(&it)?));
        let retry_after = response.as_ref().err().and_then(|error| error.retry_after);
        let records = request.lines.len();
        let verdicts = match response {
            Ok(verdicts) if verdicts.len() == records => verdicts,
            Ok(verdicts) => {
                let result_count = verdicts.len();
                let reason =
                    format!("the response has {result_count} results for {records} records");
                vec![AttemptResult::Final(Outcome::Unknown { reason }); records]
            }
            Err(error) if error.remedy.is_some() => {
                let reason = error.cause.to_string();
                self.permanent_failure.replace(Some(error.into()));
                vec![AttemptResult::Final(Outcome::Rejected { reason }); records]
            }
            Err(error) => vec![outcome::classify_failure(&error.cause); records],
        };
        (verdicts, retry_after)
    }
}

/// The delivery state of a record between attempts.
#[derive(Debug, Clone)]
enum Delivery {
    Pending { maybe_written: bool },
    Decided(Outcome),
}

impl Delivery {
    /// Applies the verdict of one attempt. `can_retry` is whether another attempt is allowed.
    fn apply_verdict(&mut self, verdict: AttemptResult, can_retry: bool) {
        let Self::Pending { maybe_written } = self else {
            return;
        };
        *maybe_written |= matches!(verdict, AttemptResult::Indeterminate { .. });
        let outcome = match verdict {
            // An earlier attempt may have written the record, even though this one was rejected.
            AttemptResult::Final(Outcome::Rejected { reason }) if *maybe_written => {
                Outcome::Unknown { reason }
            }
            AttemptResult::Final(outcome) => outcome,
            _ if can_retry => return,
            AttemptResult::Retry { reason }
            | AttemptResult::NotFound { reason }
            | AttemptResult::Indeterminate { reason } => match *maybe_written {
                true => Outcome::Unknown { reason },
                false => Outcome::Rejected { reason },
            },
        };
        *self = Self::Decided(outcome);
    }

    fn outcome(self) -> Outcome {
        match self {
            Self::Decided(outcome) => outcome,
            Self::Pending { .. } => Outcome::Unknown {
                reason: "no response for this record".to_owned(),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::produce::Datum;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    /// Starts a mock server that sends `responses` in order, one per connection. Returns its
    /// address and a task that yields the requests received.
    async fn spawn_mock_server(
        responses: Vec<(u16, String)>,
    ) -> (String, tokio::task::JoinHandle<Vec<String>>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let task = tokio::spawn(async move {
            let mut requests = Vec::new();
            for (status, response) in responses {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut text = String::new();
                while !text.ends_with("]}") {
                    let mut piece = [0; 4096];
                    let read = stream.read(&mut piece).await.unwrap();
                    assert!(read > 0, "the request ended early: {text}");
                    text.push_str(std::str::from_utf8(&piece[..read]).unwrap());
                }
                requests.push(text);
                let head = format!(
                    "HTTP/1.1 {status} X\r\nconnection: close\r\nretry-after: 3600\r\n\
                     content-length: {}\r\n\r\n",
                    response.len()
                );
                stream.write_all(head.as_bytes()).await.unwrap();
                stream.write_all(response.as_bytes()).await.unwrap();
            }
            requests
        });
        (address, task)
    }

    fn records(values: &[&str]) -> Vec<ProduceRecord> {
        values
            .iter()
            .map(|value| ProduceRecord::new(None, Some(Datum::json(value, 1).unwrap())))
            .collect()
    }

    const ACKED: &str = r#"{"partition":0,"offset":7,"error_code":null,"error":null}"#;
    const REJECTED: &str = r#"{"partition":1,"offset":null,"error_code":50003,"error":"no leader",
        "kafka_error":"LEADER_NOT_AVAILABLE","outcome":"nothing-written"}"#;

    fn produce_response(entries: &[&str]) -> (u16, String) {
        let text = format!(
            r#"{{"offsets":[{}],"key_schema_id":null,"value_schema_id":null}}"#,
            entries.join(",")
        );
        (200, text)
    }

    #[tokio::test]
    async fn retries_identical_request_until_every_record_has_an_outcome() {
        let lost = (200, "{\"cut".to_owned());
        let responses = vec![
            lost,
            produce_response(&[ACKED, REJECTED]),
            produce_response(&[ACKED, ACKED]),
        ];
        let (address, server) = spawn_mock_server(responses).await;
        let connection = Connection::open(vec![address]).unwrap();
        let topic = TopicName::new("t").unwrap();
        let sender = Sender::new(&connection, &topic, Duration::from_secs(10));
        let deliveries = sender.send(&records(&["1", "2"])).await;
        assert!(
            deliveries
                .iter()
                .all(|delivery| matches!(delivery, Outcome::Acknowledged { .. }))
        );
        let requests = server.await.unwrap();
        let key = |request: &String| {
            let line = request.lines().find(|it| it.starts_with(IDEMPOTENCY_KEY));
            line.expect("a key").to_owned()
        };
        assert_eq!(requests.len(), 3);
        for request in &requests {
            assert_eq!(key(request), key(&requests[0]));
            assert!(request.ends_with("\r\n\r\n{\"records\":[{\"value\":1},{\"value\":2}]}"));
        }
    }

    #[tokio::test]
    async fn possibly_written_record_is_unknown_after_timeout() {
        let (address, _server) = spawn_mock_server(vec![(200, "{\"cut".to_owned())]).await;
        let connection = Connection::open(vec![address]).unwrap();
        let topic = TopicName::new("t").unwrap();
        let sender = Sender::new(&connection, &topic, Duration::ZERO);
        let deliveries = sender.send(&records(&["1"])).await;
        assert!(
            matches!(deliveries.as_slice(), [Outcome::Unknown { .. }]),
            "{deliveries:?}"
        );
    }

    #[tokio::test]
    async fn retry_cause_is_reported_once() {
        let responses = vec![
            produce_response(&[REJECTED]),
            produce_response(&[REJECTED]),
            produce_response(&[ACKED]),
        ];
        let (address, _server) = spawn_mock_server(responses).await;
        let connection = Connection::open(vec![address]).unwrap();
        let topic = TopicName::new("t").unwrap();
        let messages = std::cell::RefCell::new(Vec::new());
        let report = |text: &str| messages.borrow_mut().push(text.to_owned());
        let sender = Sender::new(&connection, &topic, Duration::from_secs(10));
        sender
            .with_progress(Duration::ZERO, &report)
            .send(&records(&["1"]))
            .await;
        let messages = messages.borrow();
        assert!(
            matches!(messages.as_slice(), [one] if one.contains("no leader")),
            "{messages:?}"
        );
    }

    #[tokio::test]
    async fn throttled_batch_waits_for_retry_after_but_not_beyond_the_timeout() {
        let throttled = r#"{"error_code":42901,"message":"x","retriable":true}"#;
        let responses = vec![(429, throttled.to_owned()), produce_response(&[ACKED])];
        let (address, _server) = spawn_mock_server(responses).await;
        let connection = Connection::open(vec![address]).unwrap();
        let topic = TopicName::new("t").unwrap();
        let sender = Sender::new(&connection, &topic, Duration::from_secs(1));
        let (started, records) = (Instant::now(), records(&["1"]));
        let sending = tokio::time::timeout(Duration::from_secs(60), sender.send(&records));
        let outcomes = sending.await.unwrap();
        assert!(matches!(outcomes[..], [Outcome::Acknowledged { .. }]));
        assert!(started.elapsed() >= Duration::from_secs(1));
    }

    #[tokio::test]
    async fn each_throttled_request_of_a_batch_gets_the_whole_timeout() {
        let throttled = r#"{"error_code":42901,"message":"x","retriable":true}"#;
        let throttled = || (429, throttled.to_owned());
        let acked = || produce_response(&[ACKED]);
        let responses = vec![throttled(), throttled(), acked(), throttled(), acked()];
        let (address, _server) = spawn_mock_server(responses).await;
        let connection = Connection::open(vec![address]).unwrap();
        let topic = TopicName::new("t").unwrap();
        let sender = Sender::new(&connection, &topic, Duration::from_secs(3));
        let requests = [1, 2].map(|line| {
            let mut writer = RequestWriter::with_capacity(0);
            writer.push(line, records(&["1"])[0].borrowed());
            writer.finish(DataFormat::Json, None)
        });
        let mut outcomes = [Vec::new(), Vec::new()];
        sender.send_batch(&requests, &mut outcomes).await;
        let outcomes = outcomes.concat();
        let is_acknowledged = |it: &&Outcome| matches!(it, Outcome::Acknowledged { .. });
        assert_eq!(
            outcomes.iter().filter(is_acknowledged).count(),
            2,
            "{outcomes:?}"
        );
    }

    #[tokio::test]
    async fn denied_batch_is_rejected_with_a_permanent_failure() {
        let denied =
            r#"{"error_code":40301,"message":"x","kafka_error":"TOPIC_AUTHORIZATION_FAILED"}"#;
        let (address, _server) = spawn_mock_server(vec![(403, denied.to_owned())]).await;
        let connection = Connection::open(vec![address]).unwrap();
        let topic = TopicName::new("t").unwrap();
        let sender = Sender::new(&connection, &topic, Duration::from_secs(10));
        let outcomes = sender.send(&records(&["1"])).await;
        assert!(matches!(outcomes[..], [Outcome::Rejected { .. }]));
        let failure = sender.take_permanent_failure().unwrap();
        assert!(failure.text().contains("trimaran acl add"), "{failure:?}");
    }

    #[tokio::test]
    async fn invalid_record_in_a_large_request_rejects_only_its_part() {
        let invalid = || (422, r#"{"error_code":422,"message":"x"}"#.to_owned());
        let responses = vec![
            invalid(),
            produce_response(&[ACKED; 500]),
            invalid(),
            produce_response(&[ACKED; 7]),
        ];
        let (address, server) = spawn_mock_server(responses).await;
        let connection = Connection::open(vec![address]).unwrap();
        let topic = TopicName::new("t").unwrap();
        let sender = Sender::new(&connection, &topic, Duration::from_secs(60));
        let outcomes = sender.send(&records(&["1"; 1_007])).await;
        assert_eq!(outcomes.len(), 1_007);
        for (index, outcome) in outcomes.iter().enumerate() {
            let is_rejected = matches!(outcome, Outcome::Rejected { .. });
            assert_eq!(is_rejected, (500..1_000).contains(&index), "{index}");
        }
        let requests = server.await.unwrap();
        let lines = requests.iter().flat_map(|request| request.lines());
        let keys = lines.filter(|line| line.starts_with(IDEMPOTENCY_KEY));
        assert_eq!(keys.collect::<std::collections::BTreeSet<_>>().len(), 4);
    }

    #[tokio::test]
    async fn large_request_is_not_sent_in_parts_if_it_may_have_been_written() {
        let invalid = (422, r#"{"error_code":422,"message":"x"}"#.to_owned());
        let responses = vec![
            (200, "{\"cut".to_owned()),
            invalid,
            produce_response(&[ACKED; 500]),
        ];
        let (address, _server) = spawn_mock_server(responses).await;
        let connection = Connection::open(vec![address]).unwrap();
        let topic = TopicName::new("t").unwrap();
        let sender = Sender::new(&connection, &topic, Duration::from_secs(60));
        let outcomes = sender.send(&records(&["1"; 501])).await;
        let is_unknown = |outcome: &&Outcome| matches!(outcome, Outcome::Unknown { .. });
        assert_eq!(outcomes.iter().filter(is_unknown).count(), 501);
    }

    #[test]
    fn rejection_after_lost_response_has_unknown_outcome() {
        let reason = || "x".to_owned();
        let mut delivery = Delivery::Pending {
            maybe_written: false,
        };
        delivery.apply_verdict(AttemptResult::Indeterminate { reason: reason() }, true);
        delivery.apply_verdict(AttemptResult::Retry { reason: reason() }, true);
        assert!(matches!(delivery, Delivery::Pending { .. }));
        delivery.apply_verdict(
            AttemptResult::Final(Outcome::Rejected { reason: reason() }),
            true,
        );
        assert_eq!(delivery.outcome(), Outcome::Unknown { reason: reason() });
    }

    #[tokio::test]
    async fn unwritten_record_is_rejected_after_timeout() {
        let (address, _server) = spawn_mock_server(vec![produce_response(&[REJECTED])]).await;
        let connection = Connection::open(vec![address]).unwrap();
        let topic = TopicName::new("t").unwrap();
        let sender = Sender::new(&connection, &topic, Duration::ZERO);
        let deliveries = sender.send(&records(&["1"])).await;
        assert!(
            matches!(deliveries.as_slice(), [Outcome::Rejected { .. }]),
            "{deliveries:?}"
        );
    }
}
