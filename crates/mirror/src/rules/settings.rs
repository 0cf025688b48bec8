//! [`SettingsPlan`]: decides which of a source topic's settings a mirror copies.

use std::collections::BTreeMap;

use trimaran_metadata::settings::{SettingClass, TOPIC_SETTINGS, TopicSetting, topic_setting};

/// The limits that a mirror removes if it keeps deleted records.
const RETENTION_LIMITS: [&str; 2] = ["retention.ms", "retention.bytes"];
/// The settings with which Kafka and Trimaran, Confluent and Redpanda move records to a bucket.
const TIERING: [&str; 3] = [
    "remote.storage.enable",
    "confluent.tier.enable",
    "redpanda.remote.write",
];

/// The settings of tiered storage that a standby gives its new copies.
const COPIED_TIERING: [&str; 3] = [
    "remote.storage.enable",
    "local.retention.ms",
    "local.retention.bytes",
];

/// Where the source's value of a setting comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SettingOrigin {
    /// The topic sets it.
    Topic,
    /// The brokers set it.
    Broker,
    /// It is the built-in default.
    Default,
}

/// The value of a source topic's setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceSetting {
    /// The name.
    pub name: String,
    /// The value.
    pub value: String,
    /// Where the value comes from.
    pub origin: SettingOrigin,
}

/// The settings of a mirrored topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SettingsPlan {
    /// The settings that the topic gets.
    pub copied: BTreeMap<String, String>,
    /// The source topic's own settings that it does not get, each with the reason.
    pub skipped: BTreeMap<String, String>,
    /// Whether the source keeps records in a bucket, beyond those on its brokers' disks.
    pub is_source_tiered: bool,
    /// The settings that tier a copy like that topic.
    pub tiering: BTreeMap<String, String>,
    keeps_deleted_records: bool,
    /// The source's value of each setting that must have the same effect here, and whether its topic sets it.
    effective: BTreeMap<&'static str, (String, bool)>,
}

impl SettingsPlan {
    /// Sorts the source's settings.
    pub fn new(source: &[SourceSetting], keeps_deleted_records: bool) -> Self {
        let enables_tiering = |it: &SourceSetting| {
            TIERING.contains(&it.name.as_str()) && it.value.eq_ignore_ascii_case("true")
        };
        let mut plan = Self {
            is_source_tiered: source.iter().any(enables_tiering),
            keeps_deleted_records,
            ..Self::default()
        };
        for SourceSetting {
            name,
            value,
            origin,
        } in source
        {
            if let Some(setting) = topic_setting(name)
                && matches!(
                    setting.class,
                    SettingClass::Retention | SettingClass::Observable
                )
                && !plan.is_local(name)
                && let Ok(value) = setting.values.normalise(value)
            {
                plan.effective
                    .insert(setting.name, (value, *origin == SettingOrigin::Topic));
            }
            let is_selected = match topic_setting(name).map(|setting| setting.class) {
                Some(SettingClass::Retention) => true,
                Some(SettingClass::Observable) => *origin != SettingOrigin::Default,
                _ => *origin == SettingOrigin::Topic,
            };
            let copied = match topic_setting(name) {
                _ if !is_selected => continue,
                None => Err("Trimaran has no such setting".to_owned()),
                Some(_) if plan.is_local(name) => Err("each cluster has its own".to_owned()),
                Some(setting) => setting.values.normalise(value).map_err(|it| it.to_string()),
            };
            match copied {
                Ok(value) => plan.copied.insert(name.clone(), value),
                Err(reason) => plan.skipped.insert(name.clone(), reason),
            };
        }
        let tiering = source
            .iter()
            .filter(|it| plan.is_source_tiered && COPIED_TIERING.contains(&it.name.as_str()));
        plan.tiering = tiering
            .filter(|it| it.origin != SettingOrigin::Default)
            .map(|it| (it.name.clone(), it.value.clone()))
            .collect();
        if keeps_deleted_records {
            plan.copied.extend(
                RETENTION_LIMITS
                    .iter()
                    .map(|it| ((*it).to_owned(), "-1".to_owned())),
            );
        }
        plan
    }

    /// Sets an inherited value on the topic exactly if this cluster's default differs, so that later changes of the default apply.
    /// `was_inherited` names the settings that a former source inherits, and that its copy may have had to set.
    pub fn inherit_defaults(
        &mut self,
        is_default: impl Fn(&TopicSetting, &str) -> bool,
        was_inherited: impl Fn(&str) -> bool,
    ) {
        for (name, (value, is_own)) in &self.effective {
            if (!is_own || was_inherited(name))
                && topic_setting(name).is_some_and(|setting| is_default(setting, value))
            {
                self.copied.remove(*name);
            } else {
                self.copied.insert((*name).to_owned(), value.clone());
            }
        }
    }

