//! `trimaran import kafka`: converts the volume of a stopped Kafka node.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use indicatif::{HumanBytes, ProgressStyle};
use trimaran_kafka_import::{ImportReport, ImportRequest, import};

use crate::failure::{Failure, Result};
use crate::output::{Printer, grouped, printable, progress_bar, table};

/// The subcommands of `trimaran import`.
#[derive(Debug, Subcommand)]
pub(crate) enum ImportCommand {
    /// Copy the volume of a stopped single-node KRaft Kafka, without changing it.
    Kafka {
        /// Kafka's log.dirs, and its metadata.log.dir if that is separate.
        #[arg(value_name = "DIR", required = true)]
        sources: Vec<PathBuf>,
        /// The new data directory, which must be absent or empty.
        #[arg(long, value_name = "DIR")]
        to: PathBuf,
    },
}

impl ImportCommand {
    pub(crate) fn run(self, mut printer: Printer) -> Result {
        let Self::Kafka { sources, to } = self;
        let request = ImportRequest {
            sources,
            target: to,
            node_id: None,
            cluster_id: None,
        };
        let bar = progress_bar();
        if let Ok(style) =
            ProgressStyle::with_template("{bar:30} {bytes}/{total_bytes}  {eta} left")
        {
            bar.set_style(style);
        }
        let imported = import(&request, &mut |progress| {
            bar.set_length(progress.total_bytes);
            bar.set_position(progress.copied_bytes);
        });
        bar.finish_and_clear();
        let report = imported.map_err(|error| Failure::failed(error.to_string()))?;
        printer.result(&report, |report| describe(report, &request.target))
    }
}

fn describe(report: &ImportReport, target: &Path) -> String {
    let rows = report.topics.iter().map(|topic| {
        vec![
            topic.name.to_string(),
            grouped(topic.partitions),
            grouped(usize::try_from(topic.records).unwrap_or(usize::MAX)),
            HumanBytes(topic.bytes).to_string(),
        ]
    });
    let counts = [
        report.groups,
        report.transactional_ids,
        report.settings,
        report.users,
        report.acls,
        report.quotas,
    ];
    let header = [
        "GROUPS",
        "TRANSACTIONAL IDS",
        "SETTINGS",
        "USERS",
        "ACLS",
        "QUOTAS",
    ];
    let mut parts = vec![
        table(&["TOPIC", "PARTITIONS", "RECORDS", "SIZE"], rows.collect()),
        table(&header, vec![counts.map(grouped).to_vec()]),
    ];
    for (title, lines) in [
        ("Not imported:", &report.skipped),
        ("Warnings:", &report.warnings),
    ] {
        if !lines.is_empty() {
            let lines = lines.iter().map(|it| format!("\n  {}", printable(it)));
            parts.push(format!("{title}{}", lines.collect::<String>()));
        }
    }
    let (cluster_id, node_id, target) = (report.cluster_id, report.node_id, target.display());
    let ending = if report.clean_shutdown {
        "a clean shutdown"
    } else {
        "a crash"
    };
    parts.push(format!(
        "Imported node {node_id} of cluster {cluster_id} after {ending}. Start it with Kafka's \
         configuration,\nbecause the volume does not hold the default retention, the listeners or \
         the authoriser that enforces ACLs:\n  trimaran-server server.properties --set \
         node.id={node_id} --set log.dirs={target} --set metadata.log.dir={target}"
    ));
    parts.join("\n\n")
}
