//! Tests how `trimaran dev` supervises its nodes and assigns their ports.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rustix::process::Signal;
use serde_json::Value;
use trimaran_test_support::PortBlock;
use trimaran_tests::cluster::{Dev, shell_in};
use trimaran_tests::until;

const TIMEOUT: Duration = Duration::from_secs(60);

fn nodes(dev: &Dev) -> Result<Vec<Value>> {
    Ok(serde_json::from_str(
        &dev.run("trimaran dev status -o json")?,
    )?)
}

/// Returns one field of every node.
fn column(dev: &Dev, field: &str) -> Result<Vec<Value>> {
    Ok(nodes(dev)?.iter().map(|it| it[field].clone()).collect())
}

fn node(dev: &Dev, name: &str) -> Result<Value> {
    let node = nodes(dev)?.into_iter().find(|it| it["node"] == name);
    node.with_context(|| format!("{name} is not listed"))
}

async fn wait_for_state(dev: &Dev, name: &str, state: &str) -> Result<()> {
    until(&format!("{name} to be {state}"), TIMEOUT, async || {
        Ok((node(dev, name)?["state"] == state).then_some(()))
    })
    .await
}

/// Sends `signal` to `trimaran dev`, waits until its nodes have exited too, and returns whether it
/// exited successfully.
async fn stop_with_nodes(dev: &mut Dev, signal: Signal) -> Result<bool> {
    let pids = column(dev, "pid")?;
    ensure!(
        pids.len() == 3 && pids.iter().all(Value::is_u64),
        "{pids:?}"
    );
    let status = dev.stop(signal).await?;
    until("the nodes to exit", TIMEOUT, async || {
        Ok(pids.iter().all(has_exited).then_some(()))
    })
    .await?;
    Ok(status.success())
}

/// Returns whether all threads of the process have exited, even if it has not been reaped.
fn has_exited(pid: &Value) -> bool {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"));
    status.map_or(true, |it| {
        it.contains("State:\tZ") && it.contains("Threads:\t1\n")
    })
}

#[track_caller]
fn assert_fails(output: &std::process::Output, parts: &[&str]) {
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(parts.iter().all(|part| text.contains(part)), "{text}");
}

#[tokio::test]
async fn nodes_can_be_killed_stopped_and_started_from_another_terminal() -> Result<()> {
    let dev = Dev::start(1, 2, &[]).await?;
    assert_fails(&dev.shell("trimaran dev")?, &["already"]);

    dev.run("trimaran dev kill broker-2")?;
    let killed = node(&dev, "broker-2")?;
    assert!(
        killed["state"] == "killed" && killed["pid"].is_null(),
        "{killed}"
    );
    assert!(killed["detail"].to_string().contains('9'), "{killed}");
    assert_fails(&dev.shell("trimaran dev kill broker-2")?, &["broker-2"]);
    dev.run("trimaran dev start broker-2")?;
    wait_for_state(&dev, "broker-2", "ready").await?;

    let unknown = dev.shell("trimaran dev stop broker-9")?;
    assert_fails(&unknown, &["unknown node broker-9"]);

    // An unexpected exit is reported and does not affect the other nodes.
    dev.run(&format!("kill -9 {}", node(&dev, "broker-1")?["pid"]))?;
    wait_for_state(&dev, "broker-1", "died").await?;
    assert_eq!(node(&dev, "broker-2")?["state"], "ready");

    dev.run("trimaran dev stop controller-1")?;
    assert_eq!(node(&dev, "controller-1")?["state"], "stopped");
    Ok(())
}

#[tokio::test]
async fn restarted_cluster_keeps_its_addresses() -> Result<()> {
    let mut dev = Dev::start(1, 2, &[]).await?;
    let before = column(&dev, "address")?;
    assert!(stop_with_nodes(&mut dev, Signal::TERM).await?);
    let status = dev.shell("trimaran dev status")?;
    assert_fails(&status, &["no development cluster is running"]);
    dev.resume().await?;
    assert_eq!(column(&dev, "address")?, before);
    Ok(())
}

