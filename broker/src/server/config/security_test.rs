//! Tests that parse named listeners and security settings.

use trimaran_broker_ops::security::AuthorizerMode;
use trimaran_logging::AuditDestination;
use trimaran_security::SecurityProtocol;
use trimaran_transport::ClientAuth;

use super::config_test::parse_config;
use super::*;

const KEYSTORE: &str = "ssl.keystore.location = '/b.pem'\nssl.truststore.location = '/ca.pem'\n";
const SECURE_LISTENERS: &str =
    "listeners = 'SASL_SSL://0.0.0.0:9092,HTTPS://0.0.0.0:8082,INTER_NODE://0.0.0.0:8083'\n";

fn secure_config(extra_settings: &str) -> Result<BrokerConfig, String> {
    parse_config(&format!("{SECURE_LISTENERS}{KEYSTORE}{extra_settings}"))
}

/// Describes each client listener as `NAME PROTOCOL listen advertised`.
fn describe(config: &BrokerConfig) -> Vec<String> {
    let describe = |it: &ClientListenerConfig| {
        let advertised = it.addresses.advertised.as_ref();
        let advertised = advertised.map_or("-".to_owned(), ToString::to_string);
        format!(
            "{} {} {} {advertised}",
            it.name, it.protocol, it.addresses.listen
        )
    };
    config.listeners.clients().map(describe).collect()
}

fn joined(items: &[impl ToString]) -> String {
    let texts: Vec<String> = items.iter().map(ToString::to_string).collect();
    texts.join(",")
}

fn assert_rejected(parse: fn(&str) -> Result<BrokerConfig, String>, table: &[(&str, &str)]) {
    for (settings, expected) in table {
        let error = parse(settings).expect_err(settings);
        assert!(error.contains(expected), "{settings}: {error}");
    }
}

#[test]
fn docker_pair_of_listeners_is_read_from_a_properties_file() {
    let text = "node.id=1\nlog.dirs=/data\ncontroller.quorum.voters=1@c:9093\nallow_insecure=true\n\
        listeners=INSIDE://:29092,outside://:9092\n\
        advertised.listeners=OUTSIDE://localhost:9092,INSIDE://broker:29092\n\
        listener.security.protocol.map=CONTROLLER:PLAINTEXT,INSIDE:PLAINTEXT,OUTSIDE:plaintext\n";
    let config = BrokerConfig::from_settings(Settings::parse(text, &[]).unwrap()).unwrap();
    let expected = [
        "HTTP HTTP *:8082 -",
        "INSIDE PLAINTEXT *:29092 broker:29092",
        "OUTSIDE PLAINTEXT *:9092 localhost:9092",
    ];
    assert_eq!(describe(&config), expected);
    assert!(!config.listeners.matches_any_listener_name());
    assert_eq!(
        config.explicit_settings["listeners"],
        "INSIDE://:29092,outside://:9092"
    );
    assert_eq!(config.authorization.mode, AuthorizerMode::Off);
    assert_eq!(config.authorization.audit_log, AuditDestination::Off);
}

#[test]
fn single_listener_of_any_name_stays_plaintext() {
    for (settings, kafka) in [
        (
            "listeners = 'A://h:1'\nadvertised.listeners = 'B://o:2'",
            "A PLAINTEXT h:1 o:2",
        ),
        ("listeners = 'a.b://h:1'", "PLAINTEXT PLAINTEXT h:1 -"),
        (
            "listeners.kafka = 'http://h:1'",
            "PLAINTEXT PLAINTEXT h:1 -",
        ),
        (
            "listeners.client = 'PLAINTEXT://h:1'",
            "PLAINTEXT PLAINTEXT h:9092 -",
        ),
        (
            "connections.max.reauth.ms = 0\nsuper.users = ''",
            "PLAINTEXT PLAINTEXT localhost:9092 -",
        ),
    ] {
        let config = parse_config(settings).unwrap();
        assert_eq!(describe(&config)[1], kafka, "{settings}");
        assert_eq!(config.listeners.http.protocol, SecurityProtocol::Http);
        assert!(config.listeners.matches_any_listener_name());
        assert_eq!(config.listeners.per_address, None);
    }
}

