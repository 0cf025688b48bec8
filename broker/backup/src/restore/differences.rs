//! How a restore differs from its checkpoint, and what it changes of the cluster. Performs no I/O.
//!
//! A value that the cluster already has stays, so a restore only adds.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_api::rest::backup::{BackupRecords, BackupStatus};
use trimaran_metadata::record::ConfigResourceType;
use trimaran_metadata::settings::{SettingClass, TOPIC_SETTINGS};
use trimaran_metadata::{MetadataImage, MetadataRecord, portable_records};
use trimaran_security::acl::{AclFilter, PatternFilter, Permission, ResourceType};
use trimaran_types::schemas::SubjectName;
use trimaran_types::{TopicId, TopicIdPartition};

use super::plan::user_of;
use crate::document::{Backup, SavedTopic};
use crate::list_names;
use crate::settings::{cluster_value, restored_settings};

/// The part of a backup's metadata that a whole restore adds to a cluster.
#[derive(Debug, Default)]
pub(super) struct Merge {
    pub records: Vec<MetadataRecord>,
    pub differences: Vec<String>,
    pub effects: Vec<String>,
}

/// Names what a record sets, unless records of its type only add.
fn subject_of(record: &MetadataRecord) -> Option<String> {
    let of = |subject: &Option<SubjectName>| {
        subject.as_ref().map_or_else(
            || "the schema registry".to_owned(),
            |it| format!("subject '{it}'"),
        )
    };
    Some(match record {
        MetadataRecord::Config(config) => match config.resource_type {
            ConfigResourceType::Broker => format!("the cluster's {}", config.name),
            ConfigResourceType::Group => {
                format!("{} of group '{}'", config.name, config.resource_name)
            }
            _ => format!("{} of subscription '{}'", config.name, config.resource_name),
        },
        MetadataRecord::ClientQuota(quota) => format!("{} of {}", quota.kind, quota.entity),
        MetadataRecord::SchemaCompatibility(it) => {
            format!("the compatibility of {}", of(&it.subject))
        }
        MetadataRecord::SchemaMode(it) => format!("the mode of {}", of(&it.subject)),
        MetadataRecord::SchemaOptions(it) => format!("the options of {}", of(&it.subject)),
        _ => return None,
    })
}

/// Returns the name of the cluster setting that a record sets.
fn cluster_setting(record: &MetadataRecord) -> Option<&str> {
    match record {
        MetadataRecord::Config(config) if config.resource_type == ConfigResourceType::Broker => {
            Some(&config.name)
        }
        _ => None,
    }
}

fn deletes_records(cluster_name: &str) -> bool {
    let mut retention = TOPIC_SETTINGS
        .iter()
        .filter(|it| it.class == SettingClass::Retention);
    retention.any(|setting| setting.cluster_name == Some(cluster_name))
}

impl Merge {
    /// Selects the `records` for the cluster of `image`, which had `users` and perhaps topics before the restore.
    pub(super) fn new(
        mut records: Vec<MetadataRecord>,
        image: &MetadataImage,
        users: &BTreeSet<String>,
        has_topics: bool,
    ) -> Self {
        let existing = portable_records(image);
        let values: BTreeMap<String, &MetadataRecord> = existing
            .iter()
            .filter_map(|it| Some((subject_of(it)?, it)))
            .collect();
        let (mut kept, mut omitted, mut added) = (BTreeSet::new(), Vec::new(), Vec::new());
        records.retain(|record| {
            if let Some(user) = user_of(record).filter(|name| users.contains(name)) {
                kept.extend(
                    (!existing.contains(record)).then(|| format!("the passwords of user '{user}'")),
                );
                return false;
            }
            if let Some((subject, value)) =
                subject_of(record).and_then(|it| values.get_key_value(&it))
            {
                kept.extend((*value != record).then(|| subject.clone()));
                return false;
            }
            match cluster_setting(record).filter(|_| has_topics) {
                Some(name) if deletes_records(name) => {
                    omitted.push(name.to_owned());
                    return false;
                }
                name => added.extend(name.map(str::to_owned)),
            }
            true
        });
        let is_new_acl = |record: &&MetadataRecord| matches!(record, MetadataRecord::AccessControlEntry(it) if !image.acls.contains(&it.acl));
        let acls = records.iter().filter(is_new_acl).count();
        let mut merge = Self {
            records,
            ..Self::default()
        };
        merge.differences.extend(
            kept.iter()
                .map(|subject| format!("this cluster keeps its own value for {subject}")),
        );
        merge.differences.extend((!omitted.is_empty()).then(|| {
            format!("these cluster settings are not restored, because they could delete records of this cluster's topics: {}", omitted.join(", "))
        }));
        merge.effects.extend((!added.is_empty()).then(|| {
            format!(
                "these cluster settings also apply to the topics that this cluster has: {}",
                added.join(", ")
            )
        }));
        merge.effects.extend((has_topics && acls > 0).then(|| {
            format!("the backup's ACLs also apply to the topics and groups that this cluster has: {acls}")
        }));
        merge
    }
}

