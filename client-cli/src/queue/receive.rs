//! `trimaran queue receive`: leases batches of records, and prints them or passes them to `exec`.

use std::time::Duration;

use clap::{Args, ValueEnum};
use trimaran_api::paths;
use trimaran_api::rest::queues::{QUEUE_RECORDS_MAX, QueueFormat, ReceiveBody};
use trimaran_types::TopicName;

use super::delivery::{Batch, Delivery};
use super::exec;
use super::receipts::Action;
use super::values::{Group, parse_lease, parse_wait};
use super::worker::{RETRY_BACKOFF, Worker};
use crate::connection::{Connection, MUTATION_TIMEOUT};
use crate::dev::Signals;
use crate::failure::{Failure, Result};
use crate::output::{OutputFormat, Printer, notice};

/// The shortest wait with `--follow`, which would otherwise poll an empty queue without a pause.
const FOLLOW_WAIT_MS_MIN: u32 = 1_000;

/// Arguments of `trimaran queue receive`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  trimaran queue receive workers jobs --lease 5m
  trimaran queue receive workers jobs -n 100 --follow --acknowledge --json > jobs.jsonl
  trimaran queue receive workers jobs --follow --exec 'jq -r .url | xargs curl -fO'

A record that is not acknowledged is delivered again after its lease, up to the group's delivery \
limit. An interrupt lets the current batch or command finish, and a second one stops at once.")]
pub(crate) struct ReceiveArguments {
    /// The group. It is created if it does not exist.
    group: Group,
    /// The topic.
    topic: TopicName,
    /// The most records to lease at once.
    #[arg(
        short = 'n',
        long,
        value_name = "N",
        default_value_t = 1,
        value_parser = clap::value_parser!(u32).range(1..=i64::from(QUEUE_RECORDS_MAX))
    )]
    max_records: u32,
    /// How long to wait for the first record, at most 1m.
    #[arg(long = "wait", value_name = "DURATION", default_value = "20s", value_parser = parse_wait)]
    wait_ms: u32,
    /// How long no other worker receives the records, 1s to 1h. Default: the group's setting.
    #[arg(long = "lease", value_name = "DURATION", value_parser = parse_lease)]
    lease_ms: Option<u32>,
    /// The representation of keys and values. A record that does not have it is written in base64.
    /// Default: text, or json with --json. For --exec, only schema makes a difference.
    #[arg(long, value_enum)]
    format: Option<Format>,
    /// Acknowledge each batch once it has been written to standard output.
    #[arg(long, conflicts_with = "exec")]
    acknowledge: bool,
    /// Keep receiving until interrupted, also while brokers fail.
    #[arg(long)]
    follow: bool,
    /// Run this shell command for each record, one at a time, and extend the leases meanwhile. Exit
    /// code 0 acknowledges the record, and any other releases it. The command gets the value on
    /// standard input, and the variables TRIMARAN_TOPIC, TRIMARAN_PARTITION, TRIMARAN_OFFSET and
    /// TRIMARAN_DELIVERY_COUNT.
    #[arg(long, value_name = "COMMAND")]
    exec: Option<String>,
}

/// The values of `--format`.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum Format {
    /// The stored bytes, which are a JSON value.
    Json,
    /// The stored bytes, which are UTF-8 text.
    Text,
    /// The stored bytes in base64.
    Binary,
    /// The JSON form of Avro, Protobuf or JSON Schema data with a registered schema.
    Schema,
}

impl ReceiveArguments {
    pub(super) async fn run(&self, connection: &Connection, printer: &mut Printer) -> Result {
        let worker = Worker::new(connection, &self.group);
        let mut signals = Signals::install()?;
        let interrupt = async {
            signals.next().await;
            worker.is_stopping.set(true);
            if worker.is_busy.get() {
                notice("finishing the current work; interrupt again to stop at once");
                signals.next().await;
            }
        };
        tokio::select! {
            biased;
            () = interrupt => Err(Failure::interrupted("interrupted")),
            result = Box::pin(self.work(&worker, printer)) => result,
        }
    }