    /// Returns the source's `retention.ms` or `retention.bytes`, if it deletes records by that limit.
    pub fn retention(&self, name: &str) -> Option<u64> {
        self.effective
            .get(name)
            .filter(|_| self.has_policy("delete"))?
            .0
            .parse()
            .ok()
    }

    /// Returns whether the source's `cleanup.policy` includes `policy`.
    pub fn has_policy(&self, policy: &str) -> bool {
        self.effective
            .get("cleanup.policy")
            .map_or("delete", |(value, _)| value)
            .contains(policy)
    }

    /// Returns the changes for an existing topic with the settings `current`. `None` removes a setting.
    pub fn changes(&self, current: &BTreeMap<&str, &str>) -> Vec<(&'static str, Option<String>)> {
        let names = TOPIC_SETTINGS.iter().map(|setting| setting.name);
        let followed =
            names.filter(|name| !self.is_local(name) && !self.skipped.contains_key(*name));
        let wanted = followed.map(|name| (name, self.copied.get(name).cloned()));
        wanted
            .filter(|(name, value)| current.get(name).copied() != value.as_deref())
            .collect()
    }

    /// Returns whether a setting concerns this cluster's replicas and disks rather than the records.
    fn is_local(&self, name: &str) -> bool {
        let class = topic_setting(name).map(|setting| setting.class);
        matches!(class, Some(SettingClass::Local | SettingClass::Placement))
            || (self.keeps_deleted_records && RETENTION_LIMITS.contains(&name))
    }
}

#[cfg(test)]
mod tests {
    use super::SettingOrigin::{Broker, Default, Topic};
    use super::*;

    fn source() -> Vec<SourceSetting> {
        let settings = [
            ("retention.ms", "604800000", Default),
            ("max.message.bytes", "20000000", Broker),
            ("segment.bytes", "1000000", Broker),
            ("segment.ms", "60000", Topic),
            ("min.insync.replicas", "1", Topic),
            ("confluent.tier.enable", "true", Topic),
        ];
        let setting = |(name, value, origin): (&str, &str, _)| SourceSetting {
            name: name.to_owned(),
            value: value.to_owned(),
            origin,
        };
        settings.map(setting).into()
    }

    #[test]
    fn retention_is_always_copied_and_replication_never() {
        let plan = SettingsPlan::new(&source(), false);
        assert!(
            plan.copied
                .keys()
                .eq(["max.message.bytes", "retention.ms", "segment.ms"])
        );
        assert!(
            plan.skipped
                .keys()
                .eq(["confluent.tier.enable", "min.insync.replicas"])
        );
        let current = [
            ("max.message.bytes", "20000000"),
            ("segment.bytes", "99"),
            ("segment.ms", "60000"),
            ("flush.ms", "5"),
        ];
        let expected = [
            ("retention.ms", Some("604800000".to_owned())),
            ("segment.bytes", None),
        ];
        assert_eq!(plan.changes(&current.into()), expected);
    }

    #[test]
    fn a_topic_that_keeps_deleted_records_has_its_own_retention() {
        let plan = SettingsPlan::new(&source(), true);
        assert_eq!(plan.copied["retention.ms"], "-1");
        let changes = plan.changes(&[("retention.ms", "5")].into());
        assert!(
            changes
                .iter()
                .all(|(name, _)| !name.starts_with("retention."))
        );
    }

    #[test]
    fn a_default_becomes_a_setting_of_the_topic_only_where_the_defaults_differ() {
        for (origin, is_default, was_inherited, is_set) in [
            (Default, false, false, true),
            (Broker, true, false, false),
            (Topic, true, false, true),
            (Topic, true, true, false),
            (Topic, false, true, true),
        ] {
            let source = ["retention.ms", "max.message.bytes"].map(|name| SourceSetting {
                name: name.to_owned(),
                value: "5000".to_owned(),
                origin,
            });
            let mut plan = SettingsPlan::new(&source, false);
            plan.inherit_defaults(|_, _| is_default, |_| was_inherited);
            assert_eq!(
                plan.copied.len(),
                2 * usize::from(is_set),
                "{origin:?} {is_default} {was_inherited}"
            );
            assert_eq!(plan.retention("retention.ms"), Some(5_000));
        }
    }
}
