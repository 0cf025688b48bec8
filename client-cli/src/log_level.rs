//! `trimaran log-level`: shows and changes the log levels of a node.

use clap::Args;
use reqwest::Method;
use trimaran_api::paths;
use trimaran_api::rest::nodes::{LogLevelChanges, LogLevels};

use crate::connection::Connection;
use crate::failure::Result;
use crate::output::{Printer, table};

/// Arguments of `trimaran log-level`.
#[derive(Debug, Args)]
#[command(
    after_help = "A change lasts until the node restarts. Example: trimaran log-level broker-1 \
                  trimaran_data_plane=debug"
)]
pub(crate) struct LogLevelArguments {
    /// The node, such as broker-1 or controller-2.
    node: String,
    /// The new levels: trace, debug, info, warn or error, or `default` for the configured one.
    /// Without a logger, it is the root's.
    #[arg(value_name = "[LOGGER=]LEVEL")]
    changes: Vec<String>,
}

impl LogLevelArguments {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let changes = self
            .changes
            .iter()
            .flat_map(|it| it.split(','))
            .map(|change| {
                let (logger, level) = change.split_once('=').unwrap_or(("root", change));
                (
                    logger.to_owned(),
                    Some(level.to_uppercase()).filter(|it| it != "DEFAULT"),
                )
            });
        let (changes, query) = (
            LogLevelChanges {
                levels: changes.collect(),
            },
            [("node", self.node)],
        );
        let current: LogLevels = match changes.levels.is_empty() {
            true => connection.get(paths::LOG_LEVELS, &query).await?,
            false => {
                connection
                    .send_idempotent_with_query(
                        Method::POST,
                        paths::LOG_LEVELS,
                        &query,
                        Some(&changes),
                    )
                    .await?
            }
        };
        printer.result(&current, |it| {
            table(
                &["LOGGER", "LEVEL"],
                it.levels
                    .iter()
                    .map(|(logger, level)| vec![logger.clone(), level.clone()])
                    .collect(),
            )
        })
    }
}
