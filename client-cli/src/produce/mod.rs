//! `trimaran produce`: sends records from a file or standard input to a topic.
//!
//! The command starts its batches in order, so the sent records are always a prefix of the input.
//! Concurrent requests write to different partitions, so the records of a partition stay in order.
//! Each request has an idempotency key, so it can be retried until it gets a response and is stored
//! only once. Records that never get a response are counted as unknown.

mod arguments;
mod bad_line;
mod batch;
mod batch_limit;
mod batches;

mod encode;
mod input;
mod key_field;
mod outcome;
mod pipeline;
mod progress;
mod property;
mod record;
mod record_limit;
mod record_ref;
mod request;
mod response;
mod sender;
mod summary;

use std::fs::File;
use std::io::{IsTerminal as _, Read};
use std::path::Path;
use std::time::{Duration, Instant};

use trimaran_api::rest::{PartitionV2, TopicV2};
use trimaran_types::{PartitionIndex, Timestamp};

pub(crate) use arguments::ProduceArguments;
pub(crate) use bad_line::BadLine;

pub(crate) use input::keyed_values;
pub(crate) use outcome::Outcome;
pub(crate) use record::{Datum, Header, ProduceRecord};
pub(crate) use sender::Sender;

use crate::connection::Connection;
use crate::dev::Signals;
use crate::diagnosis::now;
use crate::failure::{Failure, Result};
use crate::output::{Printer, notice};
use crate::record_json::DataFormat;
use crate::schema::Registry;
use batches::Batches;
use pipeline::{Pipeline, PipelineEvent};
use progress::Progress;
use record_limit::RecordLimit;
use record_ref::RecordRef;
use summary::Summary;

/// How long a batch is retried before the user is notified. A leader failover takes less time.
const RETRY_NOTICE_DELAY: Duration = Duration::from_secs(3);

/// Timeout of the request for the topic's settings and partitions.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

impl ProduceArguments {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let started = Instant::now();
        let batches = self.batches(connection).await?;
        let timeout = Duration::from_secs(self.timeout_s);
        let progress = Progress::start();
        let notify = |text: &str| progress.print_notice(text);
        let sender = Sender::new(connection, &self.topic, timeout)
            .with_progress(RETRY_NOTICE_DELAY, &notify);
        let mut summary = Summary::new(self.topic.clone());
        let mut signals = Signals::install()?;
        let mut pipeline = Pipeline::new(&sender, &batches);
        let stop_reason = loop {
            let event = tokio::select! {
                biased;
                () = signals.next() => break StopReason::Interrupted,
                event = pipeline.next(&mut summary) => event,
            };
            match event {
                PipelineEvent::End(Ok(())) => break StopReason::Input,
                PipelineEvent::End(Err(error)) => break StopReason::BadLine(error),
                PipelineEvent::PartitionCountNeeded => {
                    match self.fetch_partitions(connection).await {
                        Ok(partitions) => batches.set_partition_count(partition_count(&partitions)),
                        Err(failure) => break StopReason::Failed(failure),
                    }
                }
                PipelineEvent::BatchCounted => {}
            }
            progress.show(&summary);
            if let Some(failure) = sender.take_permanent_failure() {
                break StopReason::Failed(failure);
            }
            if summary.check_abort() {
                break StopReason::Input;
            }
        };
        let stop_reason = finish(pipeline, stop_reason, &mut signals, &mut summary).await;
        progress.clear();
        summary.set_elapsed(started.elapsed());
        printer.result(&summary, Summary::text)?;
        match stop_reason {
            StopReason::Input => summary.to_result(),
            StopReason::Failed(failure) => Err(failure),
            StopReason::Interrupted => Err(Failure::interrupted(format!(
                "interrupted: the {} records counted above were sent, the remaining records were \
                 not",
                summary.sent()
            ))),
            StopReason::BadLine(error) => {
                Err(Failure::failed(error.to_string()).try_next(format!(
                    "{}; the records before it are counted above ({} sent)",
                    error.fix(),
                    summary.sent()
                )))
            }
        }
    }

    /// Starts reading the input.
    async fn batches(&self, connection: &Connection) -> Result<Batches> {
        let registry = Registry::new(connection);
        let encoder = Box::pin(
            self.schemas
                .encoder(registry, &self.topic, self.has_text_keys()),
        );
        let partition = self.checked_partition(connection).await?;
        if self.tombstone {
            let (record, encoder) = (self.tombstone()?, encoder.await?);
            return Batches::start(None, move |on_record| {
                encoder.emit(
                    1,
                    RecordRef {
                        partition,
                        ..record.borrowed()
                    },
                    on_record,
                )
            });
        }
        let mut options = self.input_options()?;
        let encoder = encoder.await?;
        let input: Box<dyn Read + Send> = match &self.file {
            Some(path) if path != Path::new("-") => Box::new(open(path)?),
            _ => {
                if std::io::stdin().is_terminal() {
                    print_terminal_hint();
                }
                Box::new(std::io::stdin())
            }
        };
        let topic = self.look_up_topic(connection).await;
        options.limit = RecordLimit::for_topic(topic.as_ref());
        let mut expiry = topic.as_ref().and_then(expiry_of);
        let partitions = topic.map(|topic| partition_count(&topic.partitions));
        options.export_checks.get_mut().partition_count =
            partitions.filter(|_| partition.is_none());
        Batches::start(partitions, move |on_record| {
            options.read(input, &mut |line, mut record| {
                record.partition = partition.or(record.partition);
                if let Some((_, limit)) = expiry
                    .take_if(|(expiry, _)| record.timestamp.is_some_and(|time| time < *expiry))
                {
                    notice(&format!(
                        "warning: line {line} keeps a timestamp that is older than {limit}"
                    ));
                }
                encoder.emit(line, record, on_record)
            })
        })
    }

    /// Returns the partition of `--partition`, which must exist.
    async fn checked_partition(&self, connection: &Connection) -> Result<Option<PartitionIndex>> {
        let Some(partition) = self.partition else {
            return Ok(None);
        };
        let path = format!("topics/{}/partitions/{partition}", self.topic);
        Ok(Some(
            connection.get::<PartitionV2>(&path, &[]).await?.partition,
        ))
    }

    /// Fetches the topic without retrying. If that fails, the first produce request reports the
    /// cause.
    async fn look_up_topic(&self, connection: &Connection) -> Option<TopicV2> {
        let lookup = connection.try_once(|http, base| {
            http.get(format!("{base}/topics/{}", self.topic))
                .timeout(LOOKUP_TIMEOUT)
        });
        lookup.await.ok()
    }

    async fn fetch_partitions(&self, connection: &Connection) -> Result<Vec<PartitionV2>> {
        let path = format!("topics/{}/partitions", self.topic);
        connection.get(&path, &[]).await
    }
}

