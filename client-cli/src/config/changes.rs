//! [`SettingChange`]: applies or previews setting changes and reports the old and new values.

use serde::Serialize;
use trimaran_api::controller::ConfigEntry;
use trimaran_api::rest::SettingData;

use super::owner::{ConfigResource, built_in_default};
use crate::connection::Connection;
use crate::failure::Result;
use crate::output::table;

/// The value of a setting before and after a change. `None` means unlimited, or that the brokers'
/// configuration files decide.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct SettingChange {
    name: String,
    before: Option<String>,
    after: Option<String>,
}

/// Applies or validates setting changes and returns the old and new values.
pub(crate) async fn alter_settings(
    connection: &Connection,
    owner: &ConfigResource,
    entries: &[ConfigEntry],
    is_dry_run: bool,
) -> Result<Vec<SettingChange>> {
    let before = owner.all_settings(connection).await?;
    owner.alter(connection, entries, is_dry_run).await?;
    let after = match is_dry_run {
        true => predict_settings(owner, &before, entries),
        false => owner.all_settings(connection).await?,
    };
    for setting in &after {
        if let Some(warning) = warning(setting)
            && entries.iter().any(|entry| entry.name == setting.name)
        {
            crate::output::notice(&warning);
        }
    }
    let changed = |entry: &ConfigEntry| SettingChange {
        name: entry.name.clone(),
        before: value(&before, &entry.name),
        after: value(&after, &entry.name),
    };
    Ok(entries.iter().map(changed).collect())
}

/// Predicts the settings after a change. A reset setting falls back to the source with the next
/// lower precedence.
fn predict_settings(
    owner: &ConfigResource,
    before: &[SettingData],
    entries: &[ConfigEntry],
) -> Vec<SettingData> {
    let after = |setting: &SettingData| {
        let requested = entries.iter().find(|entry| entry.name == setting.name);
        let mut after = setting.clone();
        after.value = match requested {
            None => after.value,
            Some(ConfigEntry {
                value: Some(new), ..
            }) => Some(new.trim().to_owned()),
            Some(_) if setting.source != owner.source() => after.value,
            Some(_) => match setting.synonyms.get(1) {
                Some(fallback) => fallback.value.clone(),
                None => built_in_default(&setting.name),
            },
        };
        after
    };
    before.iter().map(after).collect()
}

fn value(settings: &[SettingData], name: &str) -> Option<String> {
    let matching = settings.iter().find(|setting| setting.name == name)?;
    matching.value.clone()
}

/// Returns a warning if a value was accepted for Kafka compatibility but cannot be fully honoured.
pub(crate) fn warning(setting: &SettingData) -> Option<String> {
    let (value, honoured) = (setting.value.as_ref()?, setting.honoured_value.as_ref()?);
    let name = &setting.name;
    Some(format!(
        "warning: {name} is {value}, which is outside the supported range; it counts as {honoured}"
    ))
}

/// Formats the changes as a table.
pub(crate) fn text(changes: &[SettingChange]) -> String {
    let cell = |value: &Option<String>| value.clone().unwrap_or_else(|| "-".to_owned());
    let row = |change: &SettingChange| {
        vec![
            change.name.clone(),
            cell(&change.before),
            cell(&change.after),
        ]
    };
    table(
        &["SETTING", "BEFORE", "AFTER"],
        changes.iter().map(row).collect(),
    )
}

#[cfg(test)]
mod tests {
    use trimaran_api::rest::{ConfigSource, ConfigSynonym};

    use super::*;

    fn setting(values: &[(&str, ConfigSource)]) -> SettingData {
        let synonym = |(value, source): &(&str, ConfigSource)| ConfigSynonym {
            name: "retention.ms".to_owned(),
            value: Some((*value).to_owned()),
            source: *source,
        };
        let synonyms: Vec<ConfigSynonym> = values.iter().map(synonym).collect();
        let value = synonyms.first().and_then(|nearest| nearest.value.clone());
        SettingData::new("retention.ms".to_owned(), value, false, synonyms)
    }

    #[test]
    fn dry_run_predicts_the_new_values() {
        let set = setting(&[
            ("5", ConfigSource::DynamicTopicConfig),
            ("7", ConfigSource::DefaultConfig),
        ]);
        let unset = setting(&[("7", ConfigSource::DefaultConfig)]);
        let requested = |value: Option<&str>| ConfigEntry {
            name: "retention.ms".to_owned(),
            value: value.map(str::to_owned),
        };
        for (before, requested, after) in [
            (&set, requested(Some("6")), "6"),
            (&set, requested(None), "7"),
            (&unset, requested(None), "7"),
            (&unset, requested(Some("6")), "6"),
        ] {
            let owner = ConfigResource::Topic("t".parse().unwrap());
            let expected = predict_settings(&owner, std::slice::from_ref(before), &[requested]);
            assert_eq!(value(&expected, "retention.ms").as_deref(), Some(after));
        }
    }

    #[test]
    fn value_that_cannot_be_honoured_produces_a_warning() {
        let mut setting = setting(&[("5", ConfigSource::DynamicTopicConfig)]);
        assert_eq!(warning(&setting), None);
        setting.honoured_value = Some("4".to_owned());
        let text = warning(&setting).unwrap();
        assert!(text.ends_with("it counts as 4"), "{text}");
    }
}
