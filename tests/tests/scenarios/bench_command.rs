//! `trimaran bench` writes and reads what it reports, and leaves no topic behind.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

const TIMEOUT: Duration = Duration::from_secs(60);
const PREFIX: &str = "trimaran-bench-";

async fn expect_no_topic(cluster: &Cluster) -> Result<()> {
    for line in [&["topic", "list"][..], &["topic", "list", "--deleted"]] {
        let listed = cluster.trimaran(line).await?;
        ensure!(!listed.contains(PREFIX), "{listed}");
    }
    Ok(())
}

#[test]
fn bench_reports_the_records_that_both_protocols_have_written_and_read() {
    scenario(&ClusterSpec::new(1, 1), async |cluster| {
        let line = "bench --json --duration 1s --warm-up 0s --partitions 3 --concurrency 2 --batch 5 --rate 100";
        let output = cluster.trimaran(&Vec::from_iter(line.split(' '))).await?;
        let report: Value = serde_json::from_str(&output)?;
        let mut records = 0;
        for (index, protocol) in ["kafka", "http"].into_iter().enumerate() {
            let result = &report["results"][index];
            ensure!(result["protocol"] == protocol, "{report}");
            ensure!(result["latency_ms"]["p99"].as_f64() > Some(0.0), "{report}");
            ensure!(result["read"]["records"] == result["records"], "{report}");
            ensure!(
                result["read"]["bytes_per_second"].as_f64() > Some(0.0),
                "{report}"
            );
            records += result["records"].as_u64().context("no count")?;
        }
        ensure!((10..=200).contains(&records), "{report}");
        let url = cluster.url(cluster.node(NodeName::Broker(1))?.address(), "/metrics");
        let metrics = cluster.http().get(url).send().await?.text().await?;
        ensure!(
            metrics.contains(&format!(
                "trimaran_broker_produced_records_total {records}\n"
            )),
            "{records}: {metrics}"
        );
        expect_no_topic(cluster).await
    });
}

#[test]
fn bench_removes_its_topic_after_an_error_and_after_a_signal() {
    scenario(&ClusterSpec::new(1, 1), async |cluster| {
        let servers = cluster.broker_addresses();
        for protocol in ["kafka", "http"] {
            let line = [
                "bench",
                "-p",
                "1",
                "--protocol",
                protocol,
                "-c",
                "max.message.bytes=100",
            ];
            let output = cluster.run(&servers, &line).await?;
            let stderr = String::from_utf8_lossy(&output.stderr);
            ensure!(
                output.status.code() == Some(1) && stderr.contains("max.message.bytes"),
                "{output:?}"
            );
            expect_no_topic(cluster).await?;
        }

        let mut command = cluster.command(&servers)?;
        command.args(["bench", "-p", "1", "--rate", "10", "--duration", "1h"]);
        let running = command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        until("the benchmark's topic", TIMEOUT, async || {
            let listed = cluster.trimaran(&["topic", "list"]).await?;
            Ok(listed.contains(PREFIX).then_some(()))
        })
        .await?;
        let pid = running.id().and_then(|id| Pid::from_raw(id.cast_signed()));
        kill_process(pid.context("the command has exited")?, Signal::INT)?;
        let output = running.wait_with_output().await?;
        ensure!(output.status.code() == Some(130), "{output:?}");
        expect_no_topic(cluster).await
    });
}

#[test]
fn bench_prints_its_result_but_fails_if_its_topic_stays() {
    scenario(&ClusterSpec::new(1, 1), async |cluster| {
        let line = "bench --json --duration 1s --warm-up 0s -p 1 --rate 10 -c deletion.protection.enable=true";
        let words: Vec<&str> = line.split(' ').collect();
        let output = cluster.run(&cluster.broker_addresses(), &words).await?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(
            output.status.code() == Some(1) && stderr.contains("may still exist"),
            "{output:?}"
        );
        let report: serde_json::Value = serde_json::from_slice(&output.stdout)?;
        ensure!(report["results"][0]["protocol"] == "kafka", "{report}");
        let listed = cluster.trimaran(&["topic", "list"]).await?;
        ensure!(listed.matches(PREFIX).count() == 1, "{listed}");
        Ok(())
    });
}

#[test]
fn bench_waits_for_the_mutation_quota_to_remove_its_topic() {
    scenario(&ClusterSpec::new(1, 1), async |cluster| {
        for line in [
            "quota set --default-user --mutation-rate 1",
            "bench --protocol http --duration 1s --warm-up 0s -p 18 --rate 10",
        ] {
            cluster.trimaran(&Vec::from_iter(line.split(' '))).await?;
        }
        expect_no_topic(cluster).await
    });
}
