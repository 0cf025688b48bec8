//! Tests controllers whose disks are lost or outdated, mostly with a configured `cluster.id`.

use anyhow::{Result, ensure};
use serde_json::json;
use trimaran_tests::cluster::{
    Server, block_on, find_binary, in_namespace, local_address, run_command, shell_in,
};
use trimaran_tests::until;

use crate::server::clusters::{VOTERS, kafka_style_node, start_all, trimaran};
use crate::server::support::client::{create_topic, expect_records, produce};
use crate::server::support::user::{User, server_with_logins};
use crate::server::support::{TIMEOUT, assert_contains};

const CLUSTER_ID: &str = "q1Sh-9_ISia_zwGINzRvyQ";

#[test]
fn broker_refuses_a_new_metadata_log_and_its_copy_or_a_saved_file_restores_the_old_one()
-> Result<()> {
    block_on(async {
        let mut server = server_with_logins()?;
        server.set("cluster.id", CLUSTER_ID);
        server.start().await?;
        let admin = User::admin(&server)?;
        let [data, controller, saved] =
            ["data", "data/controller", "saved"].map(|it| server.path(it).display().to_string());
        let shop = admin.create("shop").await?;
        create_topic(&server.address, "orders", 1).await?;
        produce(&server.address, "orders", "first").await?;
        server.stop().await?;

        std::fs::remove_dir_all(&controller)?;
        for _ in 0..3 {
            assert_contains(
                &server.run_until_exit(2).await?,
                &["new metadata log", "quorum recover"],
            );
        }
        admin
            .run(&format!("quorum recover {controller} --image {data} --yes"))
            .await?;
        server.start().await?;
        admin.run(&format!("metadata save {saved}")).await?;
        produce(&server.address, "orders", "second").await?;
        shop.run("topic create shop.later").await?;
        shop.produce("shop.later", "", json!({ "value": 1 }))
            .await?;
        server.stop().await?;

        std::fs::remove_dir_all(&controller)?;
        let report = admin
            .run(&format!(
                "quorum recover {controller} --image {saved} --yes"
            ))
            .await?;
        assert_contains(&report, &["Create these users again", "shop"]);
        server.start().await?;
        produce(&server.address, "orders", "third").await?;
        expect_records(&server.address, "orders", &["first", "second", "third"]).await?;
        admin.wait_for_health(&["-stray: 1"]).await
    })
}

#[test]
fn running_broker_keeps_its_logs_when_the_controller_returns_empty() -> Result<()> {
    block_on(async {
        let address = local_address()?;
        let (mut controller, mut broker) =
            (Server::controller(&address)?, Server::broker(&address)?);
        controller.set("cluster.id", CLUSTER_ID);
        controller.spawn()?;
        broker.spawn()?;
        create_topic(&broker.address, "orders", 1).await?;
        produce(&broker.address, "orders", "first").await?;
        controller.kill().await?;
        std::fs::remove_dir_all(controller.path("data"))?;
        controller.spawn()?;
        broker
            .wait_for_log("has started a new metadata log")
            .await?;
        broker.stop().await?;
        controller.stop().await?;

        let mut recover = std::process::Command::new(find_binary("trimaran-controller")?);
        run_command(
            recover
                .arg("recover")
                .arg(controller.path("data"))
                .arg("--yes")
                .arg("--image")
                .arg(broker.path("data")),
        )?;
        controller.spawn()?;
        broker.spawn()?;
        expect_records(&broker.address, "orders", &["first"]).await
    })
}

fn shell(server: &Server, line: &str) -> Result<()> {
    let output = shell_in(&server.path(""), line)?;
    ensure!(output.status.success(), "{output:?}");
    Ok(())
}

/// Waits until `trimaran health` through the node at `address` prints all of `parts`.
async fn wait_for_health(server: &Server, address: &str, parts: &[&str]) -> Result<()> {
    until("health", TIMEOUT, async || {
        let output = shell_in(
            &server.path(""),
            &format!("trimaran --server {address} health"),
        )?;
        let text = String::from_utf8(output.stdout)?;
        ensure!(parts.iter().all(|it| text.contains(it)), "{text}");
        Ok(Some(()))
    })
    .await
}

