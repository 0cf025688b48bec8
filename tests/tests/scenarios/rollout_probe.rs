//! `/readyz?probe=rollout` holds a rolling update while a node is behind or cut off, and ignores the
//! loss of the quorum. `/readyz?probe=stop` and `can-stop` hold the stop of a node that is needed.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use trimaran_tests::client::{KafkaConnection, Login, Rest, write_one};
use trimaran_tests::cluster::DiskSymptom;
use trimaran_tests::cluster::{
    Cluster, ClusterSpec, NodeName, SlowDisk, configured_scenario, scenario,
};
use trimaran_tests::until;
use trimaran_tests::workload::{Workload, WorkloadPlan};

const TIMEOUT: Duration = Duration::from_secs(60);
const PLAIN: &str = "/readyz";
const ROLLOUT: &str = "/readyz?probe=rollout";
const STOP: &str = "/readyz?probe=stop";
const TOPIC: &str = "orders";

/// Sends requests as an orchestrator's probe does: without credentials, to an IP address.
struct Prober(reqwest::Client);

impl Prober {
    fn new(cluster: &Cluster) -> Result<Self> {
        Ok(Self(cluster.http_as(&Login::None)?))
    }

    async fn get(&self, cluster: &Cluster, node: NodeName, path: &str) -> Result<(u16, String)> {
        let url = cluster.url(cluster.node(node)?.address(), path);
        let request = self.0.get(url).header("connection", "close");
        let response = request.send().await?;
        Ok((response.status().as_u16(), response.text().await?))
    }

    /// Waits for a response with `status` that contains `text`, and returns its body.
    async fn wait_for(
        &self,
        cluster: &Cluster,
        node: NodeName,
        path: &str,
        status: u16,
        text: &str,
    ) -> Result<String> {
        until(&format!("{status} from {node}"), TIMEOUT, async || {
            let (actual, body) = self.get(cluster, node, path).await?;
            ensure!(actual == status && body.contains(text), "{actual}: {body}");
            Ok(Some(body))
        })
        .await
    }
}

#[test]
fn restarted_broker_passes_the_probe_once_it_is_in_sync() {
    scenario(&ClusterSpec::new(1, 3).with_links(), async |cluster| {
        let (restarted, others) = (NodeName::Broker(3), [1, 2].map(NodeName::Broker));
        let prober = Prober::new(cluster)?;
        let mut workload = Workload::start(cluster, WorkloadPlan::new(TOPIC).partitions(3)).await?;
        workload.write_through(cluster, cluster.node(others[0])?.address())?;
        let admin = workload.admin();
        admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
        cluster.node_mut(restarted)?.terminate(TIMEOUT).await?;
        workload.wait_for_progress(20).await?;

        cluster.cut(&[restarted], &others)?;
        cluster.restart(restarted).await?;
        let reason = "not in sync with their leaders yet (orders-0, orders-1, orders-2)";
        prober
            .wait_for(cluster, restarted, ROLLOUT, 503, reason)
            .await?;
        let plain = prober.get(cluster, restarted, PLAIN).await?;
        ensure!(plain.0 == 200, "{plain:?}");

        cluster.heal(&[restarted], &others)?;
        prober
            .wait_for(cluster, restarted, ROLLOUT, 200, "")
            .await?;
        let topic = admin.topic(TOPIC).await?;
        let is_in_sync = topic.partitions.iter().all(|it| it.isr.len() == 3);
        ensure!(is_in_sync, "{topic:?}");
        workload.finish().await?;

        // The other brokers get their first probe only now.
        cluster.kill(NodeName::Controller(1))?;
        for broker in [restarted, others[0], others[1]] {
            until("a heartbeat to fail", TIMEOUT, async || {
                let log = cluster.node(broker)?.log();
                Ok(log.contains("a heartbeat failed").then_some(()))
            })
            .await?;
            let response = prober.get(cluster, broker, ROLLOUT).await?;
            ensure!(response.0 == 200, "{broker}: {response:?}");
        }
        Ok(())
    });
}

#[test]
fn restarted_controller_passes_the_probe_once_it_has_the_committed_log() {
    scenario(&ClusterSpec::new(3, 1).with_links(), async |cluster| {
        let prober = Prober::new(cluster)?;
        let (_, admin) = cluster.clients()?;
        let active = admin.active_controller().await?;
        let id = (1..=3).find(|id| *id != active).context("no follower")?;
        let restarted = NodeName::Controller(id);
        let others = (1..=3).filter(|other| *other != id);
        let others: Vec<NodeName> = others.map(NodeName::Controller).collect();
        cluster.kill(restarted)?;
        admin.create_topic(TOPIC, 1, 1, &[]).await?;

        cluster.cut(&[restarted], &others)?;
        cluster.node_mut(restarted)?.start()?;
        let reason = "no active controller is known";
        prober
            .wait_for(cluster, restarted, ROLLOUT, 503, reason)
            .await?;
        cluster.heal(&[restarted], &others)?;
        prober
            .wait_for(cluster, restarted, ROLLOUT, 200, "")
            .await?;
        // Each controller serves the snapshot from its own state.
        let (_, image) = prober
            .get(cluster, restarted, "/v1/metadata/snapshot")
            .await?;
        ensure!(image.contains(TOPIC), "{image}");

        for other in others {
            cluster.kill(other)?;
        }
        prober
            .wait_for(cluster, restarted, PLAIN, 503, reason)
            .await?;
        let response = prober.get(cluster, restarted, ROLLOUT).await?;
        ensure!(response.0 == 200, "{response:?}");
        Ok(())
    });
}

