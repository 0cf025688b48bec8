//! Readers that follow whole topics by cursor, and change brokers and formats between requests.
//!
//! Each read enters the history as starting after the previous record of its partition. The history
//! checker therefore finds a cursor that skips or repeats records.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rand::RngExt as _;
use serde::Deserialize;
use serde_json::Value;
use trimaran_tests::history::{History, ObservedRecord, Read, RejectedPosition};
use trimaran_types::{Offset, PartitionIndex};

use super::page::{Format, Page};
use crate::workloads::client::{CallError, CallResult, Client, observe_json, tolerate};
use crate::workloads::queues::http::parse;
use crate::workloads::topics::{
    self, COMPACTED_TOPIC, EXPIRING_TOPIC, SHRINKING_TOPICS, has_transactions,
};

/// The longest pause between two reads.
const PAUSE_MS: u64 = 2_500;
/// The slowest simulated network must carry this many records within the client's timeout.
const RECORDS_MAX: u32 = 80;
/// How long a reader may take to reach the end of its topic in a healthy cluster.
const CATCH_UP_LIMIT: Duration = Duration::from_secs(300);

/// The reader of one topic.
#[derive(Debug)]
pub(super) struct Reader {
    topic: &'static str,
    id: u32,
    /// The last cursor, which is empty at first.
    cursor: String,
    /// The offset after the last record or reported gap of each partition.
    positions: BTreeMap<u32, Offset>,
}

/// The offsets that a response with status 410 reports as missing from one partition.
#[derive(Debug, Deserialize)]
struct Gap {
    partition: u32,
    cause: String,
    offset: Offset,
    next_offset: Offset,
}

/// Reads the topics of all workloads until they stop.
pub(crate) async fn follow(mut client: Client) -> Result<()> {
    let new_reader = |topic| Reader {
        topic,
        id: client.next_id(),
        cursor: String::new(),
        positions: BTreeMap::new(),
    };
    let topics = topics::enabled(&client.shared.plan);
    let mut readers: Vec<_> = topics.into_iter().map(new_reader).collect();
    while client.pause(PAUSE_MS).await {
        if client.one_in(2) {
            client.close_http();
        }
        let index = client.rng.random_range(0..readers.len());
        let reader = &mut readers[index];
        let format = [Format::Json, Format::Lines, Format::Events][client.rng.random_range(0..3)];
        // A small limit leaves the cursor inside a batch or a transaction.
        let records_max = if client.one_in(3) {
            client.rng.random_range(1..8)
        } else {
            RECORDS_MAX
        };
        let result = reader.read(&mut client, format, records_max).await;
        tolerate(result).with_context(|| format!("{reader:?} with {format:?}"))?;
    }
    // These topics keep losing records, so their final reads do not show what a reader must get.
    readers.retain(|reader| ![COMPACTED_TOPIC, EXPIRING_TOPIC].contains(&reader.topic));
    client.shared.native.borrow_mut().readers = readers;
    Ok(())
}

/// Continues each stopped reader until a broker reports that it has caught up.
pub(crate) async fn catch_up(client: &mut Client) -> Result<()> {
    let mut readers = std::mem::take(&mut client.shared.native.borrow_mut().readers);
    for reader in &mut readers {
        let attempt = async |client: &mut Client| {
            if reader.read(client, Format::Json, RECORDS_MAX).await? {
                return Ok(());
            }
            Err(CallError::Unavailable("records remain".to_owned()))
        };
        let result = client.retry(CATCH_UP_LIMIT, attempt).await;
        result.with_context(|| format!("{reader:?} cannot catch up"))?;
    }
    client.shared.native.borrow_mut().readers = readers;
    Ok(())
}

impl Reader {
    /// Reads once, and returns whether the reader has caught up in all partitions.
    async fn read(
        &mut self,
        client: &mut Client,
        format: Format,
        records_max: u32,
    ) -> CallResult<bool> {
        match Box::pin(self.read_page(client, format, records_max)).await {
            Err(CallError::Http(response)) if response.status == 410 => {
                self.skip_gaps(client, &response.body["details"])?;
                Ok(false)
            }
            result => result,
        }
    }

