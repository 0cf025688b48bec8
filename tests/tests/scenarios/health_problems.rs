//! `trimaran health` reports the failures that brokers detect, each with its cause and remedy, and stops
//! reporting them when they end.

use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use serde_json::{Value, json};
use trimaran_tests::client::{Rest, send_one, write_one};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, SlowDisk, scenario};
use trimaran_tests::until;

const TIMEOUT: Duration = Duration::from_secs(45);
/// How long a diagnosis may take while nodes are down.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(10);
const TOPIC: &str = "orders";
const BROKER: NodeName = NodeName::Broker(1);

#[test]
fn health_reports_exhausted_file_descriptors() {
    scenario(&ClusterSpec::new(1, 1), async |cluster| {
        let process = cluster.node(BROKER)?.process_id().context("no process")?;
        let limit = Rlimit {
            current: Some(512),
            maximum: Some(512),
        };
        prlimit(Pid::from_raw(process.try_into()?), Resource::Nofile, limit)?;
        let (rest, admin) = cluster.clients()?;
        admin.create_topic(TOPIC, 750, 1, &[]).await?;
        // A log opens its file with the first append.
        let records = (0..750).map(|partition| json!({ "partition": partition, "value": 1 }));
        produce(&rest, records.collect()).await?;
        let parts = [
            "file descriptors are exhausted",
            "limit is 512",
            "ulimit -n",
        ];
        let report = cluster.wait_for_health(1, "DEGRADED", &parts).await?;
        ensure!(!report.contains("full or failed disk"), "{report}");
        // The broker still accepts a new connection, so the topic can be deleted to free descriptors.
        cluster.trimaran(&["topic", "delete", TOPIC]).await?;
        cluster.wait_for_health(1, "HEALTHY", &[]).await.map(drop)
    });
}

#[test]
fn health_reports_a_log_that_the_cleaner_has_given_up_on() {
    let spec = ClusterSpec::new(1, 1).broker_setting("log.cleaner.backoff.ms", 100);
    scenario(&spec, async |cluster| {
        let (rest, admin) = cluster.clients()?;
        admin
            .create_topic(TOPIC, 1, 1, &[("segment.ms", "1")])
            .await?;
        let folder = cluster.node(BROKER)?.data_path().join("logs/orders-0");
        let segments = || -> Result<usize> {
            let files = std::fs::read_dir(&folder)?.flatten().map(|it| it.path());
            Ok(files
                .filter(|it| it.extension().is_some_and(|it| it == "log"))
                .count())
        };
        until("three segments", TIMEOUT, async || {
            produce(&rest, vec![json!({ "key": "key", "value": 1 })]).await?;
            Ok((segments()? >= 3).then_some(()))
        })
        .await?;
        cluster.node_mut(BROKER)?.terminate(TIMEOUT).await?;
        mark_first_batch_as_gzip(&folder.join("00000000000000000000.log"))?;
        cluster.restart(BROKER).await?;
        let compact = ["topic", "alter", TOPIC, "--set", "cleanup.policy=compact"];
        cluster.trimaran(&compact).await?;
        let parts = ["log cleaner has given up on orders-0", "why: ", "try: "];
        cluster.wait_for_health(1, "DEGRADED", &parts).await?;
        cluster.trimaran(&["topic", "delete", TOPIC]).await?;
        cluster.wait_for_health(1, "HEALTHY", &[]).await.map(drop)
    });
}

#[test]
fn health_reports_a_write_that_followers_do_not_replicate() {
    // The follower stays in the ISR for the whole test.
    let spec = ClusterSpec::new(1, 2)
        .with_links()
        .broker_setting("replica.lag.time.max.ms", 300_000);
    scenario(&spec, async |cluster| {
        let (rest, admin) = cluster.clients()?;
        admin.create_topic(TOPIC, 1, 2, &[]).await?;
        write_one(&rest, TOPIC, 0).await?;
        let leader = admin.partition(TOPIC, 0).await?.leader;
        let leader = leader.context("no leader")?.0;
        let address = cluster.node(NodeName::Broker(leader))?.address();
        let rest = Rest::new(cluster.http().clone(), vec![address.to_owned()], 1)?;
        cluster.cut(&[BROKER], &[NodeName::Broker(2)])?;
        tokio::spawn(async move { send_one(&rest, TOPIC, 0).await });
        let parts = [
            "0 of 1 partitions can be written",
            "writes to orders-0 have been timing out",
            "why: not all in-sync followers",
            "does not respond to broker",
        ];
        cluster.wait_for_health(leader, "CRITICAL", &parts).await?;
        let parts = [&*format!(
            "replication from broker {leader} has been failing"
        )];
        cluster
            .wait_for_health(3 - leader, "DEGRADED", &parts)
            .await?;
        cluster.heal(&[BROKER], &[NodeName::Broker(2)])?;
        cluster.wait_for_health(1, "HEALTHY", &[]).await.map(drop)
    });
}

