//! Changes dynamic settings. The controllers validate the changes of one resource and commit them
//! atomically, and the operation returns once this broker's metadata includes them.
//!
//! The controllers only set and unset values. A replacement of all settings and an edit of a list
//! are computed from this broker's metadata, so concurrent requests can overwrite each other.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde_json::json;
use trimaran_api::controller::{
    AlterBrokerConfigsRequest, AlterGroupConfigsRequest, AlterSubscriptionRequest,
    AlterTopicConfigsRequest, BrokerConfigs, ConfigEntry, GroupConfigs, SubscriptionConfigs,
    TopicStatus,
};
use trimaran_api::paths;
use trimaran_metadata::MetadataImage;
use trimaran_metadata::settings::{
    CONTROLLER_SETTINGS, CORDONED, DEAD_LETTER_TOPIC, ORIGIN_TOPICS, SettingScope, ValueType,
    broker_setting, group_setting, is_static_broker_setting, parse_host_limit, removed_setting,
    topic_setting, topic_setting_by_cluster_name, value_type,
};
use trimaran_security::acl::{Operation, Resource};
use trimaran_telemetry::settings::is_setting as is_subscription_setting;
use trimaran_types::KafkaError;

use super::{
    SettingsOps, SettingsResource, check_group_id, check_subscription_name, unknown_broker,
};
use crate::security::audited_settings;
use crate::{OpError, OpResult, Reason, RequestContext};

/// A change to one setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettingEdit {
    pub name: String,
    pub operation: SettingOperation,
}

/// What a [`SettingEdit`] does (KIP-339).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SettingOperation {
    /// Sets the value.
    Set(String),
    /// Restores the inherited value.
    Delete,
    /// Adds the comma-separated elements that a list does not have yet.
    Append(String),
    /// Removes the comma-separated elements from a list.
    Subtract(String),
}

impl SettingsOps {
    /// Sets the entries that have a value and unsets the others. Other settings stay unchanged.
    ///
    /// # Errors
    /// Fails without AlterConfigs on the topic, the group or the cluster, without Write on a
    /// group's new dead-letter topic, or if the controllers reject the changes or cannot be reached.
    pub async fn alter_settings(
        &self,
        context: &RequestContext,
        resource: &SettingsResource,
        configs: Vec<ConfigEntry>,
        validate_only: bool,
    ) -> OpResult<()> {
        self.require_alter_configs(context, resource)?;
        self.commit_and_audit(context, resource, configs, validate_only)
            .await
    }

    fn require_alter_configs(
        &self,
        context: &RequestContext,
        resource: &SettingsResource,
    ) -> OpResult<()> {
        let access = self.authorizer.access(context);
        access.require(Operation::AlterConfigs, resource.protected_by())
    }

    /// Brokers write dead letters without checking ACLs, so the caller that selects the topic needs
    /// Write on it.
    fn require_dead_letter_write(
        &self,
        context: &RequestContext,
        configs: &[ConfigEntry],
    ) -> OpResult<()> {
        let access = self.authorizer.access(context);
        for entry in configs.iter().filter(|it| it.name == DEAD_LETTER_TOPIC) {
            // The controllers trim the value too.
            let topic = entry.value.as_deref().unwrap_or_default().trim();
            if !topic.is_empty() {
                access.require(Operation::Write, Resource::topic(topic))?;
            }
        }
        Ok(())
    }

    async fn commit_and_audit(
        &self,
        context: &RequestContext,
        resource: &SettingsResource,
        configs: Vec<ConfigEntry>,
        validate_only: bool,
    ) -> OpResult<()> {
        if matches!(resource, SettingsResource::Group(_)) {
            self.require_dead_letter_write(context, &configs)?;
        }
        if matches!(resource, SettingsResource::Topic(_)) {
            self.authorizer
                .access(context)
                .require_for_origins(&configs)?;
        }
        reject_own_exclusion(context, &configs)?;
        let mut details = json!({ "settings": audited_settings(&configs) });
        if let SettingsResource::Broker(id) = resource {
            details["broker_id"] = json!(id);
        }
        if let SettingsResource::ClientMetrics(name) = resource {
            details["client_metrics"] = json!(name);
        }
        let result = self.commit_settings(context, resource, configs, validate_only);
        let result = result.await;
        if !validate_only {
            let resource = resource.protected_by();
            self.authorizer
                .audit_change(context, "alter_configs", resource, details, &result);
        }
        result
    }

