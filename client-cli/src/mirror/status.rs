//! Formats the list of mirrors, and the status of one. An unknown value is never shown as zero.

use std::fmt::Display;

use trimaran_api::rest::mirrors::{
    FailoverReadiness, FailoverVerdict, MirrorList, MirrorOptions, MirrorStatus,
    MirroredPartitionStatus, MirroredTopicStatus, SkippedTopic,
};

use crate::output::{Report, counted, grouped, list, printable, table, timestamp};
use crate::quota::format_byte_rate;

const UNKNOWN: &str = "unknown";

impl Report {
    fn readiness(&mut self, readiness: &FailoverReadiness, is_standby: bool) {
        let time = |time: Option<_>| time.map(|time| timestamp(Some(time)));
        let mut lines = readiness.causes.clone();
        lines.push(format!(
            "records known to be missing: {}",
            count(readiness.missing_records)
        ));
        lines.push(format!(
            "complete until: {}",
            or_unknown(time(readiness.complete_until))
        ));
        if is_standby {
            lines.push(format!(
                "last complete cut, for --consistent: {}",
                time(readiness.consistent_at).as_deref().unwrap_or("none")
            ));
        }
        let title = match readiness.verdict {
            FailoverVerdict::Ready => "Ready to fail over",
            FailoverVerdict::Lossy => {
                "A failover is possible, but may lose more than the latest records"
            }
            FailoverVerdict::Blocked => "A failover cannot finish now",
        };
        self.section(title, &lines);
    }

    pub(super) fn skipped_topics(&mut self, topics: &[SkippedTopic]) {
        let lines = topics
            .iter()
            .map(|it| format!("{}: {}", it.name, it.reason));
        self.section("Topics that are not copied", &lines.collect::<Vec<_>>());
    }

    /// Adds the problems of partitions, and where the records of a reversal were saved.
    pub(super) fn topic_notes(&mut self, topics: &[MirroredTopicStatus]) {
        let (mut problems, mut diverged) = (Vec::new(), Vec::new());
        for topic in topics {
            // An unreachable source gives all partitions the same problem.
            for same in topic.partitions.chunk_by(|a, b| a.problem == b.problem) {
                if let Some(problem) = &same[0].problem {
                    let (name, first) = (&topic.name, same[0].partition);
                    problems.push(match same.len() - 1 {
                        0 => format!("{name}-{first}: {problem}"),
                        more => format!("{name}-{first} and {more} more: {problem}"),
                    });
                }
            }
            if let count @ 1.. = topic
                .partitions
                .iter()
                .filter(|it| it.is_copied_again)
                .count()
            {
                problems.push(format!(
                    "{}: a second copy of {} is being made, and replaces the first once it is complete",
                    topic.name,
                    counted(count as u64, "partition")
                ));
            }
            if let Some(saved) = &topic.diverged_topic {
                diverged.push(format!(
                    "{}: {}; read them with: trimaran consume {saved}",
                    topic.name,
                    counted(topic.diverged_records, "record")
                ));
            }
        }
        self.section("Problems", &problems);
        self.section("Diverged records, which were saved and removed", &diverged);
    }
}

pub(super) fn or_unknown(value: Option<impl Display>) -> String {
    value.map_or_else(|| UNKNOWN.to_owned(), |it| it.to_string())
}

pub(super) fn count(value: Option<u64>) -> String {
    or_unknown(value.map(|it| grouped(it as usize)))
}

pub(super) fn seconds(ms: Option<u64>) -> String {
    or_unknown(ms.map(|ms| format!("{}.{}s", ms / 1_000, ms % 1_000 / 100)))
}

/// Returns the cells for the lag in records and in time. A writable topic no longer follows the source.
fn lag_cells(is_writable: bool, records: Option<u64>, ms: Option<u64>) -> [String; 2] {
    match is_writable {
        true => ["-".to_owned(), "-".to_owned()],
        false => [count(records), seconds(ms)],
    }
}

