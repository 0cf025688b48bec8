//! Tests of the translation of environment variables.

use super::*;
use crate::config::catalog::{Treatment, classify};
use crate::config::values::Values;

/// Reads `NAME=value` pairs, with one file in the secrets directory.
fn read_pairs(pairs: &[&str]) -> Result<Environment, ConfigError> {
    let pairs = pairs.iter().map(|pair| pair.split_once('=').unwrap());
    let variables = pairs.map(|(name, value)| (name.to_owned(), value.to_owned()));
    read(&variables.collect(), &|path| match path.to_str() {
        Some("/etc/kafka/secrets/key_creds") => Ok(" hunter2\r\n".to_owned()),
        _ => Err(io::ErrorKind::NotFound.into()),
    })
}

/// Returns the settings as `key=value`.
fn settings(pairs: &[&str]) -> Vec<String> {
    let settings = read_pairs(pairs).unwrap().settings.into_iter();
    settings
        .map(|it| format!("{}={}", it.key, it.value))
        .collect()
}

fn error(pairs: &[&str]) -> String {
    read_pairs(pairs).err().expect("an error").to_string()
}

fn assert_all_skipped(pairs: &[&str], reason: &str) {
    assert_eq!(settings(pairs), [""; 0]);
    let skipped = read_pairs(pairs).unwrap().skipped;
    assert_eq!(skipped.len(), pairs.len(), "{skipped:?}");
    assert!(
        skipped.iter().all(|(_, it)| it.contains(reason)),
        "{skipped:?}"
    );
}

#[test]
fn names_map_to_keys_as_in_the_kafka_images() {
    for (name, key) in [
        ("KAFKA_LOG_RETENTION_HOURS", "log.retention.hours"),
        ("KAFKA_CFG_NODE_ID", "node.id"),
        ("KAFKA_A_B__C___D", "a.b_c-d"),
        ("CLUSTER_ID", "cluster.id"),
        ("KAFKA_CLUSTER_ID", "cluster.id"),
        ("KAFKA_KRAFT_CLUSTER_ID", "cluster.id"),
        ("KAFKA_TLS_CLIENT_AUTH", "ssl.client.auth"),
        ("KAFKA_ALLOW__INSECURE", "allow_insecure"),
        ("KAFKA_ALLOW_INSECURE", "allow_insecure"),
        ("KAFKA_LISTENERS_INTER_NODE", "listeners.inter_node"),
        (
            "KAFKA_ADVERTISED_LISTENERS_INTER_NODE",
            "advertised.listeners.inter_node",
        ),
    ] {
        assert_eq!(settings(&[&format!("{name}=v")]), [format!("{key}=v")]);
    }
    let other = read_pairs(&["PATH=/bin", "KAFKA=1", "KAFKA1_PORT=1", "MY_CLUSTER_ID=1"]).unwrap();
    assert!(other.settings.is_empty() && other.skipped.is_empty());
}

#[test]
fn listener_names_keep_their_underscores() {
    let key = |protocol_map: &str, rest: &str| {
        let protocol_map = format!("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP={protocol_map}");
        let variable = format!("KAFKA_LISTENER_NAME_{rest}=v");
        let mut environment = read_pairs(&[&variable, &protocol_map]).unwrap();
        environment.settings.remove(0).key
    };
    for (protocol_map, rest, expected) in [
        ("", "OUTSIDE_SSL_CLIENT_AUTH", "outside.ssl.client.auth"),
        ("", "SASL_SSL_SSL_CLIENT_AUTH", "sasl_ssl.ssl.client.auth"),
        ("", "SASL__SSL_SSL_CLIENT_AUTH", "sasl_ssl.ssl.client.auth"),
        ("", "TC___0_SSL_CLIENT_AUTH", "tc-0.ssl.client.auth"),
        (
            "",
            "INTER_NODE_SSL_KEYSTORE_LOCATON",
            "inter_node.ssl.keystore.locaton",
        ),
        (
            "",
            "A_B_SCRAM___SHA___256_SASL_JAAS_CONFIG",
            "a_b.scram-sha-256.sasl.jaas.config",
        ),
        (
            "A:SASL_SSL",
            "A_PLAIN_SASL_JAAS_CONFIG",
            "a.plain.sasl.jaas.config",
        ),
        (
            "B:SSL, A_PLAIN:SSL",
            "A_PLAIN_SSL_CLIENT_AUTH",
            "a_plain.ssl.client.auth",
        ),
        ("", "A_NONSENSE", "a.nonsense"),
    ] {
        assert_eq!(key(protocol_map, rest), format!("listener.name.{expected}"));
    }
}

