//! Tests that parse complete broker configuration files.

use super::*;

const MINIMAL_CONFIG: &str = "node.id = 1\nlog.dirs = '/var/lib/trimaran'\n\
    controller.quorum.bootstrap.servers = ['127.0.0.1:9093', '127.0.0.1:9094']\n";

pub(super) fn parse_config(extra_settings: &str) -> Result<BrokerConfig, String> {
    let text = format!("{MINIMAL_CONFIG}{extra_settings}");
    let settings = Settings::parse(&text, &[]).map_err(|error| error.to_string())?;
    BrokerConfig::from_settings(settings).map_err(|error| error.to_string())
}

#[test]
fn minimal_config_uses_the_documented_defaults() {
    let config = parse_config("").unwrap();
    assert_eq!(config.broker_id, BrokerId(1));
    assert_eq!(config.controllers.len(), 2);
    assert_eq!(
        config.listeners.http.addresses.listen.to_string(),
        "localhost:8082"
    );
    assert_eq!(
        config.listeners.inter_node.listen.to_string(),
        "127.0.0.1:8083"
    );
    assert_eq!(
        config.session.heartbeat_interval,
        Duration::from_millis(250)
    );
    assert_eq!(config.session.session_timeout, Duration::from_secs(9));
    assert_eq!(
        config.replication.lag_time_max,
        Duration::from_millis(20_000)
    );
    assert_eq!(config.replication.lag_bytes_max, 16 << 20);
    assert_eq!(
        config.replication.fetch_wait_max,
        Duration::from_millis(500)
    );
    assert!(!config.listeners.allow_insecure);
    assert!(config.network_threads >= 1);
}

#[test]
fn each_error_names_the_key_and_the_remedy() {
    let table = [
        (
            "broker.heartbeat.interval = 1",
            "did you mean 'broker.heartbeat.interval.ms'?",
        ),
        (
            "broker.heartbeat.interval.ms = 5000",
            "at most half of broker.session.timeout.ms",
        ),
        ("listeners.client = 'x:1/path'", "expected host:port"),
        ("listeners.client = 'https://x:1'", "ssl.keystore.location"),
        ("advertised.listeners.client = '0.0.0.0:1'", "cannot reach"),
        ("broker.heartbeat.interval.ms = 'soon'", "such as 10s"),
        ("num.partitions = 'two'", "expected a whole number"),
        ("broker.id = 2", "'node.id' is the same setting"),
        ("process.roles = 'controller'", "trimaran-controller"),
        ("log.segment.bytes = 1", "expected 14 to 2147483647"),
        ("transaction.state.log.min.isr = 0", "between 1 and"),
        ("logging.format = 'xml'", "expected 'text' or 'json'"),
        ("max.connections = 0", "between 1 and 2147483647"),
        ("num.network.threads = 0", "between 1 and 1024"),
        ("allow_insecure = 'maybe'", "'allow_insecure' = 'maybe'"),
        (
            "listeners.client = '127.0.0.1:8083'",
            "conflicts with listeners.inter_node",
        ),
        ("listeners.client = '0.0.0.0:8082'", "set allow_insecure"),
        (
            "listeners.inter_node = '10.1.2.3:8083'",
            "set allow_insecure",
        ),
        ("default.replication.factor = 70000", "between 1 and 100"),
        ("default.replication.factor = 0", "between 1 and 100"),
        ("logging.level = 'lots'", "expected error, warn, info"),
        ("logging.level = 'info,broker=lots'", "'logging.level'"),
        ("port = 9092", "unknown key 'port'"),
        ("queued.max.request.bytes = -2", "must lie between"),
        ("num.partitions = 2147483647", "between 1 and 10000"),
        ("num.partitions = ''", "expected a whole number"),
        ("max.connection.creation.rate = 10", "unknown key"),
        ("authorizer.class.name = 'x'", "StandardAuthorizer"),
    ];
    for (line, expected_fragment) in table {
        let error = parse_config(line).unwrap_err();
        assert!(error.contains(expected_fragment), "{line}: {error}");
    }
}