pub(super) fn format_list(list: &MirrorList) -> String {
    if list.mirrors.is_empty() {
        return "no mirrors; create one with: trimaran mirror create NAME --source HOST:PORT"
            .to_owned();
    }
    let row = |it: &MirrorStatus| {
        let [records, time] = lag_cells(it.state.is_writable(), it.lag_records, it.lag_ms);
        let (state, topics) = (it.state.name().to_owned(), it.topics.len().to_string());
        vec![
            it.name.clone(),
            state,
            topics,
            records,
            time,
            it.errors.len().to_string(),
            it.source.clone(),
        ]
    };
    let header = [
        "MIRROR",
        "STATE",
        "TOPICS",
        "LAG-RECORDS",
        "LAG-TIME",
        "SYNC-ERRORS",
        "SOURCE",
    ];
    table(&header, list.mirrors.iter().map(row).collect())
}

pub(super) fn format_status(status: &MirrorStatus, with_partitions: bool) -> String {
    let mut report = Report::default();
    report.paragraph(format_summary(status));
    if let Some(readiness) = &status.failover {
        report.readiness(readiness, status.options.standby);
    }
    if with_partitions {
        let topics = status.topics.iter();
        let rows = topics.flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(move |it| partition_row(topic, it))
        });
        let header = [
            "PARTITION",
            "STATE",
            "LEADER",
            "MIRRORED-END",
            "SOURCE-END",
            "LAG-RECORDS",
            "LAG-TIME",
        ];
        report.table(&header, rows.collect());
    } else {
        let header = ["TOPIC", "STATE", "PARTITIONS", "LAG-RECORDS", "LAG-TIME"];
        report.table(&header, status.topics.iter().map(topic_row).collect());
    }
    report.topic_notes(&status.topics);
    let writable = status.topics.iter().filter(|it| it.state.is_writable());
    let uncopied = writable.filter_map(|topic| {
        // One unknown partition must not hide the records of the others.
        let records = topic
            .partitions
            .iter()
            .filter_map(|it| it.lag_records)
            .sum();
        (records > 0).then(|| format!("{}: {}", topic.name, counted(records, "record")))
    });
    report.section(
        "Records in the source that will never be copied; look for forgotten producers there",
        &uncopied.collect::<Vec<_>>(),
    );
    report.section("Errors of the last sync, which is retried", &status.errors);
    report.skipped_topics(&status.skipped_topics);
    let purged = status
        .topics
        .iter()
        .filter(|topic| topic.purged_records > 0)
        .map(|topic| {
            format!(
                "{}: {}",
                topic.name,
                counted(topic.purged_records, "offset")
            )
        });
    report.section(
        "Skipped, because the source purged them after all its groups had read them",
        &purged.collect::<Vec<_>>(),
    );
    let conflicts: Vec<_> = status.conflicts.iter().map(ToString::to_string).collect();
    report.section("Conflicts; a promotion or a failover takes the source's offsets, unless you pass --keep-local-offsets", &conflicts);
    report.section("Not copied", &status.omissions);
    report.finish()
}

fn format_summary(status: &MirrorStatus) -> String {
    let MirrorStatus {
        name,
        source,
        source_cluster_id,
        ..
    } = status;
    let lag = match (status.lag_records, status.lag_ms) {
        _ if status.state.is_writable() => "-".to_owned(),
        (None, None) => UNKNOWN.to_owned(),
        (None, ms) => format!("unknown number of records, {}", seconds(ms)),
        (Some(records), None) => format!("{}, unknown time", counted(records, "record")),
        (Some(records), ms) => format!("{}, {}", counted(records, "record"), seconds(ms)),
    };
    let lines = [
        format!("mirror   {name}"),
        format!("state    {}", status.state.name()),
        format!("source   {source} (cluster {source_cluster_id})"),
        format!("options  {}", format_options(&status.options)),
        format!("lag      {lag}"),
        format!(
            "synced   {}",
            or_unknown(status.synced_at.map(|it| timestamp(Some(it))))
        ),
    ];
    lines.map(|it| printable(&it)).join("\n")
}

