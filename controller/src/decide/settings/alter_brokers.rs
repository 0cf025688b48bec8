//! [`alter_broker_configs`]: changes dynamic settings of one broker or of all brokers.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use trimaran_api::controller::{AlterBrokerConfigsRequest, BrokerConfigs, BrokerFile, ConfigEntry};
use trimaran_api::limits::Limit;
use trimaran_metadata::record::{Config, ConfigResourceType};
use trimaran_metadata::settings::{CORDONED, RESOURCE_SETTINGS};
use trimaran_metadata::{MetadataImage, MetadataRecord, MetadataVersion};
use trimaran_types::{BrokerId, KafkaError};

use super::check::{invalid, validate_broker_configs};
use super::file_defaults::{BrokerFiles, fall_back_on_files, store_file};
use super::{Consequences, check_lags, consequences, touches_lags};
use crate::decide::budget::RecordBudget;
use crate::decide::features::require_level;
use crate::decide::{Decision, DecisionError, FollowUp};

/// The result of changing broker settings.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct AlteredBrokerConfigs {
    /// The settings after the change.
    pub configs: BrokerConfigs,
    /// The caller's next action, because the change may allow leader elections.
    pub follow_up: FollowUp,
}

/// Atomically changes the listed settings for one broker or for all. Unchanged values produce no
/// record. `reported` has the brokers' files, on which a removal falls back below `metadata.version` 12.
///
/// # Errors
/// Fails if the broker is not registered, or if a setting is unknown, static, cluster-wide but set
/// for one broker, duplicated, invalid or in conflict with a topic setting.
pub(crate) fn alter_broker_configs(
    view: &MetadataImage,
    request: &AlterBrokerConfigsRequest,
    reported: &BrokerFiles,
) -> Result<Decision<AlteredBrokerConfigs>, DecisionError> {
    let broker = request.broker_id;
    let has_file_layer = view.metadata_version() >= MetadataVersion::V12;
    let (records, changes_lag_settings) = match &request.file {
        Some(file) if has_file_layer => file_records(view, file)?,
        _ => dynamic_records(view, request, reported)?,
    };
    let Consequences {
        mut records,
        after,
        mut follow_up,
    } = consequences(view, records, None)?;
    if changes_lag_settings {
        for topic in after.topics.iter() {
            check_lags(&after, &topic.name)?;
        }
    }
    check_size(&records)?;
    if request.validate_only {
        records.clear();
        follow_up = FollowUp::Nothing;
    }
    let response = AlteredBrokerConfigs {
        configs: broker_configs(&after, broker),
        follow_up,
    };
    Ok(Decision { records, response })
}

/// Returns the records that store a broker's file, and whether they may change a compaction lag.
fn file_records(
    view: &MetadataImage,
    file: &BrokerFile,
) -> Result<(Vec<MetadataRecord>, bool), DecisionError> {
    require_registered(view, file.broker_id)?;
    let previous = view.configs.broker_files().get(&file.broker_id);
    let mut names = BTreeSet::from_iter(file.values.keys());
    names.extend(previous.into_iter().flat_map(BTreeMap::keys));
    let entry = |name: &String| ConfigEntry {
        name: name.clone(),
        value: file.values.get(name).cloned(),
    };
    let entries: Vec<_> = names.into_iter().map(entry).collect();
    let changes = validate_broker_configs(&entries, None)?;
    Ok((store_file(view, file), touches_lags(&changes)))
}

/// Returns the records that change dynamic values, and whether they may change a compaction lag.
fn dynamic_records(
    view: &MetadataImage,
    request: &AlterBrokerConfigsRequest,
    reported: &BrokerFiles,
) -> Result<(Vec<MetadataRecord>, bool), DecisionError> {
    let broker = request.broker_id;
    if let Some(id) = broker {
        require_registered(view, id)?;
    }
    let mut changes = validate_broker_configs(&request.configs, broker)?;
    for change in changes.iter().filter(|it| it.name == CORDONED.name) {
        check_cordoned_paths(view, broker, change.value.as_deref().unwrap_or_default())?;
    }
    let is_resource_setting = |name: &str| RESOURCE_SETTINGS.iter().any(|it| it.name == name);
    let mut new_values = changes.iter().filter(|change| change.value.is_some());
    if new_values.any(|change| is_resource_setting(&change.name)) {
        require_level(view, MetadataVersion::V11, "dynamic limits and threads")
            .map_err(|error| invalid(error.message))?;
    }
    let file_defaults = match broker {
        None => fall_back_on_files(view, &mut changes, reported, request.is_from_client)?,
        Some(_) => None,
    };
    let changes_lag_settings = touches_lags(&changes);
    let current = broker_configs(view, broker).configs;
    let changed = changes
        .into_iter()
        .filter(|change| current.get(&change.name) != change.value.as_ref());
    let records = changed.map(|change| {
        MetadataRecord::from(Config {
            resource_type: ConfigResourceType::Broker,
            resource_name: broker.map_or_else(String::new, |id| id.to_string()),
            name: change.name,
            value: change.value,
        })
    });
    Ok((records.chain(file_defaults).collect(), changes_lag_settings))
}

fn require_registered(view: &MetadataImage, id: BrokerId) -> Result<(), DecisionError> {
    view.brokers.get(id).map(drop).ok_or_else(|| {
        let message = format!("broker {id} is not registered");
        DecisionError::new(KafkaError::BrokerIdNotRegistered, message)
    })
}

/// Checks that each path is a log directory of the broker, or of any broker for a cluster-wide value.
fn check_cordoned_paths(
    view: &MetadataImage,
    broker: Option<BrokerId>,
    paths: &str,
) -> Result<(), DecisionError> {
    let of_brokers = view
        .log_directories
        .iter()
        .filter(|(id, _)| broker.is_none_or(|it| it == **id));
    let known: BTreeSet<&str> = of_brokers
        .flat_map(|(_, directories)| directories)
        .map(|it| it.path.as_str())
        .collect();
    for path in paths.split(',').filter(|it| it.starts_with('/')) {
        require_level(view, MetadataVersion::V8, "cordoned directories")
            .map_err(|error| invalid(error.message))?;
        if !known.iter().any(|it| Path::new(it) == Path::new(path)) {
            let known = Vec::from_iter(known).join(", ");
            return Err(invalid(format!(
                "{} lists {path:.200}, but the log directories are: {known}",
                CORDONED.name
            )));
        }
    }
    Ok(())
}

fn broker_configs(view: &MetadataImage, broker: Option<BrokerId>) -> BrokerConfigs {
    let owned = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
    let configs = match broker {
        Some(id) => view.configs.broker(id).map(owned).collect(),
        None => view.configs.cluster().map(owned).collect(),
    };
    BrokerConfigs {
        broker_id: broker,
        configs,
    }
}

/// Checks that the records fit into one entry. Lowering the minimum ISR must clear eligible leader
/// replicas in the same entry.
fn check_size(records: &[MetadataRecord]) -> Result<(), DecisionError> {
    let mut budget = RecordBudget::full_entry();
    if records.iter().all(|record| budget.try_reserve(record)) {
        return Ok(());
    }
    Err(DecisionError::over_limit(
        Limit::MetadataChange,
        "the change affects too many partitions with missing in-sync replicas to fit into one \
         metadata log entry; start their brokers first",
    ))
}

#[cfg(test)]
mod alter_brokers_test;
