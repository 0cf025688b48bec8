//! Tests that the cluster's defaults go from one configured value to the next in one decision.

use trimaran_api::controller::{AlterBrokerConfigsRequest, ConfigEntry};
use trimaran_metadata::{Snapshot, portable_records};

use super::*;
use crate::decide::Decision;
use crate::decide::settings::alter_broker_configs;
use crate::decide::test_cluster::{TestCluster, expect_error};

const KEY: &str = "log.retention.ms";

fn values(value: Option<&str>) -> FileValues {
    FileValues::from_iter(value.map(|value| (KEY.to_owned(), value.to_owned())))
}

/// Returns the files of the brokers 1, 2 and so on.
fn files(retentions: &[Option<&str>]) -> BrokerFiles {
    let files = retentions.iter().map(|value| values(*value));
    (1..).map(BrokerId).zip(files).collect()
}

fn dynamic_change(value: Option<&str>) -> AlterBrokerConfigsRequest {
    AlterBrokerConfigsRequest {
        is_from_client: true,
        broker_id: None,
        configs: vec![ConfigEntry {
            name: KEY.to_owned(),
            value: value.map(str::to_owned),
        }],
        validate_only: false,
        file: None,
    }
}

fn set(cluster: &mut TestCluster, value: Option<&str>, reported: &BrokerFiles) {
    let decision = alter_broker_configs(&cluster.image, &dynamic_change(value), reported);
    cluster.commit(decision.unwrap());
}

fn stored_file(cluster: &TestCluster, broker: u32) -> FileValues {
    let files = cluster.image.configs.broker_files();
    files.get(&BrokerId(broker)).cloned().unwrap_or_default()
}

fn publish(cluster: &mut TestCluster, broker: u32, value: Option<&str>) {
    publish_after(cluster, broker, value, stored_file(cluster, broker));
}

fn publish_after(
    cluster: &mut TestCluster,
    broker: u32,
    value: Option<&str>,
    previous: FileValues,
) {
    let request = AlterBrokerConfigsRequest {
        file: Some(BrokerFile {
            broker_id: BrokerId(broker),
            values: values(value),
            previous,
        }),
        ..dynamic_change(Some("13"))
    };
    let decision = alter_broker_configs(&cluster.image, &request, &BrokerFiles::new());
    cluster.commit(decision.unwrap());
}

fn commit(cluster: &mut TestCluster, records: Vec<MetadataRecord>) {
    let response = ();
    cluster.commit(Decision { records, response });
}

fn effective(cluster: &TestCluster) -> Option<&str> {
    cluster.image.cluster_default("retention.ms").1
}

#[test]
fn rolling_changes_apply_with_the_first_broker_and_removals_with_the_last() {
    let mut cluster = TestCluster::with_brokers(3);
    for (broker, value, expected) in [
        (1, Some("1"), Some("1")),
        (2, Some("1"), Some("1")),
        (3, Some("5"), Some("1")),
        (1, Some("2"), Some("2")),
        (2, Some("1"), Some("2")),
        (2, Some("2"), Some("2")),
        (1, None, Some("2")),
        (2, None, Some("5")),
        (3, None, None),
    ] {
        publish(&mut cluster, broker, value);
        assert_eq!(effective(&cluster), expected, "{broker} {value:?}");
    }
}

#[test]
fn restored_or_replaced_broker_with_an_outdated_file_changes_no_value() {
    for on_its_disk in [Some("1"), None] {
        let mut cluster = TestCluster::with_brokers(2);
        for broker in [1, 2] {
            publish(&mut cluster, broker, Some("365"));
        }
        publish_after(&mut cluster, 2, Some("1"), values(on_its_disk));
        assert_eq!(effective(&cluster), Some("365"));
    }
}

#[test]
fn new_policy_does_not_meet_a_shorter_limit_of_the_old_files() {
    let (mut cluster, policy) = (TestCluster::with_brokers(3), "log.cleanup.policy");
    let phases = [(Some("1"), "compact"), (None, "delete")];
    for (retention, value) in phases {
        for broker in 1..=3 {
            let mut file = BrokerFile {
                broker_id: BrokerId(broker),
                values: values(retention),
                previous: stored_file(&cluster, broker),
            };
            file.values.insert(policy.to_owned(), value.to_owned());
            let records = store_file(&cluster.image, &file);
            commit(&mut cluster, records);
            assert_eq!(*cluster.image.configs.file_defaults(), file.values);
        }
    }
}