    async fn read_page(
        &mut self,
        client: &mut Client,
        format: Format,
        records_max: u32,
    ) -> CallResult<bool> {
        let mut path = format!(
            "/v1/topics/{}/records?key_format=json&wait_ms=300&max_records={records_max}",
            self.topic
        );
        let mut headers = format!("accept: {}\r\n", format.media_type());
        if format == Format::Events && !self.cursor.is_empty() {
            headers += &format!("last-event-id: {}\r\n", self.cursor);
        } else {
            path += &format!("&cursor={}", self.cursor);
        }
        let response = client.http("GET", &path, &headers, None).await?;
        let page = Page::parse(format, response.body)?;
        let mut partitions: BTreeMap<u32, Vec<ObservedRecord>> = BTreeMap::new();
        for record in page.records {
            let observed = observe_json(record.offset, &record.key, &record.value);
            partitions
                .entry(record.partition)
                .or_default()
                .push(observed);
        }
        for (partition, records) in partitions {
            self.record_read(client, partition, records)?;
        }
        if let Some(cursor) = page.cursor {
            self.cursor = cursor;
        }
        let is_caught_up = page.caught_up && page.unavailable_partitions.is_empty();
        page.error.map_or(Ok(is_caught_up), Err)
    }

    fn record_read(
        &mut self,
        client: &Client,
        partition: u32,
        records: Vec<ObservedRecord>,
    ) -> CallResult<()> {
        let start = if self.may_lose_records() {
            records[0].offset
        } else {
            Offset::ZERO
        };
        let from = self.positions.get(&partition).copied().unwrap_or(start);
        for record in &records {
            self.advance(partition, record.offset, record.offset.next())?;
        }
        client.record(Read {
            topic: self.topic.to_owned(),
            partition: PartitionIndex(partition),
            consumer: self.id,
            from,
            completed: client.now(),
            records,
            read_committed: true,
            group: None,
        });
        client.report_success();
        Ok(())
    }

    /// Continues after a 410. Elections are clean and no topic is recreated, so only a deletion justifies it.
    fn skip_gaps(&mut self, client: &Client, details: &Value) -> CallResult<()> {
        tracing::info!(target: "simulation", topic = self.topic, %details, "a cursor has a gap");
        let gaps: Vec<Gap> = parse(details["partitions"].clone())?;
        let is_deletion = |gap: &Gap| gap.cause == "deleted" && gap.offset < gap.next_offset;
        if !self.may_lose_records() || gaps.is_empty() || !gaps.iter().all(is_deletion) {
            return Err(CallError::Invalid(format!("unjustified 410: {details}")));
        }
        for gap in gaps {
            self.advance(gap.partition, gap.offset, gap.next_offset)?;
            // Each replica applies retention by itself, so the last leader may have the end of the gap.
            let position = if self.topic == EXPIRING_TOPIC {
                gap.offset
            } else {
                gap.next_offset.plus(-1)
            };
            client.record(RejectedPosition {
                topic: self.topic.to_owned(),
                partition: PartitionIndex(gap.partition),
                consumer: self.id,
                position,
                completed: client.now(),
                message: details.to_string(),
            });
        }
        self.cursor = parse(details["cursor"].clone())?;
        Ok(())
    }

    /// Passes `from..to`. The history checker lets a consumer skip deleted records, but a cursor must report them.
    fn advance(&mut self, partition: u32, from: Offset, to: Offset) -> CallResult<()> {
        match self.positions.insert(partition, to) {
            Some(position) if position != from && !has_transactions(self.topic) => {
                let cause =
                    format!("partition {partition} continues at {from} instead of {position}");
                Err(CallError::Invalid(cause))
            }
            _ => Ok(()),
        }
    }

    fn may_lose_records(&self) -> bool {
        SHRINKING_TOPICS.contains(&self.topic)
    }
}

/// Checks that the readers, which have caught up, have passed the last record of every partition.
pub(super) fn check(readers: &[Reader], history: &History) -> Result<()> {
    for reader in readers {
        for read in history
            .final_reads
            .iter()
            .filter(|read| read.topic == reader.topic)
        {
            let end = read.records.last().map(|record| record.offset.next());
            ensure!(
                reader.positions.get(&read.partition.0).copied() >= end,
                "{reader:?} has caught up, but partition {} ends at {end:?}",
                read.partition
            );
        }
    }
    Ok(())
}
