//! A Kafka client commits a negative offset, and every other reader treats it as a missing position.

use std::time::Duration;

use anyhow::{Result, ensure};
use kafka_protocol::messages::OffsetCommitRequest;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::protocol::StrBytes;
use serde_json::Value;
use trimaran_tests::client::{KafkaConnection, write_one};
use trimaran_tests::cluster::{Cluster, ClusterSpec, scenario};
use trimaran_tests::until;

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "orders";
const GROUP: &str = "billing";

#[test]
fn a_negative_offset_is_no_position_for_lag_metrics_and_http_consumers() {
    let spec = ClusterSpec::new(1, 1).broker_setting("offsets.topic.num.partitions", 1);
    scenario(&spec, async |cluster| {
        let (rest, admin) = cluster.clients()?;
        admin.create_topic(TOPIC, 2, 1, &[]).await?;
        for partition in [0, 0, 0, 1, 1, 1] {
            write_one(&rest, TOPIC, partition).await?;
        }
        commit(cluster, [2, 1]).await?;
        commit(cluster, [-2, 1]).await?;

        let cluster_id = admin.cluster_id().await?;
        let path = format!("/v3/clusters/{cluster_id}/consumer-groups/{GROUP}/lag-summary");
        let summary: Value = rest.get(&path).await?.success()?;
        ensure!(summary["total_lag"] == 2, "{summary}");

        let lag_sum = until("the lag metric", TIMEOUT, async || {
            let url = format!("http://{}/metrics", rest.any_broker());
            let page = cluster.http().get(url).send().await?.text().await?;
            let is_lag_sum = |line: &&str| line.starts_with("kafka_consumergroup_lag_sum{");
            Ok(page.lines().find(is_lag_sum).map(str::to_owned))
        });
        let lag_sum = lag_sum.await?;
        ensure!(lag_sum.ends_with(" 2"), "{lag_sum}");

        let table = cluster.trimaran(&["group", "lag", GROUP]).await?;
        ensure!(!table.contains("-2"), "{table}");

        // The command is an HTTP consumer. It reads all of partition 0, and partition 1 from offset 1.
        let records = cluster
            .trimaran(&["consume", TOPIC, "--group", GROUP])
            .await?;
        ensure!(records.lines().count() == 5, "{records}");
        Ok(())
    });
}

/// Commits an offset for each partition, without joining the group.
async fn commit(cluster: &Cluster, offsets: [i64; 2]) -> Result<()> {
    let partitions = (0..).zip(offsets).map(|(partition, offset)| {
        OffsetCommitRequestPartition::default()
            .with_partition_index(partition)
            .with_committed_offset(offset)
    });
    let topic = OffsetCommitRequestTopic::default()
        .with_name(StrBytes::from_static_str(TOPIC).into())
        .with_partitions(partitions.collect());
    let request = OffsetCommitRequest::default()
        .with_group_id(StrBytes::from_static_str(GROUP).into())
        .with_topics(vec![topic]);
    let servers = cluster.bootstrap_servers();
    until("the commit", TIMEOUT, async || {
        let (_, mut coordinator) = KafkaConnection::to_coordinator(&servers, GROUP).await?;
        let response = coordinator.call(7, &request).await?;
        let mut results = response.topics.iter().flat_map(|topic| &topic.partitions);
        ensure!(results.all(|it| it.error_code == 0), "{response:?}");
        Ok(Some(()))
    })
    .await
}
