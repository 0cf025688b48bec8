//! [`alter_topic_configs`]: changes a topic's settings.

use trimaran_api::controller::{AlterTopicConfigsRequest, TopicStatus};
use trimaran_metadata::record::{Config, ConfigResourceType};
use trimaran_metadata::{MetadataImage, MetadataRecord};
use trimaran_types::{KafkaError, TopicName};

use super::lifecycle::check_size;
use super::topic_status;
use crate::decide::remote::check_tiering;
use crate::decide::settings::{
    Change, Consequences, check_lags, check_metadata_version, consequences, touches_lags,
    validate_topic_configs,
};
use crate::decide::{Decision, DecisionError, FollowUp};

/// The result of changing a topic's settings.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct AlteredConfigs {
    /// The topic's status after the change.
    pub topic: TopicStatus,
    /// `ElectLeaderless` if a leaderless partition allows unclean elections.
    pub follow_up: FollowUp,
}

/// Atomically changes the listed settings (KIP-339) and returns the resulting topic. Unchanged
/// values produce no record.
///
/// # Errors
/// Fails if the topic does not exist, or if a setting is unknown, duplicated or invalid.
pub(crate) fn alter_topic_configs(
    view: &MetadataImage,
    name: &TopicName,
    request: &AlterTopicConfigsRequest,
) -> Result<Decision<AlteredConfigs>, DecisionError> {
    if view.topics.by_name(name).is_none() {
        let message = format!("topic '{name}' does not exist");
        return Err(DecisionError::new(
            KafkaError::UnknownTopicOrPartition,
            message,
        ));
    }
    let changes = validate_topic_configs(&request.configs)?;
    check_metadata_version(view, &changes)?;
    let changes_lag_settings = touches_lags(&changes);
    let is_changed = |change: &Change| {
        let mut overrides = view.configs.topic(name);
        let current = overrides.find(|(current, _)| *current == change.name);
        current.map(|(_, value)| value) != change.value.as_deref()
    };
    let records: Vec<MetadataRecord> = changes
        .into_iter()
        .filter(is_changed)
        .map(|change| {
            MetadataRecord::from(Config {
                resource_type: ConfigResourceType::Topic,
                resource_name: name.to_string(),
                name: change.name,
                value: change.value,
            })
        })
        .collect();
    let Consequences {
        mut records,
        after,
        mut follow_up,
    } = consequences(view, records, Some(name))?;
    if changes_lag_settings {
        check_lags(&after, name)?;
    }
    check_tiering(view, &after, name)?;
    check_size(name, &records)?;
    let topic = after.topics.by_name(name).ok_or_else(|| {
        let message =
            format!("internal error: topic {name} is missing after changing its settings");
        DecisionError::new(KafkaError::UnknownServerError, message)
    })?;
    if request.validate_only {
        records.clear();
        follow_up = FollowUp::Nothing;
    }
    let response = AlteredConfigs {
        topic: topic_status(&after, topic),
        follow_up,
    };
    Ok(Decision { records, response })
}

#[cfg(test)]
mod tests {
    use trimaran_api::controller::ConfigEntry;
    use trimaran_types::BrokerId;

    use super::*;
    use crate::decide::test_cluster::{TestCluster, expect_error, ids, leader_and_isr};

    fn request(entries: &[(&str, Option<&str>)]) -> AlterTopicConfigsRequest {
        AlterTopicConfigsRequest {
            configs: entries
                .iter()
                .map(|(name, value)| ConfigEntry {
                    name: (*name).to_owned(),
                    value: value.map(str::to_owned),
                })
                .collect(),
            validate_only: false,
        }
    }

    #[test]
    fn schema_validation_needs_metadata_version_5() {
        let mut cluster = TestCluster::at_level(trimaran_metadata::MetadataVersion::V4, 1);
        cluster.create_topic("t", &[&[1]], &[]);
        let name = TopicName::new("t").unwrap();
        let changes = request(&[("confluent.value.schema.validation", Some("true"))]);
        let error = expect_error(alter_topic_configs(&cluster.image, &name, &changes));
        assert_eq!(error.error, KafkaError::InvalidConfig);
        assert!(error.message.contains("need metadata.version 5"), "{error}");
    }

    #[test]
    fn only_listed_settings_change() {
        let mut cluster = TestCluster::with_brokers(3);
        cluster.create_topic(
            "t",
            &[&[1, 2, 3]],
            &[("retention.ms", "1"), ("flush.ms", "5")],
        );
        let name = TopicName::new("t").unwrap();
        let changes = request(&[
            ("retention.ms", Some("2")),
            ("flush.ms", None),
            ("segment.ms", None),
        ]);
        let decision = alter_topic_configs(&cluster.image, &name, &changes).unwrap();
        // Resetting `segment.ms`, which was never set, produces no record.
        assert_eq!(decision.records.len(), 2);
        let dry_run_request = AlterTopicConfigsRequest {
            validate_only: true,
            ..changes.clone()
        };
        let dry_run = alter_topic_configs(&cluster.image, &name, &dry_run_request).unwrap();
        assert_eq!(
            (dry_run.records, &dry_run.response),
            (vec![], &decision.response)
        );
        let status = cluster.commit(decision).topic;
        assert_eq!(
            status.configs,
            [("retention.ms".to_owned(), "2".to_owned())].into()
        );
        let repeated = alter_topic_configs(&cluster.image, &name, &changes).unwrap();
        assert_eq!(repeated.records, vec![]);
    }

