//! `kafka-console-producer`, `kafka-get-offsets`, and the client's search for leaders and coordinators.

use anyhow::Context as _;
use trimaran_kafka_client::{Client, ClientConfig, Properties, Target, check};
use trimaran_kafka_wire::groups::describe_groups::DescribeGroupsRequest;
use trimaran_records::partition_for_key;
use trimaran_tests::cluster::{ClusterSpec, NodeName, Server, scenario};

use super::{Call, assert_fails, output};

#[test]
fn lines_reach_their_leaders_after_a_broker_has_failed() {
    scenario(&ClusterSpec::new(1, 3), async |cluster| {
        let address = cluster
            .node(NodeName::Broker(1))?
            .kafka_address()
            .to_owned();
        let topic = format!("--bootstrap-server {address} --topic lines");
        output(&format!(
            "kafka-topics {topic} --create --partitions 6 --replication-factor 3"
        ))
        .await?;
        let produce = format!("kafka-console-producer {topic} --sync");
        let keyed = format!("{produce} --property parse.key=true --property key.separator=:");
        let lines: Vec<_> = (0..2_000)
            .map(|it| format!("k{it}:{it:0100}\r\n"))
            .collect();
        Call::new(&keyed)?.run(&lines[..1_000].concat(), 0).await?;
        cluster.kill(NodeName::Broker(2))?;
        Call::new(&keyed)?.run(&lines[1_000..].concat(), 0).await?;
        let (_, error) = Call::new(&keyed)?.run("no key\n", 1).await?;
        assert!(
            error.contains("No key separator found on line number 1"),
            "{error}"
        );
        let text = cluster
            .trimaran(&["consume", "lines", "--from", "earliest", "--json"])
            .await?;
        assert_eq!(text.lines().count(), lines.len());
        for line in text.lines() {
            let record: serde_json::Value = serde_json::from_str(line)?;
            let key = record["key"].as_str().context("no key")?;
            let partition = partition_for_key(key.as_bytes(), 6).context("no partition")?;
            assert_eq!(record["partition"], partition.0);
            assert_eq!(record["value"], format!("{:0>100}", &key[1..]));
        }
        let invalid = format!("kafka-console-producer --bootstrap-server {address} --topic a/b");
        let (_, error) = Call::new(&invalid)?.run("lost\n", 0).await?;
        assert!(error.contains("INVALID_TOPIC"), "{error}");
        Call::new(&format!("{invalid} --sync"))?
            .run("lost\n", 1)
            .await?;
        Ok(())
    });
}

#[tokio::test]
async fn compressed_records_keep_their_headers_and_advance_the_offsets() -> anyhow::Result<()> {
    let mut server = Server::combined()?;
    server.start().await?;
    let topic = format!("--bootstrap-server {} --topic lines", server.address);
    output(&format!(
        "kafka-topics {topic} --create --config max.message.bytes=1000"
    ))
    .await?;
    let produce = format!("kafka-console-producer {topic} --sync --property parse.headers=true");
    // The topic accepts this line only if it is compressed.
    let line = format!("trace:1,span:2\t{}\n", "x".repeat(2_000));
    Call::new(&produce)?.run(&line, 1).await?;
    for codec in ["gzip", "snappy", "lz4", "zstd"] {
        Call::new(&format!("{produce} --compression-codec {codec}"))?
            .run(&line, 0)
            .await?;
    }
    let consume = format!("kafka-console-consumer {topic} --from-beginning --max-messages 4");
    assert_eq!(
        output(&format!("{consume} --property print.headers=true")).await?,
        line.repeat(4)
    );
    let offsets = format!("kafka-get-offsets {topic}");
    assert_eq!(output(&offsets).await?, "lines:0:4\n");
    assert_eq!(
        output(&format!("{offsets} --time -2")).await?,
        "lines:0:0\n"
    );
    assert_fails(&format!("{offsets} --partitions 1"), "no partition matches").await
}

#[test]
fn requests_for_groups_reach_their_coordinators() {
    scenario(&ClusterSpec::new(1, 3), async |cluster| {
        let mut properties = Properties::default();
        properties.set(
            "bootstrap.servers",
            cluster.node(NodeName::Broker(1))?.kafka_address(),
        );
        let mut client = Client::new(ClientConfig::new(&properties, None)?);
        for group in ('a'..='j').map(String::from) {
            let mut request = DescribeGroupsRequest::default();
            request.groups.push(group.clone());
            let target = Target::Coordinator(group);
            let described = client.call(&target, &request, |it| {
                check(it.groups[0].error_code, &None)
            });
            let error = described.await.err().and_then(|it| it.kafka_error());
            assert_eq!(error, Some(trimaran_types::KafkaError::GroupIdNotFound));
        }
        Ok(())
    });
}
