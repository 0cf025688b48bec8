//! What a lone record with `acks=all` costs its leader, in allocations and system calls.
//!
//! Each figure is the median of many records, so occasional background work does not raise it.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::UnixStream;
use tokio::process::Command;
use trimaran_test_support::skip;
use trimaran_tests::client::KafkaConnection;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};

const TOPIC: &str = "counted-topic";
const RECORDS: usize = 201;
const VALUE: [u8; 1024] = [b'x'; 1024];
const TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn lone_record_is_cheap_with_one_thread() {
    check_costs(1, 68, 17);
}

#[test]
fn lone_record_is_cheap_with_four_threads() {
    check_costs(4, 70, 42);
}

fn check_costs(threads: u32, allocations_max: u64, calls_max: u64) {
    let spec = ClusterSpec::new(1, 3).broker_setting("num.network.threads", threads);
    scenario(&spec, async |cluster| {
        let (leader, mut connection) = start_counted_leader(cluster).await?;
        let node = cluster.node(leader)?;
        let allocations = count_allocations(&mut connection, node.config_path()).await?;
        ensure!(allocations <= allocations_max, "{allocations} allocations");
        let process = node.process_id().context("the leader is down")?;
        let trace = node.config_path().with_extension("trace");
        let calls = count_system_calls(&mut connection, process, &trace).await?;
        println!("{threads} threads: {allocations} allocations, {calls:?} system calls");
        ensure!(calls <= Some(calls_max), "{calls:?} system calls");
        Ok(())
    });
}

/// Returns the leader of a new topic, and a connection on which it has acknowledged the first records.
async fn start_counted_leader(cluster: &mut Cluster) -> Result<(NodeName, KafkaConnection)> {
    // The program is in the tests' build directory, whichever programs are under test.
    let program = Path::new(env!("CARGO_BIN_EXE_bench")).with_file_name("counted-broker");
    let program: &str = program.display().to_string().leak();
    for broker in [1, 2, 3].map(NodeName::Broker) {
        cluster.kill(broker)?;
        cluster.node_mut(broker)?.use_program(program);
        cluster.restart(broker).await?;
    }
    let (_, admin) = cluster.clients()?;
    admin.create_topic(TOPIC, 1, 3, &[]).await?;
    admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
    let servers = cluster.bootstrap_servers();
    trimaran_tests::until("a first record", TIMEOUT, async || {
        let (leader, mut connection) = KafkaConnection::to_leader(&servers, TOPIC, 0).await?;
        connection.produce(TOPIC, &VALUE).await?;
        Ok(Some((NodeName::Broker(leader), connection)))
    })
    .await
}

async fn count_allocations(leader: &mut KafkaConnection, config: &Path) -> Result<u64> {
    let mut counts = UnixStream::connect(config.with_extension("counts")).await?;
    let mut totals = Vec::new();
    for _ in 0..=RECORDS {
        leader.produce(TOPIC, &VALUE).await?;
        counts.write_u8(0).await?;
        totals.push(counts.read_u64().await?);
    }
    median_step(&totals)
}

/// Returns `None` if strace cannot attach.
async fn count_system_calls(
    leader: &mut KafkaConnection,
    process: u32,
    trace: &Path,
) -> Result<Option<u64>> {
    let mut command = Command::new("strace");
    command
        .args(["-f", "-s", "128", "-p", &process.to_string(), "-o"])
        .arg(trace);
    let Ok(mut strace) = command.stderr(Stdio::piped()).kill_on_drop(true).spawn() else {
        skip("strace is not installed");
        return Ok(None);
    };
    let mut messages = BufReader::new(strace.stderr.take().context("no pipe")?).lines();
    let message = messages.next_line().await?.unwrap_or_default();
    if !message.contains(" attached") {
        skip(format!("strace cannot attach: {message}"));
        return Ok(None);
    }
    for _ in 0..=RECORDS {
        leader.produce(TOPIC, &VALUE).await?;
    }
    let id = strace.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    kill_process(id.context("strace has exited")?, Signal::INT)?;
    strace.wait().await?;
    // Only the client's requests and their responses name the topic. A call that another thread interrupts has two lines.
    let (mut calls, mut totals) = (0, Vec::new());
    for line in std::fs::read_to_string(trace)?.lines() {
        calls += u64::from(!line.contains(" resumed>"));
        if line.contains("recvfrom") && line.contains(TOPIC) {
            totals.push(calls);
        }
    }
    median_step(&totals).map(Some)
}

fn median_step(totals: &[u64]) -> Result<u64> {
    let mut steps: Vec<u64> = totals.windows(2).map(|it| it[1] - it[0]).collect();
    ensure!(
        steps.len() == RECORDS,
        "{} records were counted",
        steps.len()
    );
    steps.sort_unstable();
    Ok(steps[RECORDS / 2])
}
