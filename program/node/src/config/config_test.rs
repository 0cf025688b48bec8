//! Tests of the way in which Kafka's settings become the configuration of each role.

use trimaran_broker::server::config::ListenerAddresses;

use super::*;

/// A machine whose name is `broker`, with the given files.
pub(super) struct FakeHost(pub(super) &'static [&'static str]);

impl Host for FakeHost {
    fn exists(&self, path: &Path) -> bool {
        self.0.iter().any(|it| Path::new(it) == path)
    }

    fn is_on_volume(&self, path: &Path) -> bool {
        path.starts_with("/var/lib/kafka/data") || self.0.iter().any(|it| path.starts_with(it))
    }

    fn is_own_name(&self, name: &str) -> bool {
        name == "broker"
    }

    fn name(&self) -> String {
        "machine".to_owned()
    }
}

const IN_CONTAINER: &str = "TRIMARAN_CONTAINER=true";

const SINGLE_NODE: &str = "
    KAFKA_NODE_ID=1
    KAFKA_PROCESS_ROLES=broker,controller
    KAFKA_LISTENERS=CONTROLLER://:29093,OUTSIDE://:9092,INSIDE://:19092
    KAFKA_ADVERTISED_LISTENERS=OUTSIDE://localhost:9092,INSIDE://broker:19092
    KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,OUTSIDE:PLAINTEXT,INSIDE:PLAINTEXT
    KAFKA_INTER_BROKER_LISTENER_NAME=INSIDE
    KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER
    KAFKA_CONTROLLER_QUORUM_VOTERS=1@broker:29093
    KAFKA_LOG_DIRS=/data";

const THREE_VOTERS: &str = "KAFKA_CONTROLLER_QUORUM_VOTERS=1@broker:29093,2@b:29093,3@c:29093";
const STORES: &str = "KAFKA_SSL_KEYSTORE_LOCATION=node.pem KAFKA_SSL_TRUSTSTORE_LOCATION=ca.pem";

fn pairs(text: &str) -> impl Iterator<Item = (String, String)> {
    let pairs = text
        .split_whitespace()
        .map(|it| it.split_once('=').unwrap());
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned()))
}

/// Loads `variables`, of which later ones replace earlier ones.
fn load_on(variables: &[&str], host: &FakeHost) -> Result<NodeConfig, String> {
    let sources = Sources {
        variables: variables.iter().flat_map(|it| pairs(it)).collect(),
        ..Sources::default()
    };
    NodeConfig::load_on(&sources, host).map_err(|error| error.to_string())
}

fn load(variables: &[&str]) -> NodeConfig {
    load_on(variables, &FakeHost(&[])).unwrap()
}

#[track_caller]
fn assert_rejected(variables: &[&str], expected: &str) {
    let error = load_on(variables, &FakeHost(&[])).unwrap_err();
    assert!(error.contains(expected), "{error}");
}

fn load_file(text: &str, variables: &str, overrides: &str) -> NodeConfig {
    let suffix = if text.contains(" = ") {
        ".toml"
    } else {
        ".properties"
    };
    let file = tempfile::NamedTempFile::with_suffix(suffix).unwrap();
    std::fs::write(file.path(), text).unwrap();
    let sources = Sources {
        file: Some(file.path().to_owned()),
        variables: pairs(variables).collect(),
        ignores_variables: false,
        overrides: pairs(overrides).collect(),
    };
    NodeConfig::load_on(&sources, &FakeHost(&[])).unwrap()
}

/// Returns the listen address and the advertised address.
fn describe(addresses: &ListenerAddresses) -> String {
    match &addresses.advertised {
        Some(advertised) => format!("{} as {advertised}", addresses.listen),
        None => addresses.listen.to_string(),
    }
}

fn metadata_directory(config: NodeConfig) -> String {
    let directory = config.controller.unwrap().metadata_directory;
    directory.display().to_string()
}