#[test]
fn tls_listener_on_localhost_advertises_that_name() {
    let settings = "listeners = 'HTTPS://localhost:1,SSL://localhost:2,SASL_SSL://localhost:3,\
        PLAINTEXT://localhost:4'\nadvertised.listeners = 'SSL://:12,SASL_SSL://outside:13'\n";
    let config = parse_config(&format!("{settings}{KEYSTORE}")).unwrap();
    let expected = [
        "HTTPS HTTPS localhost:1 localhost:1",
        "SSL SSL localhost:2 localhost:12",
        "SASL_SSL SASL_SSL localhost:3 outside:13",
        "PLAINTEXT PLAINTEXT localhost:4 -",
    ];
    assert_eq!(describe(&config), expected);
}

#[test]
fn secured_broker_has_safe_defaults_and_needs_no_allow_insecure() {
    let config = secure_config(
        "bootstrap.admin.user = 'admin'\nbootstrap.admin.password = 'hunter2'\n\
         ssl.key.password = 'hunter2'\nsuper.users = ['User:CN=ops,O=x', 'User:a;User:b']\n",
    )
    .unwrap();
    let (listeners, authorization) = (&config.listeners, &config.authorization);
    let expected = [
        "HTTPS HTTPS 0.0.0.0:8082 -",
        "SASL_SSL SASL_SSL 0.0.0.0:9092 -",
    ];
    assert_eq!(describe(&config), expected);
    let mechanisms = &listeners.kafka.security.authentication.sasl_mechanisms;
    assert_eq!(joined(mechanisms), "SCRAM-SHA-256,SCRAM-SHA-512,PLAIN");
    assert_eq!(
        joined(&listeners.http.security.authentication.http_schemes),
        "basic"
    );
    assert!(listeners.node_security.tls.is_some());
    assert!(!listeners.matches_any_listener_name());
    assert_eq!(authorization.mode, AuthorizerMode::Enforce);
    assert_eq!(authorization.audit_log, AuditDestination::Stdout);
    let super_users: Vec<_> = authorization.policy.super_users.iter().collect();
    assert_eq!(
        joined(&super_users),
        "User:CN=ops,O=x,User:a,User:admin,User:b"
    );
    assert_eq!(super_users.len(), 4);
    let admin = authorization.bootstrap_admin.as_ref().unwrap();
    assert_eq!(admin.password.expose(), "hunter2");
    assert!(!format!("{config:?}").contains("hunter2"));
}

#[test]
fn listener_settings_override_the_general_ones() {
    let config = secure_config(
        "ssl.client.auth = 'requested'\nconnections.max.reauth.ms = '1h'\n\
         listener.name.sasl_ssl.connections.max.reauth.ms = '5s'\n\
         sasl.oauthbearer.jwks.endpoint.url = 'https://idp.example/jwks'\n\
         sasl.oauthbearer.expected.issuer = 'idp'\nsasl.oauthbearer.expected.audience = 'a,b'\n\
         listener.name.https.sasl.oauthbearer.expected.audience = 'web'\n\
         max.connections = 100\nmax.connections.per.ip = 10\n\
         max.connections.per.ip.overrides = '[::1]:0, gateway:50'\n",
    )
    .unwrap();
    let (kafka, http) = (
        &config.listeners.kafka.security,
        &config.listeners.http.security,
    );
    assert_eq!(kafka.tls.as_ref().unwrap().client_auth, ClientAuth::None);
    assert_eq!(
        http.tls.as_ref().unwrap().client_auth,
        ClientAuth::Requested
    );
    let (kafka, http) = (&kafka.authentication, &http.authentication);
    assert_eq!(kafka.session_lifetime_max, Some(Duration::from_secs(5)));
    assert!(joined(&kafka.sasl_mechanisms).ends_with("OAUTHBEARER"));
    assert_eq!(joined(&http.http_schemes), "basic,bearer");
    assert_eq!(kafka.tokens.as_ref().unwrap().rules.audiences, ["a", "b"]);
    assert_eq!(http.tokens.as_ref().unwrap().rules.audiences, ["web"]);
    let per_address = config.listeners.per_address.unwrap();
    assert_eq!(per_address.default, 10);
    assert_eq!(
        per_address.overrides,
        [("::1".to_owned(), 0), ("gateway".to_owned(), 50)]
    );
}

