//! `trimaran queue settings`: shows and changes the settings of a queue.

use clap::Args;
use reqwest::Method;
use serde_json::Value;
use trimaran_api::controller::ConfigEntry;
use trimaran_api::paths;
use trimaran_api::rest::queue_settings::{QueueSetting, QueueSettings, QueueSettingsUpdate};

use super::values::Group;
use crate::config::config_entry;
use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::{Printer, table};

/// Arguments of `trimaran queue settings`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  trimaran queue settings workers
  trimaran queue settings workers share.delivery.count.limit=10 share.retry.backoff.ms=1000
  trimaran queue settings workers --reset share.retry.backoff.ms")]
pub(crate) struct SettingsArguments {
    /// The group. It need not exist yet.
    group: Group,
    /// The settings to change. The others stay unchanged.
    #[arg(value_name = "NAME=VALUE", value_parser = config_entry)]
    changes: Vec<ConfigEntry>,
    /// Restore the default of this setting. May be repeated.
    #[arg(long, value_name = "NAME")]
    reset: Vec<String>,
}

impl SettingsArguments {
    pub(super) async fn run(self, connection: &Connection, printer: &mut Printer) -> Result {
        let path = self.group.path(paths::QUEUE_SETTINGS);
        let changes = self.changes.into_iter().map(|it| (it.name, it.value));
        let resets = self.reset.into_iter().map(|name| (name, None));
        let mut update = QueueSettingsUpdate::default();
        for (name, value) in changes.chain(resets) {
            if update.0.insert(name.clone(), Value::from(value)).is_some() {
                return Err(Failure::usage(format!("{name} is given more than once")));
            }
        }
        let current: QueueSettings = if update.0.is_empty() {
            connection.get(&path, &[]).await?
        } else {
            connection
                .send_idempotent(Method::PUT, &path, &update)
                .await?
        };
        printer.result(&current.settings, |all| {
            table(&["NAME", "VALUE", "SOURCE"], all.iter().map(row).collect())
        })
    }
}

fn row(setting: &QueueSetting) -> Vec<String> {
    let value = match setting.value.as_str() {
        "" => "-",
        value => value,
    };
    let source = if setting.is_default {
        "default"
    } else {
        "group"
    };
    vec![setting.name.clone(), value.to_owned(), source.to_owned()]
}
