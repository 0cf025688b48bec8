//! Runs both sides of the exchange against a real KDC.

use std::path::Path;
use std::process::Command;

use trimaran_kerberos::{
    Client, ErrorKind, KerberosError, Keytab, SaslClient, SaslServer, ServerStep,
};
use trimaran_test_support::Kdc;

const REALM_DIRECTORY: &str = "TRIMARAN_TEST_REALM";
const SERVER: &str = "kafka/localhost";
const CLIENT: &str = "kafka/client";
const HOST: Option<&str> = Some("localhost");

/// Runs `body` with a new realm. The library finds its configuration through the environment, so the
/// calling test runs again in a child process.
fn in_realm(body: impl FnOnce(Kdc)) {
    if let Some(directory) = std::env::var_os(REALM_DIRECTORY) {
        let kdc = Kdc::start(Path::new(&directory)).expect("the KDC starts");
        return kdc.map_or((), body);
    }
    let directory = tempfile::tempdir().expect("a directory can be created");
    let thread = std::thread::current();
    let test = thread.name().expect("the thread has the test's name");
    let output = Command::new(std::env::current_exe().expect("the program has a path"))
        .args(["--exact", test])
        .env(REALM_DIRECTORY, directory.path())
        .env("KRB5_CONFIG", directory.path().join(Kdc::CONFIG_FILE))
        .env("KRB5RCACHEDIR", directory.path())
        .output()
        .expect("the program starts");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains(" 1 passed"), "{text}");
    if text.contains("skipped ") {
        trimaran_test_support::skip("the KDC is not installed");
    }
}

fn keytab<'a>(path: &'a str, principal: &'a str) -> Keytab<'a> {
    Keytab { path, principal }
}

fn challenge(step: ServerStep) -> (SaslServer, Vec<u8>) {
    match step {
        ServerStep::Challenge(server, message) => (server, message),
        ServerStep::Complete(client) => panic!("{client:?} has logged in too early"),
    }
}

/// Runs an exchange up to the client's last message, and returns that with the server.
fn begin(own: Keytab<'_>, service: Keytab<'_>) -> Result<(SaslServer, Vec<u8>), KerberosError> {
    let (mut client, ticket) = SaslClient::start(own, HOST)?;
    let (server, proof) = challenge(SaslServer::default().step(service, &ticket)?);
    client.verify_server(&proof)?;
    let (server, offer) = challenge(server.step(service, &[])?);
    Ok((server, client.select_layer(&offer)?))
}

fn log_in(own: Keytab<'_>, service: Keytab<'_>) -> Result<Client, KerberosError> {
    let (server, selection) = begin(own, service)?;
    match server.step(service, &selection)? {
        ServerStep::Complete(client) => Ok(client),
        ServerStep::Challenge(..) => panic!("the exchange has too many steps"),
    }
}

#[track_caller]
fn assert_fails<T>(result: Result<T, KerberosError>, kind: ErrorKind, detail: &str) {
    let error = result.err().expect("the call fails");
    assert_eq!(error.kind(), kind, "{error}");
    assert!(error.to_string().contains(detail), "{error}");
}

#[test]
fn login_needs_the_kdc_only_for_the_first_ticket() {
    in_realm(|kdc| {
        let server = kdc.add_principal(SERVER, "server:1").unwrap();
        let client = kdc.add_principal(CLIENT, "client").unwrap();
        let (server, client) = (keytab(&server, SERVER), keytab(&client, CLIENT));
        let expected = Client {
            principal: format!("{CLIENT}@{}", Kdc::REALM),
            default_realm: Some(Kdc::REALM.to_owned()),
        };
        assert_eq!(log_in(client, server), Ok(expected.clone()));
        let unknown = SaslClient::start(client, Some("unknown"));
        assert_fails(unknown, ErrorKind::UnknownService, "kafka/unknown");
        drop(kdc);
        assert_eq!(log_in(client, server), Ok(expected));
        client.discard_tickets(HOST);
        let without_kdc = log_in(client, server);
        assert_fails(without_kdc, ErrorKind::KdcUnreachable, Kdc::REALM);
    });
}

#[test]
fn wrong_keytabs_are_named_as_the_cause() {
    in_realm(|kdc| {
        let outdated = kdc.add_principal(SERVER, "outdated").unwrap();
        let current = kdc.change_key(SERVER, "current").unwrap();
        let client_path = kdc.add_principal(CLIENT, "client").unwrap();
        let (outdated, current) = (keytab(&outdated, SERVER), keytab(&current, SERVER));
        let client = keytab(&client_path, CLIENT);
        let config_file = kdc.config_file().display().to_string();
        for path in ["/missing", &client_path, &config_file] {
            let checked = keytab(path, SERVER).check();
            assert_fails(checked, ErrorKind::UnusableKeytab, path);
        }
        assert_fails(log_in(client, outdated), ErrorKind::TicketMismatch, SERVER);
        assert_fails(log_in(client, client), ErrorKind::TicketMismatch, CLIENT);
        assert_fails(log_in(outdated, current), ErrorKind::KeyRejected, "keytab");
        // A key that is added to the file applies to the next login.
        kdc.change_key(SERVER, "outdated").unwrap();
        client.discard_tickets(HOST);
        log_in(client, outdated).unwrap();
    });
}

#[test]
fn repeated_and_malformed_messages_are_rejected() {
    in_realm(|kdc| {
        let path = kdc.add_principal(SERVER, "server").unwrap();
        let own = keytab(&path, SERVER);
        let accept = |message: &[u8]| SaslServer::default().step(own, message);
        let (mut client, ticket) = SaslClient::start(own, None).unwrap();
        for message in [&b""[..], b"\0alice\0secret", &ticket[..ticket.len() / 2]] {
            assert_fails(accept(message), ErrorKind::Other, "");
        }
        let (server, _) = challenge(accept(&ticket).unwrap());
        assert_fails(accept(&ticket), ErrorKind::Replay, "replay");
        assert_fails(server.step(own, b"x"), ErrorKind::Other, "must be empty");
        assert!(client.verify_server(&ticket).is_err());
        // The last message of one exchange does not complete another.
        let (server, _) = begin(own, own).unwrap();
        let (_, other_selection) = begin(own, own).unwrap();
        assert_fails(server.step(own, &other_selection), ErrorKind::Other, "");
    });
}
