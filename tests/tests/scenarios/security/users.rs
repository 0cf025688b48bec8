//! Deleting a user closes their connections, and users, ACLs and quotas survive restarts.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use tokio::task::JoinSet;
use trimaran_api::paths;
use trimaran_api::rest::clients::ClientList;
use trimaran_security::acl::{Operation, Resource};
use trimaran_tests::client::Login;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

use super::rejection::{expect_rejection, wait_for_log};
use super::{BROKER, CONTROLLER, TIMEOUT, send, words};

const TOPIC: &str = "orders";

#[test]
fn deleting_a_user_closes_their_connections_on_every_broker() {
    scenario(&ClusterSpec::new(1, 2).secure(), delete_user);
}

async fn delete_user(cluster: &mut Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    admin.create_topic(TOPIC, 1, 2, &[]).await?;
    let alice = cluster.create_user("alice", "secret-of-alice").await?;
    let bob = cluster.create_user("bob", "secret-of-bob").await?;
    cluster
        .allow("alice", Operation::Read, Resource::topic(TOPIC))
        .await?;
    let (mut connections, mut polls) = (Vec::new(), JoinSet::new());
    for (id, address) in (1..).zip(cluster.broker_addresses()) {
        connections.push((
            cluster.kafka_as(id, &alice).await?,
            cluster.kafka_as(id, &bob).await?,
        ));
        let path = format!("/topics/{TOPIC}/partitions/0/records?offset=0&timeout=30000");
        let poll = cluster.http_as(&alice)?.get(cluster.url(&address, &path));
        polls.spawn(poll.header("user-agent", "long-poll").send());
    }
    until("both long polls to arrive", TIMEOUT, async || {
        let list: ClientList = rest.get(paths::CLIENTS).await?.success()?;
        let polls = list
            .clients
            .iter()
            .filter(|client| client.client_id == "long-poll");
        Ok((polls.count() == 2).then_some(()))
    })
    .await?;
    let early = polls.try_join_next();
    ensure!(
        early.is_none(),
        "a long poll ended before the deletion: {early:?}"
    );

    cluster.trimaran(&words("user delete alice")).await?;
    let polls = tokio::time::timeout(Duration::from_secs(15), polls.join_all()).await;
    for poll in polls.context("a long poll is still open")? {
        ensure!(poll.is_err(), "a long poll ended with {poll:?}");
    }
    for (id, (mut of_alice, mut of_bob)) in (1..).zip(connections) {
        of_alice.wait_for_close().await?;
        of_bob.broker_addresses().await?;
        let (broker, login) = (
            cluster.node(NodeName::Broker(id))?,
            cluster.kafka_as(id, &alice),
        );
        expect_rejection(broker, login, "error 58", "the user does not exist").await?;
    }
    Ok(())
}

#[test]
fn users_acls_and_quotas_survive_restarts_from_the_log_and_from_a_snapshot() {
    scenario(&ClusterSpec::new(1, 1).secure(), restart_twice);
}

async fn restart_twice(cluster: &mut Cluster) -> Result<()> {
    let (_, admin) = cluster.clients()?;
    admin.create_topic(TOPIC, 1, 1, &[]).await?;
    let alice = cluster.create_user("alice", "secret-of-alice").await?;
    cluster
        .allow("alice", Operation::Write, Resource::topic(TOPIC))
        .await?;
    cluster
        .trimaran(&words("quota set --for-user alice --produce 1000"))
        .await?;
    let expected = list_security_metadata(cluster).await?;
    let changes_end = admin.quorum().await?.high_watermark;

    cluster.stop_all().await?;
    let controller = cluster.node(CONTROLLER)?;
    controller.set("metadata.log.entries.between.snapshots", 10)?;
    controller.set("metadata.log.entries.kept", 0)?;
    cluster.restart_all().await?;
    check_restored(cluster, &alice, &expected)
        .await
        .context("after a restart")?;

    let mut topics = 0;
    until("the changes to leave the log", TIMEOUT, async || {
        topics += 1;
        admin
            .create_topic(&format!("filler-{topics}"), 1, 1, &[])
            .await?;
        Ok((admin.quorum().await?.log_start > changes_end).then_some(()))
    })
    .await?;
    cluster.kill_all()?;
    let broker = cluster.node(BROKER)?;
    std::fs::remove_file(broker.data_path().join("metadata/image-checkpoint"))?;
    let log_start = broker.log().len();
    cluster.restart_all().await?;
    wait_for_log(
        cluster.node(BROKER)?,
        log_start,
        "loading a metadata snapshot",
    )
    .await?;
    check_restored(cluster, &alice, &expected)
        .await
        .context("after loading a snapshot")
}

async fn list_security_metadata(cluster: &Cluster) -> Result<String> {
    let mut lists = String::new();
    for subject in ["user", "acl", "quota"] {
        lists.push_str(&cluster.trimaran(&[subject, "list", "--json"]).await?);
    }
    Ok(lists)
}

/// Checks that the lists are unchanged, and that the password, the ACL and the quota are in effect.
async fn check_restored(cluster: &Cluster, alice: &Login, expected: &str) -> Result<()> {
    let lists = list_security_metadata(cluster).await?;
    ensure!(lists == expected, "{lists} instead of {expected}");
    let path = format!("/topics/{TOPIC}/partitions/0/records?offset=0");
    let url = cluster.url(cluster.node(BROKER)?.address(), &path);
    let read = send(cluster.http_as(alice)?.get(url)).await;
    ensure!(
        read.as_ref()
            .is_err_and(|error| error.to_string().starts_with("403")),
        "{read:?}"
    );
    let mut connection = cluster.kafka_as(1, alice).await?;
    until("the partition's leader", TIMEOUT, async || {
        connection.produce(TOPIC, b"small").await.map(Some)
    })
    .await?;
    let throttle_ms = connection.produce(TOPIC, &[0; 20_000]).await?;
    ensure!(throttle_ms > 0, "the quota is not in effect");
    Ok(())
}
