//! Formats the report of `trimaran mirror check`.

use indicatif::HumanBytes;
use trimaran_api::rest::mirrors::{CheckedTopic, MirrorCheck, MirrorOptions};

use super::status::{count, or_unknown};
use crate::output::{Report, counted, list, printable};

pub(super) fn format_check(check: &MirrorCheck, options: &MirrorOptions) -> String {
    let mut report = Report::default();
    report.paragraph(format_summary(check, options));
    let row = |it: &CheckedTopic| {
        let settings = it
            .settings
            .iter()
            .map(|(name, value)| format!("{name}={value}"));
        let settings = list(&settings.collect::<Vec<_>>());
        vec![
            it.name.clone(),
            it.partitions.to_string(),
            count(Some(it.offsets)),
            size(it.bytes),
            settings,
        ]
    };
    let header = ["TOPIC", "PARTITIONS", "OFFSETS", "SIZE", "SETTINGS"];
    report.table(&header, check.topics.iter().map(row).collect());
    report.section("Groups whose offsets would be copied", &check.groups);
    report.skipped_topics(&check.skipped_topics);
    let settings = check.topics.iter().flat_map(|topic| {
        let settings = topic.skipped_settings.iter();
        settings.map(|(name, reason)| format!("{}: {name}: {reason}", topic.name))
    });
    report.section(
        "Settings that are not copied",
        &settings.collect::<Vec<_>>(),
    );
    report.section(
        "Users to create with 'trimaran user create', because the source does not reveal passwords",
        &check.missing_users,
    );
    report.section("Warning: these would not be copied", &check.omissions);
    report.section("Warnings", &check.warnings);
    report.finish()
}

fn format_summary(check: &MirrorCheck, options: &MirrorOptions) -> String {
    let optional = |count: Option<usize>, is_copied: bool, flag: &str| match (
        count,
        is_copied || options.standby,
    ) {
        (None, _) => "unknown".to_owned(),
        (Some(0), _) => "none".to_owned(),
        (Some(count), true) => format!("{count}, which would be copied"),
        (Some(count), false) => format!("{count}, which are copied only with {flag}"),
    };
    let partitions: usize = check.topics.iter().map(|it| it.partitions).sum();
    let brokers = counted(check.source_brokers as u64, "broker");
    let lines = [
        format!(
            "source  cluster {} with {brokers}",
            printable(&check.source_cluster_id)
        ),
        format!(
            "topics  {} with {}",
            check.topics.len(),
            counted(partitions as u64, "partition")
        ),
        format!("groups  {}", check.groups.len()),
        format!(
            "ACLs    {}",
            optional(check.acls, options.copy_acls, "--acls")
        ),
        format!(
            "quotas  {}",
            optional(check.quotas, options.copy_quotas, "--quotas")
        ),
        format!(
            "space   {} needed with replication factor {}; {} free",
            size(check.required_bytes),
            check.replication_factor,
            size(check.free_bytes)
        ),
    ];
    lines.join("\n")
}

fn size(bytes: Option<u64>) -> String {
    or_unknown(bytes.map(HumanBytes))
}