    #[test]
    fn unknown_topic_and_invalid_settings_are_rejected() {
        let mut cluster = TestCluster::with_brokers(1);
        cluster.create_topic("t", &[&[1]], &[]);
        let name = |text| TopicName::new(text).unwrap();
        for (topic, entries, error) in [
            (
                "u",
                &[("retention.ms", Some("2"))][..],
                KafkaError::UnknownTopicOrPartition,
            ),
            (
                "t",
                &[("retention.ms", Some("x"))][..],
                KafkaError::InvalidConfig,
            ),
            ("t", &[("no.such", None)][..], KafkaError::InvalidConfig),
            (
                "t",
                &[("flush.ms", Some("1")), ("flush.ms", None)][..],
                KafkaError::InvalidConfig,
            ),
        ] {
            let rejection = alter_topic_configs(&cluster.image, &name(topic), &request(entries));
            assert_eq!(expect_error(rejection).error, error, "{entries:?}");
        }
    }

    #[test]
    fn min_compaction_lag_cannot_exceed_max() {
        let mut cluster = TestCluster::with_brokers(1);
        cluster.create_topic("t", &[&[1]], &[("min.compaction.lag.ms", "50")]);
        let name = TopicName::new("t").unwrap();
        let max = |ms| request(&[("max.compaction.lag.ms", Some(ms))]);
        let rejection = expect_error(alter_topic_configs(&cluster.image, &name, &max("49")));
        let expected = "topic 't' would have min.compaction.lag.ms 50, which is above its \
                        max.compaction.lag.ms 49";
        assert_eq!(
            (rejection.error, &*rejection.message),
            (KafkaError::InvalidConfig, expected)
        );
        let decision = alter_topic_configs(&cluster.image, &name, &max("50")).unwrap();
        cluster.commit(decision);
        // Raising the minimum above the maximum is rejected too.
        let min = request(&[("min.compaction.lag.ms", Some("51"))]);
        expect_error(alter_topic_configs(&cluster.image, &name, &min));
        let raise_min_and_reset_max = request(&[
            ("min.compaction.lag.ms", Some("70")),
            ("max.compaction.lag.ms", None),
        ]);
        assert!(alter_topic_configs(&cluster.image, &name, &raise_min_and_reset_max).is_ok());
    }

    #[test]
    fn lowering_min_isr_clears_eligible_replicas() {
        let mut cluster = TestCluster::with_brokers(2);
        cluster.create_topic("t", &[&[1, 2]], &[("min.insync.replicas", "2")]);
        cluster.fence(2);
        assert_eq!(cluster.state("t", 0).eligible_leader_replicas, ids(&[2]));
        let name = TopicName::new("t").unwrap();
        let changes = request(&[("min.insync.replicas", Some("1"))]);
        let decision = alter_topic_configs(&cluster.image, &name, &changes).unwrap();
        cluster.commit(decision);
        let state = cluster.state("t", 0);
        assert_eq!(state.eligible_leader_replicas, ids(&[]));
        assert_eq!(leader_and_isr(state), (Some(1), vec![1]));
    }

    #[test]
    fn enabling_unclean_election_requests_an_election() {
        let mut cluster = TestCluster::with_brokers(2);
        cluster.create_topic(
            "t",
            &[&[1, 2]],
            &[("min.insync.replicas", "1"), ("flush.messages", "100")],
        );
        cluster.set_isr("t", 0, &[1]);
        cluster.fence(1);
        // The broker restarts and may have lost unsynced records.
        let registration = cluster.register_request(1);
        cluster.register(&registration);
        let state = cluster.state("t", 0);
        assert_eq!(
            (state.leader, &state.eligible_leader_replicas),
            (None, &ids(&[]))
        );
        let name = TopicName::new("t").unwrap();
        let unclean = request(&[("unclean.leader.election.enable", Some("true"))]);
        let dry_run = AlterTopicConfigsRequest {
            validate_only: true,
            ..unclean.clone()
        };
        let retention = request(&[("retention.ms", Some("2"))]);
        for (request, expected) in [
            (&retention, FollowUp::Nothing),
            (&dry_run, FollowUp::Nothing),
            (&unclean, FollowUp::ElectLeaderless),
            // Repeating the request triggers the follow-up again.
            (&unclean, FollowUp::ElectLeaderless),
        ] {
            let decision = alter_topic_configs(&cluster.image, &name, request).unwrap();
            assert_eq!(cluster.commit(decision).follow_up, expected, "{request:?}");
        }
        cluster.elect_after_waiting();
        assert_eq!(cluster.state("t", 0).leader, Some(BrokerId(2)));
        let decision = alter_topic_configs(&cluster.image, &name, &unclean).unwrap();
        assert_eq!(decision.response.follow_up, FollowUp::Nothing);
    }
}