#[test]
fn variables_of_the_jvm_and_of_clients_are_skipped() {
    let jvm = [
        "KAFKA_HEAP_OPTS=-Xmx1G",
        "KAFKA_OPTS=-javaagent:/jmx.jar=7071:/jmx.yml",
        "KAFKA_JVM_PERFORMANCE_OPTS=-Djdk.tls.ephemeralDHKeySize=2048 -Djdk.tls.client.protocols=TLSv1.2",
        "KAFKA_JMX_PORT=9101",
        "KAFKA_JMX_OPTS=-Djavax.net.ssl.keyStore=/jmx.jks",
        "KAFKA_HOME=/opt/kafka",
        "KAFKA_VERSION=4.4.0",
    ];
    assert_all_skipped(&jvm, "JVM");
    let logging = [
        "KAFKA_LOG4J_ROOT_LOGLEVEL=WARN",
        "KAFKA_TOOLS_LOG4J_LOGLEVEL=ERROR",
    ];
    assert_all_skipped(&logging, "KAFKA_LOGGING_LEVEL");
    let clients = [
        "KAFKA_BOOTSTRAP_SERVERS=localhost:9092",
        "KAFKA_BROKERS=localhost:9092",
        "KAFKA_CONSUMER_GROUP_ID=billing",
        "KAFKA_TOPIC_ORDERS=orders",
        "KAFKA_SASL_PASSWORD=hunter2",
    ];
    assert_all_skipped(&clients, "client");
}

#[test]
fn variables_that_describe_services_are_skipped() {
    let injected = [
        "KAFKA_PORT=tcp://10.0.0.1:9092",
        "KAFKA_SERVICE_HOST=10.0.0.1",
        "KAFKA_SERVICE_PORT=9092",
        "KAFKA_UI_SERVICE_PORT_HTTP=80",
        "KAFKA_REST_PORT=tcp://10.0.0.2:8082",
        "KAFKA_0_EXTERNAL_PORT=udp://10.0.0.3:9094",
        "KAFKA_PORT_9092_TCP=tcp://10.0.0.1:9092",
        "KAFKA_HEADLESS_PORT_9092_TCP_ADDR=10.0.0.4",
        "KAFKA_HEADLESS_PORT_9092_TCP_PORT=9092",
        "KAFKA_HEADLESS_PORT_9092_SCTP_PROTO=sctp",
        "KAFKA_OLD_1_NAME=/broker/kafka-old_1",
        "KAFKA_OLD_1_ENV_KAFKA_BROKER_ID=7",
    ];
    assert_all_skipped(&injected, "Kubernetes");
}

#[test]
fn settings_and_misspellings_are_not_mistaken_for_other_variables() {
    for (pair, expected) in [
        ("KAFKA_PORT=29092", "port=29092"),
        ("KAFKA_LISTENERS=TCP://:9092", "listeners=TCP://:9092"),
        (
            "KAFKA_SASL_KERBEROS_SERVICE_NAME=kafka",
            "sasl.kerberos.service.name=kafka",
        ),
        (
            "KAFKA_INTER_BROKER_LISTENER_NAME=A",
            "inter.broker.listener.name=A",
        ),
        ("KAFKA_LOG_ENV_DIRS=/a/b", "log.env.dirs=/a/b"),
        ("KAFKA_REST_COMPAT=strimzi", "rest.compat=strimzi"),
        (
            "KAFKA_PRODUCER_ID_EXPIRATION_MS=5",
            "producer.id.expiration.ms=5",
        ),
        (
            "KAFKA_CONSUMER_INSTANCE_TIMOUT_MS=5",
            "consumer.instance.timout.ms=5",
        ),
        (
            "KAFKA_ZOOKEEPER_CONNECT=zk:2181",
            "zookeeper.connect=zk:2181",
        ),
        (
            "KAFKA_ADVERTISED_HOST_NAME=kafka",
            "advertised.host.name=kafka",
        ),
    ] {
        assert_eq!(settings(&[pair]), [expected]);
    }
}

