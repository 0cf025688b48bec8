//! A command reaches only the cluster that its profile or its directory belongs to, and guesses no position.

use anyhow::{Result, ensure};
use rustix::process::Signal;
use trimaran_tests::cluster::Dev;

/// Runs a command that must fail, and checks that its error contains `expected`.
fn expect_error(dev: &Dev, command: &str, expected: &str) -> Result<()> {
    let output = dev.shell(command)?;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(
        !output.status.success() && error.contains(expected),
        "{command}: {error}"
    );
    Ok(())
}

/// Runs a command that must succeed, and checks that one of its outputs contains `expected`.
fn expect_output(dev: &Dev, command: &str, expected: &str) -> Result<()> {
    let output = dev.run(&format!("({command}) 2>&1"))?;
    ensure!(output.contains(expected), "{command}: {output}");
    Ok(())
}

#[tokio::test]
async fn stopped_or_replaced_cluster_is_an_error() -> Result<()> {
    let mut dev = Dev::start(1, 1, &[]).await?;
    dev.run("trimaran topic create orders; trimaran profile add bound --server localhost:8082; trimaran profile use bound")?;
    expect_error(
        &dev,
        "trimaran --server localhost:9092 topic list",
        "serves the Kafka protocol",
    )?;
    expect_error(&dev, "trimaran dev reset", "already running")?;
    // The cluster of the home directory belongs to no project.
    let in_subdirectory =
        |command: &str| format!("mkdir -p src; cd src; HOME=/nonexistent {command}");
    expect_output(&dev, &in_subdirectory("trimaran dev status"), "broker-1")?;
    expect_error(
        &dev,
        &in_subdirectory("trimaran dev reset"),
        "belongs to a parent directory",
    )?;
    expect_output(
        &dev,
        "trimaran --profile bound topic delete orders",
        "(profile 'bound')",
    )?;
    let elsewhere =
        "TRIMARAN_SERVER=localhost:9092 trimaran --profile bound topic delete orders --purge";
    expect_error(
        &dev,
        elsewhere,
        "not in profile 'bound'; nothing was changed",
    )?;
    dev.stop(Signal::INT).await?;
    expect_error(
        &dev,
        "trimaran topic delete orders --purge",
        "is not running",
    )?;
    expect_error(
        &dev,
        "mkdir gone; TRIMARAN_DEV_DATA=gone/cluster trimaran topic list",
        "gone/cluster is not running",
    )?;
    for command in ["health", "broker can-stop 1"] {
        ensure!(
            dev.shell(&format!("trimaran {command}"))?.status.code() == Some(3),
            "{command}"
        );
    }
    dev.run("trimaran profile add later --server localhost:8082")?;
    {
        let _other_program = std::net::TcpListener::bind(("127.0.0.1", dev.base_port()))?;
        expect_error(&dev, "trimaran dev", "of broker-1 is in use")?;
    }
    dev.resume().await?;
    dev.run("trimaran --profile later topic create orders")?;
    // This command is idle while the cluster is replaced, so none of its requests fails.
    let input =
        "echo 1; for i in $(seq 3000); do test -e replaced && break; sleep 0.1; done; echo 2";
    dev.run(&format!("( ({input}) | trimaran --profile later produce orders --timeout-s 5 || true; touch ended) > produced 2>&1 &"))?;
    dev.run("timeout 100 trimaran consume orders --follow --count 1")?;

    dev.stop(Signal::INT).await?;
    let reset = "touch .trimaran-dev/logs/notes.txt; trimaran dev reset; test -e .trimaran-dev/logs/notes.txt";
    expect_output(&dev, reset, "commands reach the default profile 'bound'")?;
    dev.launch(&[&format!("--base-port={}", dev.base_port())])
        .await?;
    dev.run("trimaran topic create orders")?;
    dev.run("touch replaced; timeout 100 sh -c 'until test -e ended; do sleep 0.1; done'")?;
    expect_output(&dev, "cat produced", "trimaran profile bind later")?;
    ensure!(dev.run("trimaran consume orders")?.is_empty());
    for profile in ["bound", "later"] {
        let command = format!("trimaran --profile {profile} topic delete orders --purge");
        expect_error(&dev, &command, &format!("trimaran profile bind {profile}"))?;
    }
    dev.run("trimaran profile bind bound; trimaran --profile bound topic describe orders")?;
    // A profile of an earlier release has no id, and does not get one.
    dev.run("sed -i /cluster_id/d .config/trimaran/profiles.toml; trimaran --profile later topic describe orders")?;
    dev.run("! grep cluster_id .config/trimaran/profiles.toml")?;
    Ok(())
}

