//! [`alter_group_configs`]: changes the settings of a group.
//!
//! The controllers do not know which groups exist. As in Kafka, a group can have settings before
//! its first member joins, and keeps them when it is deleted.

use std::collections::BTreeMap;

use trimaran_api::controller::{AlterGroupConfigsRequest, GroupConfigs};
use trimaran_api::limits::Limit;
use trimaran_metadata::record::{Config, ConfigResourceType};
use trimaran_metadata::settings::{
    group_setting, is_consumer_setting, is_streams_setting, validate_group_id,
};
use trimaran_metadata::{MetadataImage, MetadataRecord, MetadataVersion};
use trimaran_types::KafkaError;

use super::check::{invalid, validate_group_configs};
use crate::decide::features::require_level;
use crate::decide::{Decision, DecisionError};

/// The maximum number of groups with settings. Every node holds their ids in memory.
const CONFIGURED_GROUPS_MAX: usize = 10_000;

/// Atomically changes the listed settings of a group. Unchanged values produce no record.
///
/// # Errors
/// Fails below `metadata.version` 6, if the group id is invalid, if a setting is unknown,
/// duplicated, invalid or in conflict with another one, or if too many groups have settings.
pub(crate) fn alter_group_configs(
    view: &MetadataImage,
    request: &AlterGroupConfigsRequest,
) -> Result<Decision<GroupConfigs>, DecisionError> {
    let group = request.group.as_str();
    validate_group_id(group)
        .map_err(|message| DecisionError::new(KafkaError::InvalidRequest, message))?;
    require_level(view, MetadataVersion::V6, "group settings")?;
    let owned = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
    let mut configs: BTreeMap<String, String> = view.configs.group(group).map(owned).collect();
    let had_settings = !configs.is_empty();
    let mut records = Vec::new();
    for change in validate_group_configs(&request.configs)? {
        if is_consumer_setting(&change.name) && change.value.is_some() {
            require_level(view, MetadataVersion::V9, "settings of consumer groups")?;
        }
        if is_streams_setting(&change.name) && change.value.is_some() {
            require_level(view, MetadataVersion::V11, "settings of streams groups")?;
        }
        let previous = match &change.value {
            Some(value) => configs.insert(change.name.clone(), value.clone()),
            None => configs.remove(&change.name),
        };
        if previous != change.value && !request.validate_only {
            records.push(MetadataRecord::from(Config {
                resource_type: ConfigResourceType::Group,
                resource_name: group.to_owned(),
                name: change.name,
                value: change.value,
            }));
        }
    }
    check_session_timeout(&configs, "consumer")?;
    check_session_timeout(&configs, "share")?;
    check_session_timeout(&configs, "streams")?;
    if !had_settings && !configs.is_empty() {
        check_group_count(view)?;
    }
    let response = GroupConfigs { configs };
    Ok(Decision { records, response })
}

/// Checks the two settings of the protocol `kind`.
fn check_session_timeout(
    configs: &BTreeMap<String, String>,
    kind: &str,
) -> Result<(), DecisionError> {
    let [timeout, interval] = ["session.timeout.ms", "heartbeat.interval.ms"].map(|suffix| {
        let name = format!("{kind}.{suffix}");
        let default = group_setting(&name).map(|it| it.default);
        let value = configs.get(&name).map(String::as_str).or(default);
        value
            .and_then(|it| it.parse::<u32>().ok())
            .unwrap_or_default()
    });
    if timeout > interval {
        return Ok(());
    }
    Err(invalid(format!(
        "{kind}.session.timeout.ms ({timeout}) must be greater than {kind}.heartbeat.interval.ms \
         ({interval})"
    )))
}

fn check_group_count(view: &MetadataImage) -> Result<(), DecisionError> {
    if view.configs.group_count() < CONFIGURED_GROUPS_MAX {
        return Ok(());
    }
    let message = format!(
        "{CONFIGURED_GROUPS_MAX} groups have settings, which is the limit; unset the settings of \
         groups that are no longer used"
    );
    Err(DecisionError::over_limit(Limit::ConfiguredGroups, message))
}

#[cfg(test)]
mod tests {
    use trimaran_api::controller::ConfigEntry;
    use trimaran_metadata::ShareGroupSettings;
    use trimaran_metadata::settings::GROUP_ID_BYTES_MAX;

    use super::*;
    use crate::decide::test_cluster::{TestCluster, expect_error};

    const LIMIT: &str = "share.delivery.count.limit";
    const HEARTBEAT: &str = "share.heartbeat.interval.ms";
    const TIMEOUT: &str = "share.session.timeout.ms";

