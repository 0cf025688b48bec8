//! `kafka-console-consumer`: prints the records of topics.
//!
//! `reader` follows the partitions, `membership` shares them with the other members of a group, `fetch`
//! reads records from one leader, and `format` prints them.

mod fetch;
mod format;
mod membership;
mod reader;

use std::io::Write as _;
use std::time::Duration;

use tokio::time::{Instant, timeout, timeout_at};
use trimaran_kafka_client::Properties;

use super::{Options, Result, Script, ScriptError, client_properties, split_setting};
use crate::dev::Signals;
use format::Format;
use reader::Reader;

pub(super) const SCRIPT: Script = Script {
    name: "kafka-console-consumer",
    commands: &[],
    options: "bootstrap-server= command-config|consumer.config= command-property|consumer-property=* \
              topic= include|whitelist= partition= offset= from-beginning group= max-messages= \
              timeout-ms= isolation-level= formatter= formatter-config= formatter-property|property=* \
              key-deserializer= value-deserializer= skip-message-on-error",
    alternative: "'trimaran consume'",
    run: |options| Box::pin(run(options)),
};

/// The time for the last commit and for leaving the group, as in Kafka's consumer.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

async fn run(options: &Options) -> Result {
    let mut printer = Printer {
        format: Format::new(options)?,
        // Kafka reads a negative value as no limit.
        count_max: options
            .number::<i64>("max-messages")?
            .and_then(|it| it.try_into().ok()),
        idle_ms_max: options
            .number::<i64>("timeout-ms")?
            .and_then(|it| it.try_into().ok()),
        skips_errors: options.has("skip-message-on-error"),
        count: 0,
    };
    let mut reader = Reader::new(options, consumer_properties(options)?)?;
    let signals = Signals::install();
    let mut signals = signals.map_err(|_| ScriptError::Failed("cannot catch signals".into()))?;
    let result = tokio::select! {
        result = printer.print_all(&mut reader) => result,
        () = signals.next() => Ok(()),
    };
    match timeout(CLOSE_TIMEOUT, reader.close()).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => eprintln!("WARN Cannot commit the offsets and leave the group: {error}"),
        Err(_) => eprintln!("WARN Cannot commit the offsets and leave the group in time"),
    }
    eprintln!("Processed a total of {} messages", printer.count);
    result
}

/// Merges the file, `--command-property` and the options that stand for properties.
fn consumer_properties(options: &Options) -> Result<Properties> {
    let mut properties = client_properties(options)?;
    for setting in options.values("command-property") {
        let (key, value) = split_setting(setting)?;
        properties.set(key, value);
    }
    let reset = options.has("from-beginning").then_some("earliest");
    for (option, key, value) in [
        ("group", "group.id", options.value("group")),
        ("from-beginning", "auto.offset.reset", reset),
    ] {
        let Some(value) = value else { continue };
        if let Some(other) = properties.get(key).filter(|other| *other != value) {
            let message = format!("--{option} contradicts {key}={other}; remove one of them");
            return Err(ScriptError::Usage(message));
        }
        properties.set(key, value);
    }
    if let Some(level) = options.value("isolation-level") {
        properties.set("isolation.level", level);
    }
    let client_id = properties.0.entry("client.id".to_owned());
    client_id.or_insert_with(|| "console-consumer".to_owned());
    Ok(properties)
}

struct Printer {
    format: Format,
    count_max: Option<u64>,
    idle_ms_max: Option<u32>,
    skips_errors: bool,
    /// The number of records so far.
    count: u64,
}

impl Printer {
    /// Prints until a limit is reached. As in Kafka, an error of the consumer is logged, but does not
    /// change the exit status.
    async fn print_all(&mut self, reader: &mut Reader) -> Result {
        let mut last_record_at = Instant::now();
        while self.count_max != Some(self.count) {
            let idle = Duration::from_millis(self.idle_ms_max.unwrap_or(u32::MAX).into());
            let cause = match timeout_at(last_record_at + idle, reader.poll()).await {
                Ok(Ok(fetched)) => {
                    let count = self.count;
                    if !self.print(reader, fetched)? {
                        eprintln!("Unable to write to standard out, closing consumer.");
                        return Ok(());
                    }
                    if self.count > count {
                        last_record_at = Instant::now();
                    }
                    continue;
                }
                Ok(Err(error)) => error.to_string(),
                Err(_) => "org.apache.kafka.common.errors.TimeoutException".to_owned(),
            };
            eprintln!("ERROR Error processing message, terminating consumer process: {cause}");
            break;
        }
        Ok(())
    }

    /// Prints records, and moves each position past those that were written. Returns whether standard
    /// output is still open.
    fn print(&mut self, reader: &mut Reader, fetched: Vec<fetch::Fetched>) -> Result<bool> {
        for fetched in fetched {
            let (mut text, mut next_offset, mut result) = (Vec::new(), fetched.next_offset, Ok(()));
            for (record, timestamp_type) in &fetched.records {
                if self.count_max == Some(self.count) || result.is_err() {
                    next_offset = record.offset.0;
                    break;
                }
                self.count += 1;
                match self
                    .format
                    .line(fetched.partition.1, record, *timestamp_type)
                {
                    Ok(line) => text.extend(line),
                    Err(cause) if self.skips_errors => {
                        eprintln!("ERROR Error processing message, skipping this message: {cause}");
                    }
                    Err(cause) => result = Err(ScriptError::Failed(cause)),
                }
            }
            let mut output = std::io::stdout().lock();
            if output
                .write_all(&text)
                .and_then(|()| output.flush())
                .is_err()
            {
                return Ok(false);
            }
            reader.seek(fetched.partition, next_offset);
            result?;
        }
        Ok(true)
    }
}
