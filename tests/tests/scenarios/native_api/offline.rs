//! A partition without a leader does not affect the readers of the others.

use anyhow::ensure;
use serde_json::json;
use trimaran_api::paths;
use trimaran_tests::cluster::{ClusterSpec, NodeName, scenario};
use trimaran_tests::until;

use super::TIMEOUT;
use super::client::{Api, expect, leader, values, wait_for_status};

#[test]
fn offline_partition_stops_neither_a_new_reader_nor_its_neighbours() {
    let spec = ClusterSpec::new(1, 2).broker_setting("offsets.topic.num.partitions", 1);
    scenario(&spec, async |cluster| {
        let (_, admin) = cluster.clients()?;
        admin.create_topic("t", 2, 1, &[]).await?;
        let lost = leader(cluster, "t").await?;
        let api = Api::new(cluster, 3 - lost)?;
        api.wait_for_values("t", json!([])).await?;
        api.write("t?partition=0", json!(["old"])).await?;
        wait_for_status(
            api.post_json(
                "/v1/groups/g/seek",
                &json!({ "topic": "t", "to": "earliest" }),
            ),
            200,
        )
        .await?;
        admin
            .wait_for_full_isr("__consumer_offsets", TIMEOUT)
            .await?;
        cluster
            .trimaran(&[
                "topic",
                "alter",
                "__consumer_offsets",
                "--config",
                "min.insync.replicas=1",
            ])
            .await?;
        cluster.kill(NodeName::Broker(lost))?;
        until("an offline partition", TIMEOUT, async || {
            Ok(admin
                .partition("t", 0)
                .await?
                .leader
                .is_none()
                .then_some(()))
        })
        .await?;

        let start = wait_for_status(api.get("t?from=latest"), 200).await?;
        let received = wait_for_status(
            api.post_json(
                "/v1/groups/g/receive",
                &json!({ "topic": "t", "wait_ms": 2_000 }),
            ),
            200,
        )
        .await?;
        ensure!(
            received["unavailable_partitions"] == json!([0]),
            "{received}"
        );
        let group = wait_for_status(api.request(reqwest::Method::GET, "/v1/groups/g"), 200).await?;
        ensure!(group["is_incomplete"] == true, "{group}");
        let records =
            [0, 1].map(|partition| json!({ "topic": "t", "partition": partition, "value": 1 }));
        let response = api
            .post_json(paths::TRANSACTIONS, &json!({ "records": records }))
            .send()
            .await?;
        let error = response.text().await?;
        ensure!(
            error.contains("t-0 has no leader") && error.contains("nothing-written"),
            "{error}"
        );
        expect(
            api.post("t?partition=1&expected_offset=0").json("during"),
            200,
        )
        .await?;

        cluster.restart(NodeName::Broker(lost)).await?;
        api.write("t?partition=0", json!(["after"])).await?;
        ensure!(values(&api.read_after("t", &start).await?) == json!(["after", "during"]));
        Ok(())
    });
}
