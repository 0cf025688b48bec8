//! [`KeyScan`]: reads a compacted partition on both sides to compare its live keys. It may span several requests.

use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;
use trimaran_broker_ops::{OpError, OpResult};
use trimaran_mirror::rules::live_keys::{LiveKeys, Side};
use trimaran_mirror::source::Source;
use trimaran_records::{RecordBatch, split};
use trimaran_types::replica::{Isolation, ReadQuery};
use trimaran_types::{KafkaError, Offset, ProducerId, TopicId, TopicIdPartition};

use super::MirrorOps;
use super::verify::WINDOW_BYTES;

/// The most unfinished scans that a broker keeps, and for how long.
const SCANS_MAX: usize = 4;
const SCAN_LIFETIME: Duration = Duration::from_secs(60);

/// An unfinished comparison of keys.
#[derive(Debug)]
pub(crate) struct KeyScan {
    partition: TopicIdPartition,
    /// The end of the verification's cursor, which distinguishes it from later ones.
    cursor_end: Offset,
    keys: LiveKeys,
    side: Side,
    next: Offset,
    /// The last stable offset of that side at its first read.
    end: Option<Offset>,
    paused_at: Instant,
}

/// The result of a scan so far.
pub(super) enum ScanResult {
    Unfinished,
    Compared(Option<(Offset, &'static str)>),
    Impossible(&'static str),
}

/// The name and the id of a topic in the source.
type SourceName<'a> = (&'a str, Option<TopicId>);

/// Batches, the last stable offset, and the aborted transactions.
type Window = (Vec<RecordBatch>, Offset, Vec<(ProducerId, Offset)>);

impl MirrorOps {
    /// Compares the keys in the `offsets` that both sides have, until `deadline`.
    pub(super) async fn scan_keys(
        &self,
        source: &mut Source,
        (original, partition): (SourceName<'_>, TopicIdPartition),
        offsets: Range<Offset>,
        deadline: Instant,
    ) -> OpResult<ScanResult> {
        let end = self
            .router
            .offsets(partition, None)
            .await?
            .last_stable
            .unwrap_or(offsets.end)
            .min(offsets.end);
        let paused = self
            .key_scans
            .lock()
            .extract_if(.., |scan| {
                scan.partition == partition && scan.cursor_end == offsets.end
            })
            .next();
        let mut scan = paused.unwrap_or_else(|| KeyScan {
            partition,
            cursor_end: offsets.end,
            keys: LiveKeys::new(end),
            side: Side::Copy,
            next: offsets.start,
            end: None,
            paused_at: deadline,
        });
        loop {
            scan.next = scan.next.max(offsets.start);
            let (batches, stable, aborted) =
                Box::pin(self.read_window(source, original, &scan)).await?;
            if scan.side == Side::Source && stable < end {
                return Ok(ScanResult::Impossible(
                    "a transaction is open in the source",
                ));
            }
            let end = *scan.end.get_or_insert(stable);
            scan.next = batches.last().map_or(end, |batch| {
                batch.header().next_offset().max(scan.next.next())
            });
            let adding = move || scan.keys.add(scan.side, &batches, aborted).map(|()| scan);
            scan = match self.codecs.run(WINDOW_BYTES as usize, adding).await? {
                Ok(scan) => scan,
                Err(cause) => return Ok(ScanResult::Impossible(cause)),
            };
            if scan.next >= end {
                if scan.side == Side::Source {
                    return Ok(ScanResult::Compared(scan.keys.difference(offsets.start)));
                }
                scan = KeyScan {
                    side: Side::Source,
                    next: offsets.start,
                    end: None,
                    ..scan
                };
            }
            if Instant::now() >= deadline {
                scan.paused_at = Instant::now();
                let mut scans = self.key_scans.lock();
                scans.insert(0, scan);
                scans.truncate(SCANS_MAX);
                return Ok(ScanResult::Unfinished);
            }
        }
    }

    async fn read_window(
        &self,
        source: &mut Source,
        original: SourceName<'_>,
        scan: &KeyScan,
    ) -> OpResult<Window> {
        if scan.side == Side::Source {
            let (content, stable, aborted) = source
                .read_committed(
                    original,
                    scan.partition.partition.0,
                    scan.next,
                    WINDOW_BYTES,
                )
                .await?;
            return Ok((content.batches, stable, aborted));
        }
        let query = ReadQuery {
            offset: scan.next,
            bytes_max: WINDOW_BYTES as usize,
            bytes_min: 0,
            wait_ms: 0,
            isolation: Isolation::ReadCommitted,
        };
        let read = self.router.read(scan.partition, query).await?;
        let batches = split(read.bytes)
            .collect::<Result<_, _>>()
            .map_err(|error| OpError::new(KafkaError::CorruptMessage, error.to_string()))?;
        Ok((
            batches,
            read.last_stable,
            read.aborted
                .iter()
                .map(|range| (range.producer, range.first))
                .collect(),
        ))
    }

    /// Frees the scans of abandoned verifications.
    pub(super) fn expire_key_scans(&self) {
        self.key_scans
            .lock()
            .retain(|scan| scan.paused_at.elapsed() < SCAN_LIFETIME);
    }
}