/// Returns a topic's replication factor in the cluster of `image`.
pub(super) fn replication_factor(topic: &SavedTopic, image: &MetadataImage) -> usize {
    let brokers = image.brokers.iter().filter(|broker| broker.is_active());
    topic.replication_factor.min(brokers.count())
}

/// Describes how `topics`, each with its new id, differ in the cluster of `image`. Equal differences share a line.
pub(super) fn of_topics(
    topics: &[(&SavedTopic, TopicId)],
    backup: &Backup,
    image: &MetadataImage,
) -> Vec<String> {
    let mut names: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (topic, id) in topics {
        let mut add = |difference| {
            names
                .entry(difference)
                .or_default()
                .push(topic.name.as_str())
        };
        if *id != topic.topic_id {
            add("a new topic id".to_owned());
        }
        if topic.records == BackupRecords::Tiered {
            add("no idempotency keys, because the topic is tiered, so a repeated request writes its records again".to_owned());
        }
        let (saved, replicas) = (topic.replication_factor, replication_factor(topic, image));
        if replicas != saved {
            add(format!("replication factor {replicas} instead of {saved}"));
        }
        let settings = restored_settings(topic, &backup.records, image);
        for setting in TOPIC_SETTINGS.iter() {
            let key = setting.name;
            match (topic.configs.get(key), settings.get(key)) {
                (Some(_), Some(_)) => {}
                (Some(_), None) => add(format!("no {key}, which names brokers")),
                (None, Some(value)) => add(format!(
                    "{key}={value} as a setting of the topic, because this cluster has another default"
                )),
                (None, None) if setting.class == SettingClass::Retention => {}
                (None, None) => {
                    let saved = cluster_value(&backup.records, setting).or(setting.default);
                    let here = setting
                        .cluster_name
                        .and_then(|name| image.cluster_default(name).1)
                        .or(setting.default);
                    if here != saved {
                        let [here, saved] = [here, saved].map(|value| value.unwrap_or("unlimited"));
                        add(format!(
                            "this cluster's default {key}={here} instead of {saved}"
                        ));
                    }
                }
            }
        }
    }
    let lines = names
        .into_iter()
        .map(|(difference, names)| format!("{difference}: {}", list_names(names)));
    lines.collect()
}

/// Returns a warning if the ACLs among `records` protect a topic in a way that those of `image` do not.
pub(super) fn of_access(
    topic: &str,
    records: &[MetadataRecord],
    image: &MetadataImage,
    is_open_without_acls: bool,
) -> Option<String> {
    let filter = AclFilter {
        resource_type: Some(ResourceType::Topic),
        resource_name: Some(topic.to_owned()),
        pattern_type: PatternFilter::Match,
        ..AclFilter::default()
    };
    let is_open = is_open_without_acls && image.acls.matching(&filter).next().is_none();
    let missing = records.iter().filter_map(|record| {
        let MetadataRecord::AccessControlEntry(entry) = record else {
            return None;
        };
        let protects = is_open || entry.acl.permission == Permission::Deny;
        (protects && filter.matches(&entry.acl) && !image.acls.contains(&entry.acl))
            .then_some(&entry.acl)
    });
    let missing = list_names(BTreeSet::from_iter(missing));
    (!missing.is_empty()).then(|| {
        format!("more users may have access to '{topic}' than before, because these ACLs are not restored; add them first: {missing}")
    })
}

