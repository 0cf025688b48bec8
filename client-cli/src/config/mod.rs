//! `trimaran config`: reads and changes the dynamic settings of topics, brokers and the cluster.

mod changes;
mod owner;
mod retention;
mod retention_prompt;

use clap::{Args, Subcommand};
use trimaran_api::controller::ConfigEntry;
use trimaran_api::rest::{ConfigSource, SettingData};
use trimaran_metadata::settings::{descriptions, topic_setting, topic_setting_by_cluster_name};

pub(crate) use changes::{SettingChange, alter_settings, text as changes_text, warning};
pub(crate) use owner::{ConfigResource, ResourceArguments, config_entry};
pub(crate) use retention_prompt::confirm_retention;

use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::{Printer, notice, table};

/// The `config` subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// List the settings that have been set.
    #[command(visible_alias = "ls")]
    List {
        #[command(flatten)]
        owner: ResourceArguments,
        /// Include settings that have their default value.
        #[arg(short, long)]
        all: bool,
    },
    /// Show one setting: its value, its description and every source that defines it.
    Get {
        /// The setting name, such as log.retention.ms.
        name: String,
        #[command(flatten)]
        owner: ResourceArguments,
    },
    /// Set values atomically; brokers apply them immediately.
    Set(SetArguments),
    /// Reset settings to their defaults atomically.
    Unset(UnsetArguments),
}

/// Arguments of `trimaran config set`.
#[derive(Debug, Args)]
pub(crate) struct SetArguments {
    /// Settings, such as log.retention.ms=3600000 or =7d.
    #[arg(required = true, value_name = "NAME=VALUE", value_parser = config_entry)]
    settings: Vec<ConfigEntry>,
    #[command(flatten)]
    owner: ResourceArguments,
    /// Validate and show the changes without applying them.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask before a retention change that deletes most of a topic.
    #[arg(long)]
    yes: bool,
}

/// Arguments of `trimaran config unset`.
#[derive(Debug, Args)]
pub(crate) struct UnsetArguments {
    /// Settings, such as log.retention.ms.
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    #[command(flatten)]
    owner: ResourceArguments,
    /// Validate and show the changes without applying them.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask before a retention change that deletes most of a topic.
    #[arg(long)]
    yes: bool,
}

impl ConfigCommand {
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let (owner, entries, is_dry_run, is_confirmed) = match self {
            Self::List { owner, all } => {
                let owner = ConfigResource::from(owner);
                let mut settings = owner.all_settings(connection).await?;
                let is_static = |setting: &SettingData| {
                    matches!(setting.source, ConfigSource::StaticBrokerConfig)
                };
                if matches!(owner, ConfigResource::Broker(_)) && !settings.iter().any(is_static) {
                    notice(
                        "note: the broker is not responding, so the settings from its \
                         configuration file are not shown",
                    );
                }
                settings.retain(|setting| all || !setting.is_default);
                return printer.result(&settings, |settings| list_text(settings));
            }
            Self::Get { name, owner } => {
                let owner = ConfigResource::from(owner);
                let settings = owner.all_settings(connection).await?;
                let mut matching = settings.into_iter().filter(|setting| setting.name == name);
                let setting = matching
                    .next()
                    .ok_or_else(|| unknown_setting(&owner, &name))?;
                return printer.result(&setting, setting_text);
            }
            Self::Set(set) => (set.owner, set.settings, set.dry_run, set.yes),
            Self::Unset(unset) => (
                unset.owner,
                reset_entries(unset.names),
                unset.dry_run,
                unset.yes,
            ),
        };
        let owner = ConfigResource::from(owner);
        if !is_dry_run && !is_confirmed {
            confirm_retention(connection, &owner, &entries).await?;
        }
        let changes = alter_settings(connection, &owner, &entries, is_dry_run).await?;
        if is_dry_run {
            notice("dry run: nothing is changed");
        }
        printer.result(&changes, |changes| changes_text(changes))
    }
}