#[tokio::test]
async fn nodes_die_with_the_process_that_started_them() -> Result<()> {
    let mut dev = Dev::start(1, 2, &[]).await?;
    assert!(!stop_with_nodes(&mut dev, Signal::KILL).await?);
    // Files left by the killed process do not prevent a restart.
    dev.resume().await?;
    Ok(())
}

#[tokio::test]
async fn base_port_moves_the_kafka_ports() -> Result<()> {
    let dev = Dev::start(1, 1, &[]).await?;
    dev.run("trimaran dev add-broker")?;
    let layout: Value = serde_json::from_str(&dev.run("cat .trimaran-dev/dev.json")?)?;
    let (brokers, base) = (&layout["brokers"], dev.base_port());
    assert_eq!(brokers[0]["client_port"], base);
    assert_eq!(brokers[0]["kafka_port"], base + 60);
    assert_eq!(brokers[1]["kafka_port"], base + 61);
    std::net::TcpStream::connect(("127.0.0.1", base + 61))?;
    Ok(())
}

/// Runs `trimaran dev` with the real controller, and with the broker that `setup` creates.
fn run_with_broker_from(setup: &str) -> Result<std::process::Output> {
    let (directory, block) = (tempfile::tempdir()?, PortBlock::reserve()?);
    let script = format!(
        "ln -s \"$(command -v trimaran-controller)\" .\n{setup}\n\
         TRIMARAN_BIN_DIR=$PWD trimaran dev --controllers 1 --brokers 1 --base-port {}",
        block.ports().start
    );
    shell_in(directory.path(), &script)
}

#[test]
fn node_startup_failure_stops_the_cluster_and_shows_its_output() -> Result<()> {
    let output = run_with_broker_from(
        r#"printf '#!/bin/sh\nexec trimaran-broker "$@" --set node.id=first' >trimaran-broker
           chmod +x trimaran-broker"#,
    )?;
    assert_fails(&output, &["broker-1 died", "node.id"]);
    Ok(())
}

#[test]
fn error_names_the_missing_binary() -> Result<()> {
    let output = run_with_broker_from("")?;
    assert_fails(&output, &["trimaran-broker", "TRIMARAN_BIN_DIR"]);
    Ok(())
}

/// Starts an ephemeral cluster in `$TMPDIR`, and reads its summary into `$summary`.
const START_EPHEMERAL: &str =
    "coproc { exec trimaran dev --ephemeral --controllers 1 --brokers 1; }
    supervisor=$COPROC_PID input=${COPROC[1]}
    read -r summary <&${COPROC[0]}
    echo \"$summary\"";

/// Runs `script` beside an ephemeral cluster, and waits until its nodes have exited.
async fn end_ephemeral_cluster(setup: &str, script: &str) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let output = shell_in(
        directory.path(),
        &format!("{setup}\n{START_EPHEMERAL}\n{script}"),
    )?;
    ensure!(output.status.success(), "{output:?}");
    let summary: Value = serde_json::from_slice(&output.stdout)?;
    let pids = [0, 1].map(|node| &summary["nodes"][node]["pid"]);
    ensure!(pids.into_iter().all(Value::is_u64), "{summary}");
    until("the nodes to exit", TIMEOUT, async || {
        Ok(pids.into_iter().all(has_exited).then_some(()))
    })
    .await
}

#[tokio::test]
async fn ephemeral_cluster_in_a_long_path_is_deleted_when_its_input_closes() -> Result<()> {
    let setup = format!("export TMPDIR=$PWD/{}; mkdir $TMPDIR", "x".repeat(120));
    let script = "trimaran dev kill broker-1 --data $TMPDIR/trimaran-* >&2
        exec {input}>&-
        wait $supervisor
        rmdir $TMPDIR";
    end_ephemeral_cluster(&setup, script).await
}

#[tokio::test]
async fn nodes_die_with_their_supervisor_without_a_parent_death_signal() -> Result<()> {
    end_ephemeral_cluster(
        "export TMPDIR=$PWD TRIMARAN_PORTABLE_CALLS=1",
        "kill -9 $supervisor",
    )
    .await
}
