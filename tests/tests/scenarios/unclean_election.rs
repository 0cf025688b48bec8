//! The only complete replica is down. Another replica leads only if an operator accepts the data
//! loss by command or setting, and the possible loss is reported before and after.

use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use trimaran_api::controller::BrokerState;
use trimaran_tests::client::{Admin, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, find_binary, scenario};
use trimaran_tests::until;
use trimaran_types::BrokerId;

const TIMEOUT: Duration = Duration::from_secs(60);
const BY_COMMAND: &str = "by-command";
const BY_SETTING: &str = "by-setting";

#[test]
fn out_of_sync_replica_leads_only_after_unclean_election() {
    scenario(&ClusterSpec::new(1, 3), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    for topic in [BY_COMMAND, BY_SETTING] {
        let configs = [("min.insync.replicas", "1")];
        admin.create_topic(topic, 1, 3, &configs).await?;
    }
    // Broker 1 gets one record, broker 2 gets two, broker 3 all three.
    for broker in [1, 2, 3] {
        for topic in [BY_COMMAND, BY_SETTING] {
            append(&rest, topic).await?;
        }
        if broker == 2 {
            // After a crash, only the checkpoint shows which of the records were committed.
            let dir = cluster.replica_dir(NodeName::Broker(broker), BY_COMMAND, 0)?;
            let checkpoint = dir.with_file_name("replication-offset-checkpoint");
            until("the high watermark's checkpoint", TIMEOUT, async || {
                let text = std::fs::read_to_string(&checkpoint).unwrap_or_default();
                Ok(text.contains(&format!("{BY_COMMAND} 0 2\n")).then_some(()))
            })
            .await?;
        }
        cluster.kill(NodeName::Broker(broker))?;
        if broker < 3 {
            let state = BrokerState::Fenced;
            admin.wait_for_broker(broker, state, TIMEOUT).await?;
        }
    }
    for broker in [1, 2] {
        cluster.restart(NodeName::Broker(broker)).await?;
        let state = BrokerState::Active;
        admin.wait_for_broker(broker, state, TIMEOUT).await?;
    }
    for topic in [BY_COMMAND, BY_SETTING] {
        let status = admin.partition(topic, 0).await?;
        ensure!(
            status.leader.is_none(),
            "a leader was elected without permission: {status:?}"
        );
    }
    elect_by_command(cluster, &admin).await?;
    elect_by_setting(&rest, &admin).await?;

    // The complete replica returns as a follower.
    cluster.restart(NodeName::Broker(3)).await?;
    for (topic, ends) in [(BY_COMMAND, 2..=2), (BY_SETTING, 1..=2)] {
        let offset = append(&rest, topic).await?;
        ensure!(
            ends.contains(&offset),
            "{topic} continues at unexpected offset {offset}"
        );
        admin.wait_for_full_isr(topic, TIMEOUT).await?;
        let all = [1, 2, 3].map(NodeName::Broker);
        let compared = async || cluster.compare_partition(topic, 0, &all).map(Some);
        until("equal replicas", TIMEOUT, compared).await?;
    }
    Ok(())
}

/// Runs an unclean election with the CLI. Broker 2 must win because its log is longer, even though
/// broker 1 started first and may be the preferred replica.
async fn elect_by_command(cluster: &Cluster, admin: &Admin) -> Result<()> {
    let server = format!("http://{}", cluster.node(NodeName::Broker(1))?.address());
    let partition = format!("{BY_COMMAND}-0");
    let elect = |flags: &[&str], succeeds: bool| {
        let mut command = Command::new(find_binary("trimaran")?);
        command.args(["--server", &server, "--output", "json", "elect", &partition]);
        let output = command.args(flags).stdin(Stdio::null()).output()?;
        ensure!(output.status.success() == succeeds, "{flags:?}: {output:?}");
        let elected: Value = serde_json::from_slice(&output.stdout)?;
        elected
            .get(0)
            .cloned()
            .context("the output lists no election")
    };
    let expected = |elected: &Value| {
        let loss = &elected["possible_loss"];
        elected["leader_id"] == 2 && loss["from_offset"] == 2 && loss["held_by"] == json!([3])
    };
    let dry_run = elect(&["--unclean", "--dry-run"], true)?;
    ensure!(expected(&dry_run), "{dry_run}");
    let status = admin.partition(BY_COMMAND, 0).await?;
    ensure!(
        status.leader.is_none(),
        "the dry run elected a leader: {status:?}"
    );
    // The partition is listed twice, so its second election fails. The possible loss must still be
    // reported.
    let election = elect(&["--unclean", &partition], false)?;
    ensure!(expected(&election), "{election}");
    wait_for_leader_among(admin, BY_COMMAND, &[2]).await?;
    let other = admin.partition(BY_SETTING, 0).await?;
    ensure!(
        other.leader.is_none(),
        "an unlisted partition got a leader: {other:?}"
    );
    let explained = Command::new(find_binary("trimaran")?)
        .args(["--server", &server, "explain", "partition", &partition])
        .output()?;
    let text = String::from_utf8_lossy(&explained.stdout).into_owned();
    ensure!(text.contains("LOST"), "the loss is not reported: {text}");
    Ok(())
}

async fn elect_by_setting(rest: &Rest, admin: &Admin) -> Result<()> {
    let topics = format!("/v3/clusters/{}/topics", admin.cluster_id().await?);
    let setting = json!({ "data": [
        { "name": "unclean.leader.election.enable", "value": "true" }
    ] });
    let path = format!("{topics}/{BY_SETTING}/configs:alter");
    let altered = rest.post(&path, &setting).await?;
    ensure!(altered.is_success(), "{altered}");
    wait_for_leader_among(admin, BY_SETTING, &[1, 2]).await
}

async fn wait_for_leader_among(admin: &Admin, topic: &str, leaders: &[u32]) -> Result<()> {
    until(&format!("a leader of {topic}"), TIMEOUT, async || {
        let status = admin.partition(topic, 0).await?;
        let leader = status.leader.unwrap_or(BrokerId(0));
        ensure!(leaders.contains(&leader.0), "{status:?}");
        Ok(Some(()))
    })
    .await
}

/// Retries an append until it is acknowledged, and returns its offset.
async fn append(rest: &Rest, topic: &str) -> Result<i64> {
    let record = json!({ "records": [{ "value": "AAAA" }] });
    let path = format!("/topics/{topic}/partitions/0");
    until("an acknowledgement", TIMEOUT, async || {
        let response = rest.post(&path, &record).await?;
        let offset = response.body["offsets"][0]["offset"].as_i64();
        Ok(offset.filter(|_| response.status == 200))
    })
    .await
}