    /// Kafka reloads a listener's store when its location is set to the current path. Brokers reload
    /// changed stores by themselves, so such a request needs no action.
    fn is_reload_request(&self, entry: &ConfigEntry) -> bool {
        let Some((_, general)) = entry
            .name
            .strip_prefix("listener.name.")
            .and_then(|it| it.split_once('.'))
        else {
            return false;
        };
        let current = self
            .file_settings
            .get(&entry.name)
            .or(self.file_settings.get(general));
        matches!(general, "ssl.keystore.location" | "ssl.truststore.location")
            && current.is_some()
            && current == entry.value.as_ref()
    }

    /// Only its source deletes a mirror's records, so no client may have them compacted.
    fn check_mirrored_policy(
        &self,
        topic: &trimaran_types::TopicName,
        configs: &[ConfigEntry],
    ) -> OpResult<()> {
        let image = self.metadata.image();
        let is_mirrored = image
            .topics
            .by_name(topic)
            .is_some_and(|topic| image.mirrors.follows_deletions(topic.topic_id));
        let compacts = |entry: &ConfigEntry| {
            entry.name == "cleanup.policy"
                && entry
                    .value
                    .as_ref()
                    .is_some_and(|policy| policy.contains("compact"))
        };
        if is_mirrored
            && configs.iter().any(compacts)
            && !trimaran_metadata::settings::is_compacted(&image, topic)
        {
            let message = format!(
                "topic '{topic}' is mirrored; change its cleanup.policy in its source cluster"
            );
            return Err(OpError::new(KafkaError::PolicyViolation, message));
        }
        Ok(())
    }

    async fn commit_settings(
        &self,
        context: &RequestContext,
        resource: &SettingsResource,
        mut configs: Vec<ConfigEntry>,
        validate_only: bool,
    ) -> OpResult<()> {
        if *resource == SettingsResource::Broker(self.metadata.broker_id()) && !configs.is_empty() {
            configs.retain(|entry| !self.is_reload_request(entry));
            if configs.is_empty() {
                return Ok(());
            }
        }
        let committed = match resource {
            SettingsResource::Topic(topic) => {
                self.topics.check_bucket(&configs)?;
                self.check_mirrored_policy(topic, &configs)?;
                let path = paths::fill(paths::TOPIC_CONFIGS, &[topic]);
                let request = AlterTopicConfigsRequest {
                    configs,
                    validate_only,
                };
                let changed: TopicStatus = self
                    .controllers
                    .post_change(context, &path, &request)
                    .await?;
                changed.configs
            }
            SettingsResource::Group(group) => {
                check_group_id(group)?;
                self.metadata.reject_on_standby(context, "group settings")?;
                let request = AlterGroupConfigsRequest {
                    group: group.clone(),
                    configs,
                    validate_only,
                };
                let changed = self
                    .controllers
                    .post_change(context, paths::GROUP_CONFIGS, &request);
                let changed: GroupConfigs = changed
                    .await
                    .map_err(|error| explain_missing_route(error, "group settings", 6))?;
                changed.configs
            }
            SettingsResource::ClientMetrics(name) => {
                let committed = self.commit_subscription(context, name, configs, validate_only);
                committed.await?
            }
            SettingsResource::Broker(_) | SettingsResource::Cluster => {
                let broker_id = match resource {
                    SettingsResource::Broker(id) => Some(*id),
                    _ => None,
                };
                let request = AlterBrokerConfigsRequest {
                    broker_id,
                    file: None,
                    is_from_client: true,
                    configs,
                    validate_only,
                };
                let path = paths::BROKER_CONFIGS;
                let changed: BrokerConfigs = self
                    .controllers
                    .post_change(context, path, &request)
                    .await?;
                changed.configs
            }
        };
        if !validate_only {
            self.wait_until_applied(resource, &committed).await;
        }
        Ok(())
    }

    async fn wait_until_applied(
        &self,
        resource: &SettingsResource,
        committed: &BTreeMap<String, String>,
    ) {
        let is_applied = |image: &MetadataImage| {
            let expected = committed.iter();
            let expected = expected.map(|(name, value)| (name.as_str(), value.as_str()));
            resource.overrides(image).into_iter().eq(expected)
        };
        self.metadata.wait_until(is_applied).await;
    }

