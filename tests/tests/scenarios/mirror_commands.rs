//! Uses `trimaran mirror` to move from a secured cluster to another one, to fail over, and to return.

use std::fs;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use pkcs8::pkcs5::pbes2::Parameters;
use pkcs8::{LineEnding, PrivateKeyInfoRef};
use serde_json::Value;
use tokio::io::AsyncWriteExt as _;
use trimaran_certificates::{read_private_key, valid_for_days};
use trimaran_tests::cluster::{
    ADMIN, ADMIN_PASSWORD, Cluster, ClusterSpec, NodeName, configured_scenario,
};
use trimaran_tests::until;

use crate::access::secrets::search::Secrets;
use crate::scenarios::support_bundle::Bundle;

const TIMEOUT: Duration = Duration::from_secs(60);
const BROKER: NodeName = NodeName::Broker(1);
const KEY_PASSWORD: &str = "k4Zt9wQ1xB7mN2vC8";

#[test]
fn commands_migrate_fail_over_and_reverse_without_revealing_credentials() {
    let require_certificates = |cluster: &Cluster| {
        cluster
            .node(BROKER)?
            .set("listener.name.sasl_ssl.ssl.client.auth", "required")
    };
    configured_scenario(
        &ClusterSpec::new(1, 1).secure(),
        require_certificates,
        async |source| {
            let mut standby = Cluster::start(&ClusterSpec::new(1, 1)).await?;
            let outcome = Box::pin(run(source, &mut standby)).await;
            let outcome = outcome.and_then(|()| standby.check_health());
            if outcome.is_err() {
                standby.keep_directory();
            }
            outcome.map_err(|error| anyhow::anyhow!("{}\n{error:#}", standby.report()))
        },
    );
}

async fn run(source: &mut Cluster, standby: &mut Cluster) -> Result<()> {
    let cli = Cli::new(source)?;
    for topic in ["orders", "audit", "scratch"] {
        cli.run(source, &format!("topic create {topic} -p 1"), 0, &[])
            .await?;
        cli.produce(source, topic, 5, 0).await?;
    }
    cli.run(
        source,
        "group reset-offsets billing --topic orders --to 3",
        0,
        &[],
    )
    .await?;
    Box::pin(reject_invalid_options(&cli, source, standby)).await?;
    Box::pin(create(&cli, source, standby)).await?;
    let bundle = Bundle::collect(standby, BROKER).await?;
    bundle.expect("metadata.json", &source.bootstrap_servers())?;
    cli.check_for_secrets(&bundle.files.into_values().collect::<String>())?;
    Box::pin(promote(&cli, source, standby)).await?;
    Box::pin(fail_over_and_reverse(&cli, source, standby)).await?;
    Box::pin(switch_back(&cli, source, standby)).await?;
    for cluster in [source, standby] {
        for view in [
            "metadata log",
            "metadata log --json",
            "metadata get",
            "metadata get --json",
            "metadata tree",
        ] {
            cli.run(cluster, view, 0, &[]).await?;
        }
        for name in cluster.names() {
            cli.check_for_secrets(&cluster.node(name)?.log())?;
        }
    }
    Ok(())
}

async fn reject_invalid_options(cli: &Cli, source: &Cluster, standby: &Cluster) -> Result<()> {
    cli.run(standby, "mirror list", 0, &["no mirrors"]).await?;
    cli.run(standby, "mirror check", 2, &["--source HOST:PORT"])
        .await?;
    let wrong = source.path().join("wrong.properties");
    fs::write(
        &wrong,
        fs::read_to_string(&cli.config)?.replace(KEY_PASSWORD, "wrong"),
    )?;
    let line = format!("mirror check --source-config {}", wrong.display());
    cli.run(standby, &line, 1, &["check ssl.key.password"])
        .await?;
    Ok(())
}