#[test]
fn unusual_but_valid_settings_are_accepted() {
    for line in [
        "allow_insecure = true\nlisteners.client = '0.0.0.0:8082'",
        "listeners.client = '127.0.0.1:0'\nlisteners.inter_node = '127.0.0.1:0'",
        "listeners.client = '[::1]:8082'",
        "listeners.client = 'localhost:8082'",
        "listeners.client = 'http://localhost'",
        "listeners.client = 8090",
        "allow_insecure = true\nlisteners.client = ':8082'",
        "broker.id = 1\nprocess.roles = 'broker'",
        "broker.heartbeat.interval.ms = '0.5s'\nlog.journal.bytes = '64MiB'",
        "logging.level = 'warn,trimaran_broker=debug'",
        "logging.level = 'OFF'",
        "default.replication.factor = 5",
    ] {
        assert!(
            parse_config(line).is_ok(),
            "{line}: {:?}",
            parse_config(line)
        );
    }
}

#[test]
fn kafka_file_is_accepted_or_all_required_changes_are_listed() {
    let parse = |text: &str| {
        let settings = Settings::parse(text, &[]).map_err(|error| error.to_string())?;
        BrokerConfig::from_settings(settings).map_err(|error| error.to_string())
    };
    let valid_config = "broker.id=7\nlog.dir=/data\nlisteners=http://localhost:8090\n\
                controller.quorum.voters=1@c1:9093,2@c2:9093\nprocess.roles=broker\n";
    let config = parse(valid_config).unwrap();
    assert_eq!(config.broker_id, BrokerId(7));
    assert_eq!(config.logs.dirs, [Path::new("/data")]);
    assert_eq!(config.controllers, ["c1:9093", "c2:9093"]);
    assert_eq!(
        config.listeners.http.addresses.listen.to_string(),
        "localhost:8090"
    );
    let extra_settings = "log.retention.huors=168\nzookeeper.connect=h:2181\nnum.io.threads=8\n";
    let error = parse(&format!("{valid_config}{extra_settings}")).unwrap_err();
    for expected_fragment in [
        "did you mean 'log.retention.hours'?",
        "'zookeeper.connect'",
        "'num.io.threads'",
    ] {
        assert!(error.contains(expected_fragment), "{error}");
    }
}

#[test]
fn listener_names_select_the_protocol() {
    let listener_addresses = |extra_settings: &str| {
        let listeners =
            parse_config(&format!("allow_insecure = true\n{extra_settings}"))?.listeners;
        let kafka = listeners.kafka.addresses;
        let advertised = kafka.advertised.as_ref().map(ToString::to_string);
        let addresses = [listeners.http.addresses, listeners.inter_node, kafka];
        let addresses = addresses.map(|it| it.listen.to_string()).join(" ");
        Ok::<_, String>((addresses, advertised))
    };
    for (extra_settings, addresses, advertised) in [
        ("", "localhost:8082 127.0.0.1:8083 localhost:9092", None),
        (
            "listeners.client = '127.0.0.1:0'",
            "127.0.0.1:0 127.0.0.1:8083 127.0.0.1:0",
            None,
        ),
        (
            "listeners = 'PLAINTEXT://:9092'\nadvertised.listeners = 'PLAINTEXT://b1:19092'",
            "*:8082 *:8083 *:9092",
            Some("b1:19092"),
        ),
        (
            "listeners = 'PLAINTEXT://localhost:9099,http://localhost:8090'",
            "localhost:8090 127.0.0.1:8083 localhost:9099",
            None,
        ),
        (
            "listeners.client = '0.0.0.0:8082'\nadvertised.listeners.client = 'b1:80'",
            "0.0.0.0:8082 127.0.0.1:8083 0.0.0.0:9092",
            Some("b1:0"),
        ),
    ] {
        let expected = (addresses.to_owned(), advertised.map(str::to_owned));
        assert_eq!(
            listener_addresses(extra_settings).unwrap(),
            expected,
            "{extra_settings}"
        );
    }
    for (extra_settings, expected_fragment) in [
        ("listeners = 'A://h:1,B://h:2'", "A has no protocol"),
        (
            "listeners = 'CONTROLLER://h:1'",
            "a controller's configuration file",
        ),
        ("listeners = 'SASL_SSL://h:1'", "ssl.keystore.location"),
        (
            "listeners.kafka = 'localhost:8082'",
            "conflicts with listeners.kafka",
        ),
    ] {
        let error = listener_addresses(extra_settings).unwrap_err();
        assert!(
            error.contains(expected_fragment),
            "{extra_settings}: {error}"
        );
    }
}