#[test]
fn anonymous_probes_work_with_tls_and_reveal_no_topic() {
    let audit_path = |cluster: &Cluster, node| cluster.path().join(format!("logs/{node}.audit"));
    let (controller, broker) = (NodeName::Controller(1), NodeName::Broker(1));
    let configure = |cluster: &Cluster| {
        for node in [controller, broker] {
            let path = audit_path(cluster, node);
            cluster.node(node)?.set("audit.log", path.display())?;
        }
        Ok(())
    };
    configured_scenario(
        &ClusterSpec::new(1, 1).secure(),
        configure,
        async |cluster| {
            let prober = Prober::new(cluster)?;
            for node in [controller, broker] {
                prober.wait_for(cluster, node, ROLLOUT, 200, "").await?;
                prober.wait_for(cluster, node, STOP, 200, "").await?;
                for path in ["/readyz?probe=rolout", "/readyz?probe="] {
                    let (status, body) = prober.get(cluster, node, path).await?;
                    ensure!(status == 400 && body.contains("probe=rollout"), "{body}");
                }
            }

            // The only replica is lost with the disk, which must stop the update.
            let (_, admin) = cluster.clients()?;
            admin.create_topic(TOPIC, 1, 1, &[]).await?;
            cluster.node_mut(broker)?.terminate(TIMEOUT).await?;
            cluster.node_mut(broker)?.wipe()?;
            cluster.restart(broker).await?;
            let reason = "has lost its replicas";
            let body = prober
                .wait_for(cluster, broker, ROLLOUT, 503, reason)
                .await?;
            ensure!(!body.contains(TOPIC), "{body}");
            let operator = Prober(cluster.http().clone());
            operator
                .wait_for(cluster, broker, ROLLOUT, 503, "(orders-0)")
                .await?;

            cluster.stop_all().await?;
            for node in [controller, broker] {
                for line in std::fs::read_to_string(audit_path(cluster, node))?.lines() {
                    let event: Value = serde_json::from_str(line)?;
                    // The harness logs in as the administrator, also before the broker can verify that.
                    if event["user"] == "admin" {
                        continue;
                    }
                    let kind = event["event"].as_str().context("no event kind")?;
                    ensure!(!matches!(kind, "denied" | "login_failed"), "{node}: {line}");
                    ensure!(!line.contains("ANONYMOUS"), "{node}: {line}");
                }
            }
            Ok(())
        },
    );
}

#[test]
fn cut_off_broker_releases_its_clients_until_the_cut_heals() {
    scenario(
        &ClusterSpec::new(1, 3).with_links().short_sessions(),
        async |cluster| {
            let prober = Prober::new(cluster)?;
            let (_, admin) = cluster.clients()?;
            admin.create_topic(TOPIC, 1, 3, &[]).await?;
            let (id, mut connection) =
                KafkaConnection::to_leader(&cluster.bootstrap_servers(), TOPIC, 0).await?;
            let leader = NodeName::Broker(id);
            let followers = [id % 3 + 1, (id + 1) % 3 + 1].map(NodeName::Broker);
            let controller = [NodeName::Controller(1)];
            prober.wait_for(cluster, leader, ROLLOUT, 200, "").await?;

            cluster.cut(&[leader], &controller)?;
            cluster.cut(&[leader], &followers)?;
            let offsets = format!("/topics/{TOPIC}/partitions/0/offsets");
            for (path, status) in [
                (ROLLOUT, 503),
                (PLAIN, 503),
                (offsets.as_str(), 503),
                ("/v1/problems", 200),
            ] {
                prober
                    .wait_for(cluster, leader, path, status, "reaches no other node")
                    .await?;
            }
            connection.wait_for_close().await?;

            // The command gets its verdict from the next server.
            let servers = [
                cluster.node(leader)?.address().to_owned(),
                cluster.node(followers[0])?.address().to_owned(),
            ];
            let command = [
                "broker",
                "can-stop",
                &id.to_string(),
                "--wait",
                "--timeout",
                "60s",
            ];
            let output = cluster.run(&servers, &command).await?;
            ensure!(output.status.success(), "{output:?}");

            // Only the other brokers can tell the broker that it is fenced.
            cluster.heal(&[leader], &followers)?;
            prober
                .wait_for(cluster, leader, ROLLOUT, 503, "is fenced")
                .await?;

            // The broker is unfenced, but cannot catch up.
            cluster.cut(&[leader], &followers)?;
            cluster.heal(&[leader], &controller)?;
            prober
                .wait_for(cluster, leader, ROLLOUT, 503, "not in sync")
                .await?;

            cluster.heal(&[leader], &followers)?;
            prober.wait_for(cluster, leader, ROLLOUT, 200, "").await?;
            let node = cluster.node(leader)?;
            KafkaConnection::to_leader(node.kafka_address(), TOPIC, 0).await?;
            let rest = Rest::new(cluster.http().clone(), vec![node.address().to_owned()], 1)?;
            until("a write", TIMEOUT, async || {
                write_one(&rest, TOPIC, 0).await.map(Some)
            })
            .await?;
            Ok(())
        },
    );
}