#[test]
fn mechanism_has_its_own_session_lifetime() {
    use trimaran_security::sasl::SaslMechanism;
    let config = secure_config(
        "connections.max.reauth.ms = 5000\nlistener.name.sasl_ssl.plain.connections.max.reauth.ms = 0\n\
         listener.name.sasl_ssl.scram-sha-256.connections.max.reauth.ms = 7000\n",
    );
    let logins = config.unwrap().listeners.kafka.security.authentication;
    let [plain, sha_256, sha_512, ..] = SaslMechanism::ALL.map(|it| logins.session_lifetime(it));
    let seconds = [plain, sha_256, sha_512].map(|it| it.map(|it| it.as_secs()));
    assert_eq!(seconds, [None, Some(7), Some(5)]);
}

#[test]
fn undeclared_listener_inherits_only_the_logins_that_suffice_on_a_declared_one() {
    let provider = "sasl.oauthbearer.jwks.endpoint.url = 'file:/k'\nsasl.oauthbearer.expected.issuer = 'i'\n\
                    sasl.oauthbearer.expected.audience = 'a'\nsasl.enabled.mechanisms = 'OAUTHBEARER'";
    let certificates = "listener.name.sasl_ssl.ssl.client.auth = 'required'";
    for (listeners, extra, schemes) in [
        ("SASL_SSL://localhost:1", "", Some("basic")),
        ("SASL_SSL://localhost:1", provider, Some("bearer")),
        ("SASL_SSL://localhost:1", certificates, Some("")),
        (
            "SASL_SSL://localhost:1",
            "http.authentication = 'none'",
            None,
        ),
        ("SASL_SSL://localhost:1", "ssl.allow.plaintext = true", None),
        ("SASL_SSL://localhost:1,SSL://localhost:2", "", None),
        ("SASL_SSL://localhost:1,HTTP://localhost:2", "", None),
    ] {
        let config =
            parse_config(&format!("listeners = '{listeners}'\n{KEYSTORE}{extra}")).unwrap();
        let logins = &config.listeners.http.security.authentication;
        let inherited = logins.is_inherited.then(|| joined(&logins.http_schemes));
        assert_eq!(inherited.as_deref(), schemes, "{listeners} {extra}");
    }
}

#[test]
fn overriding_an_address_keeps_the_protocol() {
    let text = format!(
        "node.id = 1\nlog.dirs = '/d'\ncontroller.quorum.voters = '1@c:1'\n{SECURE_LISTENERS}{KEYSTORE}"
    );
    let overrides = [("listeners.kafka".to_owned(), "127.0.0.1:7".to_owned())];
    let config = BrokerConfig::from_settings(Settings::parse(&text, &overrides).unwrap()).unwrap();
    assert_eq!(describe(&config)[1], "SASL_SSL SASL_SSL 127.0.0.1:7 -");
}

#[test]
fn protocol_map_applies_to_a_listener_that_is_configured_without_a_name() {
    let map = "listener.security.protocol.map = 'PLAINTEXT:SASL_PLAINTEXT'";
    let config = parse_config(&format!("listeners.kafka = 'h:1'\n{map}")).unwrap();
    assert_eq!(describe(&config)[1], "PLAINTEXT SASL_PLAINTEXT h:1 -");
}