/// Starts one controller and a broker whose files list only that one, copies the controller's directory to
/// `alone`, and adds two controllers. Returns the controllers and the broker.
async fn grow_from_one_controller(cluster_id: Option<&str>) -> Result<(Vec<Server>, Server)> {
    let mut controllers = Vec::new();
    for id in 1..=3 {
        let mut controller = Server::controller(&format!("localhost:1{id}093"))?;
        controller.set("node.id", id);
        if id > 1 {
            controller.set("controller.quorum.voters", VOTERS);
        }
        if let Some(cluster_id) = cluster_id {
            controller.set("cluster.id", cluster_id);
        }
        controllers.push(controller);
    }
    let mut broker = Server::broker("localhost:11093")?;
    controllers[0].spawn()?;
    broker.spawn()?;
    create_topic(&broker.address, "orders", 1).await?;
    controllers[0].stop().await?;
    shell(&controllers[0], "cp -a data alone")?;
    controllers[0].spawn()?;
    for (id, controller) in (1..).zip(&mut controllers).skip(1) {
        controller.spawn()?;
        let add = format!("trimaran --server localhost:11093 quorum add {id}@localhost:1{id}093");
        until("a new voter", TIMEOUT, async || {
            shell(&broker, &add).map(Some)
        })
        .await?;
    }
    create_topic(&broker.address, "later", 1).await?;
    wait_for_health(
        &broker,
        "localhost:12093",
        &["HEALTHY", "3 of 3 controllers"],
    )
    .await?;
    Ok((controllers, broker))
}

#[test]
fn broker_starts_although_the_only_controller_in_its_file_has_founded_another_cluster() -> Result<()>
{
    in_namespace(4, async || {
        for cluster_id in [None, Some(CLUSTER_ID)] {
            let (mut controllers, mut broker) = grow_from_one_controller(cluster_id).await?;
            controllers[0].stop().await?;
            std::fs::remove_dir_all(controllers[0].path("data"))?;
            controllers[0].spawn()?;
            let remedy = "start controller 1 without its old metadata log";
            wait_for_health(&broker, "localhost:12093", &[remedy]).await?;
            // The first start must not forget the voters that the second one needs.
            for value in ["first", "second"] {
                broker.stop().await?;
                broker.spawn()?;
                produce(&broker.address, "later", value).await?;
            }
            for server in controllers.iter_mut().chain([&mut broker]) {
                server.kill().await?;
            }
        }
        Ok(())
    })
}

#[test]
fn controller_that_returns_to_its_time_as_the_only_voter_catches_up() -> Result<()> {
    in_namespace(4, async || {
        let (mut controllers, broker) = grow_from_one_controller(None).await?;
        controllers[0].kill().await?;
        create_topic(&broker.address, "last", 1).await?;
        shell(&controllers[0], "rm -r data && mv alone data")?;
        controllers[0].set("controller.quorum.voters", VOTERS);
        controllers[0].spawn()?;
        wait_for_health(
            &broker,
            "localhost:11093",
            &["HEALTHY", "3 of 3 controllers"],
        )
        .await?;
        controllers[0].stop().await
    })
}

#[test]
fn combined_node_with_the_newest_snapshot_keeps_reporting_the_lost_metadata() -> Result<()> {
    in_namespace(3, async || {
        let mut nodes = Vec::new();
        for id in 1..=3 {
            let listeners = format!(
                "PLAINTEXT://localhost:1{id}092,HTTP://localhost:1{id}082,CONTROLLER://localhost:1{id}093"
            );
            nodes.push(kafka_style_node(
                id,
                "broker,controller",
                &listeners,
                VOTERS,
            )?);
        }
        for step in ["cp -a data old", "rm -r data && mv old data"] {
            start_all(&mut nodes).await?;
            if step.starts_with("rm") {
                trimaran(&nodes[2], "topic create later")?;
            }
            for node in nodes.iter_mut().rev() {
                node.stop().await?;
            }
            nodes[..2].iter().try_for_each(|node| shell(node, step))?;
        }
        start_all(&mut nodes[..2]).await?;
        nodes[2].spawn()?;
        nodes[2].wait_for_log("The broker keeps running").await?;
        wait_for_health(
            &nodes[0],
            "localhost:11082",
            &[
                "CRITICAL",
                "quorum recover",
                "controller 3 has metadata that",
                "broker 3 went out of service",
            ],
        )
        .await
    })
}