#[test]
fn required_settings_and_log_dirs_are_validated() {
    let parse_error = |text: &str| {
        let settings = Settings::parse(text, &[]).unwrap();
        BrokerConfig::from_settings(settings)
            .unwrap_err()
            .to_string()
    };
    assert!(parse_error("").contains("'node.id' is missing"));
    assert!(parse_error("node.id = 1").contains("'log.dirs' is missing"));
    assert!(parse_error("node.id = 1\nlog.dirs = '/a'").contains("bootstrap.servers"));
    let config_with_log_dirs = |dirs: &str| {
        format!("{MINIMAL_CONFIG}log.dirs = {dirs}").replacen(
            "log.dirs = '/var/lib/trimaran'\n",
            "",
            1,
        )
    };
    assert!(parse_error(&config_with_log_dirs("['/a', '/b', '/a']")).contains("named twice"));
    assert!(parse_error(&config_with_log_dirs("['/a', '/b', '/a/']")).contains("named twice"));
    assert!(parse_error(&config_with_log_dirs("['/a', '/a/b']")).contains("directory /a"));
    assert!(parse_error(&config_with_log_dirs("['/a/b/c', '/a']")).contains("directory /a"));
    let settings = Settings::parse(&config_with_log_dirs("'/a,/b'"), &[]).unwrap();
    let log_dirs = BrokerConfig::from_settings(settings).unwrap().logs.dirs;
    assert_eq!(log_dirs, [Path::new("/a"), Path::new("/b")]);
}

#[test]
fn unlimited_values_select_the_upper_bound() {
    let config = parse_config(
        "max.connections = 2147483647\nqueued.max.request.bytes = -1\ngroup.max.size = 2147483647\n\
         group.max.session.timeout.ms = 2147483647\nrequest.timeout.ms = 2147483647\n\
         log.retention.check.interval.ms = 9223372036854775807\nlog.retention.hours = -1\n\
         max.connection.creation.rate = 2147483647\nlog.retention.bytes = -1\n",
    )
    .unwrap();
    assert_eq!(config.listeners.connections_max, 2_147_483_647);
    assert_eq!(config.requests.body_bytes_max, 64 << 30);
    assert_eq!(config.requests.timeout, Duration::from_secs(600));
    let groups = &config.groups.groups;
    assert_eq!(groups.group_size_max, 10_000);
    assert_eq!(groups.classic_session_timeout_max_ms, 2_147_483_647);
    let never = Duration::from_millis(NEVER_MS);
    assert_eq!(config.logs.retention_check_interval, never);
    assert_eq!(config.logs.topic_defaults["log.retention.ms"], "-1");
    assert!(parse_config("").unwrap().logs.topic_defaults.is_empty());
}

#[test]
fn empty_values_leave_settings_unset() {
    let empty = "broker.rack = ''\nlog.dir = ''\ncontroller.quorum.voters = ''\nbroker.id = -1\n\
                 advertised.listeners = ''\nmetric.reporters = ''\ncluster.id = ''\n\
                 authorizer.class.name = ''\nssl.keystore.location = ''\n\
                 replica.selector.class = ''\n";
    assert_eq!(parse_config(empty), parse_config(""));
    let config = parse_config("advertised.listeners = 'PLAINTEXT://:19092'").unwrap();
    let advertised = config.listeners.kafka.addresses.advertised.unwrap();
    assert_eq!((advertised.host(), advertised.port()), ("", 19092));
}