#[test]
fn migrating_broker_serves_clients_of_the_old_listener_names() {
    let config = secure_config("ssl.allow.plaintext = true\nallow_insecure = true").unwrap();
    assert!(config.listeners.matches_any_listener_name());
    assert!(config.listeners.clients().all(|it| it.weakness().is_some()));
}

#[test]
fn password_file_may_end_in_a_line_break() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let read = |content: &str| {
        std::fs::write(file.path(), content).unwrap();
        let path = file.path().display();
        let settings =
            format!("bootstrap.admin.user = 'a'\nbootstrap.admin.password.file = '{path}'");
        let admin = secure_config(&settings)?
            .authorization
            .bootstrap_admin
            .unwrap();
        Ok::<_, String>(admin.password.expose().to_owned())
    };
    for content in ["a b ", "a b \n", "a b \r\n", "\u{feff}a b \r\n"] {
        assert_eq!(read(content).as_deref(), Ok("a b "), "{content:?}");
    }
    for content in ["", "\n", "admin\nhunter2\n"] {
        let error = read(content).unwrap_err();
        assert!(
            error.contains("on one line") && !error.contains("hunter2"),
            "{error}"
        );
    }
}

#[test]
fn invalid_listeners_are_rejected() {
    let pair = "listeners = 'A://h:1,B://h:1'\nlistener.security.protocol.map = 'A:PLAINTEXT";
    assert_rejected(
        parse_config,
        &[
            ("listeners = 'A://h:1,a://h:2'", "two listeners are named A"),
            (&format!("{pair}'"), "B has no protocol"),
            (
                &format!("{pair},B:PLAINTEXT'"),
                "conflicts with listeners = 'h:1'",
            ),
            (&format!("{pair},B:TLS'"), "unknown security protocol"),
            (&format!("{pair},B'"), "expected NAME:PROTOCOL"),
            (&format!("{pair},a:SSL'"), "occurs twice"),
            (
                "advertised.listeners = 'SSL://h:1'",
                "no listener is named SSL",
            ),
            (
                "advertised.listeners = 'A://h:1,B://h:2'",
                "a second address",
            ),
            (
                "advertised.listeners.client = 'https://h:1'",
                "the listener's protocol is HTTP",
            ),
            (
                "listeners.client = 'SASL_SSL://h:1'",
                "not a protocol of this listener",
            ),
            ("listeners.inter_node = 'SSL://h:1'", "remove the prefix"),
            (
                "listener.security.protocol.map = 'CONTROLLER:SSL'",
                "uses PLAINTEXT with all other",
            ),
            (
                "security.inter.broker.protocol = 'SSL'",
                "'ssl.keystore.location' is missing",
            ),
            (
                "security.inter.broker.protocol = 'SASL_SSL'",
                "must be SSL or PLAINTEXT",
            ),
            ("max.connections.per.ip = 0", "no client could connect"),
            (
                "max.connections.per.ip.overrides = 'h'",
                "expected HOST:LIMIT",
            ),
        ],
    );
}

