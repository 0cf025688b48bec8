//! Tests controllers that have no list of voters, and the decisions of `kafka-storage format`.

use anyhow::{Result, ensure};
use trimaran_tests::cluster::{Server, block_on, in_namespace};
use trimaran_tests::until;

use crate::server::clusters::{SERVERS, kafka_style_node, start_all, trimaran};
use crate::server::support::TIMEOUT;
use crate::server::support::client::{create_topic, expect_records, produce};
use crate::server::support::user::{User, server_with_logins};

fn node(id: u32) -> Result<Server> {
    let listeners = format!(
        "PLAINTEXT://localhost:1{id}092,CONTROLLER://localhost:1{id}093,HTTP://localhost:1{id}082"
    );
    let mut server = kafka_style_node(id, "broker,controller", &listeners, "")?;
    let servers = "localhost:11093,localhost:12093,localhost:13093";
    server.set("controller.quorum.bootstrap.servers", servers);
    server.set("controller.quorum.auto.join.enable", true);
    Ok(server)
}

fn format(server: &Server, text: &str) -> Result<()> {
    std::fs::create_dir_all(server.path("data"))?;
    Ok(std::fs::write(
        server.path("data/bootstrap.properties"),
        text,
    )?)
}

async fn wait_for_voters(server: &Server, count: usize) -> Result<()> {
    until("the voters", TIMEOUT, async || {
        let quorum = trimaran(server, "quorum")?;
        let expected = format!("{count} of {count} voters");
        ensure!(quorum.contains(&expected), "{quorum}");
        Ok(Some(()))
    })
    .await
}

#[test]
fn bootstrap_servers_found_one_cluster_that_a_further_controller_joins() -> Result<()> {
    in_namespace(1, async || {
        let mut servers = (1..=3).map(node).collect::<Result<Vec<_>>>()?;
        start_all(&mut servers).await?;
        wait_for_voters(&servers[0], 3).await?;
        create_topic(SERVERS, "orders", 3).await?;
        produce(SERVERS, "orders", "first").await?;
        let mut fourth = node(4)?;
        fourth.start().await?;
        wait_for_voters(&fourth, 4).await?;
        servers[0].kill().await?;
        create_topic(SERVERS, "later", 1).await?;
        servers[0].start().await?;
        wait_for_voters(&servers[0], 4).await?;
        expect_records(SERVERS, "orders", &["first"]).await
    })
}

#[test]
fn controllers_without_initial_controllers_wait_for_the_standalone_one() -> Result<()> {
    in_namespace(1, async || {
        let mut servers = (1..=3).map(node).collect::<Result<Vec<_>>>()?;
        for server in &mut servers[..2] {
            format(server, "initial.controllers=none")?;
            server.spawn()?;
            server.wait_for_log("waiting for a cluster at").await?;
        }
        format(&servers[2], "initial.controllers=standalone")?;
        servers[2].start().await?;
        for server in &mut servers {
            server.wait_until_ready().await?;
        }
        wait_for_voters(&servers[0], 3).await
    })
}

#[test]
fn formatted_users_are_created_only_with_the_cluster() -> Result<()> {
    block_on(async {
        let mut server = server_with_logins()?;
        let user = "bootstrap.scram.0=SCRAM-SHA-512=[name=shop,password=hunter2]";
        format(&server, user)?;
        server.start().await?;
        let admin = User::admin(&server)?;
        ensure!(admin.run("user list").await?.contains("shop"));
        admin.run("user delete shop").await?;
        server.stop().await?;
        server.start().await?;
        ensure!(!admin.run("user list").await?.contains("shop"));
        ensure!(!server.log().contains("hunter2"));
        Ok(())
    })
}