/// Formats the options as they are written on the command line.
fn format_options(options: &MirrorOptions) -> String {
    let patterns =
        |flag: &str, all: &[String]| (!all.is_empty()).then(|| format!("--{flag} '{}'", list(all)));
    let throttle = options.throttle_bytes_per_second;
    let flags = [
        options.standby.then(|| "--standby".to_owned()),
        patterns("topics", &options.topics),
        patterns("exclude-topics", &options.exclude_topics),
        patterns("groups", &options.groups),
        options.copy_acls.then(|| "--acls".to_owned()),
        options.copy_quotas.then(|| "--quotas".to_owned()),
        options
            .schema_registry
            .as_ref()
            .map(|it| format!("--schema-registry {it}")),
        options
            .keep_deleted_records
            .then(|| "--keep-deleted-records".to_owned()),
        throttle.map(|it| format!("--throttle {}", format_byte_rate(it as f64))),
    ];
    match flags.into_iter().flatten().collect::<Vec<_>>().join(" ") {
        flags if flags.is_empty() => "none: all topics and groups are copied".to_owned(),
        flags => flags,
    }
}

fn topic_row(topic: &MirroredTopicStatus) -> Vec<String> {
    let [records, time] = lag_cells(topic.state.is_writable(), topic.lag_records, topic.lag_ms);
    let (state, partitions) = (
        topic.state.name().to_owned(),
        topic.partition_count.to_string(),
    );
    vec![topic.name.to_string(), state, partitions, records, time]
}

fn partition_row(topic: &MirroredTopicStatus, it: &MirroredPartitionStatus) -> Vec<String> {
    let [records, time] = lag_cells(it.state.is_writable(), it.lag_records, it.lag_ms);
    vec![
        format!("{}-{}", topic.name, it.partition),
        it.state.name().to_owned(),
        list(it.leader.as_slice()),
        or_unknown(it.mirrored_end),
        or_unknown(it.source_end),
        records,
        time,
    ]
}

/// Returns a mirror with the topic `orders`, whose partitions have the given JSON fields.
#[cfg(test)]
pub(super) fn example(state: &str, partitions: &[serde_json::Value]) -> MirrorStatus {
    use serde_json::json;
    let partitions = partitions.iter().enumerate().map(|(index, fields)| {
        let mut partition =
            json!({ "partition": index, "state": state, "aborted_transactions": [] });
        partition
            .as_object_mut()
            .unwrap()
            .extend(fields.as_object().unwrap().clone());
        partition
    });
    let partitions: Vec<_> = partitions.collect();
    let topic = json!({
        "name": "orders", "topic_id": "AAAAAAAAAAAAAAAAAAAABw", "state": state,
        "partition_count": partitions.len(), "diverged_records": 0, "partitions": partitions,
    });
    let status = json!({
        "name": "old", "source": "kafka:9092", "source_cluster_id": "c", "options": {},
        "state": state, "errors": [], "topics": [topic], "skipped_topics": [],
    });
    serde_json::from_value(status).unwrap()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn unknown_lag_is_not_shown_as_zero() {
        let problem = json!({ "problem": "no response\u{1b}" });
        let status = example("retrying", &[problem.clone(), problem]);
        let text = format_status(&status, false);
        assert!(text.contains("lag      unknown\n"), "{text}");
        assert!(
            text.contains("orders  retrying  2           unknown      unknown"),
            "{text}"
        );
        assert!(
            text.ends_with("Problems:\n  orders-0 and 1 more: no response "),
            "{text}"
        );
        let list = format_list(&MirrorList {
            mirrors: vec![status],
        });
        assert!(list.contains("unknown      unknown"), "{list}");
    }

    #[test]
    fn lag_of_a_writable_topic_is_reported_as_forgotten_producers() {
        let partitions = [json!({ "lag_records": 3 }), json!({})];
        let text = format_status(&example("promoted", &partitions), true);
        assert!(
            text.ends_with("forgotten producers there:\n  orders: 3 records"),
            "{text}"
        );
        let text = format_status(&example("mirroring", &partitions), true);
        assert!(!text.contains("forgotten"), "{text}");
    }
}
