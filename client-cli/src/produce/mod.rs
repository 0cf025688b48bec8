//! `trimaran produce`: sends records from a file or standard input to a topic.
//!
//! The command sends one request at a time, so records with the same key stay in order. Each
//! request has an idempotency key, so it can be retried until it gets a response and is stored only
//! once. Records that never get a response are counted as unknown.

mod arguments;
mod bad_line;
mod batches;
mod embedded_format;
mod input;
mod outcome;
mod partition_mapper;
mod progress;
mod property;
mod record;
mod record_limit;
mod sender;
mod summary;

use std::fs::File;
use std::io::{IsTerminal as _, Read};
use std::path::Path;
use std::time::{Duration, Instant};

pub(crate) use arguments::ProduceArguments;
pub(crate) use bad_line::BadLine;
pub(crate) use embedded_format::EmbeddedFormat;
pub(crate) use input::keyed_values;
pub(crate) use outcome::Outcome;
pub(crate) use record::{Datum, Header, ProduceRecord};
pub(crate) use sender::Sender;

use crate::connection::Connection;
use crate::dev::Signals;
use crate::failure::{Failure, Result};
use crate::output::Printer;
use batches::{Batch, Batches};
use partition_mapper::PartitionMapper;
use progress::Progress;
use record_limit::RecordLimit;
use summary::Summary;

/// How long a batch is retried before the user is notified. A leader failover takes less time.
const RETRY_NOTICE_DELAY: Duration = Duration::from_secs(3);

impl ProduceArguments {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let started = Instant::now();
        let mut batches = self.batches(connection).await?;
        let timeout = Duration::from_secs(self.timeout_s);
        let progress = Progress::start();
        let notify = |text: &str| progress.print_notice(text);
        let sender = Sender::new(connection, &self.topic, timeout)
            .with_progress(RETRY_NOTICE_DELAY, &notify);
        let mut partition_mapper = PartitionMapper::new(connection, &self.topic);
        let mut summary = Summary::new(self.topic.clone());
        let mut signals = Signals::install()?;
        let stop_reason = loop {
            let batch = tokio::select! {
                biased;
                () = signals.next() => break StopReason::Interrupted,
                batch = batches.next() => batch,
            };
            match batch {
                None => break StopReason::Input,
                Some(Err(error)) => break StopReason::BadLine(error),
                Some(Ok(mut batch)) => {
                    if let Err(failure) = partition_mapper.map_partitions(&mut batch.records).await
                    {
                        break StopReason::Failed(failure);
                    }
                    let interrupt = signals.next();
                    if !await_outcomes(sender.send(&batch.records), interrupt, &batch, &mut summary)
                        .await
                    {
                        break StopReason::Interrupted;
                    }
                }
            }
            progress.show(&summary);
            if let Some(failure) = sender.take_permanent_failure() {
                break StopReason::Failed(failure);
            }
            if summary.check_abort() {
                break StopReason::Input;
            }
        };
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
        if self.tombstone {
            let record = self.tombstone()?;
            return Batches::start(move |on_record| on_record((1, record)));
        }
        let mut options = self.input_options()?;
        let input: Box<dyn Read + Send> = match &self.file {
            Some(path) if path != Path::new("-") => Box::new(open(path)?),
            _ => {
                if std::io::stdin().is_terminal() {
                    print_terminal_hint();
                }
                Box::new(std::io::stdin())
            }
        };
        options.limit = RecordLimit::fetch_for_topic(connection, &self.topic).await;
        Batches::start(move |on_record| options.read(input, on_record))
    }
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

/// Waits for a batch's outcomes and adds them to `summary`. Returns false if `interrupt` completes
/// first, in which case the in-flight records may or may not have been written.
async fn await_outcomes(
    sending: impl Future<Output = Vec<Outcome>>,
    interrupt: impl Future<Output = ()>,
    batch: &Batch,
    summary: &mut Summary,
) -> bool {
    let (outcomes, completed) = tokio::select! {
        outcomes = sending => (outcomes, true),
        () = interrupt => {
            let reason = "interrupted before the response arrived".to_owned();
            (vec![Outcome::Unknown { reason }; batch.records.len()], false)
        }
    };
    for (outcome, line) in outcomes.iter().zip(&batch.lines) {
        summary.count(*line, outcome);
    }
    completed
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
    use std::future::{pending, ready};
    use trimaran_types::{Offset, PartitionIndex, TopicName};

    #[tokio::test]
    async fn in_flight_records_count_as_unknown_on_interrupt() {
        let batch = Batch {
            records: vec![ProduceRecord::new(None, None)],
            lines: vec![1],
        };
        let mut summary = Summary::new(TopicName::new("t").unwrap());
        let acknowledged = Outcome::Acknowledged {
            partition: PartitionIndex(0),
            offset: Offset(7),
        };
        assert!(await_outcomes(ready(vec![acknowledged]), pending(), &batch, &mut summary).await);
        assert!(!await_outcomes(pending(), ready(()), &batch, &mut summary).await);
        assert_eq!((summary.sent(), summary.acknowledged()), (2, 1));
        let text = summary.text();
        assert!(text.contains("1 UNKNOWN"), "{text}");
    }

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