#[test]
fn no_configuration_gives_one_node_on_loopback() {
    let config = load(&[]);
    let (broker, controller) = (config.broker.unwrap(), config.controller.unwrap());
    assert_eq!(controller.listen_address.to_string(), "localhost:9093");
    assert_eq!(
        controller.metadata_directory,
        Path::new("trimaran-data/controller")
    );
    assert_eq!(broker.controllers, ["localhost:9093"]);
    assert_eq!(
        describe(&broker.listeners.kafka.addresses),
        "localhost:9092"
    );
    assert_eq!(describe(&broker.listeners.http.addresses), "localhost:8082");
    assert_eq!(describe(&broker.listeners.inter_node), "127.0.0.1:9083");
    assert!(!broker.listeners.allow_insecure && !controller.allow_insecure);
}

#[test]
fn container_without_configuration_is_reachable_through_published_ports() {
    let config = load(&[IN_CONTAINER]);
    let listeners = &config.broker.as_ref().unwrap().listeners;
    assert_eq!(
        describe(&listeners.kafka.addresses),
        "*:9092 as localhost:9092"
    );
    assert_eq!(describe(&listeners.http.addresses), "*:8082 as localhost:0");
    assert_eq!(metadata_directory(config), "/var/lib/kafka/data/controller");
}

#[test]
fn container_binds_the_advertised_listeners_if_none_is_declared() {
    let advertised = "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:29092";
    let listeners = load(&[IN_CONTAINER, advertised]).broker.unwrap().listeners;
    assert_eq!(
        describe(&listeners.kafka.addresses),
        "*:29092 as kafka:29092"
    );
}

#[test]
fn listeners_are_divided_between_the_roles() {
    let config = load(&[IN_CONTAINER, SINGLE_NODE]);
    let (broker, controller) = (config.broker.unwrap(), config.controller.unwrap());
    assert_eq!(controller.listen_address.to_string(), "*:29093");
    assert_eq!(controller.own_address(), "broker:29093");
    assert_eq!(broker.controllers, ["localhost:29093"]);
    let listeners = broker.listeners;
    let clients = listeners.clients();
    let clients: Vec<_> = clients
        .map(|it| (it.name.as_str(), describe(&it.addresses)))
        .collect();
    let expected = [
        ("HTTP", "*:8082 as localhost:0"),
        ("OUTSIDE", "*:9092 as localhost:9092"),
        ("INSIDE", "*:19092 as broker:19092"),
    ];
    assert_eq!(clients, expected.map(|(name, it)| (name, it.to_owned())));
    assert_eq!(describe(&listeners.inter_node), "*:9083 as broker:0");
    assert!(listeners.inter_node.may_change_port && listeners.http.addresses.may_change_port);
    assert!(!listeners.kafka.addresses.may_change_port);
}

#[test]
fn exposed_plaintext_needs_the_container_or_consent() {
    assert_rejected(&[SINGLE_NODE], "the listener OUTSIDE is not encrypted");
    assert_rejected(
        &[IN_CONTAINER, SINGLE_NODE, "KAFKA_ALLOW__INSECURE=false"],
        "allow_insecure",
    );
    let config = load(&[SINGLE_NODE, "KAFKA_ALLOW__INSECURE=true"]);
    assert!(config.controller.unwrap().allow_insecure);
}

#[test]
fn container_does_not_assume_a_plaintext_controller_beside_a_protected_listener() {
    let is_allowed = |client: &str| {
        let listeners = format!("KAFKA_LISTENERS={client}://:9092,CONTROLLER://:9093");
        let voters = "KAFKA_CONTROLLER_QUORUM_VOTERS=1@broker:9093";
        let controller = load(&[IN_CONTAINER, &listeners, voters]).controller;
        controller.unwrap().allow_insecure
    };
    assert!(is_allowed("PLAINTEXT"));
    assert!(!is_allowed("SASL_PLAINTEXT"));
}

#[test]
fn brokers_of_a_cluster_advertise_distinct_http_addresses() {
    let config = load(&[IN_CONTAINER, SINGLE_NODE, THREE_VOTERS]);
    let http = config.broker.unwrap().listeners.http;
    assert_eq!(describe(&http.addresses), "*:8082 as broker:0");
}

#[test]
fn single_node_keeps_the_inter_node_port_that_it_advertises() {
    let advertised = "KAFKA_ADVERTISED_LISTENERS_INTER_NODE=gateway:8083";
    let broker = load(&[IN_CONTAINER, SINGLE_NODE, advertised]).broker;
    let inter_node = broker.unwrap().listeners.inter_node;
    assert_eq!(describe(&inter_node), "*:8083 as gateway:8083");
}