#[test]
fn settings_that_would_have_no_effect_are_rejected() {
    assert_rejected(
        parse_config,
        &[
            (
                "sasl.enabled.mechanisms = 'PLAIN'",
                "SASL_SSL or SASL_PLAINTEXT",
            ),
            (
                "connections.max.reauth.ms = 5",
                "SASL_SSL or SASL_PLAINTEXT",
            ),
            ("ssl.truststore.location = '/ca.pem'", "listeners with TLS"),
            (
                "listener.name.plaintext.ssl.keystore.location = '/b'",
                "PLAINTEXT (PLAINTEXT)",
            ),
            (
                "listener.name.plaintext.http.authentication = 'basic'",
                "HTTP or HTTPS",
            ),
            (
                "sasl.oauthbearer.jwks.endpoint.url = 'https://h'",
                "accept OAuth tokens",
            ),
            ("super.users = 'User:a'", "ACLs are off"),
            ("allow.everyone.if.no.acl.found = true", "ACLs are off"),
        ],
    );
    assert_rejected(
        secure_config,
        &[
            (
                "listener.name.sasl_sl.ssl.client.auth = 'none'",
                "SASL_SSL (SASL_SSL)",
            ),
            (
                "listener.name.HTTPS.ssl.client.auth = 'none'",
                "in lower case",
            ),
            (
                "listener.name.https.ssl.client.aut = 'none'",
                "did you mean 'listener.name.https.ssl.client.auth'",
            ),
            (
                "listener.name.sasl_ssl.plain.sasl.jaas.config = 'x'",
                "remove the mechanism",
            ),
            ("sasl.kerberos.service.name = 'kafka'", "unknown key"),
            (
                "ssl.client.auth = 'required'",
                "listener.name.sasl_ssl.ssl.client.auth",
            ),
            (
                "listener.name.inter_node.ssl.client.auth = 'none'",
                "always need a certificate",
            ),
        ],
    );
}

#[test]
fn incomplete_security_settings_are_rejected() {
    let url = "sasl.oauthbearer.jwks.endpoint.url = 'https://h'";
    let password = "bootstrap.admin.password = 'p'";
    assert_rejected(
        secure_config,
        &[
            (
                "sasl.enabled.mechanisms = 'NTLM'",
                "'sasl.enabled.mechanisms' = 'NTLM'",
            ),
            (
                "sasl.enabled.mechanisms = 'GSSAPI'",
                "kerberos.keytab' is missing",
            ),
            (
                "sasl.kerberos.keytab = 'k'",
                "kerberos.principal' is missing",
            ),
            (
                "http.authentication = 'digest'",
                "'http.authentication' = 'digest'",
            ),
            (
                "http.authentication = 'bearer'",
                "jwks.endpoint.url' is missing",
            ),
            (url, "expected.issuer' is missing"),
            (
                &format!("{url}\nsasl.oauthbearer.expected.issuer = 'i'"),
                "expected.audience' is missing",
            ),
            ("super.users = 'alice'", "such as User:alice"),
            (password, "'bootstrap.admin.user' is missing"),
            ("bootstrap.admin.user = 'a'", "password.file' is missing"),
            (
                &format!("{password}\nbootstrap.admin.user = 'ANONYMOUS'"),
                "have not logged in",
            ),
            (
                &format!("{password}\nbootstrap.admin.password.file = '/p'"),
                "keep one of them",
            ),
            (
                "bootstrap.admin.password.file = '/no/such/file'",
                "No such file",
            ),
        ],
    );
}

#[test]
fn exposed_listener_needs_encryption_and_authentication() {
    assert_rejected(
        secure_config,
        &[
            ("ssl.allow.plaintext = true", "HTTPS accepts plaintext"),
            (
                "http.authentication = 'none'",
                "HTTPS does not authenticate",
            ),
            (
                "security.inter.broker.protocol = 'PLAINTEXT'",
                "INTER_NODE is neither encrypted",
            ),
        ],
    );
    let with_keystore = |settings: &str| parse_config(&format!("{KEYSTORE}{settings}"));
    let mutual_tls = "listeners = 'SSL://:9092,localhost:8082'";
    assert_rejected(
        with_keystore,
        &[
            ("listeners = 'SASL_SSL://:9092'", "this default address"),
            (
                "listeners = 'SASL_PLAINTEXT://:9092,localhost:8082'",
                "is not encrypted",
            ),
            (mutual_tls, "SSL does not authenticate"),
        ],
    );
    let config = with_keystore(&format!("{mutual_tls}\nssl.client.auth = 'required'")).unwrap();
    assert_eq!(config.authorization.mode, AuthorizerMode::Enforce);
}
