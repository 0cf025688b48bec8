//! Tests the loss of every controller's disk, with a configured `cluster.id`.

use anyhow::Result;
use serde_json::json;
use trimaran_tests::cluster::{Server, block_on, find_binary, local_address, run_command};

use crate::server::support::assert_contains;
use crate::server::support::client::{create_topic, expect_records, produce};
use crate::server::support::user::{User, server_with_logins};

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
