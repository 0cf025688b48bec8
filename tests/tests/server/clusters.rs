//! Tests clusters of several processes.

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Result, ensure};
use rustix::process::Signal;
use trimaran_tests::cluster::{
    Server, block_on, find_binary, in_namespace, local_address, shell_in,
};
use trimaran_tests::until;

use crate::server::support::client::{
    create_topic, expect_records, metadata, produce, wait_until_in_sync,
};

// The ports are below the ephemeral range, so no other socket takes one while its node is down.
pub(super) const VOTERS: &str = "1@localhost:11093,2@localhost:12093,3@localhost:13093";
pub(super) const SERVERS: &str = "localhost:11092,localhost:12092,localhost:13092";

/// Returns a node with only the settings that Kafka needs, so the default ports of Trimaran's other
/// listeners conflict between the nodes.
pub(super) fn kafka_style_node(
    id: u32,
    roles: &str,
    listeners: &str,
    voters: &str,
) -> Result<Server> {
    let mut server = Server::unconfigured()?;
    server.set("process.roles", roles);
    server.set("node.id", id);
    if roles.contains("broker") {
        server.set(
            "num.network.threads",
            trimaran_tests::cluster::NETWORK_THREADS,
        );
    }
    server.set("listeners", listeners);
    server.set("controller.listener.names", "CONTROLLER");
    server.set("controller.quorum.voters", voters);
    server.set("log.dirs", server.path("data").display());
    server.address = format!("localhost:1{id}092");
    Ok(server)
}

pub(super) async fn start_all(servers: &mut [Server]) -> Result<()> {
    servers.iter_mut().try_for_each(Server::spawn)?;
    for server in servers {
        server.wait_until_ready().await?;
    }
    Ok(())
}

