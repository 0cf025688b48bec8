//! Topic defaults and `cluster.id` in a broker's configuration file.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use trimaran_tests::client::KafkaConnection;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "orders";
const BROKER: NodeName = NodeName::Broker(1);

/// Stops a broker, sets or removes `key` in its file, and starts it again.
async fn restart_with(
    cluster: &mut Cluster,
    name: NodeName,
    key: &str,
    value: Option<&str>,
) -> Result<()> {
    let node = cluster.node_mut(name)?;
    node.terminate(TIMEOUT).await?;
    match value {
        Some(value) => node.set(key, value)?,
        None => node.unset(key)?,
    }
    cluster.restart(name).await
}

/// Starts the stopped broker, which must exit with status 2, and returns the last line of its log.
async fn failed_start(cluster: &mut Cluster) -> Result<String> {
    let node = cluster.node_mut(BROKER)?;
    node.start()?;
    let status = node.wait_for_exit(TIMEOUT).await?;
    ensure!(status.code() == Some(2), "the broker exited with {status}");
    let log = node.log();
    let last_line = log.lines().last().context("the log is empty")?;
    Ok(last_line.to_owned())
}

/// Returns the values of the brokers' files that apply to the cluster, as JSON.
async fn file_layer(cluster: &Cluster) -> Result<String> {
    let arguments = ["metadata", "get", "configs/file_defaults"];
    cluster.trimaran(&arguments).await
}

async fn downgrade_to_11(cluster: &Cluster) -> Result<()> {
    let arguments = ["features", "downgrade", "--metadata-version", "11"];
    cluster.trimaran(&arguments).await.map(drop)
}

/// Waits until the effective setting `name` of `topic` is `expected`.
async fn expect_setting(cluster: &Cluster, topic: &str, name: &str, expected: &str) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    let cluster_id = admin.cluster_id().await?;
    let path = format!("/v3/clusters/{cluster_id}/topics/{topic}/configs/{name}");
    until(&format!("{name}={expected}"), TIMEOUT, async || {
        let response = rest.get(&path).await?;
        // A value with this source may be in the file, but not in the metadata that the replicas use.
        let is_applied = response.body["source"] != "STATIC_BROKER_CONFIG"
            || file_layer(cluster)
                .await?
                .contains(&format!("\"{expected}\""));
        ensure!(
            is_applied && response.body["value"] == expected,
            "{response}"
        );
        Ok(Some(()))
    })
    .await
}

#[test]
fn configured_defaults_apply_to_topics() {
    let spec = ClusterSpec::new(1, 1)
        .broker_setting("log.retention.hours", 1)
        .broker_setting("log.retention.minutes", 2)
        .broker_setting("log.flush.interval.messages", i64::MAX)
        .broker_setting("message.max.bytes", 2_000)
        .broker_setting("min.insync.replicas", 1)
        .broker_setting("transaction.state.log.num.partitions", 1)
        .broker_setting("transaction.state.log.min.isr", 3);
    scenario(&spec, async |cluster: &mut Cluster| {
        let (_, admin) = cluster.clients()?;
        admin.create_topic(TOPIC, 1, 1, &[]).await?;
        let servers = cluster.bootstrap_servers();
        let (_, mut kafka) = KafkaConnection::to_leader(&servers, TOPIC, 0).await?;
        kafka.produce(TOPIC, &[0; 1_000]).await?;
        let error = kafka.produce(TOPIC, &[0; 3_000]).await.err();
        let error = error.context("the record exceeds message.max.bytes")?;
        // MESSAGE_TOO_LARGE
        ensure!(error.to_string().ends_with("error 10"), "{error}");
        until("the transaction coordinator", TIMEOUT, async || {
            let coordinator = KafkaConnection::to_transaction_coordinator(&servers, "id").await?;
            Ok(Some(coordinator))
        })
        .await?;
        for (topic, name, expected) in [
            (TOPIC, "retention.ms", "120000"),
            (TOPIC, "flush.messages", "9223372036854775807"),
            (TOPIC, "min.insync.replicas", "1"),
            ("__transaction_state", "min.insync.replicas", "3"),
        ] {
            expect_setting(cluster, topic, name, expected).await?;
        }
        Ok(())
    });
}

#[test]
fn rolling_restart_changes_and_removes_a_default() {
    check_rolling_restart(false);
}

#[test]
fn rolling_restart_changes_and_removes_a_default_below_version_12() {
    check_rolling_restart(true);
}

fn check_rolling_restart(is_downgraded: bool) {
    let key = "log.retention.hours";
    let spec = ClusterSpec::new(1, 2).broker_setting(key, 1);
    scenario(&spec, async |cluster: &mut Cluster| {
        let (_, admin) = cluster.clients()?;
        admin.create_topic(TOPIC, 1, 2, &[]).await?;
        if is_downgraded {
            downgrade_to_11(cluster).await?;
        }
        let other = NodeName::Broker(2);
        for (name, hours, expected_ms) in [
            (BROKER, Some("2"), "7200000"),
            // A restart with the old file does not revert the change.
            (other, Some("1"), "7200000"),
            (other, Some("2"), "7200000"),
            // The default remains while a running broker has it in its file.
            (BROKER, None, "7200000"),
            (other, None, "604800000"),
        ] {
            restart_with(cluster, name, key, hours).await?;
            expect_setting(cluster, TOPIC, "retention.ms", expected_ms).await?;
            let log = cluster.trimaran(&["metadata", "log"]).await?;
            let removals = log.matches("log.retention.ms back to its default").count();
            ensure!(removals == 0 || expected_ms == "604800000", "{log}");
        }
        Ok(())
    });
}

