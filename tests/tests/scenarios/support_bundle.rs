//! `trimaran support-bundle` collects what it can through one node of a secured cluster.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::{Value, json};
use tokio::process::Command;
use trimaran_tests::client::Login;
use trimaran_tests::cluster::NodeName::{Broker, Controller};
use trimaran_tests::cluster::{ADMIN, Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

const TIMEOUT: Duration = Duration::from_secs(90);

/// An unpacked bundle.
pub(crate) struct Bundle {
    pub(crate) files: BTreeMap<String, String>,
    manifest: Value,
}

impl Bundle {
    /// Runs `support-bundle -` through `node`, and unpacks the output with the system's `tar`.
    pub(crate) async fn collect(cluster: &Cluster, node: NodeName) -> Result<Self> {
        Self::collect_with(command(cluster, node)?).await
    }

    async fn collect_with(mut command: Command) -> Result<Self> {
        let output = command.arg("-").output().await?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{stderr}");
        let directory = tempfile::tempdir()?;
        fs::write(directory.path().join("archive"), output.stdout)?;
        let mut tar = Command::new("tar");
        tar.args(["-xvzf", "archive"]).current_dir(directory.path());
        let listing = tar.output().await?;
        ensure!(listing.status.success(), "{listing:?}");
        let mut files = BTreeMap::new();
        for path in String::from_utf8(listing.stdout)?.lines() {
            let text = fs::read_to_string(directory.path().join(path))?;
            if path.ends_with(".json") {
                serde_json::from_str::<Value>(&text).context(path.to_owned())?;
            }
            let (_, name) = path.split_once('/').context("no top-level directory")?;
            files.insert(name.to_owned(), text);
        }
        let manifest: Value = serde_json::from_str(&files["manifest.json"])?;
        let others = files.keys().filter(|name| *name != "manifest.json");
        ensure!(manifest["files"] == json!(others.collect::<Vec<_>>()));
        Ok(Self { files, manifest })
    }

    /// Checks that a file contains `part`.
    pub(crate) fn expect(&self, file: &str, part: &str) -> Result<()> {
        let Some(text) = self.files.get(file) else {
            bail!("no {file} in {:#}", self.manifest);
        };
        ensure!(text.contains(part), "{file} lacks {part:?}: {text:.3000}");
        Ok(())
    }

    fn expect_node(&self, node: NodeName) -> Result<()> {
        self.expect(&format!("{node}/version.json"), &node.to_string())?;
        self.expect(&format!("{node}/log.txt"), " INFO trimaran")?;
        self.expect(&format!("{node}/settings.json"), &format!("{node}.pem"))?;
        self.expect(&format!("{node}/metrics.txt"), "# TYPE trimaran_")?;
        ensure!(self.manifest["versions"][node.to_string()] == env!("CARGO_PKG_VERSION"));
        Ok(())
    }

    fn expect_missing(&self, item: &str, part: &str) -> Result<()> {
        let missing = &self.manifest["missing"];
        let reason = missing[item].as_str().unwrap_or_default();
        ensure!(reason.contains(part), "{item}, {part}: {missing:#}");
        Ok(())
    }
}

fn command(cluster: &Cluster, node: NodeName) -> Result<Command> {
    let mut command = cluster.command(&[cluster.node(node)?.address().to_owned()])?;
    command.current_dir(cluster.path()).arg("support-bundle");
    Ok(command)
}

fn command_with_certificate(cluster: &Cluster, node: NodeName, user: &str) -> Result<Command> {
    let Login::Certificate(keystore) = cluster.certificate_login(user)? else {
        bail!("not a certificate");
    };
    let file = format!("{user}.pem");
    fs::write(cluster.path().join(&file), keystore)?;
    let mut command = command(cluster, node)?;
    command.env_remove("TRIMARAN_USER");
    command.env_remove("TRIMARAN_PASSWORD");
    command.args(["--cert-file", &file]);
    Ok(command)
}

async fn expect_failure(command: &mut Command, part: &str) -> Result<()> {
    let output = command.output().await?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(
        !output.status.success() && stderr.contains(part),
        "{stderr}"
    );
    Ok(())
}

#[test]
fn bundle_has_the_reachable_nodes_and_names_the_others() {
    scenario(&ClusterSpec::new(3, 2).secure(), async |cluster| {
        cluster.trimaran(&["topic", "create", "orders"]).await?;
        Box::pin(check_file_and_permission(cluster)).await?;
        Box::pin(check_healthy_cluster(cluster)).await?;
        Box::pin(check_failing_cluster(cluster)).await
    });
}

async fn check_file_and_permission(cluster: &Cluster) -> Result<()> {
    let output = command(cluster, Broker(1))?.arg("--json").output().await?;
    let result: Value = serde_json::from_slice(&output.stdout).context(format!("{output:?}"))?;
    let name = result["file"].as_str().context("no file")?;
    let path = cluster.path().join(name);
    ensure!(fs::metadata(&path)?.permissions().mode() & 0o777 == 0o600);
    let archive = fs::read(&path)?;
    ensure!(result["bytes"] == archive.len());
    expect_failure(command(cluster, Broker(1))?.arg(name), "already exists").await?;
    ensure!(fs::read(&path)? == archive);

    for (node, denial) in [(Broker(1), "ALTER"), (Controller(1), "super.users")] {
        let mut command = command_with_certificate(cluster, node, "alice")?;
        expect_failure(command.arg("denied"), denial).await?;
        ensure!(!cluster.path().join("denied").exists());
    }
    Ok(())
}

async fn check_healthy_cluster(cluster: &Cluster) -> Result<()> {
    until("a complete bundle", TIMEOUT, async || {
        let bundle = Bundle::collect(cluster, Broker(1)).await?;
        let missing = &bundle.manifest["missing"];
        ensure!(*missing == json!({}), "{missing:#}");
        for node in cluster.names() {
            bundle.expect_node(node)?;
        }
        bundle.expect("controller-2/settings.json", "delete.topic.enable")?;
        bundle.expect("health.txt", "3 of 3 controllers")?;
        for file in ["metadata.json", "metadata-log.json", "topics.json"] {
            bundle.expect(file, "orders")?;
        }
        Ok(Some(()))
    })
    .await
}

async fn check_failing_cluster(cluster: &mut Cluster) -> Result<()> {
    // One broker is down, and a controller collects.
    cluster.kill(Broker(2))?;
    let command = command_with_certificate(cluster, Controller(1), ADMIN)?;
    let bundle = Bundle::collect_with(command).await?;
    bundle.expect_node(Controller(1))?;
    bundle.expect_node(Controller(3))?;
    bundle.expect("broker-1/metrics.txt", "trimaran_broker")?;
    bundle.expect("health.txt", "controllers")?;
    bundle.expect_missing("broker-1/log.txt", "only a broker")?;
    bundle.expect_missing("broker-2", "127.0.0.1")?;

    // The quorum is down, one controller hangs, and the restarted broker cannot register.
    cluster.node_mut(Controller(1))?.pause()?;
    cluster.kill(Controller(2))?;
    cluster.node_mut(Broker(2))?.start()?;
    until("the denial of a starting broker", TIMEOUT, async || {
        let url = cluster.url(cluster.node(Broker(2))?.address(), "/v1/support/nodes");
        let alice = cluster.http_as(&cluster.certificate_login("alice")?)?;
        let body = alice.get(url).send().await?.text().await?;
        ensure!(body.contains("only super users"), "{body}");
        Ok(Some(()))
    })
    .await?;
    let command = command_with_certificate(cluster, Broker(2), ADMIN)?;
    let (serving, starting) = tokio::try_join!(
        Bundle::collect(cluster, Broker(1)),
        Bundle::collect_with(command)
    )?;
    for bundle in [&serving, &starting] {
        bundle.expect_node(Broker(2))?;
        bundle.expect_node(Controller(3))?;
        bundle.expect("broker-2/readiness.json", "\"ready\": false")?;
        bundle.expect_missing("controller-1", "127.0.0.1")?;
        bundle.expect_missing("controller-2", "127.0.0.1")?;
    }
    serving.expect("health.json", "\"state\"")?;
    starting.expect("controller-3/metadata.json", "orders")?;

    // No controller is left.
    cluster.kill(Controller(1))?;
    cluster.kill(Controller(3))?;
    let bundle = Bundle::collect(cluster, Broker(1)).await?;
    bundle.expect_node(Broker(1))?;
    bundle.expect("broker-1/metadata.json", "orders")?;
    bundle.expect("health.json", "\"is_partial\": true")?;
    bundle.expect_missing("metadata.json", "no controller")?;
    bundle.expect_missing("nodes that broker-1 does not list", "controller")
}
