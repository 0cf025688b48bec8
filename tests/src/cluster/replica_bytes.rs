//! Compares replicas by the batches in their segment files.

use std::collections::BTreeMap;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};
use bytes::Bytes;
use trimaran_records::{BatchHeader, RecordBatch, split};

use super::{Cluster, NodeName};

/// Position of a byte just after the header of a segment's first batch.
const FIRST_RECORD_POSITION: u64 = 65;

/// One batch: its base offset and its bytes.
type StoredBatch = (i64, Bytes);

impl Cluster {
    /// Compares the replicas of `topic` on `brokers` byte for byte, up to the lowest log end
    /// offset, and returns the number of batches compared. The caller must ensure that nothing is
    /// written meanwhile.
    pub fn compare_replicas(
        &self,
        topic: &str,
        partitions: u32,
        brokers: &[NodeName],
    ) -> Result<usize> {
        let mut compared = 0;
        for partition in 0..partitions {
            compared += self.compare_partition(topic, partition, brokers)?;
        }
        Ok(compared)
    }

    /// Compares the replicas of one partition and returns the number of batches compared.
    pub fn compare_partition(
        &self,
        topic: &str,
        partition: u32,
        brokers: &[NodeName],
    ) -> Result<usize> {
        let mut replicas = BTreeMap::new();
        for broker in brokers {
            let dir = self.replica_dir(*broker, topic, partition)?;
            let batches =
                read_batches(&dir).with_context(|| format!("{topic}-{partition} on {broker}"))?;
            replicas.insert(*broker, batches);
        }
        compare(&replicas).with_context(|| format!("{topic}-{partition}"))
    }

    /// Returns the directory of a broker's replica.
    pub fn replica_dir(&self, broker: NodeName, topic: &str, partition: u32) -> Result<PathBuf> {
        let dir = format!("{topic}-{partition}");
        find_dir(self.node(broker)?.data_path(), &dir)?
            .with_context(|| format!("{broker} has no directory {dir}"))
    }

    /// Flips a bit in the first record of a broker's replica, in place, to simulate disk
    /// corruption. The broker may be running if it no longer writes to that segment.
    pub fn damage_first_record(&self, broker: NodeName, topic: &str, partition: u32) -> Result<()> {
        let dir = self.replica_dir(broker, topic, partition)?;
        let path = dir.join("00000000000000000000.log");
        let mut options = std::fs::OpenOptions::new();
        let file = options.read(true).write(true).open(&path)?;
        let mut byte = [0];
        file.read_exact_at(&mut byte, FIRST_RECORD_POSITION)
            .with_context(|| format!("{} has no record", path.display()))?;
        Ok(file.write_all_at(&[byte[0] ^ 1], FIRST_RECORD_POSITION)?)
    }

    /// Returns the names of a broker's directories that start with `topic-partition.`.
    pub fn renamed_replica_dirs(
        &self,
        broker: NodeName,
        topic: &str,
        partition: u32,
    ) -> Result<Vec<String>> {
        let dir = self.replica_dir(broker, topic, partition)?;
        let logs = dir
            .parent()
            .context("the replica directory has no parent")?;
        let prefix = format!("{topic}-{partition}.");
        let mut names = Vec::new();
        for entry in std::fs::read_dir(logs)? {
            names.extend(entry?.file_name().into_string().ok());
        }
        names.retain(|name| name.starts_with(&prefix));
        Ok(names)
    }
}

impl Cluster {
    /// Returns the batches in a replica's segment files. The caller must ensure that nothing is
    /// written meanwhile.
    pub fn stored_batches(
        &self,
        topic: &str,
        partition: u32,
        broker: NodeName,
    ) -> Result<Vec<RecordBatch>> {
        let dir = format!("{topic}-{partition}");
        let dir = find_dir(self.node(broker)?.data_path(), &dir)?
            .with_context(|| format!("{broker} has no directory {dir}"))?;
        read_batches(&dir)?
            .into_iter()
            .map(|(_, bytes)| Ok(RecordBatch::parse(bytes)?))
            .collect()
    }
}

fn compare(replicas: &BTreeMap<NodeName, Vec<StoredBatch>>) -> Result<usize> {
    let shortest = replicas.values().map(Vec::len).min().unwrap_or(0);
    let mut all = replicas.iter();
    let Some((first_name, first)) = all.next() else {
        return Ok(0);
    };
    for (name, other) in all {
        for (index, (ours, theirs)) in first.iter().zip(other).enumerate() {
            if ours != theirs {
                bail!(
                    "batch {index} at offset {} of {first_name} differs from that at {} of {name}",
                    ours.0,
                    theirs.0
                );
            }
        }
    }
    Ok(shortest)
}

/// Searches `root` recursively for a directory called `name`.
fn find_dir(root: &Path, name: &str) -> Result<Option<PathBuf>> {
    let mut pending = vec![root.to_owned()];
    while let Some(dir) = pending.pop() {
        for entry in std::fs::read_dir(&dir)? {
            let entry = entry?;
            if !entry.file_type()?.is_dir() {
                continue;
            }
            if entry.file_name() == name {
                return Ok(Some(entry.path()));
            }
            pending.push(entry.path());
        }
    }
    Ok(None)
}

/// Reads the batches of all segments in `dir`, in offset order.
fn read_batches(dir: &Path) -> Result<Vec<StoredBatch>> {
    let mut segments = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "log") {
            segments.push(path);
        }
    }
    segments.sort();
    let mut batches = Vec::new();
    for segment in segments {
        let bytes = Bytes::from(std::fs::read(&segment)?);
        for batch in split(bytes.slice(..written_end(&bytes))) {
            let batch = batch.with_context(|| format!("damaged batch in {}", segment.display()))?;
            batches.push((batch.header().base_offset.0, batch.into_bytes()));
        }
    }
    Ok(batches)
}

/// Returns the position at which the batches end. A segment file may be zero-filled beyond it.
fn written_end(bytes: &[u8]) -> usize {
    let mut position = 0;
    while let Ok(header) = BatchHeader::parse(&bytes[position..]) {
        let end = position + header.total_bytes();
        if end > bytes.len() {
            return bytes.len();
        }
        position = end;
    }
    let rest = &bytes[position..];
    if rest.iter().all(|byte| *byte == 0) {
        position
    } else {
        bytes.len()
    }
}
