//! Tests that valid requests get a timely and accurate error when the cluster cannot serve them.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use trimaran_api::controller::BrokerState;
use trimaran_tests::client::{Admin, RecordOutcome, Rest, send_one};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::workload::{Workload, WorkloadPlan};

use super::case::Case;
use super::request::{JSON_V2, Request};

const TIMEOUT: Duration = Duration::from_secs(60);
const GOOD_BODY: &str = r#"{"records":[{"value":1}]}"#;
const UNAVAILABLE: (u16, u64) = (503, 50302);

/// Returns a spec with a short request timeout, so that unservable requests fail quickly.
fn with_short_timeouts(controllers: u32, brokers: u32) -> ClusterSpec {
    ClusterSpec::new(controllers, brokers).broker_setting("request.timeout.ms", 1_500)
}

fn produce(topic: &str, partition: u32) -> Request {
    Request::post(
        &format!("/topics/{topic}/partitions/{partition}"),
        JSON_V2,
        GOOD_BODY,
    )
}

#[test]
fn write_below_min_isr_is_rejected_and_not_stored() {
    scenario(&with_short_timeouts(1, 2), async |cluster: &mut Cluster| {
        let (rest, admin) = cluster.clients()?;
        admin
            .create_topic("pair", 1, 2, &[("min.insync.replicas", "2")])
            .await?;
        let leader = admin
            .partition("pair", 0)
            .await?
            .leader
            .context("no leader")?
            .0;
        let follower = 3 - leader;
        cluster.kill(NodeName::Broker(follower))?;
        let broker_admin = admin_at(cluster, leader)?;
        broker_admin
            .wait_for_isr_without("pair", follower, TIMEOUT)
            .await?;
        // So far only the controllers are known to have shrunk the ISR. The leader has applied that
        // change once it serves a topic created later.
        broker_admin.create_topic("later", 1, 1, &[]).await?;
        assert_next_offset(broker_admin.rest(), "later", 0).await?;
        let address = cluster.node(NodeName::Broker(leader))?.address().to_owned();
        let case = Case::rejected_write(
            "too few in-sync replicas",
            produce("pair", 0),
            UNAVAILABLE,
            "min.insync.replicas",
        );
        case.run(&address).await.context(case.name)?;
        // The rejected write stored nothing, even above the high watermark, so the next record gets
        // offset 0.
        cluster.restart(NodeName::Broker(follower)).await?;
        admin.wait_for_full_isr("pair", TIMEOUT).await?;
        assert_next_offset(&rest, "pair", 0).await
    });
}

#[test]
fn write_without_leader_is_rejected_and_not_stored() {
    scenario(&with_short_timeouts(1, 2), async |cluster: &mut Cluster| {
        let (rest, admin) = cluster.clients()?;
        admin.create_topic("alone", 2, 1, &[]).await?;
        let killed = admin
            .partition("alone", 0)
            .await?
            .leader
            .context("no leader")?
            .0;
        let survivor = 3 - killed;
        cluster.kill(NodeName::Broker(killed))?;
        let broker_admin = admin_at(cluster, survivor)?;
        broker_admin
            .wait_for_broker(killed, BrokerState::Fenced, TIMEOUT)
            .await?;
        let address = cluster
            .node(NodeName::Broker(survivor))?
            .address()
            .to_owned();
        let case = Case::rejected_write("no leader", produce("alone", 0), UNAVAILABLE, "leader");
        case.run(&address).await.context(case.name)?;
        let read =
            Request::get("/topics/alone/partitions/0/records?offset=0&timeout=0&max_bytes=9");
        let case = Case::retriable_error("no leader to read", read, UNAVAILABLE, "leader");
        case.run(&address).await.context(case.name)?;
        cluster.restart(NodeName::Broker(killed)).await?;
        assert_next_offset(&rest, "alone", 0).await
    });
}

#[test]
fn quorum_loss_rejects_metadata_changes_but_not_produce() {
    scenario(
        &ClusterSpec::three_and_three(),
        async |cluster: &mut Cluster| {
            let mut workload = Workload::start(cluster, WorkloadPlan::new("flow")).await?;
            let cluster_id = workload.admin().cluster_id().await?;
            let active = workload.admin().active_controller().await?;
            cluster.kill(NodeName::Controller(active))?;
            // Kill the next active controller too. The remaining controller is then a follower and
            // cannot be elected.
            let next = workload
                .admin()
                .active_controller_other_than(active, TIMEOUT)
                .await?;
            cluster.kill(NodeName::Controller(next))?;
            workload.wait_for_progress(20).await?;
            let path = format!("/v3/clusters/{cluster_id}/topics");
            let create = Request::post(&path, "application/json", r#"{"topic_name":"new"}"#);
            let case = Case::retriable_error("no quorum", create, UNAVAILABLE, "controller");
            // One broker is enough, because it tries every controller, which is slow.
            case.run(workload.rest().any_broker())
                .await
                .context(case.name)?;
            workload.wait_for_progress(20).await?;
            cluster.restart_all().await?;
            let topics = workload.rest().get("/topics").await?;
            ensure!(
                !topics.body.to_string().contains("\"new\""),
                "a rejected topic exists: {topics}"
            );
            let (verdict, _) = workload.finish().await?;
            ensure!(verdict.unknown == 0, "records stopped flowing: {verdict}");
            Ok(())
        },
    );
}

/// Controllers wait no longer than the caller's timeout, so a short timeout still yields a definite
/// rejection instead of an unknown outcome.
#[test]
fn quorum_loss_gives_definite_error_with_short_timeout() {
    let spec = ClusterSpec::new(3, 1).broker_setting("request.timeout.ms", 1_000);
    scenario(&spec, async |cluster: &mut Cluster| {
        let (rest, admin) = cluster.clients()?;
        let cluster_id = admin.cluster_id().await?;
        let active = admin.active_controller().await?;
        cluster.kill(NodeName::Controller(active))?;
        let next = admin.active_controller_other_than(active, TIMEOUT).await?;
        cluster.kill(NodeName::Controller(next))?;
        let path = format!("/v3/clusters/{cluster_id}/topics");
        for name in ["one", "two", "three"] {
            let body = format!(r#"{{"topic_name":"{name}"}}"#);
            let create = Request::post(&path, "application/json", &body);
            let case = Case::rejected_write("no quorum", create, UNAVAILABLE, "controller");
            case.run(rest.any_broker()).await.context(name)?;
        }
        Ok(())
    });
}

fn admin_at(cluster: &Cluster, broker: u32) -> Result<Admin> {
    let address = cluster.node(NodeName::Broker(broker))?.address().to_owned();
    Ok(Admin::new(Rest::new(
        cluster.http().clone(),
        vec![address],
        1,
    )?))
}

/// Produces one record and checks its offset, to show that earlier rejected writes stored nothing.
async fn assert_next_offset(rest: &Rest, topic: &str, expected: i64) -> Result<()> {
    trimaran_tests::until(
        "a record to be acknowledged",
        TIMEOUT,
        async || match send_one(rest, topic, 0).await {
            RecordOutcome::Acked(offset) => {
                ensure!(
                    offset.0 == expected,
                    "the record got offset {offset}, expected {expected}"
                );
                Ok(Some(()))
            }
            RecordOutcome::Rejected {
                retriable: true, ..
            } => Ok(None),
            other => anyhow::bail!("{other:?}"),
        },
    )
    .await
}