    fn request(group: &str, entries: &[(&str, Option<&str>)]) -> AlterGroupConfigsRequest {
        let entries = entries.iter().map(|&(name, value)| ConfigEntry {
            name: name.to_owned(),
            value: value.map(str::to_owned),
        });
        AlterGroupConfigsRequest {
            group: group.to_owned(),
            configs: entries.collect(),
            validate_only: false,
        }
    }

    #[test]
    fn only_changed_values_produce_records() {
        let mut cluster = TestCluster::with_brokers(1);
        let mut set = request("g", &[(LIMIT, Some(" +7")), (TIMEOUT, None)]);
        set.validate_only = true;
        let validated = alter_group_configs(&cluster.image, &set).unwrap();
        assert_eq!(validated.records, []);
        set.validate_only = false;
        let decision = alter_group_configs(&cluster.image, &set).unwrap();
        assert_eq!(decision.records.len(), 1);
        assert_eq!(cluster.commit(decision).configs[LIMIT], "7");
        let settings = ShareGroupSettings::of(&cluster.image, "g");
        assert_eq!(settings.delivery_count_limit, 7);
        let repeated = alter_group_configs(&cluster.image, &set).unwrap();
        assert_eq!(repeated.records, []);

        let unset = request("g", &[(LIMIT, None)]);
        cluster.commit(alter_group_configs(&cluster.image, &unset).unwrap());
        assert_eq!(cluster.image.configs.group_count(), 0);
    }

    #[test]
    fn invalid_settings_are_rejected_with_the_cause() {
        let image = TestCluster::with_brokers(1).image;
        for (name, value, expected) in [
            (LIMIT, "0", "is 0, expected 1 to 1000"),
            (TIMEOUT, "5000", "must be greater than"),
            (HEARTBEAT, "45000", "must be greater than"),
            ("share.delivery.limit", "3", LIMIT),
            ("group.share.delivery.count.limit", "3", LIMIT),
            (
                "consumer.session.timeout.ms",
                "5000",
                "must be greater than",
            ),
            ("consumer.assignment.interval.ms", "1", "not supported"),
            ("streams.num.standby.replicas", "11", "expected 0 to 10"),
            ("streams.session.timeout.ms", "5000", "must be greater than"),
        ] {
            let change = request("g", &[(name, Some(value))]);
            let error = expect_error(alter_group_configs(&image, &change));
            assert_eq!(error.error, KafkaError::InvalidConfig);
            assert!(error.message.contains(expected), "{error}");
        }
    }

    #[test]
    fn unsetting_a_value_cannot_leave_the_session_timeout_too_short() {
        let mut cluster = TestCluster::with_brokers(1);
        let short = request("g", &[(TIMEOUT, Some("2000")), (HEARTBEAT, Some("100"))]);
        cluster.commit(alter_group_configs(&cluster.image, &short).unwrap());
        let unset = request("g", &[(HEARTBEAT, None)]);
        let error = expect_error(alter_group_configs(&cluster.image, &unset));
        assert_eq!(error.error, KafkaError::InvalidConfig);
    }

    #[test]
    fn group_id_must_have_1_to_16384_bytes() {
        let image = TestCluster::with_brokers(1).image;
        let alter = |bytes: usize| {
            let change = request(&"g".repeat(bytes), &[(LIMIT, Some("3"))]);
            alter_group_configs(&image, &change)
        };
        assert!(alter(GROUP_ID_BYTES_MAX).is_ok());
        for bytes in [0, GROUP_ID_BYTES_MAX + 1] {
            assert_eq!(expect_error(alter(bytes)).error, KafkaError::InvalidRequest);
        }
    }

    #[test]
    fn group_limit_applies_only_to_groups_without_settings() {
        let mut image = TestCluster::with_brokers(1).image;
        for group in 0..CONFIGURED_GROUPS_MAX {
            let change = request(&group.to_string(), &[(LIMIT, Some("3"))]);
            let decision = alter_group_configs(&image, &change).unwrap();
            image = image.replay_pending(&decision.records).unwrap();
        }
        let alter =
            |group: &str| alter_group_configs(&image, &request(group, &[(LIMIT, Some("4"))]));
        assert!(alter("0").is_ok());
        assert_eq!(expect_error(alter("g")).error, KafkaError::PolicyViolation);
    }

    #[test]
    fn group_settings_need_metadata_version_6() {
        let image = TestCluster::at_level(MetadataVersion::V5, 1).image;
        let change = request("g", &[(LIMIT, Some("3"))]);
        let error = expect_error(alter_group_configs(&image, &change));
        assert_eq!(error.error, KafkaError::UnsupportedVersion);
        assert!(error.message.ends_with("trimaran features upgrade"));
    }
}