    /// Returns the settings of the subscription after the change.
    async fn commit_subscription(
        &self,
        context: &RequestContext,
        name: &str,
        configs: Vec<ConfigEntry>,
        validate_only: bool,
    ) -> OpResult<BTreeMap<String, String>> {
        let request = AlterSubscriptionRequest {
            name: name.to_owned(),
            configs,
            validate_only,
        };
        let path = paths::CLIENT_METRICS_CONFIGS;
        let changed = self.controllers.post_change(context, path, &request).await;
        let changed: SubscriptionConfigs = changed
            .map_err(|error| explain_missing_route(error, "client metrics subscriptions", 11))?;
        Ok(changed.configs)
    }

    /// Replaces all dynamic settings of a resource with `settings`.
    ///
    /// # Errors
    /// Fails if the resource is unknown, or as [`SettingsOps::alter_settings`] does.
    pub async fn replace_settings(
        &self,
        context: &RequestContext,
        resource: &SettingsResource,
        settings: BTreeMap<String, String>,
        validate_only: bool,
    ) -> OpResult<()> {
        self.require_alter_configs(context, resource)?;
        self.check_resource_exists(resource).await?;
        let entries = replacement_entries(&resource.overrides(&self.metadata.image()), settings);
        self.alter_and_classify(context, resource, entries, validate_only)
            .await
    }

    /// Applies `edits` to the settings of a resource. Other settings stay unchanged.
    ///
    /// # Errors
    /// Fails if the resource is unknown, if a list operation names a setting of another type, or as
    /// [`SettingsOps::alter_settings`] does.
    pub async fn edit_settings(
        &self,
        context: &RequestContext,
        resource: &SettingsResource,
        mut edits: Vec<SettingEdit>,
        validate_only: bool,
    ) -> OpResult<()> {
        self.require_alter_configs(context, resource)?;
        self.check_resource_exists(resource).await?;
        edits.retain(|edit| !is_no_op(resource, edit));
        if edits.is_empty() {
            return Ok(());
        }
        let entries = {
            let image = self.metadata.image();
            let mut overrides = resource.overrides(&image);
            if *resource == SettingsResource::Cluster {
                // A list operation starts from the files' value, as it does below metadata.version 12.
                for (name, value) in image.configs.file_defaults() {
                    overrides.entry(name).or_insert(value);
                }
            }
            let entries = edits.into_iter().map(|edit| edited_entry(&overrides, edit));
            entries.collect::<OpResult<Vec<_>>>()?
        };
        self.alter_and_classify(context, resource, entries, validate_only)
            .await
    }

    async fn check_resource_exists(&self, resource: &SettingsResource) -> OpResult<()> {
        match resource {
            SettingsResource::Topic(name) => self.topics.resolve_topic(name).await.map(drop),
            SettingsResource::Broker(id) if self.metadata.image().brokers.get(*id).is_none() => {
                Err(unknown_broker(*id))
            }
            SettingsResource::Broker(_) | SettingsResource::Cluster => Ok(()),
            SettingsResource::Group(id) => check_group_id(id),
            SettingsResource::ClientMetrics(name) => check_subscription_name(name),
        }
    }

    /// Alters settings, and gives a rejected broker setting the code that Kafka gives it.
    async fn alter_and_classify(
        &self,
        context: &RequestContext,
        resource: &SettingsResource,
        entries: Vec<ConfigEntry>,
        validate_only: bool,
    ) -> OpResult<()> {
        let is_broker = matches!(
            resource,
            SettingsResource::Broker(_) | SettingsResource::Cluster
        );
        let has_invalid_entry = is_broker && entries.iter().any(is_invalid_request);
        let altered = self.commit_and_audit(context, resource, entries, validate_only);
        altered.await.map_err(|error| match error.code {
            KafkaError::InvalidConfig if has_invalid_entry => {
                OpError::new(KafkaError::InvalidRequest, error.message)
            }
            _ => error,
        })
    }
}