#[test]
fn forwarded_inter_broker_address_is_not_used_for_replication() {
    let forwarded = "KAFKA_ADVERTISED_LISTENERS=OUTSIDE://localhost:9092,INSIDE://gateway:19092";
    let config = load(&[IN_CONTAINER, SINGLE_NODE, THREE_VOTERS, forwarded]);
    assert!(
        config
            .notes()
            .iter()
            .any(|it| it.starts_with("gateway is not an address of this machine"))
    );
    let broker = config.broker.unwrap();
    assert_eq!(describe(&broker.listeners.inter_node), "*:8083");
    assert_eq!(broker.controllers, ["broker:29093", "b:29093", "c:29093"]);
}

#[test]
fn undeclared_listeners_avoid_declared_ports() {
    let config = load(&[
        "KAFKA_LISTENERS=A://localhost:8082,B://localhost:9083,C://localhost:9093",
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:PLAINTEXT,B:PLAINTEXT,C:PLAINTEXT",
    ]);
    let listeners = config.broker.unwrap().listeners;
    assert_eq!(describe(&listeners.http.addresses), "localhost:0");
    assert_eq!(describe(&listeners.inter_node), "localhost:0");
    assert_eq!(config.controller.unwrap().own_address(), "localhost:9094");
}

#[test]
fn undeclared_listeners_are_never_more_exposed_than_the_declared_ones() {
    let map = |controller: &str, inside: &str| {
        format!(
            "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:{controller},OUTSIDE:SASL_SSL,\
             INSIDE:{inside}"
        )
    };
    let listeners = |map: &str, voters: &str| {
        let config = load(&[IN_CONTAINER, SINGLE_NODE, STORES, map, voters]);
        let listeners = config.broker.unwrap().listeners;
        assert_eq!(describe(&listeners.http.addresses), "localhost:8082");
        let uses_tls = listeners.node_security.tls.is_some();
        assert_eq!(config.controller.unwrap().security.tls.is_some(), uses_tls);
        (listeners.inter_node.listen.to_string(), uses_tls)
    };
    let exposed = |uses_tls| ("*:8083".to_owned(), uses_tls);
    assert_eq!(
        listeners(&map("PLAINTEXT", "PLAINTEXT"), THREE_VOTERS),
        exposed(false)
    );
    assert_eq!(
        listeners(&map("SSL", "PLAINTEXT"), THREE_VOTERS),
        exposed(true)
    );
    assert_eq!(
        listeners(&map("SSL", "SASL_SSL"), THREE_VOTERS),
        exposed(true)
    );
    // The stores do not exist, and there are no passwords, so a single node cannot serve other brokers.
    for inside in ["SSL", "SASL_SSL", "SASL_PLAINTEXT"] {
        let map = map("PLAINTEXT", inside);
        assert_eq!(listeners(&map, ""), ("localhost:9083".to_owned(), false));
    }
    for (controller, inside) in [
        ("PLAINTEXT", "SASL_SSL"),
        ("PLAINTEXT", "SASL_PLAINTEXT"),
        ("SASL_SSL", "SSL"),
    ] {
        let map = map(controller, inside);
        let cluster = [IN_CONTAINER, SINGLE_NODE, STORES, &map, THREE_VOTERS];
        assert_rejected(&cluster, "needs a username and a password");
    }
    let map = map("PLAINTEXT", "SSL");
    let config = load(&[IN_CONTAINER, SINGLE_NODE, STORES, &map, THREE_VOTERS]);
    assert!(config.broker.unwrap().listeners.node_security.tls.is_some());
    assert!(config.controller.unwrap().security.tls.is_none());
}

#[test]
fn single_node_opens_its_inter_node_port_unless_an_earlier_release_founded_its_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let jaas = directory.path().join("jaas");
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule";
    let text = format!("KafkaServer {{ {module} required username=a password=b; }};");
    std::fs::write(&jaas, text).unwrap();
    let variables = format!(
        "{} KAFKA_METADATA_LOG_DIR={} KAFKA_OPTS=-Djava.security.auth.login.config={}",
        SINGLE_NODE.replace("INSIDE:PLAINTEXT", "INSIDE:SASL_PLAINTEXT"),
        directory.path().display(),
        jaas.display()
    );
    for (properties, expected) in [
        ("", "*:9083"),
        ("cluster.id=a\nmetadata.version=11", "*:9083"),
        ("cluster.id=a\nmetadata.version=10", "*:8083"),
        ("cluster.id=a\nmetadata.version=9", "*:8083"),
        ("cluster.id=a\nmetadata.version=6", "localhost:8083"),
        ("cluster.id=a", "localhost:8083"),
    ] {
        std::fs::write(directory.path().join("meta.properties"), properties).unwrap();
        let listeners = load(&[IN_CONTAINER, &variables]).broker.unwrap().listeners;
        assert_eq!(listeners.inter_node.listen.to_string(), expected);
    }
}