#[test]
fn health_reports_writes_that_commit_too_slowly_for_their_timeout() -> Result<()> {
    let Some(disk) = SlowDisk::build()? else {
        return Ok(());
    };
    let spec = ClusterSpec::new(1, 1).broker_setting("request.timeout.ms", 1_000);
    scenario(&disk.apply_to(spec), async |cluster| {
        let (rest, admin) = cluster.clients()?;
        admin.create_topic(TOPIC, 1, 1, &[]).await?;
        until("a write", TIMEOUT, async || {
            write_one(&rest, TOPIC, 0).await.map(Some)
        })
        .await?;
        disk.set_sync_time(Duration::from_secs(2))?;
        let parts = ["writes to orders-0 have been timing out"];
        write_until_health(cluster, &rest, "CRITICAL", &parts).await?;
        disk.set_sync_time(Duration::ZERO)?;
        write_until_health(cluster, &rest, "HEALTHY", &[]).await
    });
    Ok(())
}

#[test]
fn diagnosis_routes_match_the_cli_and_respond_without_controllers() {
    scenario(&ClusterSpec::new(1, 2), async |cluster| {
        let (rest, admin) = cluster.clients()?;
        admin.create_topic(TOPIC, 1, 2, &[]).await?;
        cluster.wait_for_health(1, "HEALTHY", &[]).await?;
        let address = cluster.node(BROKER)?.address().to_owned();
        let get = async |path: &str| -> Result<Value> {
            let request = rest.http().get(format!("http://{address}{path}"));
            let response = request.timeout(DIAGNOSIS_TIMEOUT).send().await?;
            Ok(serde_json::from_slice(
                &response.error_for_status()?.bytes().await?,
            )?)
        };
        // Pointed at a controller, the command gathers the facts itself.
        let controller = cluster.node(NodeName::Controller(1))?.address().to_owned();
        for (command, path) in [
            (&["health"][..], "/v1/health"),
            (&["explain", "quorum"], "/v1/explain/quorum"),
            (&["explain", "broker", "2"], "/v1/explain/brokers/2"),
        ] {
            let arguments = [command, &["--json", "--server", &controller]].concat();
            let mut expected: Value = serde_json::from_str(&cluster.trimaran(&arguments).await?)?;
            expected["is_partial"] = false.into();
            let response = get(path).await?;
            ensure!(response == expected, "{path}: {response} != {expected}");
        }

        cluster.kill(NodeName::Broker(2))?;
        cluster.wait_for_health(1, "", &["1 missing"]).await?;
        let partition = get("/v1/explain/topics/orders/partitions/0").await?;
        let causes = partition["causes"].to_string();
        ensure!(causes.contains("broker 2 is out of service"), "{partition}");

        cluster.kill(NodeName::Controller(1))?;
        let health = get("/v1/health").await?;
        ensure!(
            health["state"] == "critical" && health["is_partial"] == true,
            "{health}"
        );
        Ok(())
    });
}

async fn write_until_health(
    cluster: &Cluster,
    rest: &Rest,
    state: &str,
    parts: &[&str],
) -> Result<()> {
    let writing = until("the producer to be stopped", TIMEOUT * 2, async || {
        send_one(rest, TOPIC, 0).await;
        Ok(None::<()>)
    });
    tokio::select! {
        report = cluster.wait_for_health(1, state, parts) => report.map(drop),
        _ = writing => bail!("the producer ended before the health check"),
    }
}

/// Sends one produce request, whatever its result.
async fn produce(rest: &Rest, records: Vec<Value>) -> Result<()> {
    let url = format!("http://{}/topics/{TOPIC}", rest.any_broker());
    let body = json!({ "records": records });
    let request = rest.http().post(url).body(body.to_string());
    let request = request.header("content-type", "application/vnd.kafka.json.v2+json");
    request.send().await?;
    Ok(())
}

/// Makes the records of a stored batch unreadable while its checksum stays valid.
fn mark_first_batch_as_gzip(segment: &std::path::Path) -> Result<()> {
    let mut bytes = std::fs::read(segment)?;
    let end = 12 + u32::from_be_bytes(bytes[8..12].try_into()?) as usize;
    // The checksum is at 17 and covers everything from the attributes at 21, whose low bits are the codec.
    bytes[22] |= 1;
    let checksum = crc32c::crc32c(&bytes[21..end]);
    bytes[17..21].copy_from_slice(&checksum.to_be_bytes());
    Ok(std::fs::write(segment, bytes)?)
}
