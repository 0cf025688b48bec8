//! Tests Kerberos logins with a real KDC: those of librdkafka, and those between nodes.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use tempfile::TempDir;
use trimaran_api::paths;
use trimaran_test_support::{Kdc, skip};
use trimaran_tests::cluster::{Server, block_on, in_namespace};

use crate::server::clusters::start_all;
use crate::server::node_credentials::{anonymous_status, expect_working_cluster, node};
use crate::server::support::assert_contains;

const BROKER: &str = "kafka/localhost";
const MODULE: &str = "com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true";
/// The exit status of a node whose configuration an operator must correct.
const NEEDS_OPERATOR: i32 = 2;

struct Realm {
    kdc: Kdc,
    directory: TempDir,
}

impl Realm {
    /// Returns `None` if the test must be skipped.
    fn start() -> Result<Option<Self>> {
        let directory = tempfile::tempdir()?;
        let kdc = Kdc::start(directory.path())?;
        Ok(kdc.map(|kdc| Self { kdc, directory }))
    }

    /// Configures `server` for this realm as a JVM would be.
    fn join(&self, server: &mut Server) {
        let file = self.kdc.config_file();
        let option = format!("-Djava.security.krb5.conf={}", file.display());
        server.set_variable("KAFKA_OPTS", option);
        server.set_variable("KRB5RCACHEDIR", self.directory.path().display());
    }

    /// Returns a single node whose Kafka listener accepts GSSAPI with `keytab`.
    fn server(&self, keytab: &str) -> Result<Server> {
        let mut server = kerberos_server(keytab)?;
        self.join(&mut server);
        Ok(server)
    }

    /// Returns a kcat that logs in with `keytab`, and whose clock is wrong by `skew`.
    fn kcat(&self, server: &Server, keytab: &str, skew: Option<&str>) -> Command {
        let mut command = Command::new(skew.map_or("kcat", |_| "faketime"));
        command.args(skew.into_iter().flat_map(|skew| ["-f", skew, "kcat"]));
        command.args(["-b", &server.address, "-m", "60"]);
        command.args(["-X", "security.protocol=SASL_PLAINTEXT"]);
        command.args(["-X", "sasl.kerberos.min.time.before.relogin=0"]);
        command.env("KRB5_CONFIG", self.kdc.config_without_skew_limit());
        command.env("KRB5_CLIENT_KTNAME", keytab);
        command.env("KRB5CCNAME", "MEMORY:kcat");
        command.env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
        command
    }
}

fn kerberos_server(keytab: &str) -> Result<Server> {
    let mut server = Server::combined()?;
    server.address = server.address.replace("127.0.0.1", "localhost");
    let listeners = server.properties["listeners"].replace("PLAINTEXT", "SASL_PLAINTEXT");
    server.set("listeners", listeners);
    let advertised = format!("SASL_PLAINTEXT://{}", server.address);
    server.set("advertised.listeners", advertised);
    server.set("sasl.enabled.mechanisms", "GSSAPI");
    server.set("sasl.kerberos.keytab", keytab);
    server.set("sasl.kerberos.principal", BROKER);
    Ok(server)
}

fn has_clients() -> bool {
    let exists = |name: &&str| Path::new("/usr/bin").join(name).exists();
    let has_clients = ["kcat", "faketime"].iter().all(exists);
    if !has_clients {
        skip("kcat or faketime is not installed");
    }
    has_clients
}