/// Describes the saved offsets that lie beyond the restored records.
pub(super) fn of_groups(backup: &Backup, status: &BackupStatus) -> Vec<String> {
    let mut ends = BTreeMap::new();
    for topic in &status.topics {
        ends.extend(topic.partitions.iter().map(|it| {
            let id = TopicIdPartition {
                topic_id: topic.topic_id,
                partition: it.partition,
            };
            (id, (&topic.name, it.end_offset))
        }));
    }
    let lines = backup.groups().iter().filter_map(|group| {
        let lowered = list_names(group.offsets.iter().filter_map(|(id, offset, _)| {
            let (name, _) = ends.get(id).filter(|(_, end)| offset > end)?;
            Some(format!("{offset} in {name}-{}", id.partition))
        }));
        (!lowered.is_empty()).then(|| {
            format!(
                "group '{}' continues at the end of the restored records instead of {lowered}",
                group.id
            )
        })
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use trimaran_metadata::record::{AccessControlEntry, Config};
    use trimaran_types::Timestamp;

    use super::*;

    fn setting(name: &str, value: &str) -> MetadataRecord {
        MetadataRecord::from(Config {
            resource_type: ConfigResourceType::Broker,
            resource_name: String::new(),
            name: name.to_owned(),
            value: Some(value.to_owned()),
        })
    }

    #[test]
    fn restore_replaces_no_value_and_shortens_no_retention() {
        let image = MetadataImage::default()
            .replay_pending(&[setting("num.partitions", "3")])
            .unwrap();
        for (name, value, has_topics, is_added, [differences, effects]) in [
            ("num.partitions", "3", true, false, [0, 0]),
            ("num.partitions", "7", false, false, [1, 0]),
            ("log.retention.ms", "1", false, true, [0, 0]),
            ("log.retention.ms", "1", true, false, [1, 0]),
            ("message.max.bytes", "999", false, true, [0, 0]),
            ("message.max.bytes", "999", true, true, [0, 1]),
        ] {
            let merge = Merge::new(
                vec![setting(name, value)],
                &image,
                &BTreeSet::new(),
                has_topics,
            );
            assert_eq!(merge.records.len(), usize::from(is_added), "{merge:?}");
            assert_eq!(
                [merge.differences.len(), merge.effects.len()],
                [differences, effects]
            );
            assert!(
                merge
                    .differences
                    .iter()
                    .chain(&merge.effects)
                    .all(|it| it.contains(name))
            );
        }
    }

    #[test]
    fn restore_of_one_topic_warns_about_the_acls_that_protected_it() {
        let entry = |permission: &str, name: &str| {
            let acl = serde_json::json!({
                "resource_type": "TOPIC", "resource_name": name, "pattern_type": "PREFIXED", "principal": "User:eve",
                "host": "*", "operation": "READ", "permission": permission,
            });
            MetadataRecord::from(AccessControlEntry {
                acl: serde_json::from_value(acl).unwrap(),
            })
        };
        let (allow, deny) = (entry("ALLOW", "sal"), entry("DENY", "sal"));
        for (saved, existing, is_open_without_acls, warns) in [
            (&deny, None, false, true),
            (&deny, Some(&allow), true, true),
            (&deny, Some(&deny), false, false),
            (&entry("DENY", "orders"), None, true, false),
            (&allow, None, false, false),
            (&allow, None, true, true),
            (&allow, Some(&deny), true, false),
        ] {
            let image = MetadataImage::default()
                .replay_pending(&Vec::from_iter(existing.cloned()))
                .unwrap();
            let warning = of_access(
                "salaries",
                std::slice::from_ref(saved),
                &image,
                is_open_without_acls,
            );
            assert_eq!(warning.is_some(), warns, "{saved:?} {existing:?}");
        }
    }

    #[test]
    fn topic_differs_only_where_the_cluster_does() {
        let image = trimaran_test_replicas::image("t", &[Some(1)]);
        let mut backup = Backup::of(&image, Timestamp(0));
        backup.topics[0].replication_factor = 0;
        let topics = [(&backup.topics[0], backup.topics[0].topic_id)];
        assert_eq!(of_topics(&topics, &backup, &image), [""; 0]);
        let other = [
            setting("log.retention.ms", "1"),
            setting("message.max.bytes", "999"),
        ];
        assert_eq!(
            of_topics(&topics, &backup, &image.replay_pending(&other).unwrap()),
            [
                "retention.ms=604800000 as a setting of the topic, because this cluster has another default: t",
                "this cluster's default max.message.bytes=999 instead of 9437184: t",
            ]
        );
    }
}
