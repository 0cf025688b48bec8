//! Checks that a Kafka configuration keeps its meaning: its defaults, and its settings for one listener.

use trimaran_metadata::settings::{group_setting, topic_setting_by_cluster_name};

use super::catalog::catalog_test::kafka_defaults;
use super::catalog::{Treatment, classify};
use super::config_test::FakeHost;
use super::*;

/// A node that reads the settings of TLS and SASL too.
const SECURED: &str = "
listeners=CLIENT://localhost:9092,CONTROLLER://localhost:9093
listener.security.protocol.map=CLIENT:SASL_SSL,CONTROLLER:SSL
ssl.keystore.location=node.pem
ssl.truststore.location=ca.pem
sasl.oauthbearer.jwks.endpoint.url=file:/keys
sasl.oauthbearer.expected.issuer=issuer
sasl.oauthbearer.expected.audience=audience
";

/// Values that have the effect of an unset key, although the configuration represents them otherwise.
const SAME_AS_UNSET: [(&str, &str); 2] = [
    ("ssl.enabled.protocols", "TLSv1.2,TLSv1.3"),
    ("ssl.principal.mapping.rules", "DEFAULT"),
];

fn load(line: &str) -> Result<NodeConfig, InvalidConfig> {
    let file = tempfile::NamedTempFile::with_suffix(".properties").unwrap();
    std::fs::write(file.path(), format!("{SECURED}{line}")).unwrap();
    let sources = Sources {
        file: Some(file.path().to_owned()),
        ..Sources::default()
    };
    NodeConfig::load_on(&sources, &FakeHost(&[]))
}

/// Describes what the roles do, without the record of how that was configured.
fn behaviour(config: NodeConfig) -> String {
    let mut broker = config.broker.unwrap();
    broker.explicit_settings.clear();
    broker.defaults.clear();
    broker.ignored_settings.clear();
    format!("{broker:?} {:?}", config.controller)
}

/// Returns whether a node without `key` behaves otherwise than Kafka does with its default `value`.
fn has_other_default(key: &str, value: &str, unset: &str) -> bool {
    if SAME_AS_UNSET.contains(&(key, value)) {
        return false;
    }
    if let Some(setting) = topic_setting_by_cluster_name(key) {
        return setting.default != Some(value);
    }
    let of_group = key.strip_prefix("group.").and_then(group_setting);
    if let Some(setting) = of_group.filter(|_| !key.starts_with("group.consumer.")) {
        return setting.default != value;
    }
    let in_ms = key.strip_suffix(".hours").map(|stem| format!("{stem}.ms"));
    if let Some(setting) = in_ms.as_deref().and_then(topic_setting_by_cluster_name) {
        let milliseconds = value.parse::<u64>().unwrap() * 3_600_000;
        return setting.default != Some(&milliseconds.to_string());
    }
    load(&format!("{key}={value}"))
        .map(behaviour)
        .ok()
        .as_deref()
        != Some(unset)
}

#[test]
fn manual_lists_exactly_the_defaults_that_differ_from_kafkas() {
    let page = std::fs::read_to_string("../../docs/reference/settings.md").unwrap();
    let (_, section) = page
        .split_once("### Defaults that differ from Kafka's")
        .unwrap();
    let rows = section.lines().take_while(|line| !line.starts_with('#'));
    let rows: BTreeMap<&str, &str> = rows
        .filter_map(|line| line.strip_prefix("| `")?.split_once("` | "))
        .collect();
    let unset = behaviour(load("").unwrap());
    let mut wrong = Vec::new();
    for (key, value) in kafka_defaults()
        .filter(|(key, value)| !value.is_empty() && !SECURED.contains(&format!("\n{key}=")))
    {
        let is_read = !matches!(
            classify(key, value),
            Treatment::Skip(_) | Treatment::Report(_)
        );
        let differs = is_read && has_other_default(key, value, &unset);
        let is_right = match rows.get(key) {
            Some(row) => {
                row.starts_with(&format!("`{value}` |")) && (differs || row.contains("machine"))
            }
            None => !differs,
        };
        wrong.extend((!is_right).then_some((key, value, differs)));
    }
    assert!(wrong.is_empty() && !rows.is_empty(), "{wrong:#?}");
}

#[test]
fn every_setting_of_kafka_is_accepted_with_a_listeners_prefix() {
    let limits = [
        ("max.connections", "100"),
        ("max.connection.creation.rate", "10"),
        ("connections.max.reauth.ms", "60000"),
        ("sasl.server.max.receive.size", "4096"),
    ];
    // Kafka's default mechanism needs a keytab.
    let defaults = kafka_defaults()
        .filter(|(key, value)| !value.is_empty() && *key != "sasl.enabled.mechanisms");
    let mut rejected = Vec::new();
    for (key, value) in defaults.chain(limits) {
        for prefix in ["client", "client.scram-sha-512", "controller"] {
            rejected.extend(load(&format!("listener.name.{prefix}.{key}={value}")).err());
        }
    }
    assert!(rejected.is_empty(), "{rejected:#?}");
}

#[test]
fn setting_with_a_listeners_prefix_applies_to_that_listener_or_is_reported() {
    let config = load(
        "listener.name.client.max.connections=100\nlistener.name.client.max.connection.creation.rate=10\n\
         listener.name.client.sasl.server.max.receive.size=4096\nlistener.name.client.controlled.shutdown.enable=false\n\
         listener.name.controller.max.connections=5",
    );
    let broker = config.unwrap().broker.unwrap();
    let (kafka, http) = (&broker.listeners.kafka, &broker.listeners.http);
    assert_eq!(
        (kafka.connections_max, http.connections_max),
        (Some(100), None)
    );
    assert_eq!(kafka.accept_rate.map(u32::from), Some(10));
    assert_eq!(kafka.security.authentication.sasl_frame_bytes_max, 4096);
    assert!(!broker.session.shutdown_timeout.is_zero());
    let reported: Vec<_> = broker
        .ignored_settings
        .iter()
        .filter_map(|it| it.split(':').next())
        .collect();
    assert_eq!(
        reported,
        [
            "listener.name.client.controlled.shutdown.enable",
            "listener.name.controller.max.connections"
        ]
    );
}