#[test]
fn dynamic_value_hides_the_files_until_it_is_removed() {
    let (mut cluster, unreported) = (TestCluster::with_brokers(1), BrokerFiles::new());
    publish(&mut cluster, 1, Some("1"));
    set(&mut cluster, Some("1"), &unreported);
    publish(&mut cluster, 1, Some("2"));
    assert_eq!(effective(&cluster), Some("1"));
    for _ in 0..2 {
        set(&mut cluster, None, &unreported);
        assert_eq!(effective(&cluster), Some("2"));
    }
}

#[test]
fn value_of_a_removed_broker_stays_until_it_is_unset() {
    let mut cluster = TestCluster::with_brokers(2);
    publish(&mut cluster, 2, Some("-1"));
    publish(&mut cluster, 1, Some("1"));
    cluster.fence(2);
    let removal = crate::decide::brokers::unregister(&cluster.image, BrokerId(2));
    cluster.commit(removal.unwrap());
    assert_eq!(effective(&cluster), Some("-1"));
    set(&mut cluster, None, &BrokerFiles::new());
    assert_eq!(effective(&cluster), Some("1"));
}

#[test]
fn removal_below_version_12_becomes_a_change_to_a_reported_value() {
    for (reported, expected) in [
        ([Some("5"), Some("5")], Some("5")),
        ([None, Some("5")], Some("5")),
        ([Some("5"), Some("-1")], Some("-1")),
        ([Some("50"), Some("9")], Some("9")),
        ([None, None], None),
    ] {
        let mut cluster = TestCluster::at_level(MetadataVersion::V11, 2);
        set(&mut cluster, Some("9"), &BrokerFiles::new());
        let early = alter_broker_configs(&cluster.image, &dynamic_change(None), &files(&[None]));
        assert!(expect_error(early).message.contains("broker 2"));
        set(&mut cluster, None, &files(&reported));
        assert_eq!(effective(&cluster), expected, "{reported:?}");
    }
}

#[test]
fn removal_by_a_client_below_version_12_applies_no_built_in_retention_while_a_file_is_unknown() {
    let mut cluster = TestCluster::at_level(MetadataVersion::V11, 2);
    set(&mut cluster, Some("9"), &BrokerFiles::new());
    cluster.fence(2);
    let unknown = alter_broker_configs(&cluster.image, &dynamic_change(None), &files(&[None]));
    assert!(expect_error(unknown).message.contains("broker 2 is down"));
    let from_a_starting_broker = AlterBrokerConfigsRequest {
        is_from_client: false,
        ..dynamic_change(None)
    };
    assert!(alter_broker_configs(&cluster.image, &from_a_starting_broker, &files(&[None])).is_ok());
    set(&mut cluster, None, &files(&[Some("5")]));
    assert_eq!(effective(&cluster), Some("5"));
}

#[test]
fn upgrade_and_downgrade_change_no_effective_value() {
    for (dynamic, after_removal) in [("1", "1"), ("2", "2"), ("9", "2")] {
        let mut cluster = TestCluster::at_level(MetadataVersion::V11, 2);
        let reported = files(&[Some("1"), Some("2")]);
        set(&mut cluster, Some(dynamic), &reported);
        let before = cluster.image.clone();
        let mut records = vec![MetadataVersion::V12.record().into()];
        records.extend(separate_file_defaults(&cluster.image, &reported).unwrap());
        commit(&mut cluster, records);
        assert_eq!(effective(&cluster), Some(dynamic));
        assert_eq!(cluster.image.configs.file_defaults()[KEY], after_removal);
        assert_eq!(dynamic_value(&cluster.image, KEY).is_some(), dynamic == "9");
        assert_eq!(portable_records(&cluster.image), portable_records(&before));
        let rebuilt = Snapshot::from_image(&cluster.image).image().unwrap();
        assert_eq!(rebuilt.configs, cluster.image.configs);

        commit(&mut cluster, vec![MetadataVersion::V11.record().into()]);
        assert_eq!(cluster.image.configs, before.configs);
    }
}