#[test]
fn dynamic_default_takes_precedence_until_it_is_unset() {
    let key = "log.roll.ms";
    let spec = ClusterSpec::new(1, 1).broker_setting(key, 1_000);
    scenario(&spec, async |cluster: &mut Cluster| {
        let (_, admin) = cluster.clients()?;
        admin.create_topic(TOPIC, 1, 1, &[]).await?;
        cluster
            .trimaran(&["config", "set", "log.roll.ms=9000"])
            .await?;
        restart_with(cluster, BROKER, key, Some("2000")).await?;
        expect_setting(cluster, TOPIC, "segment.ms", "9000").await?;
        let log = cluster.node(BROKER)?.log();
        ensure!(log.matches("trimaran config unset log.roll.ms").count() == 1);
        let changed = cluster.trimaran(&["config", "unset", key]).await?;
        ensure!(changed.contains("2000"), "{changed}");
        let shown = cluster.trimaran(&["config", "get", key]).await?;
        ensure!(shown.starts_with("log.roll.ms=2000"), "{shown}");
        expect_setting(cluster, TOPIC, "segment.ms", "2000").await
    });
}

#[test]
fn removed_override_gives_way_to_the_file_across_a_downgrade_and_an_upgrade() {
    let spec = ClusterSpec::new(1, 1).broker_setting("log.retention.hours", 1);
    scenario(&spec, async |cluster: &mut Cluster| {
        let (_, admin) = cluster.clients()?;
        admin.create_topic(TOPIC, 1, 1, &[]).await?;
        let key = "log.retention.ms";
        downgrade_to_11(cluster).await?;
        cluster
            .trimaran(&["config", "set", "log.retention.ms=9000000"])
            .await?;
        cluster.trimaran(&["config", "unset", key]).await?;
        expect_setting(cluster, TOPIC, "retention.ms", "3600000").await?;
        let log = cluster.trimaran(&["metadata", "log"]).await?;
        ensure!(!log.contains("back to its default"), "{log}");

        // The upgrade must remove the dynamic value, which would otherwise hide the changed file.
        cluster.trimaran(&["features", "upgrade"]).await?;
        restart_with(cluster, BROKER, "log.retention.hours", Some("2")).await?;
        expect_setting(cluster, TOPIC, "retention.ms", "7200000").await
    });
}

#[test]
fn unlimited_retention_becomes_the_cluster_default() {
    let spec = ClusterSpec::new(1, 1)
        .broker_setting("log.retention.hours", -1)
        .broker_setting("log.retention.bytes", -1);
    scenario(&spec, async |cluster: &mut Cluster| {
        let layer: serde_json::Value = serde_json::from_str(&file_layer(cluster).await?)?;
        for name in ["log.retention.ms", "log.retention.bytes"] {
            ensure!(layer[name] == "-1", "{name}: {layer}");
        }
        Ok(())
    });
}

#[test]
fn default_that_the_controller_rejects_ends_the_start() {
    scenario(&ClusterSpec::new(1, 1), async |cluster: &mut Cluster| {
        let (_, admin) = cluster.clients()?;
        let configs = [("max.compaction.lag.ms", "1000")];
        admin.create_topic(TOPIC, 1, 1, &configs).await?;
        let key = "log.cleaner.min.compaction.lag.ms";
        let node = cluster.node_mut(BROKER)?;
        node.terminate(TIMEOUT).await?;
        node.set(key, 2_000)?;
        let error = failed_start(cluster).await?;
        ensure!(error.contains(key) && error.contains(TOPIC), "{error}");
        cluster.node(BROKER)?.set(key, 500)?;
        cluster.restart(BROKER).await?;
        expect_setting(cluster, TOPIC, "min.compaction.lag.ms", "500").await
    });
}

#[test]
fn cluster_ids_of_compose_files_are_accepted() {
    for (text, id) in [
        ("MkU3OEVBNTcwNTJENDM2Qk", "MkU3OEVBNTcwNTJENDM2Qg"),
        ("my-cluster", "_qxnDmskYTLNgqtjP87-XA"),
    ] {
        let spec = ClusterSpec::new(1, 1)
            .controller_setting("cluster.id", text)
            .broker_setting("cluster.id", text);
        scenario(&spec, async |cluster: &mut Cluster| {
            cluster.stop_all().await?;
            cluster.restart_all().await?;
            let (_, admin) = cluster.clients()?;
            ensure!(admin.cluster_id().await? == id);
            Ok(())
        });
    }
}

#[test]
fn broker_rejects_directories_and_controllers_of_another_cluster() {
    scenario(&ClusterSpec::new(1, 1), async |cluster: &mut Cluster| {
        let (_, admin) = cluster.clients()?;
        let id = admin.cluster_id().await?;
        let node = cluster.node_mut(BROKER)?;
        node.terminate(TIMEOUT).await?;
        node.set("cluster.id", "another")?;
        let error = failed_start(cluster).await?;
        let cause = format!("the log directories belong to cluster {id}");
        ensure!(error.contains(&cause), "{error}");

        cluster.node_mut(BROKER)?.wipe()?;
        let error = failed_start(cluster).await?;
        let cause = format!("the controllers belong to cluster {id}");
        ensure!(error.contains(&cause), "{error}");
        let log_dir = cluster.node(BROKER)?.data_path();
        ensure!(log_dir.read_dir()?.next().is_none());
        Ok(())
    });
}