/// Replaces the 404 of a controller of an earlier release, which has no route for `feature`.
fn explain_missing_route(error: OpError, feature: &str, level: u16) -> OpError {
    let Some(Reason::Relayed {
        error_code: 404, ..
    }) = error.reason
    else {
        return error;
    };
    let message = format!(
        "{feature} need metadata.version {level}; once every node has the new release: trimaran \
         features upgrade"
    );
    OpError::new(KafkaError::UnsupportedVersion, message)
}

/// Whether Kafka rejects this change of a broker setting with `INVALID_REQUEST` instead of
/// `INVALID_CONFIG`: the value is invalid, or the setting is read-only. Only the controllers can tell
/// whether a cordoned path is a log directory.
fn is_invalid_request(entry: &ConfigEntry) -> bool {
    let (name, value) = (entry.name.as_str(), entry.value.as_deref());
    match broker_setting(name) {
        Some(setting) if setting.name == CORDONED.name => value.is_some(),
        Some(setting) => value.is_some_and(|value| setting.values.normalise(value).is_err()),
        None => {
            // The types list the read-only times in hours and minutes too.
            is_static_broker_setting(name)
                || CONTROLLER_SETTINGS.contains(&name)
                || (name.starts_with("log.") && value_type(name) != ValueType::String)
        }
    }
}

/// Returns the changes that replace the current `overrides` with `settings`. A tool that does not know the
/// origins of a copy must not detach it, so they stay unless `settings` has other ones.
fn replacement_entries(
    overrides: &BTreeMap<&str, &str>,
    settings: BTreeMap<String, String>,
) -> Vec<ConfigEntry> {
    let unset = overrides.keys().map(|&name| (name.to_owned(), None));
    let mut entries: BTreeMap<String, Option<String>> = unset.collect();
    for (name, value) in settings {
        entries.insert(name, Some(value));
    }
    let origins = entries.get(ORIGIN_TOPICS).and_then(Option::as_deref);
    if origins.is_none() || origins == overrides.get(ORIGIN_TOPICS).copied() {
        entries.remove(ORIGIN_TOPICS);
    }
    let entries = entries.into_iter();
    entries
        .map(|(name, value)| ConfigEntry { name, value })
        .collect()
}

/// Whether the edit deletes a setting that the resource cannot have. Kafka accepts that, and its
/// tools delete throttle settings after every reassignment.
fn is_no_op(resource: &SettingsResource, edit: &SettingEdit) -> bool {
    let name = edit.name.as_str();
    let can_be_set = match resource {
        SettingsResource::Topic(_) => {
            topic_setting(name).is_some() || removed_setting(name).is_some()
        }
        SettingsResource::Broker(_) => {
            broker_setting(name).is_some_and(|it| it.reach == SettingScope::OneBroker)
        }
        SettingsResource::Cluster => broker_setting(name).is_some(),
        SettingsResource::Group(_) => group_setting(name).is_some(),
        SettingsResource::ClientMetrics(_) => is_subscription_setting(name),
    };
    edit.operation == SettingOperation::Delete && !can_be_set
}

/// Returns the value of the setting after the edit.
fn edited_entry(overrides: &BTreeMap<&str, &str>, edit: SettingEdit) -> OpResult<ConfigEntry> {
    let name = edit.name;
    let value = match edit.operation {
        SettingOperation::Set(value) => Some(value),
        SettingOperation::Delete => None,
        SettingOperation::Append(operand) => {
            let mut list = current_list(overrides, &name)?;
            for element in operand_elements(&name, &operand)? {
                if !list.contains(&element) {
                    list.push(element);
                }
            }
            Some(list.join(","))
        }
        SettingOperation::Subtract(operand) => {
            let mut list = current_list(overrides, &name)?;
            for element in operand_elements(&name, &operand)? {
                list.retain(|existing| *existing != element);
            }
            Some(list.join(","))
        }
    };
    Ok(ConfigEntry { name, value })
}

/// Returns the list that an append or a subtraction starts from. As in Kafka, that is the
/// resource's own value or else the built-in default, never an inherited value.
fn current_list<'a>(overrides: &BTreeMap<&str, &'a str>, name: &str) -> OpResult<Vec<&'a str>> {
    if value_type(name) != ValueType::List {
        let message =
            format!("'{name:.64}' is not a list, so it cannot be appended to or subtracted from");
        return Err(OpError::new(KafkaError::InvalidConfig, message));
    }
    let setting = topic_setting(name).or_else(|| topic_setting_by_cluster_name(name));
    let own = overrides.get(name).copied();
    let list = own.or_else(|| setting?.default).unwrap_or_default();
    Ok(list.split(',').filter(|it| !it.is_empty()).collect())
}

