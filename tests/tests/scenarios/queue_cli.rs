//! Drives every subcommand of `trimaran queue` as a user would.

use std::process::{Output, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::time::timeout;
use trimaran_tests::client::Rest;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

const TIMEOUT: Duration = Duration::from_secs(30);
/// The first records of the topic `jobs`. Parsing the first one as JSON would change it.
const VALUES: [&str; 3] = [
    r#"{"z":123456789012345678901234567890,"a":1}"#,
    "two\n\u{1b}[2J",
    "three",
];

#[test]
fn queue_commands_process_inspect_and_redrive_records() {
    scenario(&ClusterSpec::new(1, 3), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    admin.create_topic("jobs", 1, 3, &[]).await?;
    admin.create_topic("dead", 1, 3, &[]).await?;
    produce(&rest, &VALUES).await?;
    check_settings(cluster).await?;
    check_receipts(cluster).await?;
    check_dead_letters(cluster).await?;
    check_acknowledge_option(cluster).await?;
    check_exec(cluster).await?;
    check_delete(cluster).await?;
    check_follow(cluster, &rest).await
}

async fn produce(rest: &Rest, values: &[&str]) -> Result<()> {
    let records = values
        .iter()
        .map(|it| json!({ "value": STANDARD.encode(it) }));
    let body = json!({ "records": records.collect::<Vec<_>>() });
    let sent = rest.post("/topics/jobs/partitions/0", &body).await?;
    ensure!(sent.status == 200, "{sent}");
    Ok(())
}

/// Returns `trimaran queue` with the words of `line`.
fn command(cluster: &Cluster, line: &str) -> Result<Command> {
    let mut command = cluster.command(&cluster.broker_addresses())?;
    command.arg("queue").args(line.split(' '));
    command.current_dir(cluster.path());
    Ok(command)
}

/// Runs a command that must exit with `code`, and returns its standard output and standard error.
async fn exits_with(code: i32, command: &mut Command) -> Result<(String, String)> {
    let output: Output = timeout(TIMEOUT, command.output()).await??;
    ensure!(
        output.status.code() == Some(code),
        "{command:?}: {output:?}"
    );
    Ok((
        String::from_utf8(output.stdout)?,
        String::from_utf8(output.stderr)?,
    ))
}

async fn run_text(cluster: &Cluster, line: &str) -> Result<String> {
    Ok(exits_with(0, &mut command(cluster, line)?).await?.0)
}

async fn run_json(cluster: &Cluster, line: &str) -> Result<Value> {
    let output = run_text(cluster, &format!("{line} --json")).await?;
    serde_json::from_str(&output).with_context(|| output)
}

async fn assert_fails(cluster: &Cluster, line: &str, code: i32, fragment: &str) -> Result<()> {
    let (_, error) = exits_with(code, &mut command(cluster, line)?).await?;
    ensure!(error.contains(fragment), "no '{fragment}' in {error}");
    Ok(())
}

async fn check_settings(cluster: &Cluster) -> Result<()> {
    let (topic, limit) = (
        "errors.deadletterqueue.topic.name",
        "share.delivery.count.limit",
    );
    run_text(cluster, &format!("settings a/b {topic}=dead {limit}=9")).await?;
    run_text(cluster, &format!("settings other {topic}=dead")).await?;
    run_text(cluster, &format!("settings a/b --reset {limit}")).await?;
    let text = run_text(cluster, "settings a/b").await?;
    for expected in [[topic, "dead", "group"], [limit, "5", "default"]] {
        let is_expected = |line: &str| line.split_whitespace().eq(expected);
        ensure!(text.lines().any(is_expected), "{text}");
    }
    assert_fails(cluster, "settings a/b no.such=1", 1, "no.such").await
}

/// Acknowledges offset 0, rejects offset 1 and delays offset 2.
async fn check_receipts(cluster: &Cluster) -> Result<()> {
    let text = run_text(cluster, "receive a/b jobs -n 3 --lease 5m").await?;
    ensure!(text.contains(r"two\n\u{1b}[2J"), "{text}");
    let rows = text.lines().skip(1);
    let receipts: Vec<_> = rows.filter_map(|it| it.split_whitespace().nth(3)).collect();
    let [first, second, third] = <[&str; 3]>::try_from(receipts.as_slice())?;
    run_text(cluster, &format!("ack a/b {first}")).await?;
    let extend = format!("extend a/b {first} {second} --lease 10m");
    assert_fails(cluster, &extend, 1, &format!("{first}  the record at")).await?;
    assert_fails(cluster, "ack a/b nonsense", 1, "is not a receipt").await?;
    run_text(cluster, &format!("reject a/b {second}")).await?;
    run_text(cluster, &format!("release a/b {third} --delay 1h")).await?;
    let queue = run_json(cluster, "describe a/b").await?;
    let totals = &queue["totals"];
    ensure!(
        totals["acknowledged"] == 1 && totals["delayed"] == 1 && totals["in_flight"] == 0,
        "{queue}"
    );
    Ok(())
}

async fn check_dead_letters(cluster: &Cluster) -> Result<()> {
    let record = run_json(cluster, "receive other jobs").await?;
    let receipt = record["receipt"].as_str().context("no receipt")?;
    run_text(cluster, &format!("reject other {receipt}")).await?;
    for group in ["a/b", "other"] {
        until("the dead letter", TIMEOUT, async || {
            let text = run_text(cluster, &format!("describe {group}")).await?;
            ensure!(text.contains("Dead-lettered: 1"), "{text}");
            Ok(Some(()))
        })
        .await?;
    }
    let letters = run_json(cluster, "dead-letters a/b").await?;
    ensure!(letters.as_array().map(Vec::len) == Some(1), "{letters}");
    ensure!(
        letters[0]["offset"] == 1 && letters[0]["record"]["value"] == VALUES[1],
        "{letters}"
    );
    let sums = run_json(cluster, "redrive a/b").await?;
    let expected = json!({ "requeued": 1, "appended": 0, "skipped": 1, "remaining": 0, "kept": 0 });
    ensure!(sums == expected, "{sums}");
    let record = run_json(cluster, "receive a/b jobs --acknowledge").await?;
    ensure!(record["offset"] == 1, "{record}");
    Ok(())
}

async fn check_acknowledge_option(cluster: &Cluster) -> Result<()> {
    let line = "receive copy jobs -n 3 --acknowledge --json";
    let text = run_text(cluster, line).await?;
    ensure!(
        text.lines().count() == 3 && text.contains(VALUES[0]),
        "{text}"
    );
    let queue = run_json(cluster, "describe copy").await?;
    ensure!(queue["totals"]["acknowledged"] == 3, "{queue}");

    let (reader, writer) = std::io::pipe()?;
    drop(reader);
    let mut unread = command(cluster, "receive unread jobs --acknowledge --lease 5m")?;
    timeout(TIMEOUT, unread.stdout(writer).status()).await??;
    let queue = run_json(cluster, "describe unread").await?;
    ensure!(queue["totals"]["in_flight"] == 1, "{queue}");
    Ok(())
}

/// The first command outlasts the leases of all three records, and the last one fails once.
async fn check_exec(cluster: &Cluster) -> Result<()> {
    let script = "case $TRIMARAN_OFFSET/$TRIMARAN_DELIVERY_COUNT in 0/1) sleep 1.5;; 2/1) exit 7;; \
                  esac; printf %s $TRIMARAN_TOPIC-$TRIMARAN_PARTITION:; cat";
    let mut worker = command(cluster, "receive shell jobs -n 3 --lease 1s --exec")?;
    let (output, error) = exits_with(1, worker.arg(script)).await?;
    ensure!(
        output == format!("jobs-0:{}jobs-0:{}", VALUES[0], VALUES[1]),
        "{output}"
    );
    ensure!(error.contains("1 of 3 records were not"), "{error}");
    let (output, _) = exits_with(0, &mut worker).await?;
    ensure!(output == "jobs-0:three", "{output}");
    Ok(())
}

async fn check_delete(cluster: &Cluster) -> Result<()> {
    assert_fails(cluster, "delete shell", 2, "--yes").await?;
    ensure!(run_text(cluster, "list").await?.contains("\nshell "));
    run_text(cluster, "delete shell --yes").await?;
    assert_fails(cluster, "describe shell", 1, "trimaran queue list").await?;
    assert_fails(cluster, "receive copy none --follow", 1, "topic list").await
}

/// Kills the broker that a worker is connected to.
async fn check_follow(cluster: &mut Cluster, rest: &Rest) -> Result<()> {
    let mut worker = command(cluster, "receive copy jobs --follow --lease 1s --exec")?;
    worker.arg("touch handled-$(cat)").stdout(Stdio::null());
    let mut worker = worker.spawn()?;
    for value in ["before", "after"] {
        if value == "after" {
            cluster.kill(NodeName::Broker(1))?;
        }
        until("the produce request", TIMEOUT, async || {
            produce(rest, &[value]).await.map(Some)
        })
        .await?;
        let file = cluster.path().join(format!("handled-{value}"));
        until(value, TIMEOUT, async || Ok(file.exists().then_some(()))).await?;
    }
    let id = i32::try_from(worker.id().context("the worker has exited")?)?;
    kill_process(Pid::from_raw(id).context("no process id")?, Signal::INT)?;
    let status = timeout(TIMEOUT, worker.wait()).await??;
    ensure!(status.code() == Some(130), "{status}");
    Ok(())
}
