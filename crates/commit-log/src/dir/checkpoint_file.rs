//! The offset checkpoint format: a version line, a count line, then `topic partition offset` lines.
//! The last line holds a checksum of all preceding text.
//!
//! Kafka's format has no checksum, so a flipped digit would go unnoticed. The checksum is therefore
//! stored as the entry of an impossible topic, which Kafka and its tools read as an unused
//! partition. A file written by other software has no checksum and is accepted without one (ADR
//! 0014).

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use trimaran_types::{Offset, PartitionIndex, TopicName, TopicPartition};

use super::{LogDirError, io_error_at};
use crate::disk::{Disk, atomic_file};

/// An invalid topic name, so it cannot collide with a real topic.
const CHECKSUM_TOPIC: &str = "#crc32c";

/// Formats a checkpoint file.
pub(super) fn format(offsets: &BTreeMap<TopicPartition, Offset>) -> String {
    let mut text = format!("0\n{}\n", offsets.len() + 1);
    // Writing to a string cannot fail.
    for (partition, offset) in offsets {
        let _ = writeln!(text, "{} {} {offset}", partition.topic, partition.partition);
    }
    let checksum = crc32c::crc32c(text.as_bytes());
    let _ = writeln!(text, "{CHECKSUM_TOPIC} 0 {checksum}");
    text
}

/// Parses a checkpoint file. Returns `None` if it is corrupt.
pub(crate) fn parse(text: &str) -> Option<BTreeMap<TopicPartition, Offset>> {
    let (entries, checksum) = match text.rfind(CHECKSUM_TOPIC) {
        Some(index) => (&text[..index], Some(&text[index..])),
        None => (text, None),
    };
    if let Some(line) = checksum {
        let expected = crc32c::crc32c(entries.as_bytes());
        if line != format!("{CHECKSUM_TOPIC} 0 {expected}\n") {
            return None;
        }
    }
    let mut lines = entries.lines();
    if lines.next()?.trim() != "0" {
        return None;
    }
    let count: usize = lines.next()?.trim().parse().ok()?;
    let mut offsets = BTreeMap::new();
    for line in lines.filter(|line| !line.trim().is_empty()) {
        let mut fields = line.split_whitespace();
        let topic = TopicName::new(fields.next()?).ok()?;
        let partition = PartitionIndex(fields.next()?.parse().ok()?);
        let offset = Offset(fields.next()?.parse().ok().filter(|&offset| offset >= 0)?);
        if fields.next().is_some() {
            return None;
        }
        offsets.insert(TopicPartition { topic, partition }, offset);
    }
    let entry_count = offsets.len() + usize::from(checksum.is_some());
    (entry_count == count).then_some(offsets)
}

/// Reads a checkpoint. As in Kafka, a corrupt one is logged and treated as empty; this is safe
/// because a checkpoint only makes the next start faster or stricter.
pub(super) fn read_or_warn(
    disk: &dyn Disk,
    path: &Path,
) -> Result<BTreeMap<TopicPartition, Offset>, LogDirError> {
    Ok(read(disk, path)?.unwrap_or_default())
}

/// Reads a checkpoint. Returns `None` if it is missing or corrupt, and logs corruption.
pub(super) fn read(
    disk: &dyn Disk,
    path: &Path,
) -> Result<Option<BTreeMap<TopicPartition, Offset>>, LogDirError> {
    let Some(text) = atomic_file::read_text(disk, path).map_err(io_error_at(path))? else {
        return Ok(None);
    };
    let parsed = parse(&text);
    if parsed.is_none() {
        tracing::warn!(
            file = %path.display(),
            "a checkpoint file is damaged and is treated as empty: check the disk"
        );
    }
    Ok(parsed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_matches_golden_text_and_malformed_files_are_rejected() {
        let text = "0\n3\na.b 0 12\nflights 11 9223372036854775807\n#crc32c 0 3298605040\n";
        let offsets = parse(text).expect("good");
        assert_eq!(format(&offsets), text);
        assert_eq!(
            offsets.values().map(|o| o.0).collect::<Vec<_>>(),
            [12, i64::MAX]
        );
        let empty = BTreeMap::new();
        assert_eq!(parse(&format(&empty)), Some(empty));
        for damaged in [
            "",
            "0\n",
            "1\n0\n",
            "0\n1\n",
            "0\n1\na 0\n",
            "0\n1\na 0 -1\n",
            "0\n1\na 0 1 2\n",
            "0\n2\na 0 1\na 0 1\n",
            "0\n1\n../x 0 1\n",
            "#crc32c 0 0\n",
        ] {
            assert_eq!(parse(damaged), None, "{damaged:?}");
        }
    }

    /// A reader that knows only Kafka's format sees the declared number of well-formed entries.
    #[test]
    fn kafka_reads_the_checksum_as_one_more_entry() {
        let text = format(&parse("0\n1\na 3 7\n").expect("good"));
        let mut lines = text.lines();
        assert_eq!(lines.next(), Some("0"));
        let count: usize = lines.next().unwrap().parse().unwrap();
        let entries: Vec<&str> = lines.collect();
        assert_eq!(entries.len(), count);
        for entry in entries {
            let fields: Vec<&str> = entry.split(' ').collect();
            let [_, partition, offset] = fields[..] else {
                panic!("{entry}");
            };
            assert!(partition.parse::<i32>().is_ok() && offset.parse::<i64>().is_ok());
        }
    }

    /// Every single-byte corruption is either detected or leaves the offsets unchanged.
    #[test]
    fn corruption_never_changes_the_parsed_offsets() {
        let text = "0\n2\na 0 1200\nflights 11 345\n";
        let offsets = parse(text).expect("good");
        let original = format(&offsets).into_bytes();
        for index in 0..original.len() {
            for flip in 1..=u8::MAX {
                let mut damaged = original.clone();
                damaged[index] ^= flip;
                let Ok(damaged) = String::from_utf8(damaged) else {
                    continue;
                };
                let mut parsed = parse(&damaged);
                // The corruption may turn the checksum's name into a valid topic name.
                if let Some(parsed) = &mut parsed {
                    parsed.retain(|partition, _| !partition.topic.as_str().ends_with("crc32c"));
                }
                assert!(
                    parsed.is_none() || parsed.as_ref() == Some(&offsets),
                    "{damaged:?}: {parsed:?}"
                );
            }
        }
        for end in 0..original.len() {
            let part = std::str::from_utf8(&original[..end]).expect("ascii");
            assert_eq!(parse(part), None, "{part:?}");
        }
    }
}
