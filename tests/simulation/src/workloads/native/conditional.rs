//! Writers that compete for the end of a partition with `expected_offset`.
//!
//! All writers send to the same partition at the start of each round. Their requests therefore reach
//! the leader together, or while the winner's records are still uncommitted.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rand::RngExt as _;
use serde_json::{Value, json};
use tokio::time::sleep;
use trimaran_tests::history::{Attempt, AttemptOutcome, EndOffset, Idempotence};
use trimaran_types::Offset;

use super::{Observations, StoredValues, json_headers};
use crate::workloads::PARTITIONS;
use crate::workloads::client::{Bound, CallError, CallResult, Client, Partition, tolerate};
use crate::workloads::producers::new_batch;
use crate::workloads::queues::http::parse;

/// The topic, which only conditional writers write to.
pub(crate) const TOPIC: &str = "conditional-records";
const ROUND: Duration = Duration::from_secs(4);
/// How long a writer repeats a failed request.
const RETRY_LIMIT: Duration = Duration::from_secs(30);

/// A conditional request, which may be sent several times.
#[derive(Debug, Clone)]
pub(super) struct Write {
    partition: Partition,
    expected: Offset,
    records: Vec<Attempt>,
    is_keyed: bool,
    first_sent: Duration,
}

/// A response with status 412.
#[derive(Debug)]
pub(super) struct Conflict {
    write: Write,
    end: Offset,
    completed: Duration,
}

/// The leader's decision, with the end offset that it reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Decision {
    Appended(Offset),
    Conflict(Offset),
}

#[derive(Default)]
struct Writer {
    /// The last reported end offset of each partition.
    ends: [i64; PARTITIONS as usize],
    /// A successful keyed write, which the writer repeats in a later round.
    replay: Option<(Write, Decision)>,
}

/// Competes in every round until the workloads stop.
pub(crate) async fn compete(mut client: Client) -> Result<()> {
    let mut writer = Writer::default();
    loop {
        let round = u32::try_from(client.now().as_secs() / ROUND.as_secs())? + 1;
        sleep((ROUND * round).saturating_sub(client.now())).await;
        if client.one_in(3) {
            sleep(Duration::from_millis(client.rng.random_range(1..150))).await;
        }
        if client.is_stopping() {
            return Ok(());
        }
        let partition = Partition::new(TOPIC, round % PARTITIONS);
        let result = Box::pin(writer.run_round(&mut client, &partition)).await;
        tolerate(result).with_context(|| format!("appending to {partition}"))?;
    }
}

impl Writer {
    async fn run_round(&mut self, client: &mut Client, partition: &Partition) -> CallResult<()> {
        let known_end = &mut self.ends[partition.index.0 as usize];
        // An offset beyond the end succeeds only directly after a competitor's batch of that size.
        let excess = if client.one_in(8) {
            client.rng.random_range(1..=4)
        } else {
            0
        };
        let write = Write {
            partition: partition.clone(),
            expected: Offset(*known_end + excess),
            records: new_batch(client, partition),
            is_keyed: client.one_in(2),
            first_sent: client.now(),
        };
        client.shared.native.borrow_mut().writes.push(write.clone());
        let decision = write.send(client).await?;
        let (Decision::Appended(end) | Decision::Conflict(end)) = decision;
        *known_end = end.0;
        let has_won = matches!(decision, Decision::Appended(_));
        // Wins without any conflict would not show that the condition is checked.
        if has_won && !client.shared.native.borrow().conflicts.is_empty() {
            client.report_success();
        }
        if !has_won && client.one_in(3) {
            // The history checker requires this high watermark to cover the conflict's end.
            client.list_offset(partition, Bound::End).await?;
        }
        if let Some((earlier, first)) = self.replay.take() {
            client.close_http();
            let second = earlier.send(client).await?;
            if second != first {
                let cause = format!("{earlier} got {first:?}, but its retry got {second:?}");
                return Err(CallError::Invalid(cause));
            }
        }
        self.replay = (has_won && write.is_keyed).then_some((write, decision));
        Ok(())
    }
}