#[test]
fn replica_selector_accepts_only_kafkas_own_classes() {
    use trimaran_broker_ops::ReplicaSelector;

    let selector = |class: &str| {
        let setting = format!("replica.selector.class = 'org.apache.kafka.common.replica.{class}'");
        parse_config(&setting).map(|config| config.requests.replica_selector)
    };
    let default = parse_config("").unwrap().requests.replica_selector;
    assert_eq!(default, ReplicaSelector::Leader);
    assert_eq!(selector("LeaderSelector"), Ok(ReplicaSelector::Leader));
    assert_eq!(
        selector("RackAwareReplicaSelector"),
        Ok(ReplicaSelector::RackAware)
    );
    let error = selector("Custom").unwrap_err();
    assert!(error.contains("RackAwareReplicaSelector"), "{error}");
}

#[test]
fn default_connection_limit_follows_memory_and_descriptors() {
    for (memory_mib, open_files, setting, expected) in [
        (16_384, 1 << 20, "", 65_536),
        (16_384, 10_000, "", 5_000),
        (1_024, 1 << 20, "", 4_096),
        (128, 1 << 20, "", 1_024),
        (128, 1_024, "", 512),
        (128, 1_024, "max.connections = 9000", 9_000),
    ] {
        let settings = Settings::parse(&format!("{MINIMAL_CONFIG}{setting}"), &[]).unwrap();
        let resources = Resources {
            memory_bytes: Some(memory_mib << 20),
            open_files: Some(open_files),
            ..Resources::default()
        };
        let config = BrokerConfig::parse(settings, resources, UnusedSettings::Reject).unwrap();
        assert_eq!(config.listeners.connections_max, expected);
    }
}

#[test]
fn only_the_default_budgets_follow_the_memory_limit() {
    let budgets_mib = |memory_mib: u64, extra_settings: &str| {
        let settings = Settings::parse(&format!("{MINIMAL_CONFIG}{extra_settings}"), &[]).unwrap();
        let resources = Resources {
            memory_bytes: Some(memory_mib << 20),
            ..Resources::default()
        };
        let config = BrokerConfig::parse(settings, resources, UnusedSettings::Reject).unwrap();
        let budgets = [
            config.requests.body_bytes_max,
            config.requests.response_bytes_max,
            config.requests.fetch_session_bytes_max,
            config.replication.append_bytes_max,
            config.log_cleaner.dedupe_bytes_max,
            config.logs.cache_bytes,
        ];
        budgets.map(|bytes| bytes / MIB)
    };
    assert_eq!(budgets_mib(32_768, ""), [512, 512, 128, 128, 256, 512]);
    assert_eq!(budgets_mib(4_096, ""), [256, 256, 64, 64, 128, 256]);
    assert_eq!(budgets_mib(512, ""), [32, 32, 8, 16, 16, 32]);
    assert_eq!(budgets_mib(256, ""), [16, 32, 4, 16, 8, 16]);
    let explicit = "queued.max.request.bytes = '100MiB'\nlog.cache.bytes = '2MiB'";
    assert_eq!(budgets_mib(256, explicit), [100, 32, 4, 16, 8, 2]);
}

#[test]
fn shards_and_cached_files_grow_with_the_machine() {
    for (processors, memory_gib, open_files, setting, expected) in [
        (2, 4, 1_024, "", (1, 512)),
        (8, 16, 1 << 20, "", (4, 512)),
        (64, 64, 1 << 20, "", (8, 2_048)),
        (256, 512, 16_384, "", (16, 1_024)),
        (2, 4, 1_024, "num.network.threads = 3", (3, 512)),
        (2, 4, 1_024, "replica.fetch.shards = 6", (6, 512)),
        (2, 4, 1_024, "log.cache.files = 64", (1, 64)),
    ] {
        let settings = Settings::parse(&format!("{MINIMAL_CONFIG}{setting}"), &[]).unwrap();
        let resources = Resources {
            processors,
            memory_bytes: Some(memory_gib << 30),
            open_files: Some(open_files),
        };
        let config = BrokerConfig::parse(settings, resources, UnusedSettings::Reject).unwrap();
        let found = (config.replication.fetch_shards, config.logs.cached_files);
        assert_eq!(found, expected, "{processors} processors, {setting}");
    }
}