#[test]
fn variables_that_cannot_be_honoured_are_rejected_without_their_values() {
    for (pair, remedy) in [
        (
            "KAFKA_OPTS=-Xss1m -Djava.security.auth.login.config=/missing",
            "cannot use the JAAS file",
        ),
        (
            "KAFKA_OPTS=-Xss1m -Djdk.tls.namedGroups=hunter2",
            "-Djdk.tls.namedGroups; remove it",
        ),
        (
            "KAFKA_HEAP_OPTS=-Djava.security.auth.login.config=hunter2",
            "Only KAFKA_OPTS",
        ),
        ("KAFKA_CLIENT_USERS=hunter2", "one password for each user"),
        (
            "KAFKA_CERTIFICATE_PASSWORD_FILE=hunter2",
            "cannot read the file",
        ),
        (
            "KAFKA_REST_LISTENERS=https://0.0.0.0:8082",
            "KAFKA_LISTENERS",
        ),
        ("KAFKA_REST_AUTHENTICATION_METHOD=BASIC", "KAFKA_LISTENERS"),
        (
            "KAFKA_SSL_KEY_CREDENTIALS=hunter2",
            "a file in /etc/kafka/secrets",
        ),
    ] {
        let (message, name) = (error(&[pair]), pair.split('=').next().unwrap());
        assert!(
            message.contains(name) && message.contains(remedy),
            "{message}"
        );
        assert!(!message.contains("hunter2"), "{message}");
    }
}

#[test]
fn file_names_refer_to_the_secrets_directory() {
    let pairs = [
        "KAFKA_SSL_KEYSTORE_FILENAME=node.pem\r",
        "KAFKA_SSL_KEY_CREDENTIALS=key_creds",
        "KAFKA_SSL_TRUSTSTORE_FILENAME=ca.pem",
    ];
    let expected = [
        "ssl.keystore.location=/etc/kafka/secrets/node.pem",
        "ssl.key.password= hunter2",
        "ssl.truststore.location=/etc/kafka/secrets/ca.pem",
    ];
    assert_eq!(settings(&pairs), expected);
}

#[test]
fn values_are_trimmed_but_passwords_keep_their_spaces() {
    let pairs = [
        "KAFKA_BOOTSTRAP_ADMIN_PASSWORD= a b \r",
        "KAFKA_NODE_ID= 1 \r",
    ];
    assert_eq!(
        settings(&pairs),
        ["bootstrap.admin.password= a b ", "node.id=1"]
    );
}

#[test]
fn empty_variables_are_ignored() {
    let pairs = [
        "CLUSTER_ID=",
        "KAFKA_ADVERTISED_LISTENERS=\r",
        "KAFKA_CREATE_TOPICS=",
        "KAFKA_SSL_KEY_CREDENTIALS=",
        "KAFKA_SUPER_USERS=",
    ];
    assert_eq!(settings(&pairs), [""; 0]);
}

#[test]
fn two_variables_for_one_key_must_agree() {
    for values in [["3", "3 "], ["3", ""], ["", "3"]] {
        let bitnami = format!("KAFKA_CFG_NUM_PARTITIONS={}", values[0]);
        let apache = format!("KAFKA_NUM_PARTITIONS={}", values[1]);
        assert_eq!(settings(&[&bitnami, &apache]), ["num.partitions=3"]);
    }
    assert_eq!(
        error(&["CLUSTER_ID=a", "KAFKA_KRAFT_CLUSTER_ID=b"]),
        "'KAFKA_KRAFT_CLUSTER_ID' cannot be used: CLUSTER_ID gives cluster.id a different value; \
         keep one of them"
    );
}

#[test]
fn variable_for_another_image_is_skipped_if_it_contradicts_the_prevailing_form() {
    let pairs = [
        "KAFKA_CFG_NUM_PARTITIONS=3",
        "KAFKA_LOG_DIRS=/data",
        "KAFKA_NODE_ID=1",
        "KAFKA_NUM_PARTITIONS=1",
    ];
    assert_eq!(
        settings(&pairs),
        ["log.dirs=/data", "node.id=1", "num.partitions=1"]
    );
    assert!(error(&[pairs[0], pairs[3]]).contains("keep one of them"));
}

#[test]
fn backslash_continues_a_line() {
    let pairs = ["KAFKA_LISTENERS=A://:1,\\\n  B://:2\n"];
    assert_eq!(settings(&pairs), ["listeners=A://:1,B://:2"]);
}

#[test]
fn escapes_are_resolved_except_in_the_administrators_password() {
    let pairs = [
        r"KAFKA_BOOTSTRAP_ADMIN_PASSWORD=a\\b",
        r#"KAFKA_SASL_JAAS_CONFIG=Module required user_a=\"b\";"#,
    ];
    let expected = [
        r"bootstrap.admin.password=a\\b",
        r#"sasl.jaas.config=Module required user_a="b";"#,
    ];
    assert_eq!(settings(&pairs), expected);
}

