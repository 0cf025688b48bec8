//! [`alter_subscription`]: changes a client metrics subscription, which exists while it has a setting.

use std::collections::BTreeMap;

use trimaran_api::controller::{AlterSubscriptionRequest, SubscriptionConfigs};
use trimaran_api::limits::Limit;
use trimaran_metadata::record::{Config, ConfigResourceType};
use trimaran_metadata::{MetadataImage, MetadataRecord, MetadataVersion};
use trimaran_telemetry::settings::{InvalidSubscription, is_setting, normalise, validate_name};

use super::check::validate_entries;
use crate::decide::features::require_level;
use crate::decide::{Decision, DecisionError};

/// The maximum number of subscriptions. A broker matches each push against all of them.
const SUBSCRIPTIONS_MAX: usize = 100;

/// Atomically changes the listed settings of a subscription. Unchanged values produce no record.
///
/// # Errors
/// Fails below `metadata.version` 11, if the name or a setting is invalid, or if there are too many
/// subscriptions.
pub(crate) fn alter_subscription(
    view: &MetadataImage,
    request: &AlterSubscriptionRequest,
) -> Result<Decision<SubscriptionConfigs>, DecisionError> {
    let rejected = |error: InvalidSubscription| DecisionError::new(error.code, error.message);
    validate_name(&request.name).map_err(rejected)?;
    require_level(view, MetadataVersion::V11, "client metrics subscriptions")?;
    let changes = validate_entries(&request.configs, |name, value| match value {
        None if is_setting(name) => Ok(None),
        _ => normalise(name, value.unwrap_or_default())
            .map(Some)
            .map_err(rejected),
    })?;
    let current = view.configs.subscription(&request.name);
    let mut configs: BTreeMap<String, String> = current
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect();
    let is_new = configs.is_empty();
    let mut records = Vec::new();
    for change in changes {
        let previous = match &change.value {
            Some(value) => configs.insert(change.name.clone(), value.clone()),
            None => configs.remove(&change.name),
        };
        if previous != change.value && !request.validate_only {
            records.push(MetadataRecord::from(Config {
                resource_type: ConfigResourceType::ClientMetrics,
                resource_name: request.name.clone(),
                name: change.name,
                value: change.value,
            }));
        }
    }
    let count = view.configs.subscription_names().count();
    if is_new && !configs.is_empty() && count >= SUBSCRIPTIONS_MAX {
        let message = format!(
            "there are {SUBSCRIPTIONS_MAX} client metrics subscriptions, which is the limit; delete \
             those that are no longer used"
        );
        return Err(DecisionError::over_limit(
            Limit::MetricsSubscriptions,
            message,
        ));
    }
    let response = SubscriptionConfigs { configs };
    Ok(Decision { records, response })
}

#[cfg(test)]
mod tests {
    use trimaran_api::controller::ConfigEntry;
    use trimaran_types::KafkaError;

    use super::*;
    use crate::decide::test_cluster::{TestCluster, expect_error};

    fn request(name: &str, setting: &str, value: Option<&str>) -> AlterSubscriptionRequest {
        AlterSubscriptionRequest {
            name: name.to_owned(),
            configs: vec![ConfigEntry {
                name: setting.to_owned(),
                value: value.map(str::to_owned),
            }],
            validate_only: false,
        }
    }

    #[test]
    fn subscription_exists_while_it_has_a_setting() {
        let mut cluster = TestCluster::with_brokers(1);
        let mut set = request("s", "metrics", Some("a, b"));
        set.validate_only = true;
        let validated = alter_subscription(&cluster.image, &set).unwrap();
        assert_eq!(validated.records, []);
        set.validate_only = false;
        let decision = alter_subscription(&cluster.image, &set).unwrap();
        assert_eq!(cluster.commit(decision).configs["metrics"], "a,b");
        let repeated = alter_subscription(&cluster.image, &set).unwrap();
        assert_eq!(repeated.records, []);
        assert!(cluster.image.configs.subscription_names().eq(["s"]));
        let unset = request("s", "metrics", None);
        cluster.commit(alter_subscription(&cluster.image, &unset).unwrap());
        assert_eq!(cluster.image.configs.subscription_names().count(), 0);
    }

    #[test]
    fn invalid_name_or_setting_and_an_old_metadata_version_are_rejected() {
        let image = TestCluster::with_brokers(1).image;
        for (name, setting, value, expected) in [
            ("", "metrics", Some("a"), KafkaError::InvalidRequest),
            ("s", "metric", None, KafkaError::InvalidRequest),
            ("s", "match", Some("client_id=("), KafkaError::InvalidConfig),
        ] {
            let error = expect_error(alter_subscription(&image, &request(name, setting, value)));
            assert_eq!(error.error, expected, "{error}");
        }
        let old = TestCluster::at_level(MetadataVersion::V10, 1).image;
        let error = expect_error(alter_subscription(&old, &request("s", "metrics", None)));
        assert_eq!(error.error, KafkaError::UnsupportedVersion);
    }

    #[test]
    fn limit_applies_only_to_new_subscriptions() {
        let mut cluster = TestCluster::with_brokers(1);
        for number in 0..SUBSCRIPTIONS_MAX {
            let set = request(&number.to_string(), "metrics", Some("a"));
            cluster.commit(alter_subscription(&cluster.image, &set).unwrap());
        }
        let alter = |name| alter_subscription(&cluster.image, &request(name, "metrics", Some("b")));
        assert!(alter("0").is_ok());
        assert_eq!(expect_error(alter("s")).error, KafkaError::PolicyViolation);
    }
}
