//! Formats the contents of a backup, for `backup status` and for both reports of a restore.

use indicatif::HumanBytes;
use trimaran_api::rest::backup::{
    BackupContents, BackupPartition, BackupRecords, BackupStatus, BackupTopic, BackupTopicState,
    Restorability,
};
use trimaran_types::Timestamp;

use crate::diagnosis::now;
use crate::output::{Report, age, counted, printable, timestamp};

pub(super) fn format_status(status: &BackupStatus, with_partitions: bool) -> String {
    let (mut report, contents) = (Report::default(), &status.contents);
    let owner = if status.is_own { "this" } else { "another" };
    let mut lines = vec![
        format!("backup    {}", status.url),
        format!("cluster   {} ({owner} cluster)", contents.cluster),
    ];
    if let Some(source) = status.restored_from.as_ref().filter(|_| status.is_own) {
        lines.push(format!("origin    restored from cluster {source}"));
    }
    lines.extend([
        checkpoint_line(contents),
        metadata_line(contents),
        offsets_line(contents),
    ]);
    lines.extend(status.verdict.as_ref().map(verdict_line));
    let lines: Vec<_> = lines.iter().map(|it| printable(it)).collect();
    report.paragraph(lines.join("\n"));
    add_topics(&mut report, &status.topics, with_partitions);
    report.section(
        "Topics that need remote.storage.enable or remote.log.backup.all.topics, and that a restore creates empty",
        &topics_without_records(&status.topics),
    );
    let frozen = status.topics.iter().filter(|topic| topic.is_frozen);
    let frozen: Vec<String> = frozen.map(|topic| topic.name.to_string()).collect();
    report.section(
        "Topics with remote.log.copy.disable, whose newer records are not in the backup",
        &frozen,
    );
    report.section(
        "Topics that were created after the checkpoint",
        &later_topics(status),
    );
    report.section(
        "Open transactions, which a restore aborts",
        &transactions(&status.topics),
    );
    report.section(
        "Partitions that cannot be restored",
        &partition_errors(&status.topics),
    );
    if status.keeps_versions {
        report.paragraph(
            "The bucket has versioning, so the store may keep earlier versions of deleted objects.",
        );
    }
    report.finish()
}

/// Formats the verdict, which `list`, `status`, `verify` and a restore share.
pub(super) fn verdict_line(verdict: &Restorability) -> String {
    let age = age(verdict.age_ms);
    let text = match (&verdict.cause, verdict.consistent_at) {
        (None, Some(_)) => format!("restorable; it was up to date {age}"),
        (None, None) => "restorable, but not from a consistent checkpoint".to_owned(),
        (Some(cause), None) => {
            format!("NOT RESTORABLE without --partial: {cause}")
        }
        (Some(cause), at) => format!(
            "NOT RESTORABLE without --partial: {cause}; the last consistent checkpoint is that of {}, up to date {age}",
            timestamp(at)
        ),
    };
    format!("verdict   {}", printable(&text))
}

pub(super) fn later_topics(status: &BackupStatus) -> Vec<String> {
    status
        .later_topics
        .iter()
        .map(ToString::to_string)
        .collect()
}

pub(super) fn checkpoint_line(contents: &BackupContents) -> String {
    let Some(checkpoint) = &contents.checkpoint else {
        return "point     the latest uploads, which are not a consistent cut".to_owned();
    };
    let state = match (&checkpoint.inconsistency, &checkpoint.caveat) {
        (Some(cause), _) => format!("INCONSISTENT: {}", printable(cause)),
        (None, Some(caveat)) => format!("possibly torn: {}", printable(caveat)),
        (None, None) => "consistent".to_owned(),
    };
    format!(
        "point     the checkpoint of {}, {state}",
        timestamp(Some(checkpoint.at))
    )
}

pub(super) fn metadata_line(contents: &BackupContents) -> String {
    let counts = [
        (contents.users, "user"),
        (contents.acls, "ACL"),
        (contents.quotas, "quota"),
        (contents.schemas, "schema"),
    ];
    let counts = counts.map(|(count, noun)| counted(count as u64, noun));
    let saved = time_and_age(contents.metadata_at);
    format!("metadata  {saved}: {}", counts.join(", "))
}

pub(super) fn offsets_line(contents: &BackupContents) -> String {
    let Some(at) = contents.offsets_at else {
        return "offsets   never saved".to_owned();
    };
    format!(
        "offsets   {}: {}, {}",
        time_and_age(at),
        counted(contents.groups as u64, "group"),
        counted(contents.queues as u64, "queue")
    )
}

fn time_and_age(at: Timestamp) -> String {
    let age_ms = now().0.saturating_sub(at.0).max(0).unsigned_abs();
    format!("{} ({})", timestamp(Some(at)), age(Some(age_ms)))
}

/// Adds a table of the topics or of their partitions.
pub(super) fn add_topics(report: &mut Report, topics: &[BackupTopic], with_partitions: bool) {
    if with_partitions {
        let header = [
            "PARTITION",
            "STATE",
            "RECORDS",
            "START",
            "END",
            "SEGMENTS",
            "SIZE",
            "COMPLETE-AT",
        ];
        let rows = partitions(topics).map(|(topic, it)| partition_row(topic, it));
        report.table(&header, rows.collect());
    } else {
        let header = [
            "TOPIC",
            "STATE",
            "RECORDS",
            "PARTITIONS",
            "SIZE",
            "COMPLETE-AT",
        ];
        report.table(&header, topics.iter().map(topic_row).collect());
    }
    if topics.iter().any(|it| it.records != BackupRecords::None) {
        report.paragraph(
            "Records that were committed after COMPLETE-AT may be missing. The time does not \
             advance while a partition is idle.",
        );
    }
}