async fn create(cli: &Cli, source: &Cluster, standby: &Cluster) -> Result<()> {
    let options = format!(
        "--source-config {} --exclude-topics scr.{{1,9}}",
        cli.config
    );
    cli.run(
        standby,
        &format!("mirror check {options}"),
        0,
        &["topics  2 with 2 partitions", "billing"],
    )
    .await?;
    cli.run(
        standby,
        &format!("mirror create old {options} --throttle 1MiB"),
        0,
        &["was created"],
    )
    .await?;
    // The brokers must not depend on the client's files.
    let stores = source.path().join("stores");
    fs::rename(&stores, stores.with_extension("moved"))?;
    cli.run(standby, "mirror update old --throttle off --quotas", 0, &[])
        .await?;
    cli.wait_until_copied(standby, [5, 5]).await?;
    fs::rename(stores.with_extension("moved"), &stores)?;
    let options = "options  --exclude-topics 'scr.{1,9}' --quotas\n";
    cli.run(
        standby,
        "mirror status old --partitions",
        0,
        &[options, "orders-0"],
    )
    .await?;
    cli.run(
        standby,
        "mirror verify old",
        0,
        &["10 equal records in 2 partitions; no differences"],
    )
    .await?;
    cli.run(
        standby,
        "mirror verify old --topics order",
        1,
        &["no topic"],
    )
    .await?;
    cli.run(
        standby,
        "mirror status new",
        1,
        &["try: trimaran mirror list"],
    )
    .await?;
    // The log contains the mirror, so that the search for secrets covers its record.
    cli.run(
        standby,
        "metadata log --json",
        0,
        &[&source.bootstrap_servers()],
    )
    .await?;
    cli.run(standby, "mirror delete old --yes", 1, &[])
        .await
        .map(drop)
}

async fn promote(cli: &Cli, source: &Cluster, standby: &Cluster) -> Result<()> {
    let line = "mirror promote old --topics orders --quiet-period 100ms";
    cli.run(standby, line, 2, &["promote 1 topic", "--yes"])
        .await?;
    cli.run(standby, "mirror pause old", 0, &[]).await?;
    cli.run(
        standby,
        &format!("{line} --yes"),
        1,
        &["paused", "trimaran mirror failover old"],
    )
    .await?;
    cli.produce(standby, "orders", 1, 1).await?;
    cli.run(standby, "mirror resume old", 0, &[]).await?;
    cli.run(
        standby,
        &format!("{line} --yes"),
        0,
        &["promoted", "billing", "restart the producers"],
    )
    .await?;
    cli.produce(standby, "orders", 3, 0).await?;
    cli.produce(source, "orders", 2, 0).await?;
    standby
        .wait_for_output(
            "mirror status old",
            &["forgotten producers", "orders: 2 records"],
        )
        .await
        .map(drop)
}

async fn fail_over_and_reverse(cli: &Cli, source: &mut Cluster, standby: &Cluster) -> Result<()> {
    source.kill(BROKER)?;
    standby
        .wait_for_output(
            "mirror status old",
            &[
                "state    retrying",
                "lag      unknown",
                "Problems:\n  audit-0",
            ],
        )
        .await?;
    cli.run(
        standby,
        "mirror failover old --yes",
        0,
        &["audit-0", "MISSING", "trimaran mirror reverse old"],
    )
    .await?;
    cli.produce(standby, "audit", 1, 0).await?;
    source.restart(BROKER).await?;

    let (kafka, http) = (
        standby.bootstrap_servers(),
        standby.broker_addresses().remove(0),
    );
    let line = format!("mirror reverse old --source {kafka} --source-url http://{http} --yes");
    let saved = [
        "orders: 2 records; read them with: trimaran consume orders.diverged-",
        "old mirror remains",
    ];
    cli.run(source, &format!("{line} --topics orders"), 0, &saved)
        .await?;
    cli.run(source, &line, 0, &["old mirror was deleted"])
        .await?;
    cli.run(standby, "mirror list", 0, &["no mirrors"]).await?;
    cli.wait_until_copied(source, [6, 8]).await?;
    cli.run(source, "mirror verify old", 0, &["14 equal records"])
        .await
        .map(drop)
}

/// Here the HTTP listener of `--source-url` needs the certificates and the login of `--source-config`.
async fn switch_back(cli: &Cli, source: &Cluster, standby: &Cluster) -> Result<()> {
    cli.run(
        source,
        "mirror promote old --quiet-period 100ms --yes",
        0,
        &[],
    )
    .await?;
    let http = source.broker_addresses().remove(0);
    let line = format!(
        "mirror reverse old --source-config {} --source-url {http} --yes --json",
        cli.config
    );
    cli.run(standby, &line, 0, &["\"is_standby_mirror_deleted\": true"])
        .await?;
    cli.produce(source, "audit", 1, 0).await?;
    cli.wait_until_copied(standby, [7, 8]).await?;
    cli.run(
        standby,
        "mirror promote old --quiet-period 100ms --yes",
        0,
        &[],
    )
    .await?;
    cli.run(standby, "mirror delete old", 2, &["--yes"]).await?;
    cli.run(
        standby,
        "mirror delete old --yes",
        0,
        &["its topics remain"],
    )
    .await
    .map(drop)
}

