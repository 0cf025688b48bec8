//! Tests the validation of settings.

use super::*;

fn entry(name: &str, value: Option<&str>) -> ConfigEntry {
    ConfigEntry {
        name: name.to_owned(),
        value: value.map(str::to_owned),
    }
}

fn normalized_value(result: Result<Vec<Change>, DecisionError>) -> Option<String> {
    result.unwrap().remove(0).value
}

fn message(result: Result<Vec<Change>, DecisionError>) -> String {
    let error = result.unwrap_err();
    assert_eq!(error.error, KafkaError::InvalidConfig);
    error.message
}

fn validate_for_topic(name: &str, value: &str) -> Result<Vec<Change>, DecisionError> {
    validate_topic_configs(&[entry(name, Some(value))])
}

fn cluster_value(name: &str, value: &str) -> Result<Vec<Change>, DecisionError> {
    validate_broker_configs(&[entry(name, Some(value))], None)
}

#[test]
fn values_valid_in_kafka_are_accepted_and_normalised() {
    for (name, value, expected) in [
        ("cleanup.policy", "compact, delete", "compact,delete"),
        ("cleanup.policy", "", ""),
        ("compression.lz4.level", "17", "17"),
        ("local.retention.ms", "3600000", "3600000"),
        ("message.downconversion.enable", "true", "true"),
        ("remote.log.copy.disable", "TRUE", "true"),
        ("compression.type", "zstd", "zstd"),
        ("compression.zstd.level", "-131072", "-131072"),
        ("max.message.bytes", "20971520", "20971520"),
        ("message.timestamp.type", "LogAppendTime", "LogAppendTime"),
        ("preallocate", "True", "true"),
        ("remote.storage.enable", "false", "false"),
        ("retention.bytes", "-2", "-2"),
        ("retention.ms", " 604800000 ", "604800000"),
        ("unclean.leader.election.enable", "FALSE", "false"),
    ] {
        assert_eq!(
            normalized_value(validate_for_topic(name, value)).as_deref(),
            Some(expected)
        );
    }
    for setting in TOPIC_SETTINGS {
        let entries = [entry(setting.name, None)];
        assert_eq!(normalized_value(validate_topic_configs(&entries)), None);
        if let Some(default) = setting.default {
            assert_eq!(
                normalized_value(validate_for_topic(setting.name, default)).as_deref(),
                Some(default)
            );
            if let Some(cluster_name) = setting.cluster_name {
                let cluster_value = normalized_value(cluster_value(cluster_name, default));
                assert_eq!(cluster_value.as_deref(), Some(default));
            }
        }
    }
}

#[test]
fn invalid_values_are_rejected_with_a_reason() {
    for (name, value, expected) in [
        (
            "flush.messages",
            "0",
            "flush.messages is 0, expected 1 to 9223372036854775807",
        ),
        (
            "max.message.bytes",
            "-1",
            "max.message.bytes is -1, expected 0 to 2147483647",
        ),
        (
            "retention.ms",
            "-2",
            "retention.ms is -2, expected -1 to 9223372036854775807",
        ),
        (
            "retention.ms",
            "7d",
            "retention.ms is '7d', expected a whole number of milliseconds",
        ),
        (
            "segment.bytes",
            "1G",
            "segment.bytes is '1G', expected a whole number of bytes",
        ),
        (
            "compression.type",
            "brotli",
            "compression.type is 'brotli', expected 'producer' or 'uncompressed' or 'gzip' or \
             'snappy' or 'lz4' or 'zstd'",
        ),
        (
            "remote.storage.enable",
            "yes",
            "remote.storage.enable is 'yes', expected 'true' or 'false'",
        ),
    ] {
        assert_eq!(message(validate_for_topic(name, value)), expected);
    }
    let long = validate_for_topic(
        "leader.replication.throttled.replicas",
        &"0:1,".repeat(8192),
    );
    assert!(message(long).ends_with("has 32768 bytes; the limit is 32767"));
    let twice = [entry("flush.ms", Some("1")), entry("flush.ms", None)];
    let error_text = message(validate_topic_configs(&twice));
    assert_eq!(error_text, "setting 'flush.ms' is given twice");
}

#[test]
fn static_and_cluster_wide_settings_cannot_be_set_per_broker() {
    let error_text = message(cluster_value("log.dirs", "/d"));
    assert!(
        error_text.contains("configuration file and restart"),
        "{error_text}"
    );
    let error_text = message(cluster_value("auto.leader.rebalance.enable", "false"));
    assert!(error_text.contains("a controller setting"), "{error_text}");
    let validate_for_broker =
        |name, value| validate_broker_configs(&[entry(name, Some(value))], Some(BrokerId(3)));
    let error_text = message(validate_for_broker("min.insync.replicas", "1"));
    assert!(
        error_text.contains("for the whole cluster, not for broker 3"),
        "{error_text}"
    );
    assert_eq!(
        normalized_value(validate_for_broker("log.retention.bytes", "5")).as_deref(),
        Some("5")
    );
    assert_eq!(
        normalized_value(cluster_value("num.partitions", "6")).as_deref(),
        Some("6")
    );
    let error_text = message(cluster_value("num.partitions", "10001"));
    assert_eq!(error_text, "num.partitions is 10001, expected 1 to 10000");
}

#[test]
fn suggests_only_close_matches() {
    for (name, suggestion) in [
        ("retention.msec", Some("retention.ms")),
        ("retention_ms", Some("retention.ms")),
        ("RETENTION.MS", Some("retention.ms")),
        ("cleanup.polcy", Some("cleanup.policy")),
        ("log.retention.ms", Some("retention.ms")),
        ("message.max.bytes", Some("max.message.bytes")),
        ("x.ms", None),
        ("no.such.setting", None),
    ] {
        let expected = suggestion.map_or(String::new(), |name_hint| {
            format!("; did you mean '{name_hint}'?")
        });
        let message = unknown_topic_setting(name).message;
        assert_eq!(message, format!("unknown topic setting '{name}'{expected}"));
    }
    for (name, suggestion) in [
        ("retention.ms", "log.retention.ms"),
        ("max.message.bytes", "message.max.bytes"),
        ("num.partition", "num.partitions"),
        ("log.dir", "log.dirs"),
    ] {
        let message = unknown_broker_setting(name).message;
        assert!(
            message.ends_with(&format!("did you mean '{suggestion}'?")),
            "{message}"
        );
    }
    for (name, suggestion) in [
        ("log.retention.hours", "log.retention.ms"),
        ("log.roll.hours", "log.roll.ms"),
    ] {
        let message = unknown_broker_setting(name).message;
        let expected = format!("use '{suggestion}', in milliseconds");
        assert!(message.ends_with(&expected), "{message}");
    }
    let message = unknown_topic_setting("log.retention.hours").message;
    assert!(
        message.ends_with("'retention.ms', in milliseconds"),
        "{message}"
    );
}