#[test]
fn undeclared_listener_verifies_only_the_credentials_of_the_declared_mechanisms() {
    for (declared, expected) in [
        ("SCRAM-SHA-512", "[Sha512]"),
        ("SCRAM-SHA-512,PLAIN", "[Sha256, Sha512]"),
    ] {
        let variables = format!(
            "{} KAFKA_SASL_ENABLED_MECHANISMS={declared}",
            SINGLE_NODE.replace("SIDE:PLAINTEXT", "SIDE:SASL_PLAINTEXT")
        );
        let listeners = load(&[IN_CONTAINER, &variables]).broker.unwrap().listeners;
        let mechanisms = listeners.http.security.authentication.password_mechanisms;
        assert_eq!(format!("{mechanisms:?}"), expected);
    }
}

#[test]
fn listener_can_have_connection_limits_of_zero() {
    let limits = "KAFKA_LISTENER_NAME_INSIDE_MAX_CONNECTIONS=0 KAFKA_LISTENER_NAME_INSIDE_MAX_CONNECTION_CREATION_RATE=0";
    let listeners = load(&[IN_CONTAINER, SINGLE_NODE, limits])
        .broker
        .unwrap()
        .listeners;
    let inside = listeners
        .clients()
        .find(|listener| listener.name == "INSIDE")
        .unwrap();
    assert_eq!(
        (inside.connections_max, inside.accept_rate.map(u32::from)),
        (Some(0), Some(1))
    );
}

#[test]
fn broker_uses_the_stores_of_the_controller_listener_for_other_nodes() {
    let config = load(&[
        IN_CONTAINER,
        SINGLE_NODE,
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:SSL,OUTSIDE:PLAINTEXT,INSIDE:PLAINTEXT
         KAFKA_LISTENER_NAME_CONTROLLER_SSL_KEYSTORE_LOCATION=node.pem
         KAFKA_LISTENER_NAME_CONTROLLER_SSL_TRUSTSTORE_LOCATION=ca.pem",
    ]);
    let broker = config.broker.unwrap().listeners.node_security.tls;
    assert!(format!("{broker:?}").contains("node.pem"), "{broker:?}");
    assert!(config.controller.unwrap().security.tls.is_some());
}

#[test]
fn each_role_ignores_the_settings_of_the_other() {
    let shared = "KAFKA_NUM_PARTITIONS=3 KAFKA_AUTO_LEADER_REBALANCE_ENABLE=false";
    let controller = "KAFKA_PROCESS_ROLES=controller KAFKA_LISTENERS=CONTROLLER://:29093";
    let config = load(&[IN_CONTAINER, SINGLE_NODE, shared, controller]);
    assert!(config.broker.is_none());
    assert_eq!(
        config.controller.as_ref().unwrap().leader_check_interval,
        None
    );
    assert_eq!(metadata_directory(config), "/data");

    let broker = "KAFKA_PROCESS_ROLES=broker KAFKA_LISTENERS=OUTSIDE://:9092,INSIDE://:19092";
    let config = load(&[IN_CONTAINER, SINGLE_NODE, shared, broker]);
    assert!(config.controller.is_none());
    let broker = config.broker.unwrap();
    assert_eq!(broker.topics.partitions, Some(3));
    assert_eq!(broker.controllers, ["broker:29093"]);
}

