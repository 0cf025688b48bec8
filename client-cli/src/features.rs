//! `trimaran features`: shows and changes `metadata.version`, modelled on Kafka's `kafka-features`.

use clap::Subcommand;
use reqwest::Method;
use trimaran_api::controller::{FeaturesStatus, UpdateFeaturesRequest, UpdateFeaturesResponse};
use trimaran_api::paths;
use trimaran_metadata::MetadataVersion;

use crate::connection::Connection;
use crate::failure::Result;
use crate::output::{Printer, notice, table};

/// The `features` subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum FeaturesCommand {
    /// Show the cluster's metadata.version and the highest level that each node supports.
    #[command(visible_alias = "ls")]
    Describe,
    /// Raise metadata.version once every node runs the new release.
    Upgrade {
        /// The target level. Default: the highest that every node supports.
        #[arg(long, value_name = "LEVEL")]
        metadata_version: Option<u16>,
        /// Validate the change without applying it.
        #[arg(long)]
        dry_run: bool,
    },
    /// Lower metadata.version so that nodes of an earlier release can join.
    Downgrade {
        /// The target level.
        #[arg(long, value_name = "LEVEL")]
        metadata_version: u16,
        /// Validate the change without applying it.
        #[arg(long)]
        dry_run: bool,
    },
}

impl FeaturesCommand {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let request = match self {
            Self::Describe => {
                return printer.result(&fetch_status(connection).await?, format_status);
            }
            Self::Upgrade {
                metadata_version,
                dry_run,
            } => UpdateFeaturesRequest {
                metadata_version: metadata_version.map(MetadataVersion),
                allow_downgrade: false,
                validate_only: dry_run,
            },
            Self::Downgrade {
                metadata_version,
                dry_run,
            } => UpdateFeaturesRequest {
                metadata_version: Some(MetadataVersion(metadata_version)),
                allow_downgrade: true,
                validate_only: dry_run,
            },
        };
        let updated: UpdateFeaturesResponse = connection
            .send_mutation(Method::POST, paths::FEATURES, Some(&request))
            .await
            .map_err(|failure| {
                failure.try_next("trimaran features describe   (shows what each node supports)")
            })?;
        if updated.from >= MetadataVersion::V8 && updated.to < MetadataVersion::V8 {
            notice("a downgrade below metadata.version 8 purges all deleted topics");
        }
        printer.result(&updated, |updated| {
            format_update(updated, request.validate_only)
        })
    }
}

/// Fetches the cluster's level and the levels that each node supports.
pub(crate) async fn fetch_status(connection: &Connection) -> Result<FeaturesStatus> {
    connection.get(paths::FEATURES, &[]).await
}

fn format_update(updated: &UpdateFeaturesResponse, dry_run: bool) -> String {
    let UpdateFeaturesResponse { from, to } = updated;
    if from == to {
        format!("metadata.version is already {to}")
    } else if dry_run {
        format!("metadata.version could be changed from {from} to {to}; nothing is changed")
    } else {
        format!("metadata.version was changed from {from} to {to}")
    }
}

fn format_status(status: &FeaturesStatus) -> String {
    let level = status.metadata_version;
    let hint = match status.metadata_version_possible {
        None => "; cannot upgrade while a node is unreachable".to_owned(),
        Some(possible) if possible > level => {
            format!("; every node supports {possible}: trimaran features upgrade")
        }
        Some(_) => String::new(),
    };
    let row = |node: &trimaran_api::controller::NodeFeatures| {
        let supported = node.metadata_version_max;
        vec![
            node.node.clone(),
            node.version
                .clone()
                .unwrap_or_else(|| "unreachable".to_owned()),
            supported.map_or_else(|| "-".to_owned(), |supported| supported.to_string()),
        ]
    };
    let rows = status.nodes.iter().map(row).collect();
    let nodes = table(&["NODE", "RELEASE", "MAX LEVEL"], rows);
    format!("metadata.version: {level}{hint}\n\n{nodes}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_shows_when_an_upgrade_is_possible() {
        let status = |possible: Option<u16>| -> FeaturesStatus {
            serde_json::from_value(serde_json::json!({
                "metadata_version": 1, "metadata_version_possible": possible,
                "nodes": [
                    { "node": "controller-1", "version": "0.1.0", "metadata_version_max": 2 },
                    { "node": "broker-3", "version": null, "metadata_version_max": null },
                ],
            }))
            .unwrap()
        };
        let ready = format_status(&status(Some(2)));
        assert!(ready.starts_with("metadata.version: 1; every node supports 2: trimaran features"));
        let unreachable = format_status(&status(None));
        assert!(
            unreachable.contains("a node is unreachable"),
            "{unreachable}"
        );
        assert!(
            unreachable.ends_with("broker-3      unreachable  -"),
            "{unreachable}"
        );
        assert!(!format_status(&status(Some(1))).contains(';'));
    }
}