fn output(command: &mut Command) -> Result<String> {
    let output = command.output()?;
    ensure!(output.status.success(), "{command:?}: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

/// Returns the error with which the broker rejects the login of `kcat`.
fn login_error(mut kcat: Command) -> Result<String> {
    // A producer exits as soon as it has lost its only connection.
    let output = kcat.args(["-P", "-t", "orders", "/etc/hosts"]).output()?;
    ensure!(!output.status.success(), "{kcat:?} has logged in");
    Ok(String::from_utf8(output.stderr)?)
}

#[test]
fn librdkafka_acts_as_the_user_that_the_rules_derive() -> Result<()> {
    let Some(realm) = Realm::start()?.filter(|_| has_clients()) else {
        return Ok(());
    };
    let mut server = realm.server(&realm.kdc.add_principal(BROKER, "broker")?)?;
    let rules = "RULE:[2:$2-$1](web-.*)/L,RULE:[1:$1](bob)";
    server.set("sasl.kerberos.principal.to.local.rules", rules);
    server.set("authorizer.mode", "enforce");
    server.set("super.users", "User:web-shop");
    let shop = realm.kdc.add_principal("Shop/web", "shop")?;
    let bob = realm.kdc.add_principal("bob", "bob")?;
    let alice = realm.kdc.add_principal("alice", "alice")?;
    let record = server.path("record");
    std::fs::write(&record, "a boat")?;
    block_on(async {
        server.start().await?;
        let kcat = |keytab: &str| realm.kcat(&server, keytab, None);
        output(kcat(&shop).args(["-P", "-t", "orders"]).arg(&record))?;
        let read = output(kcat(&shop).args(["-C", "-e", "-t", "orders"]))?;
        assert_eq!(read, "a boat\n");
        let denied = output(kcat(&bob).args(["-L", "-t", "orders"]))?;
        assert_contains(&denied, &["Topic authorization failed"]);
        let unmapped = login_error(kcat(&alice))?;
        assert_contains(&unmapped, &["no user name to 'alice@TRIMARAN.TEST'"]);
        server.wait_for_log("mechanism=\"GSSAPI\"").await
    })
}

#[test]
fn skewed_clock_and_outdated_keytab_are_named_to_the_client_and_in_the_log() -> Result<()> {
    let Some(realm) = Realm::start()?.filter(|_| has_clients()) else {
        return Ok(());
    };
    let mut server = realm.server(&realm.kdc.add_principal(BROKER, "broker")?)?;
    let alice = realm.kdc.add_principal("alice", "alice")?;
    block_on(async {
        server.start().await?;
        let error = login_error(realm.kcat(&server, &alice, Some("+20m")))?;
        assert_contains(&error, &["the clock skew is too great"]);
        server.wait_for_log("the clock skew is too great").await?;

        realm.kdc.change_key(BROKER, "elsewhere")?;
        let error = login_error(realm.kcat(&server, &alice, None))?;
        assert_contains(&error, &["keytab has no key for the Kerberos ticket"]);
        server.wait_for_log("kafka/localhost@TRIMARAN.TEST").await?;
        // The broker uses a new key without a restart.
        realm.kdc.change_key(BROKER, "broker")?;
        output(realm.kcat(&server, &alice, None).arg("-L"))?;

        server.kill().await?;
        server.set("sasl.kerberos.keytab", &alice);
        let log = server.run_until_exit(NEEDS_OPERATOR).await?;
        assert_contains(&log, &["has no key for its Kerberos principal", &alice]);
        Ok(())
    })
}

#[test]
fn only_a_node_with_gssapi_needs_the_library() -> Result<()> {
    in_namespace(1, async || {
        let architecture = std::env::consts::ARCH;
        let library = format!("/usr/lib/{architecture}-linux-gnu/libgssapi_krb5.so.2");
        if Path::new(&library).exists() {
            output(Command::new("mount").args(["--bind", "/dev/null", &library]))?;
        }
        Server::combined()?.start().await?;
        let mut server = kerberos_server("broker.keytab")?;
        let log = server.run_until_exit(NEEDS_OPERATOR).await?;
        assert_contains(&log, &["install the package libgssapi-krb5-2"]);
        Ok(())
    })
}

#[test]
fn nodes_log_in_with_their_keytabs_and_reject_other_principals() -> Result<()> {
    in_namespace(1, async || {
        let Some(realm) = Realm::start()? else {
            return Ok(());
        };
        let hosts = realm.directory.path().join("hosts");
        std::fs::write(&hosts, "127.0.0.1 localhost node-1 node-2 node-3\n")?;
        output(
            Command::new("mount")
                .arg("--bind")
                .arg(&hosts)
                .arg("/etc/hosts"),
        )?;
        let kerberos_node = |id: u32, roles: &str, principal: &str| {
            let sasl = "SASL_PLAINTEXT";
            let mut server = node(id, roles, "1@node-1:11093", sasl, sasl)?;
            realm.join(&mut server);
            // GSSAPI is Kafka's default for all three settings.
            server.properties.retain(|key, _| !key.starts_with("sasl."));
            server.set("super.users", "User:ANONYMOUS");
            let rules = "RULE:[2:$1/$2](kafka/node-.)s/.*/node/,DEFAULT";
            server.set("sasl.kerberos.principal.to.local.rules", rules);
            if roles == "broker" {
                let advertised =
                    format!("PLAINTEXT://localhost:1{id}092,INSIDE://node-{id}:1{id}094");
                server.set("advertised.listeners", advertised);
            }
            let keytab = realm
                .kdc
                .add_principal(principal, &principal.replace('/', "-"))?;
            let entry = format!("{MODULE} keyTab=\"{keytab}\" principal=\"{principal}\";");
            server.set("sasl.jaas.config", entry);
            anyhow::Ok(server)
        };
        let mut controller = kerberos_node(1, "controller", "kafka/node-1")?;
        controller.start().await?;
        assert_eq!(anonymous_status(11093, paths::METADATA_LOG).await?, 401);

        let mut stranger = kerberos_node(2, "broker", "kafka/stranger")?;
        stranger.spawn()?;
        stranger.wait_for_log("rejected the Kerberos login").await?;
        controller.wait_for_log("nor in super.users").await?;
        stranger.kill().await?;

        let mut brokers = [
            kerberos_node(2, "broker", "kafka/node-2")?,
            kerberos_node(3, "broker", "kafka/node-3")?,
        ];
        start_all(&mut brokers).await?;
        expect_working_cluster(&brokers[0], 2, 3).await
    })
}
