//! Imports volumes that real Kafka has written, and compares the result with what Kafka served from
//! them after its own restart. `tests/data/kafka/README.md` describes the volumes.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::{
    FetchRequest, InitProducerIdRequest, MetadataRequest, OffsetFetchRequest,
};
use kafka_protocol::protocol::StrBytes;
use kafka_protocol::records::RecordBatchDecoder;
use rustix::fs::{FlockOperation, fcntl_lock};
use serde_json::{Value, json};
use trimaran_tests::client::{KafkaConnection, Login};
use trimaran_tests::cluster::{
    Server, block_on, find_binary, in_namespace, local_address, run_command,
};
use trimaran_tests::until;
use trimaran_types::TopicId;

use crate::server::directories::snapshot;
use crate::server::support::client::produce;
use crate::server::support::user::{PASSWORD, User};
use crate::server::support::{TIMEOUT, assert_contains};

const VARIABLE: &str = "TRIMARAN_IMPORT_KAFKA";
const LEDGER_SEGMENT: &str = "kafka/ledger-0/00000000000000000000.log";

/// Returns a node with Kafka's id and authoriser, and unpacks the volume into its `path("kafka")`.
fn server_beside(archive: &str) -> Result<Server> {
    let mut server = Server::combined()?;
    let voters = server.properties["controller.quorum.voters"].replace("1@", "7@");
    let listeners = &server.properties["listeners"];
    let listeners = format!("{listeners},SASL_PLAINTEXT://{}", local_address()?);
    server.set("node.id", 7);
    server.set("controller.quorum.voters", voters);
    server.set("listeners", listeners);
    server.set("sasl.enabled.mechanisms", "PLAIN");
    server.set("super.users", "User:ANONYMOUS");
    server.set(
        "authorizer.class.name",
        "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    );
    server.set("http.authentication", "basic");
    server.set("bootstrap.admin.user", "admin");
    server.set("bootstrap.admin.password", PASSWORD);
    let archive = format!("{}/data/kafka/{archive}.tar.gz", env!("CARGO_MANIFEST_DIR"));
    run_command(
        Command::new("tar")
            .args(["-xzf", &archive, "-C"])
            .arg(server.path("")),
    )?;
    Ok(server)
}

/// Runs `trimaran import kafka` from `path("kafka")`, and returns its output. An error includes the message.
fn import(server: &Server, target: &str, options: &[&str]) -> Result<String> {
    let mut command = Command::new(find_binary("trimaran")?);
    command.args(["import", "kafka"]).arg(server.path("kafka"));
    run_command(command.arg("--to").arg(server.path(target)).args(options))
}

/// Asserts that an import fails with all of `parts`, and leaves no file behind.
fn assert_import_fails(server: &Server, target: &str, parts: &[&str]) -> Result<()> {
    let error = import(server, target, &[])
        .err()
        .context("the import succeeded")?;
    assert_contains(&error.to_string(), parts);
    let entries = fs::read_dir(server.path(target));
    assert_eq!(entries.map_or(0, Iterator::count), 0);
    Ok(())
}

fn first_segment(log: &Path) -> Result<PathBuf> {
    let mut files = snapshot(log)?.into_keys();
    let segment = files.find(|it| it.extension().is_some_and(|it| it == "log"));
    segment.context("no segment")
}

/// Reads a partition from `start` as a `read_committed` consumer, in the form of `expected.json`.
async fn read_partition(address: &str, topic: &str, index: usize, start: i64) -> Result<Value> {
    let partition = FetchPartition::default()
        .with_partition(index.try_into()?)
        .with_fetch_offset(start)
        .with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default()
        .with_topic(StrBytes::from_string(topic.to_owned()).into())
        .with_partitions(vec![partition]);
    let mut request = FetchRequest::default()
        .with_isolation_level(1)
        .with_topics(vec![topic]);
    let (mut connection, mut records) = (KafkaConnection::open(address).await?, Vec::new());
    loop {
        let position = request.topics[0].partitions[0].fetch_offset;
        let response = connection.call(11, &request).await?;
        let mut partitions = response.responses.into_iter().flat_map(|it| it.partitions);
        let data = partitions.next().context("no partition")?;
        ensure!(data.error_code == 0, "{data:?}");
        if position == data.high_watermark {
            return Ok(
                json!({ "start": data.log_start_offset, "end": position, "records": records }),
            );
        }
        let mut aborted = data.aborted_transactions.unwrap_or_default();
        let batches = RecordBatchDecoder::decode_all(&mut data.records.unwrap_or_default())?;
        let all: Vec<_> = batches.into_iter().flat_map(|it| it.records).collect();
        let last = all.last().context("a transaction is still open")?;
        request.topics[0].partitions[0].fetch_offset = last.offset + 1;
        for record in all.into_iter().filter(|it| it.offset >= position) {
            let open = aborted.iter().position(|it| {
                it.producer_id.0 == record.producer_id && it.first_offset <= record.offset
            });
            match (open, record.control) {
                (Some(index), true) => drop(aborted.remove(index)),
                (None, false) => {
                    let [key, value] = [record.key, record.value]
                        .map(|it| it.map(|it| String::from_utf8_lossy(&it).into_owned()));
                    let epoch = record.partition_leader_epoch;
                    records.push(json!([record.offset, epoch, record.timestamp, key, value]));
                }
                _ => {}
            }
        }
    }
}

async fn committed_offsets(address: &str, group: &str) -> Result<Value> {
    let request = OffsetFetchRequest::default()
        .with_group_id(StrBytes::from_string(group.to_owned()).into())
        .with_topics(None)
        .with_require_stable(true);
    let response = KafkaConnection::open(address)
        .await?
        .call(7, &request)
        .await?;
    ensure!(response.error_code == 0, "{response:?}");
    let mut offsets = json!({});
    for topic in response.topics {
        for it in topic.partitions {
            ensure!(it.error_code == 0, "{it:?}");
            let name = format!("{}-{}", topic.name.as_str(), it.partition_index);
            offsets[name] = json!([it.committed_offset, it.metadata.as_deref()]);
        }
    }
    Ok(offsets)
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Asserts that the node serves the ids, records, settings and offsets that Kafka served.
async fn assert_serves_kafka_data(server: &Server) -> Result<()> {
    let expected: Value = serde_json::from_slice(&fs::read(server.path("expected.json"))?)?;
    let (address, admin) = (&server.address, User::admin(server)?);
    let request = MetadataRequest::default().with_topics(None);
    let metadata = KafkaConnection::open(address)
        .await?
        .call(12, &request)
        .await?;
    assert_eq!(
        json!(metadata.cluster_id.as_deref()),
        expected["cluster_id"]
    );
    let topics: Vec<_> = metadata
        .topics
        .iter()
        .filter(|it| !it.is_internal)
        .collect();
    assert_eq!(topics.len(), entries(&expected["topics"]).count());
    for topic in topics {
        let name = topic.name.as_ref().context("no name")?.as_str();
        let expected_topic = &expected["topics"][name];
        assert_eq!(
            json!(TopicId::from_uuid(topic.topic_id)),
            expected_topic["id"],
            "{name}"
        );
        let partitions = expected_topic["partitions"]
            .as_array()
            .context("no partitions")?;
        assert_eq!(topic.partitions.len(), partitions.len(), "{name}");
        for (index, partition) in partitions.iter().enumerate() {
            let start = partition["start"].as_i64().context("no start")?;
            let read = async || read_partition(address, name, index, start).await.map(Some);
            assert_eq!(
                &until("stable records", TIMEOUT, read).await?,
                partition,
                "{name}"
            );
        }
        for (setting, value) in entries(&expected_topic["configs"]) {
            let cluster = admin.cluster_id().await?;
            let path = format!("/v3/clusters/{cluster}/topics/{name}/configs/{setting}");
            let config = admin.call("GET", &path, Value::Null).await?;
            assert_eq!(&config["value"], value, "{setting} of {name}");
        }
    }
    for (group, offsets) in entries(&expected["groups"]) {
        let read = async || committed_offsets(address, group).await.map(Some);
        assert_eq!(
            &until("stable offsets", TIMEOUT, read).await?,
            offsets,
            "{group}"
        );
    }
    Ok(())
}

/// Asserts that Kafka's users log in with their passwords, and have the permissions of Kafka's ACLs.
async fn assert_enforces_kafka_security(server: &Server) -> Result<()> {
    let (_, address) = server.properties["listeners"]
        .rsplit_once("://")
        .context("no listener")?;
    let log_in = async |user: &str, password: &str| {
        let mut connection = KafkaConnection::open(address).await?;
        connection.log_in(&Login::password(user, password)).await?;
        anyhow::Ok(connection)
    };
    ensure!(
        log_in("bob", PASSWORD).await.is_err(),
        "a deleted user logged in"
    );
    ensure!(
        log_in("alice", "wrong").await.is_err(),
        "a wrong password was accepted"
    );
    let mut alice = log_in("alice", PASSWORD).await?;
    alice.produce("ledger", b"allowed").await?;
    for topic in ["ledger.secret", "orders"] {
        let error = alice.produce(topic, b"denied").await.err().context(topic)?;
        assert_contains(&error.to_string(), &["error 29"]);
    }
    let quotas = User::admin(server)?.run("quota list --json").await?;
    assert_contains(&quotas, &["alice", "1048576"]);
    Ok(())
}

#[test]
fn command_imports_a_crashed_kafka_4_with_a_torn_tail() -> Result<()> {
    block_on(async {
        let mut server = server_beside("kafka-4.4-killed")?;
        let torn = &fs::read(server.path(LEDGER_SEGMENT))?[..70];
        File::options()
            .append(true)
            .open(server.path(LEDGER_SEGMENT))?
            .write_all(torn)?;
        let original = snapshot(&server.path("kafka"))?;
        let report: Value = serde_json::from_str(&import(&server, "data", &["--json"])?)?;
        ensure!(
            snapshot(&server.path("kafka"))? == original,
            "Kafka's files were modified"
        );
        assert_eq!(report["clean_shutdown"], false);
        let skipped = ["70 bytes after offset 11 of ledger-0", "share group"];
        assert_contains(&report["skipped"].to_string(), &skipped);
        assert_contains(
            &report["warnings"].to_string(),
            &["ledger-0 has an open transaction"],
        );

        server.start().await?;
        assert_serves_kafka_data(&server).await?;
        assert_enforces_kafka_security(&server).await?;
        let request = InitProducerIdRequest::default().with_transactional_id(None);
        let producer = until("a producer id", TIMEOUT, async || {
            let response = KafkaConnection::open(&server.address)
                .await?
                .call(1, &request)
                .await?;
            Ok((response.error_code == 0).then_some(response.producer_id.0))
        });
        assert!(
            producer.await? >= 1 << 40,
            "the id may collide with one of Kafka's"
        );
        server.stop().await?;
        let mut verify = Command::new(find_binary("trimaran")?);
        run_command(verify.args(["log", "verify"]).arg(server.path("data"))).map(drop)
    })
}

#[test]
fn variable_imports_kafka_3_within_its_own_volume_and_only_once() -> Result<()> {
    block_on(async {
        let mut server = server_beside("kafka-3.9-clean")?;
        let (kafka, metadata_log) = (
            server.path("kafka"),
            server.path("kafka/__cluster_metadata-0"),
        );
        server.set("log.dirs", kafka.display());
        let kafka_files = || {
            let mut files = snapshot(&kafka)?;
            files.retain(|it, _| {
                *it != metadata_log && !it.starts_with(metadata_log.join("trimaran"))
            });
            anyhow::Ok(files)
        };
        let original = kafka_files()?;
        server.set_variable(VARIABLE, true);
        server.start().await?;
        assert_serves_kafka_data(&server).await?;
        produce(&server.address, "emptied", "new").await?;
        for _ in 0..2 {
            server.stop().await?;
            server.start().await?;
            let read = async || {
                read_partition(&server.address, "emptied", 0, 25)
                    .await
                    .map(Some)
            };
            assert_eq!(
                until("the record", TIMEOUT, read).await?["records"][0][4],
                "new"
            );
            server.variables.clear();
        }
        server.stop().await?;
        ensure!(kafka_files()? == original, "Kafka's files were modified");

        fs::write(
            metadata_log.join("quorum-state"),
            "the state of a later election",
        )?;
        assert_contains(&server.run_until_exit(2).await?, &["Kafka has run on"]);
        Ok(())
    })
}

#[test]
fn interrupted_import_is_rejected_by_the_server_and_can_be_repeated() -> Result<()> {
    block_on(async {
        let mut server = server_beside("kafka-3.9-clean")?;
        assert_contains(&import(&server, "data", &[])?, &["orders", "node.id=7"]);
        let error = import(&server, "data", &[])
            .err()
            .context("the data was overwritten")?;
        assert_contains(&error.to_string(), &["is not empty"]);
        fs::write(server.path("data/import-incomplete"), "")?;
        fs::remove_dir_all(server.path("data/logs/orders-0"))?;
        assert_contains(&server.run_until_exit(2).await?, &["unfinished import"]);
        server.set_variable(VARIABLE, server.path("kafka").display());
        server.start().await?;
        assert_serves_kafka_data(&server).await
    })
}

#[test]
fn running_foreign_and_damaged_volumes_are_rejected() -> Result<()> {
    let server = server_beside("kafka-3.9-clean")?;
    assert_import_fails(&server, "kafka/new", &["choose a directory outside it"])?;
    let lock = File::create(server.path("kafka/.lock"))?;
    fcntl_lock(&lock, FlockOperation::NonBlockingLockExclusive)?;
    assert_import_fails(&server, "data", &["Kafka is running"])?;
    drop(lock);

    let properties = server.path("kafka/meta.properties");
    let replaced = |from, to| {
        anyhow::Ok(
            fs::read_to_string(&properties)?
                .replace(from, to)
                .into_bytes(),
        )
    };
    let segment = first_segment(&server.path("kafka/orders-1"))?;
    let mut flipped = fs::read(&segment)?;
    flipped[70] ^= 1;
    let ledger = server.path(LEDGER_SEGMENT);
    for (file, content, cause) in [
        (
            &properties,
            replaced("version=1", "version=0")?,
            "ZooKeeper",
        ),
        (
            &properties,
            replaced("node.id=7", "node.id=8")?,
            "other nodes",
        ),
        (&segment, flipped, "is damaged: at byte 0"),
        (&ledger, Vec::new(), "the log ends at offset 0"),
    ] {
        let original = fs::read(file)?;
        fs::write(file, content)?;
        assert_import_fails(&server, "data", &[cause])?;
        fs::write(file, original)?;
    }
    fs::remove_dir_all(server.path("kafka/orders-1"))?;
    assert_import_fails(&server, "data", &["the log of orders-1 is missing"])
}

#[test]
fn import_is_rejected_if_the_target_lacks_space() -> Result<()> {
    in_namespace(1, async || {
        let server = server_beside("kafka-3.9-clean")?;
        let data = server.path("data");
        fs::create_dir(&data)?;
        run_command(
            Command::new("mount")
                .args(["-t", "tmpfs", "-o", "size=2m", "volume"])
                .arg(&data),
        )?;
        assert_import_fails(&server, "data", &["but only 2 MiB are free"])?;
        run_command(Command::new("umount").arg(&data)).map(drop)
    })
}