fn encrypt(key_pem: &str) -> Result<String> {
    let key = read_private_key(key_pem.as_bytes(), None)?;
    let parameters =
        Parameters::generate_pbkdf2_sha256_aes256cbc(1_000, b"salt of the test", rand::random());
    let encrypted = PrivateKeyInfoRef::try_from(key.secret_der())?
        .encrypt_with_params(parameters.map_err(anyhow::Error::msg)?, KEY_PASSWORD)?;
    Ok(encrypted
        .to_pem("ENCRYPTED PRIVATE KEY", LineEnding::LF)?
        .to_string())
}

/// Runs commands, and fails if one of them prints a credential of the secured cluster.
struct Cli {
    /// The path of a client's properties file for the secured cluster.
    config: String,
    secrets: Secrets,
}

impl Cli {
    fn new(source: &Cluster) -> Result<Self> {
        let issued = source
            .authority()
            .issue_client("mirror", valid_for_days(1))?;
        let stores = source.path().join("stores");
        fs::create_dir(&stores)?;
        fs::copy(source.ca_file(), stores.join("truststore"))?;
        fs::write(
            stores.join("keystore"),
            encrypt(&issued.key_pem)? + &issued.certificate_pem,
        )?;
        let (servers, stores) = (source.bootstrap_servers(), stores.display());
        let settings = format!(
            "bootstrap.servers={servers}\nsecurity.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\n\
             sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \\\n\
             username=\"{ADMIN}\" password=\"{ADMIN_PASSWORD}\";\n\
             ssl.truststore.location={stores}/truststore\nssl.keystore.location={stores}/keystore\n\
             ssl.key.password={KEY_PASSWORD}\n"
        );
        let config = source
            .path()
            .join("client.properties")
            .display()
            .to_string();
        fs::write(&config, settings)?;
        let mut secrets = Secrets::default();
        for secret in [ADMIN_PASSWORD, KEY_PASSWORD, "BEGIN PRIVATE KEY"] {
            secrets.add(secret, secret.as_bytes());
        }
        Ok(Self { config, secrets })
    }

    fn check_for_secrets(&self, text: &str) -> Result<()> {
        let found = self.secrets.searcher()(text.as_bytes());
        ensure!(found.is_empty(), "{found:?} appears in: {text}");
        Ok(())
    }

    /// Runs a command that must exit with `status` and print all of `parts`, and returns what it printed.
    async fn run(
        &self,
        cluster: &Cluster,
        line: &str,
        status: i32,
        parts: &[&str],
    ) -> Result<String> {
        let mut command = cluster.command(&cluster.broker_addresses())?;
        let output = command.args(line.split(' ')).output().await?;
        let text = String::from_utf8([output.stdout, output.stderr].concat())?;
        self.check_for_secrets(&text)?;
        ensure!(
            output.status.code() == Some(status) && parts.iter().all(|it| text.contains(it)),
            "expected status {status} and {parts:?} from `trimaran {line}`, but got {}:\n{text}",
            output.status
        );
        Ok(text)
    }

    async fn produce(
        &self,
        cluster: &Cluster,
        topic: &str,
        count: usize,
        status: i32,
    ) -> Result<()> {
        let mut command = cluster.command(&cluster.broker_addresses())?;
        command.args(["produce", topic]).stdin(Stdio::piped());
        let mut child = command
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()?;
        let mut input = child.stdin.take().context("no standard input")?;
        input.write_all("1\n".repeat(count).as_bytes()).await?;
        drop(input);
        let output = child.wait_with_output().await?;
        ensure!(
            output.status.code() == Some(status),
            "produce {topic}: {output:?}"
        );
        Ok(())
    }

    /// Waits until `audit` and `orders` end at these offsets, and have no lag.
    async fn wait_until_copied(&self, cluster: &Cluster, ends: [i64; 2]) -> Result<()> {
        until("the records to be copied", TIMEOUT, async || {
            let status = self
                .run(cluster, "mirror status old --json", 0, &[])
                .await?;
            let status: Value = serde_json::from_str(&status)?;
            let end =
                |index: usize| status["topics"][index]["partitions"][0]["mirrored_end"].as_i64();
            ensure!(
                [end(0), end(1)] == ends.map(Some) && status["lag_records"] == 0,
                "{status}"
            );
            Ok(Some(()))
        })
        .await
    }
}
