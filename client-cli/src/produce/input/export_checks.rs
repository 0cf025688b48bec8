//! [`ExportChecks`]: finds the signs that a restored export differs from its source topic.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, RandomState};

use trimaran_types::{PartitionIndex, Timestamp};

use crate::produce::RecordRef;

/// The number of keys whose order is checked, which take about 100 MB.
const KEYS_MAX: usize = 3_000_000;

/// What the records and pages of an export have shown so far.
#[derive(Debug, Clone, Default)]
pub(in crate::produce) struct ExportChecks {
    hasher: RandomState,
    /// The source partition and the timestamp of each key's last record, by the key's hash.
    keys: HashMap<u64, (PartitionIndex, Timestamp)>,
    /// The number of partitions to which the keys are assigned, unless that is unknown or the user has chosen one.
    pub(in crate::produce) partition_count: Option<u32>,
    has_reversed_key: bool,
    has_records: bool,
    has_cursor_line: bool,
    is_last_page_incomplete: bool,
}

impl ExportChecks {
    /// Returns a warning for the first record that follows a newer one with its key from another partition. An export has
    /// one partition after another, and a key changes its partition when the topic grows.
    pub(super) fn add_record(
        &mut self,
        key: Option<&str>,
        source: Option<(PartitionIndex, Timestamp)>,
    ) -> Option<&'static str> {
        self.has_records = true;
        let (hash, (partition, time)) = (self.hasher.hash_one(key?), source?);
        if self.has_reversed_key || (self.keys.len() >= KEYS_MAX && !self.keys.contains_key(&hash))
        {
            return None;
        }
        let (last_partition, last_time) = self.keys.insert(hash, (partition, time))?;
        self.has_reversed_key = last_partition != partition && time < last_time;
        self.has_reversed_key.then_some(
            "follows a newer record with its key from another partition, so the copy ends with outdated values; \
             sort the export first: jq -nRr '[inputs] | sort_by(fromjson.timestamp)[]'",
        )
    }

    /// Returns a warning for the first record whose key selects another partition than its `source`.
    pub(super) fn check_placement(
        &mut self,
        record: RecordRef<'_>,
        source: PartitionIndex,
    ) -> Option<String> {
        let count = self.partition_count.filter(|count| source.0 < *count)?;
        let target = record
            .target_partition(count)
            .filter(|target| *target != source)?;
        self.partition_count = None;
        Some(format!(
            "moves from partition {source} to {target}, where Kafka's Java client would put its key; \
             to keep the partitions, copy each with --partition"
        ))
    }

    /// Notes a page of the HTTP API, or with `None` a line of a stream that has only a cursor.
    pub(super) fn add_page(&mut self, is_complete: Option<bool>) {
        self.has_cursor_line |= is_complete.is_none();
        self.is_last_page_incomplete = is_complete == Some(false);
    }

    pub(super) const fn final_warning(&self) -> Option<&'static str> {
        if self.is_last_page_incomplete {
            Some(
                "the export's last page is not caught up in all partitions, so the topic has further records",
            )
        } else if self.has_cursor_line && !self.has_records {
            Some(
                "the input looks like an HTTP stream without records; to store its lines, use --format json",
            )
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::InputOptions;

    fn record(partition: u32, key: &str, time: i64) -> String {
        format!(
            r#"{{"partition":{partition},"offset":0,"timestamp":{time},"key":"{key}","key_format":"text","value":null}}"#
        )
    }

    #[test]
    fn only_an_older_record_from_another_partition_reverses_a_key() {
        for (second, expected) in [
            (record(1, "a", 4), true),
            (record(1, "a", 6), false),
            (record(0, "a", 4), false),
            (record(1, "b", 4), false),
        ] {
            let options = InputOptions::default();
            options.parse_valid(&format!("{}\n{second}\n", record(0, "a", 5)));
            assert_eq!(
                options.export_checks.borrow().has_reversed_key,
                expected,
                "{second}"
            );
        }
    }

    #[test]
    fn export_that_ends_early_or_has_only_cursors_is_reported() {
        let cursor = r#""cursor":"AQAAAAAAAAAAAAAA""#;
        let page = |end: &str| format!("{{\"records\":[{}],{cursor},{end}}}\n", record(0, "a", 5));
        let (partial, complete) = (page(r#""caught_up":false"#), page(r#""caught_up":true"#));
        for (text, expected) in [
            (partial.clone(), true),
            (partial + &complete, false),
            (
                page(r#""caught_up":true,"unavailable_partitions":[1]"#),
                true,
            ),
            (format!("{{{cursor}}}\n"), true),
            (format!("{{{cursor}}}\n{}\n", record(0, "a", 5)), false),
        ] {
            let options = InputOptions::default();
            options.parse_valid(&text);
            assert_eq!(
                options.export_checks.borrow().final_warning().is_some(),
                expected,
                "{text}"
            );
        }
    }
}