/// Builds the entries that reset these settings.
pub(crate) fn reset_entries(names: Vec<String>) -> Vec<ConfigEntry> {
    let entry = |name| ConfigEntry { name, value: None };
    names.into_iter().map(entry).collect()
}

/// Builds the error for an unknown setting, suggesting the equivalent topic or cluster setting if
/// there is one.
fn unknown_setting(owner: &ConfigResource, name: &str) -> Failure {
    let failure = Failure::failed(format!("there is no setting '{name}' at this level"));
    let equivalent = match owner {
        ConfigResource::Topic(_) => topic_setting_by_cluster_name(name).map(|setting| setting.name),
        _ => topic_setting(name).and_then(|setting| setting.cluster_name),
    };
    match equivalent {
        Some(equivalent) => failure.try_next(format!(
            "{equivalent}, the name of this setting at this level"
        )),
        None => failure.try_next(
            "trimaran config list --all   (add --topic or --broker for topic or broker settings)",
        ),
    }
}

fn list_text(settings: &[SettingData]) -> String {
    if settings.is_empty() {
        return "nothing is set; --all shows the defaults".to_owned();
    }
    let row = |setting: &SettingData| {
        vec![
            setting.name.clone(),
            display_value(setting.value.as_ref()),
            source_label(setting.source).to_owned(),
        ]
    };
    let rows = settings.iter().map(row).collect();
    table(&["SETTING", "VALUE", "SET"], rows)
}

fn setting_text(setting: &SettingData) -> String {
    let mut text = format!("{}={}", setting.name, display_value(setting.value.as_ref()));
    if let Some(honoured) = &setting.honoured_value {
        text.push_str(&format!("  (counts as {honoured})"));
    }
    if let Some(about) = descriptions::description(&setting.name) {
        text.push_str(&format!("\n  {about}"));
    }
    for synonym in &setting.synonyms {
        text.push_str(&format!(
            "\n  {}: {}={}",
            source_label(synonym.source),
            synonym.name,
            display_value(synonym.value.as_ref())
        ));
    }
    text
}

fn display_value(value: Option<&String>) -> String {
    value.map_or_else(|| "-".to_owned(), Clone::clone)
}

const fn source_label(source_label: ConfigSource) -> &'static str {
    match source_label {
        ConfigSource::DynamicTopicConfig => "on the topic",
        ConfigSource::DynamicGroupConfig => "on the group",
        ConfigSource::DynamicClientMetricsConfig => "on the subscription",
        ConfigSource::DynamicBrokerConfig => "for this broker",
        ConfigSource::DynamicDefaultBrokerConfig => "for the cluster",
        ConfigSource::StaticBrokerConfig => "in its file",
        ConfigSource::DefaultConfig => "by default",
    }
}

#[cfg(test)]
mod tests {
    use trimaran_api::rest::ConfigSynonym;

    use super::*;

    #[test]
    fn output_shows_the_source_of_each_value() {
        let synonym = |name: &str, value: &str, source| ConfigSynonym {
            name: name.to_owned(),
            value: Some(value.to_owned()),
            source,
        };
        let synonyms = vec![
            synonym("retention.ms", "5", ConfigSource::DynamicTopicConfig),
            synonym("log.retention.ms", "7", ConfigSource::DefaultConfig),
        ];
        let name = "retention.ms".to_owned();
        let setting = SettingData::new(name, Some("5".to_owned()), false, synonyms);
        assert_eq!(
            setting_text(&setting),
            "retention.ms=5\n  Age above which segments are deleted; -1 for no limit.\n  \
             on the topic: retention.ms=5\n  by default: log.retention.ms=7"
        );
        let list = list_text(&[setting]);
        assert!(
            list.ends_with("retention.ms  5      on the topic"),
            "{list}"
        );
        assert!(list_text(&[]).starts_with("nothing is set"));
    }
}
