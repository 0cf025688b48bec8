//! Checks the catalog against Kafka's settings, and against the parsers of both roles.

use std::collections::BTreeSet;
use std::path::Path;

use trimaran_broker::server::config::{BrokerConfig, descriptions};
use trimaran_config::{ConfigError, Settings};
use trimaran_controller::ControllerConfig;

use super::*;

pub(in crate::config) fn kafka_defaults() -> impl Iterator<Item = (&'static str, &'static str)> {
    let lines = include_str!("kafka-defaults.properties").lines();
    let lines = lines.filter(|line| !line.starts_with('#'));
    lines.map(|line| line.split_once('=').unwrap())
}

fn minimal_settings(key: &str, value: &str) -> Settings {
    let text = "node.id=1\nlog.dirs=/data\ncontroller.quorum.voters=1@localhost:9093\n";
    Settings::parse(text, &[(key.to_owned(), value.to_owned())]).unwrap()
}

fn parse_broker(key: &str, value: &str) -> Result<(), ConfigError> {
    BrokerConfig::from_settings(minimal_settings(key, value)).map(drop)
}

fn parse_controller(key: &str, value: &str) -> Result<(), ConfigError> {
    ControllerConfig::from_settings(minimal_settings(key, value)).map(drop)
}

/// Returns the errors of the roles that receive the setting or its replacements.
fn parse_errors(key: &str, value: &str) -> Vec<ConfigError> {
    let results = match classify(key, value) {
        Treatment::Broker => vec![parse_broker(key, value)],
        Treatment::Controller => vec![parse_controller(key, value)],
        Treatment::Both => vec![parse_broker(key, value), parse_controller(key, value)],
        Treatment::Skip(_) | Treatment::Report(_) => Vec::new(),
        Treatment::Replace(settings) => {
            let errors = settings.iter().map(|(key, value)| parse_errors(key, value));
            return errors.flatten().collect();
        }
        other => panic!("{key}={value}: {other:?}"),
    };
    results.into_iter().filter_map(Result::err).collect()
}

/// Returns the string literals of the roles' parsers that have the form of a key.
fn keys_in_parser_sources() -> BTreeSet<String> {
    let root = Path::new("../..");
    let mut files = vec![root.join("crates/transport/src/tls/settings.rs")];
    for directory in ["broker/src/server/config", "controller/src/config"] {
        let entries = std::fs::read_dir(root.join(directory)).unwrap();
        files.extend(entries.map(|entry| entry.unwrap().path()));
    }
    let is_key = |text: &&str| {
        let is_word = |word: &str| {
            !word.is_empty() && word.chars().all(|c| c.is_ascii_lowercase() || c == '_')
        };
        text.contains('.') && text.split('.').all(is_word) && !text.starts_with("listener.name.")
    };
    let mut keys = BTreeSet::new();
    for file in files.iter().filter(|path| path.is_file()) {
        let source = std::fs::read_to_string(file).unwrap();
        keys.extend(source.split('"').filter(is_key).map(str::to_owned));
    }
    keys
}

fn replacement(settings: &[(&str, &str)]) -> Treatment {
    let owned = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
    Treatment::Replace(settings.iter().map(owned).collect())
}

#[test]
fn every_name_has_one_rule() {
    let mut seen = BTreeSet::new();
    for (name, _) in entries() {
        assert!(seen.insert(name), "{name} is listed twice");
    }
}

#[test]
fn every_kafka_setting_is_listed_by_name() {
    let listed: BTreeSet<_> = names().collect();
    let missing = kafka_defaults().filter(|(key, _)| !listed.contains(key));
    assert_eq!(missing.collect::<Vec<_>>(), []);
    assert!(kafka_defaults().count() > 300);
}

#[test]
fn kafka_defaults_are_accepted_unless_they_need_a_secure_listener() {
    let needs_secure_listener = |key: &str| {
        let prefixes = ["ssl.", "sasl.", "connection.failed.authentication."];
        prefixes.iter().any(|prefix| key.starts_with(prefix))
    };
    for (key, value) in kafka_defaults().filter(|(key, _)| !is_server_setting(key)) {
        let errors = parse_errors(key, value);
        assert!(
            errors.is_empty() || needs_secure_listener(key),
            "{errors:?}"
        );
    }
}

#[test]
fn settings_go_to_exactly_the_roles_that_read_them() {
    let mut keys = keys_in_parser_sources();
    assert!(keys.contains("log.journal.bytes") && keys.contains("metadata.feed.cache.bytes"));
    keys.extend(names().map(str::to_owned));
    keys.retain(|key| !is_server_setting(key));
    let is_read = |result| !matches!(result, Err(ConfigError::UnknownKeys { .. }));
    let mut mismatches = Vec::new();
    for key in &keys {
        let by_broker = is_read(parse_broker(key, "1"));
        // A controller reads `ssl.client.auth` only to reject `none`.
        let by_controller = is_read(parse_controller(key, "1")) && key != "ssl.client.auth";
        // These settings reach the broker only if they are within their bounds.
        let is_streams_time = key.starts_with("group.streams.") && key.contains(".ms");
        let is_bounded =
            key.starts_with("group.share.") || is_streams_time || key == "fetch.max.bytes";
        let default = kafka_defaults().find(|(it, _)| it == key && is_bounded);
        let treatment = classify(key, default.map_or("1", |(_, value)| value));
        let to_broker = matches!(treatment, Treatment::Broker | Treatment::Both);
        let to_controller = matches!(treatment, Treatment::Controller | Treatment::Both);
        if (by_broker, by_controller) != (to_broker, to_controller) {
            mismatches.push((key, by_broker, by_controller, treatment));
        }
    }
    assert!(mismatches.is_empty(), "{mismatches:#?}");
}

