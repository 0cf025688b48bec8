//! `trimaran produce`: records out of a file or standard input, to a topic.
//!
//! One request at a time, so that records of one key keep their order. Each has an idempotency key, so that it
//! is sent again until it is answered and stored once; what has no answer in the end is counted as unknown.

mod arguments;
mod bad_line;
mod batches;
mod embedded_format;
mod input;
mod outcome;
mod places;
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
use places::Places;
use progress::Progress;
use record_limit::RecordLimit;
use summary::Summary;

/// How long a batch is tried again before that is said: another leader is found sooner.
const QUIET_MAX: Duration = Duration::from_secs(3);

impl ProduceArguments {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let started = Instant::now();
        let mut batches = self.batches(connection).await?;
        let timeout = Duration::from_secs(self.timeout_s);
        let progress = Progress::start();
        let tell = |text: &str| progress.say(text);
        let sender = Sender::new(connection, &self.topic, timeout).telling(QUIET_MAX, &tell);
        let mut places = Places::new(connection, &self.topic);
        let mut summary = Summary::new(self.topic.clone());
        let mut signals = Signals::catch()?;
        let ended = loop {
            let batch = tokio::select! {
                biased;
                () = signals.next() => break Ended::Interrupted,
                batch = batches.next() => batch,
            };
            match batch {
                None => break Ended::Input,
                Some(Err(error)) => break Ended::BadLine(error),
                Some(Ok(mut batch)) => {
                    if let Err(failure) = places.find(&mut batch.records).await {
                        break Ended::Nowhere(failure);
                    }
                    let told = signals.next();
                    if !send(sender.send(&batch.records), told, &batch, &mut summary).await {
                        break Ended::Interrupted;
                    }
                }
            }
            progress.show(&summary);
            if summary.gives_up() {
                break Ended::Input;
            }
        };
        progress.clear();
        summary.took(started.elapsed());
        printer.result(&summary, Summary::text)?;
        match ended {
            Ended::Input => summary.verdict(),
            Ended::Nowhere(failure) => Err(failure),
            Ended::Interrupted => Err(Failure::interrupted(format!(
                "interrupted: the {} records counted above were sent, what came after them was not",
                summary.sent()
            ))),
            Ended::BadLine(error) => Err(Failure::failed(error.to_string()).try_next(format!(
                "{}; the records before it are counted above ({} sent)",
                error.fix(),
                summary.sent()
            ))),
        }
    }

    /// Starts to read what there is to send.
    async fn batches(&self, connection: &Connection) -> Result<Batches> {
        if self.tombstone {
            let record = self.tombstone()?;
            return Batches::start(move |take| take((1, record)));
        }
        let mut plan = self.plan()?;
        let input: Box<dyn Read + Send> = match &self.file {
            Some(path) if path != Path::new("-") => Box::new(open(path)?),
            _ => {
                if std::io::stdin().is_terminal() {
                    eprint_hint();
                }
                Box::new(std::io::stdin())
            }
        };
        plan.limit = RecordLimit::of_topic(connection, &self.topic).await;
        Batches::start(move |take| plan.read(input, take))
    }
}

fn open(path: &Path) -> Result<File> {
    let failed = |cause: String| {
        Failure::failed(format!("cannot read {}: {cause}", path.display()))
            .try_next("trimaran produce TOPIC FILE")
    };
    let file = File::open(path).map_err(|error| failed(error.to_string()))?;
    if path.is_dir() {
        return Err(failed("it is a folder".to_owned()));
    }
    Ok(file)
}

/// Why no more is sent.
enum Ended {
    /// The input is at its end, or the rest would fare no better.
    Input,
    /// This line is no record.
    BadLine(BadLine),
    /// The topic's partitions cannot be had.
    Nowhere(Failure),
    /// Somebody wants it to end.
    Interrupted,
}

/// Waits for what becomes of a batch and counts it; false when `told` to end comes first. What was
/// under way then may be written or not.
async fn send(
    sending: impl Future<Output = Vec<Outcome>>,
    told: impl Future<Output = ()>,
    batch: &Batch,
    summary: &mut Summary,
) -> bool {
    let (outcomes, goes_on) = tokio::select! {
        outcomes = sending => (outcomes, true),
        () = told => {
            let reason = "interrupted before the answer came".to_owned();
            (vec![Outcome::Unknown { reason }; batch.records.len()], false)
        }
    };
    for (outcome, line) in outcomes.iter().zip(&batch.lines) {
        summary.count(*line, outcome);
    }
    goes_on
}

/// Someone who typed the command and waits should know that it waits too.
fn eprint_hint() {
    use std::io::Write as _;
    let hint = "reading lines from the terminal; end with Ctrl-D";
    // A terminal that is gone needs no hint.
    let _ = writeln!(std::io::stderr(), "{hint}");
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{pending, ready};
    use trimaran_types::{Offset, PartitionIndex, TopicName};

    #[tokio::test]
    async fn what_is_under_way_at_an_interrupt_is_counted_as_unknown() {
        let batch = Batch {
            records: vec![ProduceRecord::new(None, None)],
            lines: vec![1],
        };
        let mut summary = Summary::new(TopicName::new("t").unwrap());
        let acknowledged = Outcome::Acknowledged {
            partition: PartitionIndex(0),
            offset: Offset(7),
        };
        assert!(send(ready(vec![acknowledged]), pending(), &batch, &mut summary).await);
        assert!(!send(pending(), ready(()), &batch, &mut summary).await);
        assert_eq!((summary.sent(), summary.acknowledged()), (2, 1));
        let text = summary.text();
        assert!(text.contains("1 UNKNOWN"), "{text}");
    }

    #[test]
    fn a_file_that_is_none_is_named() {
        let folder = tempfile::tempdir().unwrap();
        assert!(
            open(folder.path())
                .unwrap_err()
                .message()
                .ends_with("it is a folder")
        );
        assert!(open(&folder.path().join("none")).is_err());
    }
}