#[test]
fn contradictions_are_rejected() {
    for (variables, expected) in [
        (
            "KAFKA_PROCESS_ROLES=broker",
            "add controller to process.roles",
        ),
        ("KAFKA_PROCESS_ROLES=controller", "exactly one listener"),
        (
            "KAFKA_PROCESS_ROLES=brokers",
            "KAFKA_PROCESS_ROLES: 'process.roles' = 'brokers'",
        ),
        (
            "KAFKA_INTER_BROKER_LISTENER_NAME=OTHER",
            "no Kafka listener",
        ),
        ("KAFKA_NODE_ID=2", "not among the voters"),
        ("KAFKA_BROKER_ID=2", "keep one of them"),
    ] {
        assert_rejected(&[IN_CONTAINER, SINGLE_NODE, variables], expected);
    }
    let without_voters = [SINGLE_NODE, "KAFKA_CONTROLLER_QUORUM_VOTERS="];
    assert_rejected(&without_voters, "'controller.quorum.voters' is missing");
    let anonymous = "KAFKA_PROCESS_ROLES=broker,controller";
    assert_rejected(&[anonymous, THREE_VOTERS], "'node.id' is missing");
}

#[test]
fn controller_founds_a_cluster_alone_only_if_it_names_no_other() {
    let node = "KAFKA_PROCESS_ROLES=broker,controller KAFKA_NODE_ID=4
        KAFKA_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093
        KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://broker:9092,CONTROLLER://broker:9093";
    let servers = |list| format!("KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS={list}");
    for own in ["broker:9093", "localhost:9093"] {
        let controller = load(&[IN_CONTAINER, node, &servers(own)])
            .controller
            .unwrap();
        assert_eq!(controller.voters[0].to_string(), "4@broker:9093");
    }
    let both = "broker:9093,other:9093";
    for (list, initial, voters, may_found) in [
        ("", "", "4@broker:9093", None),
        ("other:9093", "", "4@broker:9093", Some(false)),
        ("localhost:19093", "", "4@broker:9093", Some(false)),
        (both, "", "4@broker:9093", Some(true)),
        (both, "none", "4@broker:9093", Some(false)),
        (both, "standalone", "4@broker:9093", None),
        (both, "5@other:9093:Ab", "4@broker:9093", Some(false)),
        (both, "4@a:1:Ab,5@b:1:Cd", "4@a:1 5@b:1", None),
    ] {
        let initial = format!("KAFKA_INITIAL_CONTROLLERS={initial}");
        let config = load(&[IN_CONTAINER, node, &servers(list), &initial]);
        let config = config.controller.unwrap();
        let found: Vec<_> = config.voters.iter().map(ToString::to_string).collect();
        assert_eq!(found.join(" "), voters, "{list} {initial}");
        let dynamic = config.dynamic_quorum.map(|it| it.may_found);
        assert_eq!(dynamic, may_found, "{list} {initial}");
    }
}

#[test]
fn metadata_log_is_found_again_after_a_change_of_order_or_roles() {
    let host = FakeHost(&["/b/controller/meta.properties"]);
    for variables in [
        "KAFKA_LOG_DIRS=/a,/b",
        "KAFKA_LOG_DIRS=/b KAFKA_PROCESS_ROLES=controller",
    ] {
        let config = load_on(&[variables], &host).unwrap();
        assert_eq!(metadata_directory(config), "/b/controller");
    }
    for (variables, expected) in [
        ("KAFKA_LOG_DIRS=/a,/b", "/a/controller"),
        (
            "KAFKA_LOG_DIRS=/a,/b KAFKA_METADATA_LOG_DIR=/b/",
            "/b/controller",
        ),
        ("KAFKA_LOG_DIRS=/a KAFKA_METADATA_LOG_DIR=/m", "/m"),
    ] {
        assert_eq!(metadata_directory(load(&[variables])), expected);
    }
}

#[test]
fn command_line_overrides_variables_which_override_the_file() {
    let file = "broker.id=7\nlog.dir=/file\nnum.partitions=2\nbroker.rack=a\nnum.io.threads=8\n";
    let variables =
        "KAFKA_NODE_ID=8 KAFKA_NUM_PARTITIONS=3 KAFKA_BROKER_RACK=b KAFKA_LOG_DIRS=/variable";
    let config = load_file(file, variables, "broker.rack=c log.dir=/argument");
    assert!(config.notes()[1].starts_with("skipped num.io.threads: "));
    let broker = config.broker.as_ref().unwrap();
    assert_eq!((broker.broker_id.0, broker.topics.partitions), (8, Some(3)));
    assert_eq!(broker.rack.as_deref(), Some("c"));
    // `log.dirs` wins over `log.dir` wherever it is set, as in Kafka.
    assert_eq!(metadata_directory(config), "/variable/controller");
}

