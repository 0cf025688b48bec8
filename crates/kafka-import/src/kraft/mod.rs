//! [`load`]: replays Kafka's latest metadata snapshot and the log after it.
//!
//! The only voter commits everything in its log at its next start, so the whole log counts.

mod fields;
mod state;

use std::path::Path;

use trimaran_records::{DecompressLimits, RecordBatch, decompress};
use trimaran_types::Offset;

pub(crate) use state::{
    BROKER_RESOURCE, CLIENT_METRICS_RESOURCE, GROUP_RESOURCE, KafkaMetadata, KafkaPartition,
    KafkaQuotaEntity, TOPIC_RESOURCE,
};

use crate::entry_names;
use crate::error::{ImportError, Result};
use crate::source::{
    BatchReader, METADATA_LOG, Segment, TailRule, USE_A_MIRROR, Volume, list_segments,
};
use fields::Fields;
use state::ReplayError;

/// The keys of control records: version 0 and a `ControlRecordType`.
const LEADER_CHANGE: &[u8] = &[0, 0, 0, 2];
const SNAPSHOT_FOOTER: &[u8] = &[0, 0, 0, 4];
const VOTERS: &[u8] = &[0, 0, 0, 6];

#[derive(Default)]
struct Loader {
    metadata: KafkaMetadata,
    /// The number of voters and the id of one, if a control record has named them.
    voters: Option<(usize, i32)>,
    has_footer: bool,
}

/// Loads the metadata, and checks that it describes a cluster of this node alone.
pub(crate) fn load(volume: &Volume) -> Result<KafkaMetadata> {
    let directory = volume.metadata_directory.join(METADATA_LOG);
    let mut loader = Loader::default();
    let mut end = loader.replay_snapshot(&directory)?;
    let mut segments = list_segments(&directory)?;
    let started = segments.partition_point(|it| it.base <= end);
    let segments = segments.split_off(started.saturating_sub(1));
    let mut reader = BatchReader::new(&segments, end, TailRule::LastBatch);
    while let Some((batch, _)) = reader.next_batch()? {
        if batch.header().base_offset > end {
            break;
        }
        loader.replay_batch(&batch, end, &directory)?;
        end = batch.header().next_offset();
    }
    if reader.end() > end {
        let cause = format!("no snapshot or segment holds offset {end}");
        return Err(ImportError::damaged(&directory, cause));
    }
    let reason = if end == Offset::ZERO {
        "Kafka has never run on it, so there is nothing to import".to_owned()
    } else if loader.metadata.is_migrating {
        format!("its migration from ZooKeeper is not finished; finish it, or {USE_A_MIRROR}")
    } else if !loader.is_only_node(volume.node_id.0.cast_signed()) {
        format!(
            "its cluster has other nodes, and only a single node can be imported; {USE_A_MIRROR}"
        )
    } else {
        return Ok(loader.metadata);
    };
    Err(ImportError::unsupported(&volume.metadata_directory, reason))
}

impl Loader {
    /// Replays the latest `<end offset>-<epoch>.checkpoint`, and returns its end offset.
    fn replay_snapshot(&mut self, directory: &Path) -> Result<Offset> {
        let snapshots = entry_names(directory)?.into_iter().filter_map(|name| {
            let (end, _epoch) = name.strip_suffix(".checkpoint")?.split_once('-')?;
            Some((Offset(end.parse().ok()?), directory.join(&name)))
        });
        // The snapshot at offset 0 holds what the storage tool has formatted, which the log repeats.
        let Some((end, path)) = snapshots.filter(|(end, _)| *end > Offset::ZERO).max() else {
            return Ok(Offset::ZERO);
        };
        let file = [Segment::open(path.clone(), Offset::ZERO)?];
        let mut reader = BatchReader::new(&file, Offset::ZERO, TailRule::Complete);
        while let Some((batch, _)) = reader.next_batch()? {
            self.replay_batch(&batch, Offset::ZERO, &path)?;
        }
        match self.has_footer {
            true => Ok(end),
            false => Err(ImportError::damaged(&path, "the snapshot has no footer")),
        }
    }

    /// Replays the records at and after `start`.
    fn replay_batch(&mut self, batch: &RecordBatch, start: Offset, path: &Path) -> Result<()> {
        let records = decompress(batch, &DecompressLimits::default());
        for record in records
            .map_err(|it| ImportError::damaged(path, it))?
            .views()
        {
            let record = record.map_err(|it| ImportError::damaged(path, it))?;
            let (offset, value) = (record.offset, record.value.unwrap_or_default());
            let replayed = if offset < start {
                Ok(())
            } else if batch.header().attributes.is_control() {
                let key = record.key.unwrap_or_default();
                self.replay_control(key, Fields(value))
                    .ok_or(ReplayError::Header)
            } else {
                self.metadata.replay(value)
            };
            replayed.map_err(|error| match error {
                ReplayError::Unknown { .. } => {
                    ImportError::unsupported(path, format!("{error}; {USE_A_MIRROR}"))
                }
                _ => ImportError::damaged(path, format!("at offset {offset}, {error}")),
            })?;
        }
        Ok(())
    }

    fn replay_control(&mut self, key: &[u8], mut value: Fields<'_>) -> Option<()> {
        let _version = value.fixed::<2>()?;
        match key {
            LEADER_CHANGE => {
                let leader = value.i32()?;
                self.voters = Some((value.varint()?.checked_sub(1)?, leader));
            }
            VOTERS => self.voters = Some((value.varint()?.checked_sub(1)?, value.i32()?)),
            SNAPSHOT_FOOTER => self.has_footer = true,
            _ => {}
        }
        Some(())
    }

    /// Returns whether `node` is the only voter and has every replica. The snapshot of a static quorum
    /// does not name the voters, so the registered controllers then stand in for them.
    fn is_only_node(&self, node: i32) -> bool {
        let is_only_voter = match self.voters {
            Some(voters) => voters == (1, node),
            None => self.metadata.controllers.iter().all(|it| *it == node),
        };
        let topics = self.metadata.topics.values();
        let mut partitions = topics.flat_map(|it| it.partitions.values());
        is_only_voter && partitions.all(|it| it.replicas == [node])
    }
}