pub(super) fn partitions(
    topics: &[BackupTopic],
) -> impl Iterator<Item = (&BackupTopic, &BackupPartition)> {
    let topics = topics.iter();
    topics.flat_map(|topic| topic.partitions.iter().map(move |it| (topic, it)))
}

pub(super) fn partition_name(topic: &BackupTopic, partition: &BackupPartition) -> String {
    format!("{}-{}", topic.name, partition.partition)
}

fn topic_row(topic: &BackupTopic) -> Vec<String> {
    let bytes = topic.partitions.iter().map(|it| it.bytes).sum();
    let [state, records] = kind_cells(topic);
    vec![
        topic.name.to_string(),
        state,
        records,
        topic.partitions.len().to_string(),
        HumanBytes(bytes).to_string(),
        complete_at(topic.records, &topic.partitions),
    ]
}

fn partition_row(topic: &BackupTopic, it: &BackupPartition) -> Vec<String> {
    let [state, records] = kind_cells(topic);
    vec![
        partition_name(topic, it),
        state,
        records,
        it.start_offset.to_string(),
        it.end_offset.to_string(),
        it.segments.to_string(),
        HumanBytes(it.bytes).to_string(),
        complete_at(topic.records, std::slice::from_ref(it)),
    ]
}

fn kind_cells(topic: &BackupTopic) -> [String; 2] {
    let state = match topic.state {
        BackupTopicState::Live => "live",
        BackupTopicState::Deleted => "deleted",
        BackupTopicState::SetAside => "set-aside",
    };
    let records = match topic.records {
        BackupRecords::Tiered => "tiered",
        BackupRecords::Copied => "copied",
        BackupRecords::None => "none",
    };
    [state, records].map(str::to_owned)
}

/// Formats the earliest time of the partitions, and does not hide those that have none.
fn complete_at(records: BackupRecords, partitions: &[BackupPartition]) -> String {
    let times = partitions.iter().filter_map(|it| it.complete_at);
    match (times.clone().min(), partitions.len() - times.count()) {
        _ if records == BackupRecords::None => "-".to_owned(),
        (None, _) => "never".to_owned(),
        (Some(at), 0) => time_and_age(at),
        (Some(at), without) => format!(
            "{}; never for {}",
            time_and_age(at),
            counted(without as u64, "partition")
        ),
    }
}

pub(super) fn topics_without_records(topics: &[BackupTopic]) -> Vec<String> {
    let empty = topics.iter().filter(|it| it.records == BackupRecords::None);
    empty.map(|it| it.name.to_string()).collect()
}

pub(super) fn transactions(topics: &[BackupTopic]) -> Vec<String> {
    let lines = partitions(topics).flat_map(|(topic, partition)| {
        partition.open_transactions.iter().map(move |it| {
            let name = partition_name(topic, partition);
            let (producer, offset) = (it.producer_id, it.first_offset);
            format!("{name}: producer {producer}, from offset {offset}")
        })
    });
    lines.collect()
}

pub(super) fn partition_errors(topics: &[BackupTopic]) -> Vec<String> {
    let errors = partitions(topics).filter_map(|(topic, it)| {
        let error = it.error.as_ref()?;
        Some(format!("{}: {error}", partition_name(topic, it)))
    });
    errors.collect()
}

/// Returns a backup with the tiered topic `orders`, whose second partition is damaged, the local
/// topic `scratch`, and the deleted topic `old`.
#[cfg(test)]
pub(super) fn example() -> BackupStatus {
    use serde_json::json;
    let partition = |index: u32, complete_at: Option<i64>| {
        json!({
            "partition": index, "start_offset": 0, "end_offset": 9, "bytes": 1024, "segments": 1,
            "complete_at": complete_at, "open_transactions": [],
        })
    };
    let topic = |name: &str, id: char, state: &str, records: &str, partitions| {
        json!({
            "name": name, "topic_id": format!("AAAAAAAAAAAAAAAAAAAA{id}w"), "state": state,
            "records": records, "partitions": partitions,
        })
    };
    let mut orders = vec![
        partition(0, Some(2_000)),
        partition(1, None),
        partition(2, Some(1_000)),
    ];
    orders[0]["open_transactions"] = json!([{ "producer_id": 7, "first_offset": 8 }]);
    orders[1]["error"] = json!("file:///b/manifest is missing");
    let status = json!({
        "url": "file:///b", "is_own": false,
        "contents": {
            "cluster": "c.1", "metadata_at": 3_000, "users": 1, "acls": 2, "quotas": 0,
            "schemas": 0, "groups": 0, "queues": 0,
        },
        "topics": [
            topic("old", 'A', "deleted", "tiered", vec![partition(0, None)]),
            topic("orders", 'B', "live", "tiered", orders),
            topic("scratch", 'C', "live", "none", vec![partition(0, None)]),
        ],
    });
    serde_json::from_value(status).unwrap()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_is_as_recent_as_its_oldest_partition() {
        let text = format_status(&example(), false);
        let row = text.lines().find(|it| it.starts_with("orders ")).unwrap();
        assert!(row.contains("3.00 KiB  1970-01-01T00:00:01.000Z"), "{row}");
        assert!(row.ends_with("never for 1 partition"), "{row}");
    }

    #[test]
    fn status_lists_what_a_restore_would_lose() {
        let text = format_status(&example(), false);
        for expected in [
            "offsets   never saved",
            "creates empty:\n  scratch\n",
            "aborts:\n  orders-0: producer 7, from offset 8\n",
            "cannot be restored:\n  orders-1: file:///b/manifest is missing",
        ] {
            assert!(text.contains(expected), "{expected}\n{text}");
        }
    }
}