#[test]
fn files_of_the_separate_programs_keep_their_meaning() {
    let file = include_str!("../../../../deploy/broker-2.toml");
    let config = load_file(file, "", "");
    let alone = BrokerConfig::from_settings(trimaran_config::Settings::parse(file, &[]).unwrap());
    assert!(config.controller.is_none());
    assert_eq!(config.broker.unwrap(), alone.unwrap());

    let file = include_str!("../../../../deploy/controller-2.toml");
    let config = load_file(file, "", "");
    let alone =
        ControllerConfig::from_settings(trimaran_config::Settings::parse(file, &[]).unwrap());
    assert!(config.broker.is_none());
    // Only `trimaran-server` has this setting, so only it reports a value.
    let mut controller = config.controller.unwrap();
    controller
        .effective_settings
        .remove("controller.listener.names");
    assert_eq!(format!("{controller:?}"), format!("{:?}", alone.unwrap()));
}

#[test]
fn metadata_directory_cannot_abandon_an_existing_log() {
    let variables = ["KAFKA_LOG_DIRS=/a KAFKA_METADATA_LOG_DIR=/m"];
    let error = load_on(&variables, &FakeHost(&["/a/controller/meta.properties"])).unwrap_err();
    assert!(
        error.contains("is in /a/controller; move that directory to /m"),
        "{error}"
    );
    let moved = load_on(&variables, &FakeHost(&["/m/meta.properties"])).unwrap();
    assert_eq!(metadata_directory(moved), "/m");
}

#[test]
fn container_uses_the_mounted_volume_unless_the_data_is_elsewhere() {
    let directory = |variable, files| {
        metadata_directory(load_on(&[IN_CONTAINER, variable], &FakeHost(files)).unwrap())
    };
    let (bitnami, apache) = (
        "/bitnami/kafka/data/controller",
        "/var/lib/kafka/data/controller",
    );
    for variable in ["KAFKA_CFG_NODE_ID=0", "KAFKA_NODE_ID=0"] {
        assert_eq!(directory(variable, &[]), apache);
        assert_eq!(directory(variable, &["/bitnami"]), bitnami);
        assert_eq!(directory(variable, &["/tmp"]), apache);
    }
    let temporary = directory("KAFKA_NODE_ID=0", &["/tmp/kafka-logs"]);
    assert_eq!(temporary, "/tmp/kafka-logs/controller");
    assert_eq!(
        directory("KAFKA_NODE_ID=0", &["/bitnami/kafka/data/meta.properties"]),
        bitnami
    );
    assert_eq!(
        directory(
            "KAFKA_CFG_NODE_ID=0",
            &["/var/lib/kafka/data/meta.properties"]
        ),
        apache
    );
}

#[test]
fn empty_variable_does_not_erase_the_value_in_the_file() {
    let config = load_file("authorizer.mode=enforce\n", "KAFKA_AUTHORIZER_MODE=", "");
    assert!(config.broker.unwrap().authorization.is_enforced());
}

#[test]
fn container_keeps_default_listeners_local_beside_a_protected_one() {
    let https = [
        "KAFKA_LISTENERS=HTTPS://:8443",
        "KAFKA_LISTENERS_CLIENT=https://:8443",
    ];
    for listener in https {
        let listeners = load(&[IN_CONTAINER, STORES, listener])
            .broker
            .unwrap()
            .listeners;
        assert_eq!(describe(&listeners.kafka.addresses), "localhost:9092");
    }
    let config = load(&[IN_CONTAINER, "KAFKA_LISTENERS_KAFKA=SASL_PLAINTEXT://:9092"]);
    let notes = config.notes().join("\n");
    assert!(
        notes.contains("no authoriser is configured") && notes.contains("ACLs do not protect"),
        "{notes}"
    );
    let listeners = config.broker.unwrap().listeners;
    assert_eq!(describe(&listeners.http.addresses), "localhost:8082");
    assert_eq!(describe(&listeners.inter_node), "localhost:9083");
}

