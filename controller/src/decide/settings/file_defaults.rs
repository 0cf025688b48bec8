//! Chooses the cluster's topic defaults from the files of its brokers (ADR 0072).
//!
//! Every change goes from one configured value to the next in a single entry. A built-in default never
//! applies in between.

use std::collections::BTreeMap;

use trimaran_api::controller::BrokerFile;
use trimaran_metadata::record::{Config, ConfigResourceType, FileDefaults};
use trimaran_metadata::settings::{
    MAINTENANCE_SETTINGS, SettingClass, TopicSetting, topic_setting_by_cluster_name,
};
use trimaran_metadata::{MetadataImage, MetadataRecord, MetadataVersion};
use trimaran_types::{BrokerId, KafkaError};

use super::check::Change;
use crate::decide::DecisionError;

/// The values of one file, by the name of the cluster setting.
pub(crate) type FileValues = BTreeMap<String, String>;
/// The files of several brokers.
pub(crate) type BrokerFiles = BTreeMap<BrokerId, FileValues>;

/// Returns the records that store a broker's file, and that update the cluster's defaults from it.
///
/// The cluster follows a change if it had this broker's previous value. A broker that still has an old
/// file therefore undoes no rolling change, and a key stays until the last file has lost it. A broker
/// whose disk lacks that previous value was restored or replaced, so its file may be outdated too.
pub(super) fn store_file(view: &MetadataImage, file: &BrokerFile) -> Vec<MetadataRecord> {
    let mut files = stored_files(view);
    let (id, new) = (file.broker_id, &file.values);
    let old = files.insert(id, new.clone()).unwrap_or_default();
    if old == *new {
        return Vec::new();
    }
    let mut defaults = view.configs.file_defaults().clone();
    for name in old.keys().chain(new.keys()) {
        match new.get(name) {
            value if value == old.get(name) => {}
            Some(value)
                if defaults.get(name) == old.get(name)
                    && file.previous.get(name) == old.get(name) =>
            {
                defaults.insert(name.clone(), value.clone());
            }
            None if !defaults.contains_key(name) => {}
            _ => choose_again(&mut defaults, name, &files),
        }
    }
    // A limit that the new file has dropped must not meet that file's other retention settings, as when a
    // compacted topic becomes one that deletes by age.
    let previous = view.configs.file_defaults();
    let is_changed =
        |name: &str| retention_setting(name).is_some() && defaults.get(name) != previous.get(name);
    if new.keys().map(String::as_str).any(is_changed) {
        defaults.retain(|name, value| {
            let is_dropped = old.get(name) == Some(&*value) && !new.contains_key(name);
            let built_in = retention_setting(name).and_then(|setting| setting.default);
            !(is_dropped && built_in.is_some_and(|it| kept_amount(it) > kept_amount(value)))
        });
    }
    let mut records = vec![file_record(Some(id), new.clone())];
    records.extend(defaults_record(view, defaults));
    records
}

/// Completes the removals among the cluster-wide `changes`, and returns the record that must accompany them.
///
/// Below `metadata.version` 12, a removal becomes a change to the value in the `reported` files. From 12,
/// the removal of a key without a dynamic value drops a default that only a removed broker's file had.
///
/// # Errors
/// Fails if the result depends on a file that has not been reported yet.
pub(super) fn fall_back_on_files(
    view: &MetadataImage,
    changes: &mut [Change],
    reported: &BrokerFiles,
    is_from_client: bool,
) -> Result<Option<MetadataRecord>, DecisionError> {
    let mut defaults = view.configs.file_defaults().clone();
    let is_removal = |it: &&mut Change| it.value.is_none() && is_file_setting(&it.name);
    for change in changes.iter_mut().filter(is_removal) {
        let has_layer = view.metadata_version() >= MetadataVersion::V12;
        match dynamic_value(view, &change.name) {
            None if has_layer => choose_again(&mut defaults, &change.name, &stored_files(view)),
            Some(current) if !has_layer => {
                require_reports(view, reported)?;
                change.value = choose(&change.name, Some(current), reported);
                let is_retention = retention_setting(&change.name).is_some();
                if is_from_client && is_retention && change.value.is_none() {
                    require_all_files(view, &change.name, reported)?;
                }
            }
            _ => {}
        }
    }
    Ok(defaults_record(view, defaults))
}

