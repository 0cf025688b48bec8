//! Machines are copied, restored from older copies, and moved, while the other nodes keep their files.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, find_binary, free_port, scenario};
use trimaran_tests::until;

const TIMEOUT: Duration = Duration::from_secs(60);
const BROKER: NodeName = NodeName::Broker(1);
const CONTROLLER: NodeName = NodeName::Controller(1);

fn copy_directory(from: &Path, to: &Path) -> Result<()> {
    ensure!(
        Command::new("cp")
            .arg("-a")
            .args([from, to])
            .status()?
            .success()
    );
    Ok(())
}

async fn wait_for_log(cluster: &Cluster, node: NodeName, text: &str) -> Result<()> {
    until(text, TIMEOUT, async || {
        Ok(cluster.node(node)?.log().contains(text).then_some(()))
    })
    .await
}

#[test]
fn copy_of_a_running_broker_is_rejected_and_cannot_take_over_later() {
    scenario(&ClusterSpec::new(1, 2), async |cluster| {
        let copy = NodeName::Broker(2);
        for broker in [BROKER, copy] {
            cluster.node_mut(broker)?.terminate(TIMEOUT).await?;
        }
        let removed = cluster
            .run(&cluster.controller_addresses(), &["broker", "remove", "2"])
            .await?;
        ensure!(removed.status.success(), "{removed:?}");
        let directory = cluster.node(copy)?.data_path();
        std::fs::remove_dir_all(directory)?;
        copy_directory(cluster.node(BROKER)?.data_path(), directory)?;
        cluster.node(copy)?.set("node.id", 1)?;
        cluster.restart(BROKER).await?;

        cluster.node_mut(copy)?.start()?;
        ensure!(cluster.node_mut(copy)?.wait_for_exit(TIMEOUT).await?.code() == Some(2));
        cluster
            .wait_for_health(1, "HEALTHY", &["a copy of broker 1"])
            .await?;

        cluster.node_mut(BROKER)?.terminate(TIMEOUT).await?;
        cluster.node_mut(copy)?.start()?;
        ensure!(cluster.node_mut(copy)?.wait_for_exit(TIMEOUT).await?.code() == Some(2));
        cluster.restart(BROKER).await
    });
}

#[test]
fn broker_adopts_older_metadata_only_after_the_recovery_that_it_names() {
    scenario(&ClusterSpec::new(1, 1), async |cluster| {
        let (_, admin) = cluster.clients()?;
        let directory = cluster.node(CONTROLLER)?.data_path().to_owned();
        let snapshot = directory.with_extension("snapshot");
        cluster.node_mut(CONTROLLER)?.terminate(TIMEOUT).await?;
        copy_directory(&directory, &snapshot)?;
        cluster.restart(CONTROLLER).await?;
        for topic in ["first", "second", "third"] {
            admin.create_topic(topic, 1, 1, &[]).await?;
        }
        cluster.stop_all().await?;
        std::fs::remove_dir_all(&directory)?;
        std::fs::rename(snapshot, &directory)?;
        // Each start is an election, so the older log ends in a later term than the broker's.
        for _ in 0..2 {
            cluster.restart(CONTROLLER).await?;
            cluster.node_mut(CONTROLLER)?.terminate(TIMEOUT).await?;
        }
        cluster.restart(CONTROLLER).await?;
        cluster.node_mut(BROKER)?.start()?;
        wait_for_log(
            cluster,
            BROKER,
            "quorum recover CONTROLLER_DIR --image BROKER_LOG_DIR",
        )
        .await?;

        cluster.kill_all()?;
        let recovered = Command::new(find_binary("trimaran")?)
            .args(["quorum", "recover", "--yes", "--image"])
            .args([cluster.node(BROKER)?.data_path(), &directory])
            .output()?;
        ensure!(recovered.status.success(), "{recovered:?}");
        cluster.restart_all().await?;
        admin.topic("third").await?;
        cluster.wait_for_health(1, "HEALTHY", &[]).await.map(drop)
    });
}

#[test]
fn broker_finds_its_controllers_after_all_have_moved() {
    scenario(&ClusterSpec::new(3, 1), async |cluster| {
        for id in 1..=3 {
            let (name, address) = (
                NodeName::Controller(id),
                format!("127.0.0.1:{}", free_port()?),
            );
            // The files of the controllers that have not moved stay as they are.
            let mut voters = cluster.controller_addresses();
            voters[id as usize - 1].clone_from(&address);
            let voters = Vec::from_iter((1..).zip(voters).map(|(id, it)| format!("{id}@{it}")));
            let node = cluster.node_mut(name)?;
            node.terminate(TIMEOUT).await?;
            node.set("controller.quorum.voters", voters.join(","))?;
            node.set("listeners", format!("CONTROLLER://{address}"))?;
            node.use_addresses(address.clone(), address.clone());
            node.start()?;
            let voter = format!("{id}@{address}");
            cluster
                .wait_for_health(1, "DEGRADED", &[&format!("trimaran quorum add {voter}")])
                .await?;
            cluster.trimaran(&["quorum", "add", &voter]).await?;
            cluster.wait_for_health(1, "HEALTHY", &[]).await?;
        }
        let stored = cluster.node(BROKER)?.data_path().join("metadata/voters");
        until("the stored voters", TIMEOUT, async || {
            Ok(std::fs::read_to_string(&stored)?
                .lines()
                .eq(&cluster.controller_addresses())
                .then_some(()))
        })
        .await?;
        cluster.stop_all().await?;
        cluster.restart_all().await?;
        cluster.wait_for_health(1, "HEALTHY", &[]).await.map(drop)
    });
}