#[test]
fn http_follows_the_listener_on_all_addresses() {
    let listeners =
        "KAFKA_LISTENERS=INSIDE://broker:19092,CONTROLLER://broker:29093,OUTSIDE://0.0.0.0:9092";
    let broker = load(&[IN_CONTAINER, SINGLE_NODE, listeners])
        .broker
        .unwrap();
    assert_eq!(
        broker.listeners.http.addresses.listen.to_string(),
        "0.0.0.0:8082"
    );
}

#[test]
fn security_settings_without_effect_are_skipped() {
    let unused = "KAFKA_SSL_CLIENT_AUTH=none KAFKA_SASL_ENABLED_MECHANISMS=PLAIN
        KAFKA_SUPER_USERS=User:admin KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND=true";
    let config = load(&[unused]);
    let skipped = config
        .notes()
        .iter()
        .filter(|it| it.starts_with("skipped "));
    assert_eq!(skipped.count(), 4);
    let broker = load(&["KAFKA_SSL_CLIENT_AUTH=required"]).broker.unwrap();
    assert!(broker.ignored_settings[0].contains("only to listeners with TLS"));
}

#[test]
fn mounted_file_does_not_abandon_the_data_in_the_default_directory() {
    let abandoned = |files| {
        topology::abandoned_directory("log.dirs", "/new", Platform::Container, &FakeHost(files))
    };
    const OLD: &str = "/bitnami/kafka/data/meta.properties";
    assert_eq!(abandoned(&[OLD]), Some("/bitnami/kafka/data"));
    assert_eq!(abandoned(&[OLD, "/new/meta.properties"]), None);
    assert_eq!(abandoned(&[]), None);
}

#[test]
fn container_reads_bitnamis_file_and_warns_of_a_directory_without_a_volume() {
    let host = FakeHost(&["/bitnami/kafka/config/server.properties"]);
    let error = load_on(&[IN_CONTAINER], &host).unwrap_err();
    assert!(
        error.starts_with("cannot use /bitnami/kafka/config/"),
        "{error}"
    );
    let config = load_on(&[IN_CONTAINER, "KAFKA_LOG_DIRS=/tmp/logs"], &FakeHost(&[])).unwrap();
    assert!(
        config
            .notes()
            .iter()
            .any(|it| it.starts_with("/tmp/logs is not on a volume"))
    );
}

#[test]
fn providers_expand_variables_files_and_directories() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("site"), "row: 7\r\n").unwrap();
    let (path, package) = (
        directory.path().display(),
        "org.apache.kafka.common.config.provider",
    );
    let classes = [("E", "EnvVar"), ("F", "File"), ("D", "Directory")]
        .map(|(name, class)| {
            format!("KAFKA_CONFIG_PROVIDERS_{name}_CLASS={package}.{class}ConfigProvider")
        })
        .join(" ");
    let rack = format!(
        "KAFKA_CONFIG_PROVIDERS=e,f,d KAFKA_BROKER_RACK=${{e:ZONE}}/${{f:{path}/site:row}}/${{d:{path}:site}}/${{x:y}}"
    );
    assert_eq!(
        load(&[&classes, &rack, "ZONE=north"])
            .broker
            .unwrap()
            .rack
            .unwrap(),
        "north/7/row: 7/${x:y}"
    );
    assert_rejected(&[&classes, &rack], "ZONE is not defined");
}

#[test]
fn jaas_users_belong_to_their_listener_and_only_an_unnamed_authorizer_is_optional() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let section = |name: &str, module: &str| {
        format!(
            "{name} {{ org.apache.kafka.common.security.{module}LoginModule required user_shop=\"x\"; }};"
        )
    };
    std::fs::write(
        &file,
        section("KafkaServer", "plain.Plain") + &section("inside.KafkaServer", "scram.Scram"),
    )
    .unwrap();
    let options = format!(
        "KAFKA_OPTS=-Djava.security.auth.login.config={}",
        file.path().display()
    );
    let node = SINGLE_NODE.replace("SIDE:PLAINTEXT", "SIDE:SASL_PLAINTEXT");
    for (extra, is_open) in [
        ("", true),
        ("KAFKA_SUPER_USERS=User:shop", false),
        ("KAFKA_AUTHORIZER_MODE=enforce", false),
    ] {
        let config = load(&[IN_CONTAINER, &node, &options, extra]);
        let broker = config.broker.unwrap();
        for listener in broker.listeners.clients() {
            assert_eq!(
                listener
                    .security
                    .authentication
                    .plain_users
                    .contains_key("shop"),
                listener.name == "OUTSIDE"
            );
        }
        assert!(broker.authorization.is_enforced());
        assert_eq!(
            [
                broker.authorization.follows_cluster,
                config.controller.unwrap().founds_open_cluster
            ],
            [is_open; 2]
        );
    }
}