/// Splits the operand of a list operation. An operand that is longer than any value is rejected,
/// because merging the lists takes quadratic time.
fn operand_elements<'a>(name: &str, operand: &'a str) -> OpResult<Vec<&'a str>> {
    if i16::try_from(operand.len()).is_err() {
        let message = format!("the value of {name} is longer than {} bytes", i16::MAX);
        return Err(OpError::new(KafkaError::InvalidConfig, message));
    }
    let elements = operand.trim_end_matches(',').split(',');
    Ok(elements.map(str::trim).collect())
}

/// Rejects a connection limit of 0 for the caller's own address, from which it could not be undone.
fn reject_own_exclusion(context: &RequestContext, configs: &[ConfigEntry]) -> OpResult<()> {
    const OVERRIDES: &str = "max.connections.per.ip.overrides";
    let Some(own) = context.peer_address.map(|peer| peer.ip().to_canonical()) else {
        return Ok(());
    };
    let is_own = |host: &str| match host.parse::<IpAddr>() {
        Ok(address) => address.to_canonical() == own,
        Err(_) => own.is_loopback() && host.eq_ignore_ascii_case("localhost"),
    };
    let entries = configs.iter().filter(|entry| entry.name == OVERRIDES);
    let lists = entries.filter_map(|entry| entry.value.as_deref());
    let mut limits = lists
        .flat_map(|list| list.split(','))
        .filter_map(parse_host_limit);
    if limits.any(|(host, limit)| limit == 0 && is_own(&host)) {
        let message = format!("{OVERRIDES} would lock out {own}, from which this request comes");
        return Err(OpError::new(KafkaError::InvalidConfig, message));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::SettingOperation::{Append, Subtract};
    use super::*;

    fn edit_policy(current: Option<&str>, operation: SettingOperation) -> OpResult<String> {
        let name = "cleanup.policy";
        let overrides = current.map(|value| (name, value)).into_iter().collect();
        let name = name.to_owned();
        let entry = edited_entry(&overrides, SettingEdit { name, operation })?;
        Ok(entry.value.unwrap())
    }

    #[test]
    fn list_operations_start_from_the_override_or_the_built_in_default() {
        for (current, operation, expected) in [
            (None, Append("compact".into()), "delete,compact"),
            (None, Subtract("delete".into()), ""),
            (Some(""), Append("compact".into()), "compact"),
            (
                Some("compact"),
                Append("compact, delete,".into()),
                "compact,delete",
            ),
            (Some("compact,delete"), Subtract("compact".into()), "delete"),
        ] {
            assert_eq!(edit_policy(current, operation).unwrap(), expected);
        }
    }

    #[test]
    fn read_only_settings_and_invalid_values_of_brokers_are_invalid_requests() {
        for (name, value, expected) in [
            ("advertised.listeners", "A://localhost:1", true),
            ("log.retention.hours", "1", true),
            ("log.retention.ms", "soon", true),
            ("cordoned.log.dirs", "/unknown", true),
            ("log.retention.ms", "1", false),
            ("leader.replication.throttled.rate", "0", false),
            ("leader.replication.throttled.rate", "-1", true),
            ("no.such", "1", false),
        ] {
            let (name, value) = (name.to_owned(), Some(value.to_owned()));
            let entry = ConfigEntry { name, value };
            assert_eq!(is_invalid_request(&entry), expected, "{entry:?}");
        }
    }

    #[test]
    fn oversized_list_operand_is_rejected() {
        let error = edit_policy(None, Append("a,".repeat(20_000))).unwrap_err();
        assert_eq!(error.code, KafkaError::InvalidConfig);
    }

    #[test]
    fn replacement_unsets_the_settings_that_it_omits() {
        let overrides = BTreeMap::from([("a", "1"), ("b", "2")]);
        let settings = BTreeMap::from([("b".to_owned(), "3".to_owned())]);
        let entries = replacement_entries(&overrides, settings);
        let entries = entries.iter().map(|it| (&*it.name, it.value.as_deref()));
        assert_eq!(entries.collect::<Vec<_>>(), [("a", None), ("b", Some("3"))]);
    }
}
