//! The `partition.metadata` file, which holds the id of the topic that a partition directory
//! belongs to (KIP-516).

use std::path::Path;

use trimaran_types::TopicId;

use super::names::PARTITION_METADATA;
use crate::disk::{Disk, atomic_file};

/// Reads the topic id of a log's directory. Returns `None` if the file is missing, unreadable or
/// invalid.
pub(crate) fn read(disk: &dyn Disk, dir: &Path) -> Option<TopicId> {
    let text = atomic_file::read_text(disk, &dir.join(PARTITION_METADATA));
    parse(&text.ok()??)
}

/// Formats the file's content. As in Kafka, there is no trailing newline.
pub(crate) fn format(topic_id: TopicId) -> String {
    format!("version: 0\ntopic_id: {topic_id}")
}

/// Parses the topic id from the file's content. Returns `None` if it is corrupt.
pub(crate) fn parse(text: &str) -> Option<TopicId> {
    let mut version = None;
    let mut topic_id = None;
    for line in text.lines() {
        match line.split_once(':')? {
            ("version", value) => version = Some(value.trim()),
            ("topic_id", value) => topic_id = Some(value.trim().parse().ok()?),
            _ => return None,
        }
    }
    if version == Some("0") { topic_id } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden() {
        let text = include_str!("../../tests/golden/t-0/partition.metadata");
        let id = parse(text).expect("good");
        assert_eq!(format(id), text);
        // Earlier versions wrote a trailing newline.
        assert_eq!(parse(&format!("{text}\n")), Some(id));
        for damaged in [
            "",
            "version: 1\ntopic_id: rYY3nnFSTqSSPHTTP0qT-g\n",
            "version: 0\n",
            "version: 0\ntopic_id: x\n",
        ] {
            assert_eq!(parse(damaged), None, "{damaged:?}");
        }
    }
}