#[test]
fn settings_without_an_effect_are_reported_and_toml_stays_strict() {
    let variables = "KAFKA_NUM_PARTITONS=3 KAFKA_GROUP_SHARE_DELIVERY_COUNT_LIMIT=9 KAFKA_GROUP_SHARE_SESSION_TIMEOUT_MS=1";
    let broker = load(&[variables]).broker.unwrap();
    assert_eq!(broker.groups.groups.share_defaults.delivery_count_limit, 9);
    let [bounded, unknown] = &broker.ignored_settings[..] else {
        panic!("{:?}", broker.ignored_settings);
    };
    assert!(
        bounded.starts_with("group.share.session.timeout.ms")
            && unknown.ends_with("did you mean 'num.partitions'?")
    );
    let file = tempfile::NamedTempFile::with_suffix(".toml").unwrap();
    std::fs::write(&file, "num.partitons = 3").unwrap();
    let sources = Sources {
        file: Some(file.path().into()),
        ..Sources::default()
    };
    assert!(NodeConfig::load_on(&sources, &FakeHost(&[])).is_err());
}

#[test]
fn keytab_comes_from_the_most_specific_jaas_entry_or_setting() {
    let entry = |keytab: &str| {
        format!(
            "com.sun.security.auth.module.Krb5LoginModule required keyTab=\"{keytab}\" principal=kafka/own@CORP;"
        )
    };
    let variables = SINGLE_NODE.replace(":PLAINTEXT", ":SASL_PLAINTEXT");
    let file = format!(
        "sasl.enabled.mechanisms=GSSAPI,PLAIN\nsasl.jaas.config={}\n\
         listener.name.outside.gssapi.sasl.jaas.config={}\n\
         listener.name.outside.gssapi.sasl.kerberos.principal.to.local.rules=RULE:[1:$1]\n\
         listener.name.controller.sasl.kerberos.keytab=/nodes\nsasl.kerberos.service.name=kafka",
        entry("/general"),
        entry("file:/outside")
    );
    let config = load_file(
        &file,
        &format!("{IN_CONTAINER} {variables} {THREE_VOTERS}"),
        "",
    );
    let broker = config.broker.unwrap();
    assert_eq!(broker.ignored_settings, [""; 0]);
    let advertised = broker.listeners.inter_node.advertised.as_ref();
    assert_eq!(advertised.unwrap().host(), "own");
    for (name, keytab, rules) in [
        ("OUTSIDE", "/outside", "RULE:[1:$1]"),
        ("INSIDE", "/general", "DEFAULT"),
    ] {
        let listener = broker
            .listeners
            .clients()
            .find(|it| it.name == name)
            .unwrap();
        let kerberos = listener.security.authentication.kerberos.as_ref().unwrap();
        assert_eq!(
            (&*kerberos.keytab, &*kerberos.rules.to_string()),
            (keytab, rules)
        );
    }
    let trust = config.controller.unwrap().security.trust.unwrap();
    assert_eq!(
        (&*trust.kerberos.unwrap().keytab, trust.login),
        ("/nodes", None)
    );
}

#[test]
fn gssapi_without_a_keytab_is_off_beside_other_mechanisms_and_otherwise_rejected() {
    let node = SINGLE_NODE.replace("OUTSIDE:PLAINTEXT", "OUTSIDE:SASL_PLAINTEXT");
    let config = load(&[
        IN_CONTAINER,
        &node,
        "KAFKA_SASL_ENABLED_MECHANISMS=GSSAPI,PLAIN",
    ]);
    assert!(
        config
            .notes()
            .iter()
            .any(|note| note.contains("GSSAPI is off"))
    );
    let alone = [IN_CONTAINER, &node, "KAFKA_SASL_ENABLED_MECHANISMS=GSSAPI"];
    assert_rejected(&alone, "'sasl.kerberos.keytab' is missing");
}