    async fn work(&self, worker: &Worker<'_>, printer: &mut Printer) -> Result {
        let body = self.body(printer.format());
        let (mut is_first, mut needs_header) = (true, true);
        loop {
            let is_first = std::mem::take(&mut is_first);
            let mut batch = self.receive(worker.connection, &body, is_first).await?;
            if batch.records.is_empty() {
                if self.follow {
                    continue;
                }
                notice("no record became available");
                return Ok(());
            }
            worker.is_busy.set(true);
            let unfinished = match &self.exec {
                Some(command) => exec::run(worker, command, &batch).await?,
                None => {
                    print(printer, &mut batch, std::mem::take(&mut needs_header))?;
                    self.acknowledge_printed(worker, &batch).await?
                }
            };
            worker.is_busy.set(false);
            if worker.is_stopping.get() {
                return Err(Failure::interrupted("interrupted"));
            }
            match (self.follow, unfinished) {
                (true, _) => {}
                (false, 0) => return Ok(()),
                (false, _) => {
                    let count = batch.records.len();
                    let message = format!("{unfinished} of {count} records were not acknowledged");
                    return Err(Failure::failed(message));
                }
            }
        }
    }

    fn body(&self, output: OutputFormat) -> ReceiveBody {
        let format = match (self.format, output) {
            (Some(Format::Schema), _) => QueueFormat::Schema,
            _ if self.exec.is_some() => QueueFormat::Binary,
            (Some(Format::Binary), _) => QueueFormat::Binary,
            (Some(Format::Json), _) | (None, OutputFormat::Json) => QueueFormat::Json,
            (Some(Format::Text), _) | (None, OutputFormat::Table) => QueueFormat::Text,
        };
        ReceiveBody {
            shape: None,
            key_format: None,
            topic: self.topic.clone(),
            max_records: Some(self.max_records),
            max_bytes: None,
            wait_ms: Some(match self.follow {
                true => self.wait_ms.max(FOLLOW_WAIT_MS_MIN),
                false => self.wait_ms,
            }),
            lease_ms: self.lease_ms,
            format: Some(format),
        }
    }

    /// Leases one batch. Only `--follow` repeats a request that may have had an effect: the records
    /// of a lost response return when their leases expire, and have used up one delivery.
    async fn receive(
        &self,
        connection: &Connection,
        body: &ReceiveBody,
        is_first: bool,
    ) -> Result<Batch> {
        let path = self.group.path(paths::QUEUE_RECEIVE);
        let timeout = MUTATION_TIMEOUT + Duration::from_millis(body.wait_ms.unwrap_or(0).into());
        let (mut backoff, mut has_failed) = (RETRY_BACKOFF, false);
        loop {
            let error = match connection.post_at_most_once(&path, body, timeout).await {
                Ok(batch) => return Ok(batch),
                Err(error) => error,
            };
            // A cluster that was never reachable is more likely a wrong address than a failover.
            let was_never_reached = is_first && !has_failed && error.is_unreachable();
            if !self.follow || !error.is_transient() || was_never_reached {
                return Err(error.into());
            }
            if !has_failed {
                notice(&format!("retrying: {}", error.cause));
            }
            has_failed = true;
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    /// Applies `--acknowledge`, and returns the number of records for which that failed.
    async fn acknowledge_printed(&self, worker: &Worker<'_>, batch: &Batch) -> Result<usize> {
        if !self.acknowledge {
            return Ok(0);
        }
        let receipts: Vec<String> = batch.records.iter().map(|it| it.receipt.clone()).collect();
        worker
            .end_leases(Action::Acknowledge, &receipts, batch.lease_ms)
            .await
    }
}

/// Writes and flushes the records.
fn print(printer: &mut Printer, batch: &mut Batch, needs_header: bool) -> Result {
    if needs_header && printer.format() == OutputFormat::Table {
        printer.line(&Delivery::header())?;
    }
    for record in &mut batch.records {
        record.compact();
        match printer.format() {
            OutputFormat::Table => printer.line(&record.row())?,
            OutputFormat::Json => printer.json_line(&*record)?,
        }
    }
    printer.flush()
}