/// Returns the records that move the values of the `reported` files out of the dynamic layer, for the
/// upgrade to `metadata.version` 12. A dynamic value that no file has remains.
///
/// # Errors
/// Fails if a broker in service has not reported its file.
pub(crate) fn separate_file_defaults(
    view: &MetadataImage,
    reported: &BrokerFiles,
) -> Result<Vec<MetadataRecord>, DecisionError> {
    require_reports(view, reported)?;
    let (mut records, mut defaults) = (Vec::new(), FileValues::new());
    for (id, values) in reported {
        // A key without a dynamic value has not been validated yet. Its broker sends it again.
        let mut values = values.clone();
        values.retain(|name, _| dynamic_value(view, name).is_some());
        if !values.is_empty() {
            records.push(file_record(Some(*id), values));
        }
    }
    for (name, dynamic) in view.configs.cluster() {
        let Some(value) = choose(name, Some(dynamic), reported) else {
            continue;
        };
        if value == dynamic {
            records.push(MetadataRecord::from(Config {
                resource_type: ConfigResourceType::Broker,
                resource_name: String::new(),
                name: name.to_owned(),
                value: None,
            }));
        }
        defaults.insert(name.to_owned(), value);
    }
    records.extend(defaults_record(view, defaults));
    Ok(records)
}

/// Returns a broker in service whose file is not among the `reported` ones.
pub(crate) fn unreported_broker(view: &MetadataImage, reported: &BrokerFiles) -> Option<BrokerId> {
    let in_service = view.brokers.iter().filter(|broker| !broker.fenced);
    in_service
        .map(|broker| broker.broker_id)
        .find(|id| !reported.contains_key(id))
}

fn require_reports(view: &MetadataImage, reported: &BrokerFiles) -> Result<(), DecisionError> {
    unreported_broker(view, reported).map_or(Ok(()), |id| {
        let message = format!(
            "broker {id} has not reported its topic defaults to the new active controller yet; \
             try again"
        );
        Err(DecisionError::new(KafkaError::RequestTimedOut, message))
    })
}

/// Checks that no broker which is down can have a value for `name`, before its built-in default deletes records.
fn require_all_files(
    view: &MetadataImage,
    name: &str,
    reported: &BrokerFiles,
) -> Result<(), DecisionError> {
    let mut brokers = view.brokers.iter().map(|broker| broker.broker_id);
    brokers.find(|id| !reported.contains_key(id)).map_or(Ok(()), |id| {
        let message = format!(
            "broker {id} is down, and its file may have a value for {name}; start that broker, or \
             set the value that you want"
        );
        Err(DecisionError::new(KafkaError::InvalidConfig, message))
    })
}

/// Chooses among the files' values: the `current` one if a file has it, or else the retention that keeps
/// most records, or else the value of the broker with the lowest id.
fn choose(name: &str, current: Option<&str>, files: &BrokerFiles) -> Option<String> {
    let mut values = files.values().filter_map(|values| values.get(name));
    if values.clone().any(|value| Some(value.as_str()) == current) {
        return current.map(str::to_owned);
    }
    let chosen = match retention_setting(name) {
        Some(_) => values.max_by_key(|value| kept_amount(value)),
        None => values.next(),
    };
    chosen.cloned()
}

fn retention_setting(name: &str) -> Option<&'static TopicSetting> {
    topic_setting_by_cluster_name(name).filter(|setting| setting.class == SettingClass::Retention)
}

/// Orders the values of a retention setting by how much they keep. A negative limit keeps everything.
fn kept_amount(value: &str) -> u64 {
    value.parse().unwrap_or(u64::MAX)
}

fn choose_again(defaults: &mut FileValues, name: &str, files: &BrokerFiles) {
    let current = defaults.remove(name);
    let value = choose(name, current.as_deref(), files);
    defaults.extend(value.map(|value| (name.to_owned(), value)));
}

fn is_file_setting(name: &str) -> bool {
    topic_setting_by_cluster_name(name).is_some()
        || MAINTENANCE_SETTINGS.iter().any(|(it, _)| it.name == name)
}

fn dynamic_value<'a>(view: &'a MetadataImage, name: &str) -> Option<&'a str> {
    let mut values = view.configs.cluster();
    values.find_map(|(key, value)| (key == name).then_some(value))
}

fn stored_files(view: &MetadataImage) -> BrokerFiles {
    let files = view.configs.broker_files().iter();
    files.map(|(id, values)| (*id, values.clone())).collect()
}

fn file_record(broker_id: Option<BrokerId>, values: FileValues) -> MetadataRecord {
    FileDefaults { broker_id, values }.into()
}

fn defaults_record(view: &MetadataImage, defaults: FileValues) -> Option<MetadataRecord> {
    (defaults != *view.configs.file_defaults()).then(|| file_record(None, defaults))
}

#[cfg(test)]
mod file_defaults_test;