#[test]
fn every_setting_that_a_broker_reads_has_a_description() {
    let is_read =
        |key: &&str| !matches!(parse_broker(key, "1"), Err(ConfigError::UnknownKeys { .. }));
    let read = names().filter(is_read);
    let missing = read.filter(|key| descriptions::description(key).is_none());
    assert_eq!(missing.collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn tuning_and_settings_of_absent_features_are_skipped() {
    for (key, value) in [
        ("num.io.threads", "8"),
        ("socket.send.buffer.bytes", "102400"),
        ("socket.request.max.bytes", "104857600"),
        ("share.coordinator.state.topic.min.isr", "1"),
        ("inter.broker.protocol.version", "3.6"),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
        ("confluent.license.topic.replication.factor", "1"),
        ("confluent.telemetry.exporter.c3.type", "http"),
        ("group.coordinator.rebalance.protocols", "consumer, classic"),
        (
            "listener.name.a.scram-sha-512.sasl.jaas.config",
            "org.apache.kafka.common.security.scram.ScramLoginModule required;",
        ),
        ("listener.name.a.sasl.kerberos.service.name", "kafka"),
        (
            "listener.name.a.oauthbearer.sasl.server.callback.handler.class",
            "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
        ),
    ] {
        let treatment = classify(key, value);
        assert!(
            matches!(treatment, Treatment::Skip(_)),
            "{key}: {treatment:?}"
        );
    }
}

#[test]
fn unsupported_behaviour_is_rejected_with_a_remedy_and_without_the_value() {
    for (key, value, remedy) in [
        ("zookeeper.connect", "zk:2181", "controller.quorum.voters"),
        ("confluent.tier.enable", "true", "'false'"),
        ("create.topic.policy.class.name", "a.Policy", "remove"),
        ("group.coordinator.rebalance.protocols", "classic", "remove"),
        ("controlled.shutdown.enable", "maybe", "'true' or 'false'"),
        ("controller.quorum.fetch.timeout.ms", "-5", "milliseconds"),
        (
            "sasl.server.callback.handler.class",
            "a.Handler",
            "built in",
        ),
        ("delegation.token.master.key", "hunter2", "secret.key"),
    ] {
        let Treatment::Reject(advice) = classify(key, value) else {
            panic!("{key}={value} is not rejected");
        };
        assert!(advice.contains(remedy), "{key}: {advice}");
        assert!(!advice.contains("hunter2"), "{key}: {advice}");
    }
}

#[test]
fn keys_that_kafka_ignores_and_limits_that_it_applies_are_reported() {
    for (key, remedy) in [
        ("advertised.host.name", "advertised.listeners="),
        ("port", "listeners="),
        ("create.topics", "trimaran topic create"),
        ("confluent.metadata.server.listeners", "not supported"),
    ] {
        let treatment = classify(key, "1");
        let has_remedy = matches!(&treatment, Treatment::Unknown(Some(it)) if it.contains(remedy));
        assert!(has_remedy, "{key}: {treatment:?}");
    }
    for (key, value) in [
        ("socket.request.max.bytes", "1024"),
        ("group.share.enable", "false"),
        ("unstable.api.versions.enable", "true"),
        ("transaction.partition.verification.enable", "false"),
    ] {
        assert!(
            matches!(classify(key, value), Treatment::Report(_)),
            "{key}"
        );
    }
}

#[test]
fn limits_are_honoured_within_their_bounds_and_reported_outside() {
    for (key, low, high) in [
        ("fetch.max.bytes", 1024, i64::from(i32::MAX)),
        ("group.share.max.share.sessions", 1, i64::from(i32::MAX)),
        ("group.share.max.size", 1, 1000),
    ] {
        for value in [low, high].map(|it| it.to_string()) {
            assert_eq!(classify(key, &value), Treatment::Broker, "{key}={value}");
            parse_broker(key, &value).unwrap();
        }
        for value in [low - 1, high + 1].map(|it| it.to_string()) {
            let treatment = classify(key, &value);
            assert!(matches!(treatment, Treatment::Report(_)), "{key}={value}");
        }
    }
}

#[test]
fn every_rejection_says_what_to_do() {
    for name in names() {
        if let Treatment::Reject(advice) = classify(name, "other") {
            let verbs = ["remove", "set ", "expected"];
            assert!(
                verbs.iter().any(|it| advice.contains(it)),
                "{name}: {advice}"
            );
        }
    }
}

#[test]
fn settings_with_another_form_are_replaced() {
    const ELECTION: &str = "controller.quorum.election.timeout.ms";
    type Pairs = &'static [(&'static str, &'static str)];
    let rows: [(&str, &str, Pairs); 8] = [
        ("controlled.shutdown.enable", "True", &[]),
        (
            "controlled.shutdown.enable",
            "false",
            &[("controlled.shutdown.timeout.ms", "0")],
        ),
        (
            "controller.quorum.fetch.timeout.ms",
            "2000",
            &[(ELECTION, "667")],
        ),
        (
            "controller.quorum.fetch.timeout.ms",
            "30s",
            &[(ELECTION, "10000")],
        ),
        (
            "controller.quorum.fetch.timeout.ms",
            "2147483647",
            &[(ELECTION, "300000")],
        ),
        ("group.consumer.assignors", "uniform, range", &[]),
        ("transaction.two.phase.commit.enable", " FALSE ", &[]),
        (
            "log.message.timestamp.difference.max.ms",
            "5000",
            &[
                ("log.message.timestamp.after.max.ms", "5000"),
                ("log.message.timestamp.before.max.ms", "5000"),
            ],
        ),
    ];
    for (key, value, expected) in rows {
        assert_eq!(classify(key, value), replacement(expected), "{key}={value}");
        assert_eq!(parse_errors(key, value), []);
    }
}

#[test]
fn oauth_settings_lose_the_prefix_of_their_mechanism() {
    let key = "listener.name.a.sasl.oauthbearer.expected.issuer";
    let prefixed = "listener.name.a.oauthbearer.sasl.oauthbearer.expected.issuer";
    assert_eq!(classify(prefixed, "x"), replacement(&[(key, "x")]));
    assert_eq!(classify(key, "x"), Treatment::Broker);
}

#[test]
fn empty_value_leaves_a_setting_unset_unless_it_has_a_meaning() {
    for key in ["num.partitions", "zookeeper.connect", "ssl.cipher.suites"] {
        assert_eq!(classify(key, " "), replacement(&[]), "{key}");
    }
    for key in ["log.cleanup.policy", "listener.name.a.ssl.client.auth"] {
        assert_eq!(classify(key, ""), Treatment::Broker, "{key}");
    }
}

#[test]
fn misspelt_setting_is_unknown_and_gets_a_suggestion() {
    for (key, expected) in [
        ("log.retention.hour", "log.retention.hours"),
        ("num.io.thread", "num.io.threads"),
        ("advertized.listeners", "advertised.listeners"),
        ("zookeeper.conect", "zookeeper.connect"),
        (
            "remote.log.storage.system.enabled",
            "remote.log.storage.system.enable",
        ),
        (
            "share.coordinator.state.topic.min.irs",
            "share.coordinator.state.topic.min.isr",
        ),
        (
            "listener.name.a.ssl.client.atuh",
            "listener.name.a.ssl.client.auth",
        ),
        ("retention.ms", "log.retention.ms"),
        ("auto.create.topics", "auto.create.topics.enable"),
    ] {
        let advice = Some(format!("did you mean '{expected}'?"));
        for value in ["1", ""] {
            assert_eq!(classify(key, value), Treatment::Unknown(advice.clone()));
        }
    }
    for key in [
        "favourite.colour",
        "listener.name.a",
        "listener.name.a.",
        "",
    ] {
        assert_eq!(classify(key, "1"), Treatment::Unknown(None), "{key}");
    }
}

#[test]
fn programs_of_one_role_explain_the_settings_that_they_reject() {
    use RoleProgram::{Broker, Controller};
    for (program, key, expected) in [
        (Broker, "port", "listeners=PLAINTEXT://:9092"),
        (
            Broker,
            "zookeeper.connect",
            "controller.quorum.bootstrap.servers",
        ),
        (
            Broker,
            "ssl.client.authentication",
            "ssl.client.auth selects",
        ),
        (Controller, "zookeeper.connect", "controller.quorum.voters"),
        (Broker, "num.io.threads", "num.network.threads"),
        (Broker, "sasl.kerberos.service.name", "Kerberos principal"),
        (
            Broker,
            "auto.leader.rebalance.enable",
            "the controller configuration",
        ),
        (
            Broker,
            "log.retention.huors",
            "did you mean 'log.retention.hours'?",
        ),
        (Controller, "num.partitions", "the broker configuration"),
        (
            Controller,
            "controller.quorum.fetch.timeout.ms",
            "'trimaran server' accepts",
        ),
    ] {
        let settings = minimal_settings(key, "3");
        let error = match program {
            Broker => BrokerConfig::from_settings(settings).unwrap_err(),
            Controller => ControllerConfig::from_settings(settings).unwrap_err(),
        };
        let message = program.explain(error).to_string();
        assert!(message.contains(expected), "{key}: {message}");
        assert!(!message.contains("process.roles"), "{key}: {message}");
    }
}