#[test]
fn jvm_options_are_the_defaults_of_the_tls_settings_in_use() {
    let options = "KAFKA_OPTS=-Djavax.net.ssl.trustStore=/all.jks -Djavax.net.ssl.trustStoreType=JKS \
                   -Djavax.net.ssl.trustStorePassword='changeit' -Djdk.tls.server.cipherSuites=TLS_A";
    let environment = read_pairs(&[options]).unwrap();
    assert_eq!(environment.skipped, []);
    let added = |keys: &[&str]| {
        let mut values = Values::default();
        for key in keys {
            values.derive(key, "own");
        }
        environment.jvm_defaults.apply(&mut values);
        let entries = values.iter().filter(|(_, entry)| entry.value != "own");
        let entries = entries.map(|(key, entry)| format!("{key}={}", entry.value));
        entries.collect::<Vec<_>>().join(" ")
    };
    assert_eq!(added(&[]), "");
    assert_eq!(
        added(&["ssl.keystore.location"]),
        "ssl.cipher.suites=TLS_A ssl.truststore.location=/all.jks ssl.truststore.password=changeit"
    );
    let own = [
        "ssl.keystore.location",
        "ssl.cipher.suites",
        "listener.name.a.ssl.truststore.location",
    ];
    assert_eq!(added(&own), "");
    assert_eq!(
        added(&["listener.name.a.sasl.oauthbearer.jwks.endpoint.url"]),
        "sasl.oauthbearer.jwks.endpoint.ca.location=/all.jks \
         sasl.oauthbearer.jwks.endpoint.ca.password=changeit"
    );
}

#[test]
fn bitnamis_users_become_plain_and_scram_users() {
    let environment = read_pairs(&[
        "KAFKA_CLIENT_USERS=a;b",
        "KAFKA_CLIENT_PASSWORDS=x\"y,z",
        "KAFKA_CFG_CONTROLLER_LISTENER_NAMES=QUORUM",
        "KAFKA_CONTROLLER_PASSWORD=c",
    ]);
    let settings = environment.unwrap().settings;
    let value = |key: &str| &*settings.iter().find(|it| it.key == key).unwrap().value;
    let users = [("a", "x\"y"), ("b", "z")].map(|(name, it)| (name.to_owned(), it.to_owned()));
    assert_eq!(
        jaas::plain_users(value("sasl.jaas.config")),
        Ok(users.into())
    );
    assert_eq!(
        value("bootstrap.scram.client.1.512"),
        "SCRAM-SHA-512=[name=b,password=z]"
    );
    let own = jaas::own_credentials(value("listener.name.quorum.sasl.jaas.config"));
    assert_eq!(own, Ok(Some(("controller_user".into(), "c".into()))));
}

#[test]
fn usual_variables_of_other_images_are_accepted() {
    let pairs = [
        "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://broker:29092",
        "KAFKA_ADVERTISED_HOST_NAME=broker",
        "KAFKA_LOG_FLUSH_INTERVAL_MESSAGES=9223372036854775807",
        "KAFKA_SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR=1",
        "KAFKA_TRANSACTION_STATE_LOG_MIN_ISR=1",
        // cp-server and confluent-local
        "KAFKA_METRIC_REPORTERS=io.confluent.metrics.reporter.ConfluentMetricsReporter",
        "KAFKA_CONFLUENT_BALANCER_TOPIC_REPLICATION_FACTOR=1",
        "KAFKA_CONFLUENT_CONSUMER_LAG_EMITTER_ENABLED=true",
        "KAFKA_CONFLUENT_LICENSE_TOPIC_REPLICATION_FACTOR=1",
        "KAFKA_CONFLUENT_SCHEMA_REGISTRY_URL=http://schema-registry:8081",
        "KAFKA_JMX_HOSTNAME=localhost",
        "KAFKA_REST_BOOTSTRAP_SERVERS=localhost:29092",
        "KAFKA_REST_HOST_NAME=rest-proxy",
        "KAFKA_REST_LISTENERS=http://0.0.0.0:8082",
        // Bitnami
        "KAFKA_CFG_AUTO_CREATE_TOPICS_ENABLE=true",
        "KAFKA_CFG_MAX_REQUEST_SIZE=1048576",
        "KAFKA_ENABLE_KRAFT=yes",
        "KAFKA_ZOOKEEPER_PROTOCOL=PLAINTEXT",
    ];
    let environment = read_pairs(&pairs).unwrap();
    assert_eq!(
        environment.settings.len() + environment.skipped.len(),
        pairs.len()
    );
    for Variable { name, key, value } in environment.settings {
        let treatment = classify(&key, &value);
        let is_error = matches!(treatment, Treatment::Reject(_) | Treatment::Unknown(_));
        assert!(!is_error, "{name}: {treatment:?}");
    }
}