#[tokio::test]
async fn positions_and_copies_are_exact_or_reported() -> Result<()> {
    let dev = Dev::start(1, 1, &[]).await?;
    dev.run(
        "trimaran topic create t -p 2 --if-not-exists; seq 10 | trimaran produce t --partition 1",
    )?;
    expect_output(
        &dev,
        "trimaran topic create t -p 3 --if-not-exists",
        "2 partitions instead of 3",
    )?;
    expect_error(
        &dev,
        "echo 1 | trimaran produce t --partition 2",
        "topic describe",
    )?;
    expect_output(
        &dev,
        "trimaran consume t --from 9",
        "1 of the partitions end before that offset",
    )?;

    dev.run("trimaran config set default.replication.factor=3")?;
    for (command, warning) in [
        ("trimaran topic create few", "only 1 of the brokers"),
        (
            "trimaran config set --topic few retention.ms=30M",
            "means months",
        ),
        (
            r"printf 'name\na\n\nb\n' | trimaran produce few --format csv",
            "such as line 3",
        ),
    ] {
        expect_output(&dev, command, warning)?;
    }

    let seek = |options: &str| format!("trimaran group seek g -t t -p 1 {options}");
    expect_error(&dev, &seek("--shift 1"), "no offset to shift")?;
    expect_error(&dev, &seek("--to 1795252558605"), "looks like a time")?;
    expect_error(
        &dev,
        "trimaran consume t --to 1795252558605",
        "looks like a time",
    )?;
    expect_output(&dev, &seek("--to 11"), "so the group continues at 10")?;
    expect_output(
        &dev,
        &seek("--shift -3 --json | jq -c '[.offsets[].after]'"),
        "[7]",
    )?;

    dev.run("trimaran topic create copy -p 2 -c retention.ms=3600000")?;
    dev.run("curl -fsS 'localhost:8082/v1/topics/t/records?max_records=10' -H 'Accept: application/x-ndjson' | trimaran produce copy")?;
    let export = |topic| dev.run(&format!("trimaran consume {topic} --format json"));
    ensure!(export("copy")? == export("t")?);
    expect_output(
        &dev,
        "trimaran consume t --format json > t.txt; trimaran produce copy t.txt",
        "looks like an export",
    )?;
    let edited = "trimaran consume t --format json | jq -c 'del(.offset)' | trimaran produce copy";
    expect_output(&dev, edited, "an export with added or removed fields")?;
    let page =
        "curl -fsS 'localhost:8082/topics/t/partitions/1/records?offset=0' | trimaran produce copy";
    expect_output(&dev, page, "looks like records of the REST Proxy API")?;
    dev.run("trimaran topic create keyed -p 2; seq 20 | sed 's/.*/&:v/' | trimaran produce keyed --format text --key-separator : --partition 1")?;
    let copy = "trimaran consume keyed --format json | trimaran produce copy";
    expect_output(&dev, copy, "moves from partition 1 to 0")?;
    ensure!(
        !dev.run(&format!("{copy} --partition 1 2>&1"))?
            .contains("warning")
    );
    let old = r#"echo '{"value": 1, "timestamp": 5}' | trimaran produce copy --format record"#;
    expect_output(&dev, old, "retention will soon delete")
}
