//! Secures a running plaintext cluster by the steps of the security guide, while a checked workload
//! runs. Then kills nodes, so that failover and catch-up run over mutual TLS.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use trimaran_api::rest::clients::ClientList;
use trimaran_security::acl::{Operation, Resource};
use trimaran_tests::client::{KafkaConnection, Login};
use trimaran_tests::cluster::{Cluster, ClusterSpec, Node, NodeName, scenario};
use trimaran_tests::until;
use trimaran_tests::workload::{Workload, WorkloadPlan};

use super::rejection::expect_plaintext_rejected;
use super::{BROKER, TIMEOUT, words};

const TOPIC: &str = "orders";
const PARTITIONS: u32 = 3;
const USER: &str = "shop";

#[test]
fn plaintext_cluster_is_secured_without_downtime_and_then_survives_failures() {
    let spec = ClusterSpec::three_and_three()
        .controller_setting("allow_insecure", true)
        .broker_setting("allow_insecure", true);
    scenario(&spec, run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    // A cluster of an earlier release has a lower level.
    cluster
        .trimaran(&words("features downgrade --metadata-version 3"))
        .await?;
    let plan = WorkloadPlan::new(TOPIC)
        .partitions(PARTITIONS)
        .exactly_once();
    let mut workload = Workload::start(cluster, plan).await?;

    cluster.trimaran(&words("features upgrade")).await?;

    for name in cluster.names() {
        cluster.secure_node(name)?;
        let node = cluster.node(name)?;
        node.set("ssl.allow.plaintext", true)?;
        if matches!(name, NodeName::Broker(_)) {
            node.set("authorizer.mode", "report")?;
        }
        restart(cluster, &mut workload, name).await?;
        check_kafka_metadata(cluster, None).await?;
    }

    cluster.use_tls()?;
    let login = move_clients(cluster, &mut workload).await?;

    for name in cluster.names() {
        for key in ["ssl.allow.plaintext", "authorizer.mode", "allow_insecure"] {
            cluster.node(name)?.unset(key)?;
        }
        restart(cluster, &mut workload, name).await?;
        check_kafka_metadata(cluster, Some(&login)).await?;
    }
    expect_plaintext_rejected(cluster).await?;
    let mut stranger = cluster
        .kafka_as(1, &cluster.create_user("guest", "secret").await?)
        .await?;
    let denial = stranger
        .produce(TOPIC, b"value")
        .await
        .err()
        .context("ACLs are not enforced")?;
    ensure!(denial.to_string().ends_with("error 29"), "{denial}");

    kill_partition_leader(cluster, &mut workload).await?;
    kill_active_controller(cluster, &mut workload).await?;
    let (verdict, _) = workload.finish().await?;
    ensure!(verdict.duplicates_allowed == 0, "{verdict}");
    cluster.wait_for_health(1, "HEALTHY", &[]).await.map(drop)
}

/// Restarts a node as an operator would, and checks that the workload continues without it.
async fn restart(cluster: &mut Cluster, workload: &mut Workload, name: NodeName) -> Result<()> {
    let status = cluster.node_mut(name)?.terminate(TIMEOUT).await?;
    ensure!(status.success(), "{name} exited with {status} on SIGTERM");
    workload.wait_for_progress(5).await?;
    cluster.restart(name).await?;
    workload.admin().wait_for_full_isr(TOPIC, TIMEOUT).await
}

fn brokers(cluster: &Cluster) -> Result<Vec<&Node>> {
    (1..=3)
        .map(|id| cluster.node(NodeName::Broker(id)))
        .collect()
}

/// Checks that every broker gives a Kafka client the unchanged addresses of all brokers, and a leader
/// for each partition. Without a login, the client uses plaintext.
async fn check_kafka_metadata(cluster: &Cluster, login: Option<&Login>) -> Result<()> {
    let brokers = brokers(cluster)?;
    let addresses = brokers
        .iter()
        .map(|broker| broker.kafka_address().to_owned());
    let expected: BTreeMap<i32, String> = (1..).zip(addresses).collect();
    for broker in brokers {
        let mut connection = match login {
            Some(login) => cluster.kafka_as(broker.name().id(), login).await?,
            None => KafkaConnection::open(broker.kafka_address()).await?,
        };
        // A broker may not yet have replayed the return of the restarted one.
        until(
            &format!("the metadata of {}", broker.name()),
            TIMEOUT,
            async || {
                let addresses = connection.broker_addresses().await?;
                ensure!(addresses == expected, "{addresses:?}");
                Ok(Some(()))
            },
        )
        .await?;
    }
    Ok(())
}

/// Switches the workload to TLS and a login, and finds its missing permission and a forgotten client.
async fn move_clients(cluster: &Cluster, workload: &mut Workload) -> Result<Login> {
    let mut forgotten = KafkaConnection::open(cluster.node(BROKER)?.kafka_address()).await?;
    forgotten.broker_addresses().await?;
    let login = cluster.create_user(USER, "secret-of-the-shop").await?;
    cluster
        .allow(USER, Operation::Write, Resource::topic(TOPIC))
        .await?;
    workload.rest().switch_to_tls(cluster.http_as(&login)?)?;
    workload.wait_for_progress(20).await?;

    until("would_deny in an audit log", TIMEOUT, async || {
        let logs: String = brokers(cluster)?.into_iter().map(Node::log).collect();
        let mut events = logs
            .lines()
            .filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let is_reported = events.any(|event| {
            event["event"] == "would_deny"
                && event["principal"] == "User:shop"
                && event["operation"] == "READ"
                && event["resource_name"] == TOPIC
        });
        Ok(is_reported.then_some(()))
    })
    .await?;
    cluster
        .allow(USER, Operation::Read, Resource::topic(TOPIC))
        .await?;

    let list = cluster
        .trimaran(&words("clients --plaintext --json"))
        .await?;
    let clients = serde_json::from_str::<ClientList>(&list)?.clients;
    let has_forgotten_client = (clients.iter())
        .any(|it| it.broker_id.0 == 1 && it.listener == "SASL_SSL" && it.connections > 0);
    let are_anonymous = clients
        .iter()
        .all(|it| !it.tls && it.principal == "User:ANONYMOUS");
    ensure!(has_forgotten_client && are_anonymous, "{list}");
    let parts = [
        "plaintext without a login is still accepted",
        "ACLs are not enforced",
    ];
    cluster.wait_for_health(1, "HEALTHY", &parts).await?;
    Ok(login)
}

async fn kill_partition_leader(cluster: &mut Cluster, workload: &mut Workload) -> Result<()> {
    let admin = workload.admin();
    let leader = admin
        .partition(TOPIC, 0)
        .await?
        .leader
        .context("no leader")?;
    cluster.kill(NodeName::Broker(leader.0))?;
    workload.wait_for_progress(20).await?;
    cluster.restart(NodeName::Broker(leader.0)).await?;
    admin.wait_for_full_isr(TOPIC, TIMEOUT).await
}

async fn kill_active_controller(cluster: &mut Cluster, workload: &mut Workload) -> Result<()> {
    let (_, admin) = cluster.clients()?;
    let active = admin.active_controller().await?;
    cluster.kill(NodeName::Controller(active))?;
    admin.active_controller_other_than(active, TIMEOUT).await?;
    admin.create_topic("after-failover", 1, 3, &[]).await?;
    workload.wait_for_progress(20).await?;
    cluster.restart(NodeName::Controller(active)).await?;
    until("every controller to catch up", TIMEOUT, async || {
        let voters = admin.quorum().await?.voters;
        ensure!(
            voters.iter().all(|voter| voter.lag == Some(0)),
            "{voters:?}"
        );
        Ok(Some(()))
    })
    .await
}