/// Runs `trimaran` against the server's HTTP listener, and returns its output.
pub(super) fn trimaran(server: &Server, arguments: &str) -> Result<String> {
    let line = format!("trimaran --server {} {arguments}", server.http_address()?);
    let output = shell_in(&server.path(""), &line)?;
    ensure!(output.status.success(), "{output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

async fn start_three_combined_nodes() -> Result<Vec<Server>> {
    let node = |id| {
        let listeners = format!("PLAINTEXT://localhost:1{id}092,CONTROLLER://localhost:1{id}093");
        let mut server = kafka_style_node(id, "broker,controller", &listeners, VOTERS)?;
        server.set_variable(
            "TRIMARAN_HEALTH_SOCKET",
            server.path("health.sock").display(),
        );
        anyhow::Ok(server)
    };
    let mut servers = (1..=3).map(node).collect::<Result<Vec<_>>>()?;
    start_all(&mut servers).await?;
    create_topic(SERVERS, "orders", 3).await?;
    Ok(servers)
}

/// Runs the command of a preStop hook, and returns its exit code and its output.
async fn can_stop(server: &Server, seconds: &str) -> Result<(Option<i32>, String)> {
    let output = tokio::process::Command::new(find_binary("trimaran-server")?)
        .args(["server.properties", "--can-stop", seconds])
        .env("TRIMARAN_HEALTH_SOCKET", server.path("health.sock"))
        .output()
        .await?;
    Ok((output.status.code(), String::from_utf8(output.stdout)?))
}

#[test]
fn rolling_restart_of_combined_nodes_loses_no_record() -> Result<()> {
    in_namespace(1, async || {
        let mut servers = start_three_combined_nodes().await?;
        let is_finished = Cell::new(false);
        let restarting = async {
            for (index, next) in [(0, 1), (1, 2), (2, 0)] {
                let (code, text) = can_stop(&servers[index], "60").await?;
                ensure!(code == Some(0), "{text}");
                servers[index].stop().await?;
                produce(SERVERS, "probe", &servers[index].address).await?;
                until(
                    "both roles to be needed",
                    Duration::from_secs(60),
                    async || {
                        let (code, text) = can_stop(&servers[next], "0").await?;
                        ensure!(
                            code == Some(1) && text.contains("replicas and the quorum"),
                            "{text}"
                        );
                        Ok(Some(()))
                    },
                )
                .await?;
                servers[index].start().await?;
            }
            is_finished.set(true);
            anyhow::Ok(())
        };
        let producing = async {
            let mut acknowledged = Vec::new();
            while !is_finished.get() {
                let value = acknowledged.len().to_string();
                produce(SERVERS, "orders", &value).await?;
                acknowledged.push(value);
            }
            anyhow::Ok(acknowledged)
        };
        // A record in this topic shows that the cluster accepts writes while a node is down.
        create_topic(SERVERS, "probe", 3).await?;
        let (acknowledged, ()) = tokio::try_join!(producing, restarting)?;
        expect_records(SERVERS, "orders", &acknowledged).await?;
        expect_records(SERVERS, "probe", &SERVERS.split(',').collect::<Vec<_>>()).await
    })
}

#[test]
fn combined_nodes_that_stop_at_once_exit_with_status_0_and_keep_their_records() -> Result<()> {
    in_namespace(1, async || {
        let mut servers = start_three_combined_nodes().await?;
        produce(SERVERS, "orders", "first").await?;
        for server in &mut servers {
            server.signal(Signal::TERM)?;
        }
        for server in &mut servers {
            assert_eq!(server.wait_for_exit().await?, Some(0));
            assert!(server.path("data/logs/.kafka_cleanshutdown").exists());
        }
        start_all(&mut servers).await?;
        produce(SERVERS, "orders", "second").await?;
        expect_records(SERVERS, "orders", &["first", "second"]).await
    })
}

#[test]
fn combined_node_with_an_emptied_volume_starts_its_broker_and_rejoins_the_quorum() -> Result<()> {
    in_namespace(1, async || {
        let mut servers = start_three_combined_nodes().await?;
        produce(SERVERS, "orders", "first").await?;
        wait_until_in_sync(SERVERS, "orders").await?;
        let emptied = &mut servers[2];
        emptied.stop().await?;
        std::fs::remove_dir_all(emptied.path("data"))?;
        emptied.start().await?;
        wait_until_in_sync(&emptied.address, "orders").await?;

        let remedy = "trimaran quorum remove 3 && trimaran quorum add 3@localhost:13093";
        emptied.wait_for_log(remedy).await?;
        let directory = emptied.path("");
        let shell = |line: &str| {
            shell_in(
                &directory,
                &format!("export TRIMARAN_SERVER=localhost:8082; {line}"),
            )
        };
        until(
            "health to name the remedy",
            Duration::from_secs(60),
            async || {
                let health = String::from_utf8(shell("trimaran health 2>&1")?.stdout)?;
                ensure!(health.contains(remedy), "{health}");
                Ok(Some(()))
            },
        )
        .await?;
        let output = shell(remedy)?;
        ensure!(output.status.success(), "{output:?}");

        servers[0].stop().await?;
        create_topic(SERVERS, "later", 2).await?;
        expect_records(SERVERS, "orders", &["first"]).await
    })
}

#[test]
fn node_exits_when_its_only_log_directory_fails_and_starts_once_it_is_back() -> Result<()> {
    block_on(async {
        let mut server = Server::combined()?;
        server.start().await?;
        create_topic(&server.address, "orders", 1).await?;
        produce(&server.address, "orders", "first").await?;
        let (logs, moved) = (server.path("data/logs"), server.path("moved"));
        std::fs::rename(&logs, &moved)?;
        assert_eq!(server.wait_for_exit().await?, Some(1));
        std::fs::rename(&moved, &logs)?;
        server.start().await?;
        expect_records(&server.address, "orders", &["first"]).await
    })
}

#[test]
fn roles_run_in_separate_processes() -> Result<()> {
    in_namespace(1, async || {
        let voter = "1@localhost:11093";
        let mut servers = [
            kafka_style_node(1, "controller", "CONTROLLER://localhost:11093", voter)?,
            kafka_style_node(2, "broker", "PLAINTEXT://localhost:12092", voter)?,
            kafka_style_node(3, "broker", "PLAINTEXT://localhost:13092", voter)?,
        ];
        start_all(&mut servers).await?;
        create_topic(SERVERS, "orders", 2).await?;
        produce(SERVERS, "orders", "first").await?;
        expect_records(SERVERS, "orders", &["first"]).await?;
        assert_eq!(metadata(SERVERS).await?.brokers.len(), 2);
        assert!(!servers[0].path("data/logs").exists());
        assert!(!servers[1].path("data/controller").exists());
        for server in servers.iter_mut().rev() {
            server.stop().await?;
        }
        Ok(())
    })
}

#[test]
fn server_opens_the_files_and_directories_of_the_separate_programs() -> Result<()> {
    block_on(async {
        let address = local_address()?;
        let mut servers = [Server::broker(&address)?, Server::controller(&address)?];
        let kafka = servers[0].address.clone();
        start_all(&mut servers).await?;
        create_topic(&kafka, "orders", 1).await?;
        produce(&kafka, "orders", "first").await?;
        for server in &mut servers {
            server.stop().await?;
            server.program = "trimaran-server";
        }
        start_all(&mut servers).await?;
        produce(&kafka, "orders", "second").await?;
        expect_records(&kafka, "orders", &["first", "second"]).await
    })
}
