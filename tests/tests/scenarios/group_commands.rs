//! Tests the lag, members and seek subcommands of `trimaran group`.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::io::AsyncReadExt as _;
use tokio::time::timeout;
use trimaran_tests::client::Rest;
use trimaran_tests::cluster::{Cluster, ClusterSpec, scenario};

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "orders";
/// The number of records in each partition.
const RECORDS: [usize; 3] = [10, 3, 0];

#[test]
fn group_commands_inspect_groups_and_reset_offsets() {
    scenario(&ClusterSpec::new(1, 2), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    admin.create_topic(TOPIC, 3, 2, &[]).await?;
    admin.create_topic("boats", 1, 2, &[]).await?;
    for (partition, count) in RECORDS
        .into_iter()
        .enumerate()
        .filter(|(_, count)| *count > 0)
    {
        let records = vec![json!({ "value": "AAAA" }); count];
        let path = format!("/topics/{TOPIC}/partitions/{partition}");
        let sent = rest.post(&path, &json!({ "records": records })).await?;
        ensure!(sent.status == 200, "{sent}");
    }
    check_seek(cluster).await?;
    check_lag(cluster).await?;
    check_members(cluster, &rest).await?;
    errors_name_missing_resources(cluster).await?;
    terminated_consumer_leaves_its_group(cluster).await
}

async fn terminated_consumer_leaves_its_group(cluster: &Cluster) -> Result<()> {
    let mut command = cluster.command(&cluster.broker_addresses())?;
    command.args(["consume", TOPIC, "--group", "terminated", "--follow"]);
    let mut consumer = command.stdout(Stdio::piped()).spawn()?;
    let mut records = consumer.stdout.take().context("no output")?;
    timeout(TIMEOUT, records.read_u8()).await??;
    let id = i32::try_from(consumer.id().context("the consumer has exited")?)?;
    kill_process(Pid::from_raw(id).context("no process id")?, Signal::TERM)?;
    let status = timeout(TIMEOUT, consumer.wait()).await??;
    ensure!(status.code() == Some(130), "{status}");
    // A group with members would reject this.
    let seek = [
        "group",
        "seek",
        "terminated",
        "--topic",
        TOPIC,
        "--to",
        "earliest",
    ];
    cluster.trimaran(&seek).await?;
    Ok(())
}

#[test]
fn consumer_with_blocked_output_keeps_its_partition_and_commits() {
    scenario(&ClusterSpec::new(1, 1), async |cluster| {
        let (rest, admin) = cluster.clients()?;
        let consume = ["consume", TOPIC, "--group", "slow"];
        let error = cluster
            .trimaran(&consume)
            .await
            .err()
            .context("a missing topic was read")?;
        ensure!(format!("{error:#}").contains("UNKNOWN_TOPIC"), "{error:#}");
        admin.create_topic(TOPIC, 1, 1, &[]).await?;
        // The record is larger than a pipe's buffer.
        let records = json!({ "records": [{ "value": "AAAA".repeat(100_000) }] });
        let sent = rest.post(&format!("/topics/{TOPIC}"), &records).await?;
        ensure!(sent.status == 200, "{sent}");
        let mut command = cluster.command(&cluster.broker_addresses())?;
        let mut blocked = command.args(consume).stdout(Stdio::piped()).spawn()?;
        let mut output = blocked.stdout.take().context("no output")?;
        timeout(TIMEOUT, output.read_u8()).await??;

        // This command waits for longer than a member's session.
        let error = cluster
            .trimaran(&consume)
            .await
            .err()
            .context("a second member succeeded")?;
        ensure!(format!("{error:#}").contains("other members"), "{error:#}");
        timeout(TIMEOUT, output.read_to_end(&mut Vec::new())).await??;
        let status = timeout(TIMEOUT, blocked.wait()).await??;
        ensure!(status.success(), "{status}");
        ensure!(cluster.trimaran(&consume).await?.is_empty());
        Ok(())
    });
}

async fn run_json(cluster: &Cluster, arguments: &[&str]) -> Result<Value> {
    let output = cluster.trimaran(&[arguments, &["--json"]].concat()).await?;
    serde_json::from_str(&output).with_context(|| output)
}

async fn check_seek(cluster: &Cluster) -> Result<()> {
    for (to, expected) in [
        ("earliest", [0, 0, 0]),
        ("latest", [10, 3, 0]),
        ("2", [2, 2, 0]),
        // `-N` seeks to N records before the end, but not before the log start.
        ("-5", [5, 0, 0]),
        ("-1", [9, 2, 0]),
        ("-0", [10, 3, 0]),
        ("-1h", [0, 0, 0]),
        ("2100-01-01", [10, 3, 0]),
        ("-2", [8, 1, 0]),
    ] {
        for dry_run_flag in [&["--dry-run"][..], &[]] {
            let line = ["group", "seek", "billing", "--topic", TOPIC, "--to", to];
            let output = run_json(cluster, &[&line, dry_run_flag].concat()).await?;
            let offsets = output["offsets"].as_array().context("no offsets")?;
            let after: Vec<_> = offsets.iter().map(|it| it["after"].as_i64()).collect();
            ensure!(after == expected.map(Some), "--to {to} leads to {output}");
        }
    }
    let partition_args = ["--partition", "0", "--to=-4"];
    let line = [
        &["group", "seek", "billing", "--topic", TOPIC],
        &partition_args[..],
    ]
    .concat();
    let output = run_json(cluster, &line).await?;
    let expected = json!([{ "partition": 0, "before": 8, "after": 6 }]);
    ensure!(output["offsets"] == expected, "{output}");
    Ok(())
}

async fn check_lag(cluster: &Cluster) -> Result<()> {
    let output = run_json(cluster, &["group", "lag", "billing"]).await?;
    ensure!(output["total_lag"] == 6, "{output}");
    let seconds = output["max_lag_seconds"].as_f64().context("no seconds")?;
    ensure!(seconds > 0.0 && seconds < 600.0, "{output}");
    let single_partition = ["group", "lag", "billing", "-t", TOPIC, "-p", "1"];
    ensure!(run_json(cluster, &single_partition).await?["total_lag"] == 2);
    let table = cluster.trimaran(&["group", "lag", "billing"]).await?;
    let last = table.lines().last().context("no table")?;
    ensure!(
        last.starts_with("TOTAL ") && last.contains(" 6 "),
        "{table}"
    );
    Ok(())
}

async fn check_members(cluster: &Cluster, rest: &Rest) -> Result<()> {
    for name in ["a", "b"] {
        let created = rest
            .post("/consumers/billing", &json!({ "name": name }))
            .await?;
        ensure!(created.status == 200, "{created}");
        let path = format!("/consumers/billing/instances/{name}/subscription");
        let joined = rest.post(&path, &json!({ "topics": [TOPIC] })).await?;
        ensure!(joined.status == 204, "{joined}");
    }
    let output = run_json(cluster, &["group", "members", "billing"]).await?;
    let members = output.as_array().context("no members")?;
    ensure!(members.len() == 2, "{output}");
    let read = members
        .iter()
        .map(|it| it["partitions"][TOPIC].as_array().map_or(0, Vec::len));
    ensure!(
        read.sum::<usize>() == 3 && output[0]["protocol"] == "http",
        "{output}"
    );
    let arguments = ["group", "seek", "billing", "-t", TOPIC, "--to", "latest"];
    assert_fails(cluster, &arguments, "trimaran group members").await?;
    let remove = ["group", "remove-member", "billing", "a"];
    cluster.trimaran(&remove).await?;
    let output = run_json(cluster, &["group", "members", "billing"]).await?;
    let partitions = &output[0]["partitions"][TOPIC];
    ensure!(*partitions == json!([0, 1, 2]), "{output}");
    assert_fails(cluster, &remove, "has no member 'a'").await
}

async fn assert_fails(cluster: &Cluster, arguments: &[&str], fragment: &str) -> Result<()> {
    let error = cluster
        .trimaran(arguments)
        .await
        .err()
        .context("the command did not fail")?;
    let error = error.to_string();
    ensure!(error.contains(fragment), "no '{fragment}' in {error}");
    Ok(())
}

async fn errors_name_missing_resources(cluster: &Cluster) -> Result<()> {
    for (line, fragment) in [
        ("group lag nobody", "trimaran group list"),
        ("group members nobody", "trimaran group list"),
        ("group describe nobody", "trimaran group list"),
        (
            "group lag billing --topic none",
            "topic none does not exist",
        ),
        (
            "group lag billing --topic orders --partition 9",
            "topic orders has no partition 9",
        ),
        (
            "group lag billing --topic boats",
            "group 'billing' does not consume topic boats",
        ),
        (
            "group seek nobody --topic none --to latest",
            "topic none does not exist",
        ),
        (
            "group seek nobody --topic orders -p 9 --to latest",
            "has no partition 9",
        ),
        (
            "group seek nobody --topic orders --to soon",
            "-10 for ten offsets before the end",
        ),
    ] {
        let arguments: Vec<&str> = line.split(' ').collect();
        assert_fails(cluster, &arguments, fragment).await?;
    }
    Ok(())
}