#[test]
fn broker_with_a_bypassed_disk_fails_the_probe_until_it_is_in_sync_again() -> Result<()> {
    let Some(disk) = SlowDisk::build()? else {
        return Ok(());
    };
    scenario(&disk.apply_to(ClusterSpec::new(1, 3)), async |cluster| {
        let prober = Prober::new(cluster)?;
        let (_, admin) = cluster.clients()?;
        admin.create_topic(TOPIC, 1, 3, &[]).await?;
        let sick = NodeName::Broker(3);
        prober.wait_for(cluster, sick, ROLLOUT, 200, "").await?;

        let path = cluster.node(sick)?.data_path();
        disk.inject(path, &["sync"], DiskSymptom::Hung)?;
        prober
            .wait_for(cluster, sick, ROLLOUT, 503, "not in sync")
            .await?;
        expect_can_stop(cluster, "2", 1, "orders-0").await?;

        disk.release()?;
        prober.wait_for(cluster, sick, ROLLOUT, 200, "").await?;
        Ok(())
    });
    Ok(())
}

#[test]
fn can_stop_does_not_rely_on_an_idle_follower_that_cannot_replicate() {
    scenario(&ClusterSpec::new(1, 3).with_links(), async |cluster| {
        let (_, admin) = cluster.clients()?;
        admin.create_topic(TOPIC, 3, 3, &[]).await?;
        expect_can_stop(cluster, "2 --wait", 0, "can stop").await?;
        cluster.cut(&[NodeName::Broker(3)], &[1, 2].map(NodeName::Broker))?;
        // The partitions that broker 3 follows keep their ISRs, but count too.
        until("all partitions to be at risk", TIMEOUT, async || {
            expect_can_stop(cluster, "2", 1, "orders-0").await?;
            expect_can_stop(cluster, "2", 1, "orders-1").await?;
            expect_can_stop(cluster, "2", 1, "orders-2").await.map(Some)
        })
        .await
    });
}

/// Runs `trimaran broker can-stop` once through broker 1, and checks its exit code and its output.
async fn expect_can_stop(cluster: &Cluster, arguments: &str, code: i32, part: &str) -> Result<()> {
    let server = cluster.node(NodeName::Broker(1))?.address().to_owned();
    let words: Vec<&str> = ["broker", "can-stop"]
        .into_iter()
        .chain(arguments.split(' '))
        .collect();
    let output = cluster.run(&[server], &words).await?;
    let text = String::from_utf8([output.stdout, output.stderr].concat())?;
    ensure!(
        output.status.code() == Some(code) && text.contains(part),
        "{arguments}: {}: {text}",
        output.status
    );
    Ok(())
}

#[test]
fn can_stop_relies_on_neither_a_paused_broker_nor_a_lost_quorum() {
    // The paused broker is never fenced.
    let spec = ClusterSpec::new(1, 3).controller_setting("broker.session.timeout.ms", 600_000);
    scenario(&spec, async |cluster| {
        let prober = Prober::new(cluster)?;
        let broker = NodeName::Broker(1);
        let (_, admin) = cluster.clients()?;
        admin.create_topic(TOPIC, 1, 3, &[]).await?;
        expect_can_stop(cluster, "1 --wait", 0, "SAFE: broker 1 can stop").await?;
        expect_can_stop(cluster, "1 2 --wait --json", 4, "below-min-isr").await?;
        expect_can_stop(cluster, "--controller 1 --wait", 4, "quorum would be lost").await?;
        expect_can_stop(cluster, "7 --wait", 2, "no broker 7").await?;

        cluster.node_mut(NodeName::Broker(3))?.pause()?;
        expect_can_stop(cluster, "1", 1, "orders-0").await?;
        let body = prober
            .wait_for(cluster, broker, STOP, 503, "1 partition would")
            .await?;
        ensure!(!body.contains(TOPIC), "{body}");
        cluster.node_mut(NodeName::Broker(3))?.resume()?;
        expect_can_stop(cluster, "1 --wait", 0, "can stop").await?;
        prober.wait_for(cluster, broker, STOP, 200, "").await?;

        cluster.kill(NodeName::Controller(1))?;
        expect_can_stop(cluster, "1 --wait --timeout 1s", 3, "UNKNOWN").await?;
        ensure!(prober.get(cluster, broker, STOP).await?.0 == 503);
        ensure!(prober.get(cluster, broker, ROLLOUT).await?.0 == 200);
        Ok(())
    });
}