/// Returns the time before which the topic's records are due for deletion, and a description of that limit.
fn expiry_of(topic: &TopicV2) -> Option<(Timestamp, &'static str)> {
    const RETENTION_MS_DEFAULT: u64 = 7 * 24 * 60 * 60 * 1_000;
    let before_now = |ms: u64| Timestamp(now().0.saturating_sub_unsigned(ms));
    let setting = |name: &str| topic.configs.get(name)?.as_deref();
    let Some(retention_ms) = setting("retention.ms") else {
        let limit = "the default retention.ms, so retention may soon delete such records; you may not read the topic's own setting";
        return Some((before_now(RETENTION_MS_DEFAULT), limit));
    };
    let is_deleted_by_age = setting("cleanup.policy")
        .is_none_or(|policy| policy.contains("delete"))
        && setting("message.timestamp.type") != Some("LogAppendTime");
    let limit = "the topic's retention.ms, so retention will soon delete such records";
    let retention_ms = retention_ms.parse().ok().filter(|_| is_deleted_by_age)?;
    Some((before_now(retention_ms), limit))
}

fn partition_count(partitions: &[PartitionV2]) -> u32 {
    u32::try_from(partitions.len()).unwrap_or(u32::MAX)
}

fn open(path: &Path) -> Result<File> {
    let read_failure = |cause: String| {
        Failure::failed(format!("cannot read {}: {cause}", path.display()))
            .try_next("trimaran produce TOPIC FILE")
    };
    let file = File::open(path).map_err(|error| read_failure(error.to_string()))?;
    if path.is_dir() {
        return Err(read_failure("it is a directory".to_owned()));
    }
    Ok(file)
}

/// The reason the command stopped sending.
enum StopReason {
    /// The input is exhausted, or the remaining records would fail too.
    Input,
    /// A line could not be parsed as a record.
    BadLine(BadLine),
    /// The topic's partitions could not be fetched, or the cluster denies access.
    Failed(Failure),
    /// The process received a termination signal.
    Interrupted,
}

/// Counts the batches that are still in flight, and waits for their responses until a signal arrives.
/// Returns the final reason for stopping.
async fn finish(
    mut pipeline: Pipeline<'_>,
    stop_reason: StopReason,
    signals: &mut Signals,
    summary: &mut Summary,
) -> StopReason {
    if !matches!(stop_reason, StopReason::Interrupted) {
        tokio::select! {
            biased;
            () = pipeline.drain(summary) => return stop_reason,
            () = signals.next() => {}
        }
    }
    pipeline.interrupt(summary).await;
    StopReason::Interrupted
}

/// Prints a hint for interactive users that the command is waiting for input.
fn print_terminal_hint() {
    use std::io::Write as _;
    let hint = "reading lines from the terminal; end with Ctrl-D";
    // Ignore the error if standard error is closed.
    let _ = writeln!(std::io::stderr(), "{hint}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_rejects_directories_and_missing_files() {
        let directory = tempfile::tempdir().unwrap();
        assert!(
            open(directory.path())
                .unwrap_err()
                .message()
                .ends_with("it is a directory")
        );
        assert!(open(&directory.path().join("none")).is_err());
    }
}