impl Write {
    /// Repeats the request until it is decided. Even without a key, the condition prevents duplicates.
    async fn send(&self, client: &mut Client) -> CallResult<Decision> {
        let attempt = async |client: &mut Client| self.send_once(client).await;
        client.retry(RETRY_LIMIT, attempt).await
    }

    async fn send_once(&self, client: &mut Client) -> CallResult<Decision> {
        let path = format!(
            "/v1/topics/{TOPIC}/records?batch=records&expected_offset={}",
            self.expected
        );
        let headers = json_headers(self.is_keyed.then_some(self.records[0].value));
        let encode = |record: &Attempt| json!({ "partition": record.partition, "value": record.value.to_json(0) });
        let body: Value = self.records.iter().map(encode).collect();
        let invoked = client.now();
        let result = client.http("POST", &path, &headers, Some(&body)).await;
        for (index, record) in self.records.iter().enumerate() {
            let outcome = match &result {
                Ok(response) => {
                    AttemptOutcome::Acked(parse(response.body["records"][index]["offset"].clone())?)
                }
                Err(CallError::Http(response)) if response.status == 412 => {
                    AttemptOutcome::Rejected(response.to_string())
                }
                Err(error) if error.is_definite() => AttemptOutcome::Rejected(error.to_string()),
                Err(error) => AttemptOutcome::Unknown(error.to_string()),
            };
            client.record(Attempt {
                invoked,
                completed: client.now(),
                outcome,
                idempotence: if self.is_keyed {
                    Idempotence::Keyed
                } else {
                    Idempotence::None
                },
                ..record.clone()
            });
        }
        match result {
            Ok(mut response) => parse(response.body["next_offset"].take()).map(Decision::Appended),
            Err(CallError::Http(response)) if response.status == 412 => {
                let end = parse(response.body["details"]["end_offset"].clone())?;
                self.record_conflict(client, invoked, end);
                Ok(Decision::Conflict(end))
            }
            Err(error) => Err(error),
        }
    }

    fn record_conflict(&self, client: &Client, invoked: Duration, end: Offset) {
        let completed = client.now();
        client.record(EndOffset {
            topic: TOPIC.to_owned(),
            partition: self.partition.index,
            end,
            invoked,
            completed,
        });
        let conflict = Conflict {
            write: self.clone(),
            end,
            completed,
        };
        client.shared.native.borrow_mut().conflicts.push(conflict);
    }

    fn is_stored(&self, stored: &StoredValues) -> bool {
        self.records
            .iter()
            .any(|record| stored.contains_key(&record.value))
    }
}

impl std::fmt::Display for Write {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let value = self.records[0].value;
        write!(
            f,
            "the write of {value} to {} at {}",
            self.partition, self.expected
        )
    }
}

/// Checks that every stored write is complete and at its expected offset, so no offset has two winners.
pub(super) fn check_writes(writes: &[Write], stored: &StoredValues) -> Result<()> {
    for write in writes.iter().filter(|write| write.is_stored(stored)) {
        for (expected, record) in (write.expected.0..).zip(&write.records) {
            let actual = stored.get(&record.value);
            ensure!(
                actual == Some(&Offset(expected)),
                "{write} has stored {} at {actual:?}",
                record.value
            );
        }
    }
    Ok(())
}

/// Checks that each conflict names an end that the final log had by then, and hides no keyed success.
pub(super) fn check_conflicts(observations: &Observations, stored: &StoredValues) -> Result<()> {
    for Conflict {
        write,
        end,
        completed,
    } in &observations.conflicts
    {
        ensure!(*end != write.expected, "{write} got 412 with that same end");
        let explains_end = |winner: &Write| {
            winner.expected.plus(winner.records.len() as i64) == *end
                && winner.partition == write.partition
                && winner.first_sent <= *completed
                && winner.is_stored(stored)
        };
        ensure!(
            *end == Offset::ZERO || observations.writes.iter().any(explains_end),
            "{write} got 412 at {completed:?} with the end {end}, which was not committed"
        );
        // While the end is below the expected offset, a delayed copy of the request can still succeed.
        ensure!(
            !(write.is_keyed && *end > write.expected && write.is_stored(stored)),
            "{write} is stored, but its keyed retry got 412 at {completed:?}"
        );
    }
    Ok(())
}
