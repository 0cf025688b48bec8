//! Of the writers that expect the same end of the same log, exactly one succeeds.

use anyhow::{Context as _, Result, ensure};
use futures_util::future::try_join_all;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};

use super::client::{
    Api, check_members, check_status, create_topic, expect, expect_replay, leader,
    send_with_retries, values, wait_for_status,
};

const WRITERS: usize = 6;
const ROUNDS: usize = 20;

#[test]
fn exactly_one_conditional_writer_wins_across_a_leader_change() {
    scenario(&ClusterSpec::new(1, 3), async |cluster| {
        create_topic(cluster, "t", 1, &[]).await?;
        let leader = leader(cluster, "t").await?;
        let followers = [leader % 3 + 1, (leader + 1) % 3 + 1];
        let apis = [
            Api::new(cluster, followers[0])?,
            Api::new(cluster, followers[1])?,
        ];
        let start = apis[0].read("t").await?;
        let writers = try_join_all((0..WRITERS).map(|writer| compete(&apis[writer % 2], writer)));
        let failure = async {
            let early = expect(apis[0].resume("t?wait_ms=30000", &start), 200).await?;
            cluster.kill(NodeName::Broker(leader))?;
            Ok(early)
        };
        let (wins, early) = tokio::try_join!(writers, failure)?;

        let mut wins = wins.concat();
        wins.sort_unstable();
        ensure!(
            wins.iter().map(|(offset, _)| *offset).eq(0..ROUNDS),
            "{wins:?}"
        );
        ensure!(values(&apis[1].read("t").await?) == json!(wins));
        for &(offset, writer) in &wins {
            expect_replay(append(&apis[1], offset, writer), &receipt(offset)).await?;
        }
        // A clean election leaves a cursor valid.
        let received = early["records"].as_array().context("no records")?.len();
        ensure!(values(&apis[1].read_after("t", &early).await?) == json!(wins[received..]));
        check_batch(&apis[0]).await
    });
}

fn append(api: &Api, offset: usize, writer: usize) -> RequestBuilder {
    api.post(&format!("t?expected_offset={offset}"))
        .header("idempotency-key", format!("{offset}-{writer}"))
        .json(&[offset, writer])
}

fn receipt(offset: usize) -> Value {
    json!({ "partition": 0, "offset": offset, "next_offset": offset + 1 })
}

/// Tries to write each offset in turn, and returns the offset and the writer of each success.
async fn compete(api: &Api, writer: usize) -> Result<Vec<(usize, usize)>> {
    let mut wins = Vec::new();
    for offset in 0..ROUNDS {
        let response = send_with_retries(append(api, offset, writer)).await?;
        if response.status() == 200 {
            ensure!(response.json::<Value>().await? == receipt(offset));
            wins.push((offset, writer));
        } else {
            let error = check_status(response, 412).await?;
            ensure!(
                error["details"]["end_offset"].as_u64() > Some(offset.try_into()?),
                "at {offset}: {error}"
            );
        }
    }
    Ok(wins)
}

async fn check_batch(api: &Api) -> Result<()> {
    let batch = |offset| {
        api.post(&format!("t?batch=lines&expected_offset={offset}"))
            .body("1\n2")
    };
    for wrong in [ROUNDS - 1, ROUNDS + 1] {
        let error = expect(batch(wrong), 412).await?;
        check_members(
            &error["details"],
            &json!({ "end_offset": ROUNDS, "outcome": "nothing-written" }),
        )?;
    }
    ensure!(expect(batch(ROUNDS), 200).await?["next_offset"] == ROUNDS + 2);
    ensure!(api.read("t").await?["next_offset"] == ROUNDS + 2);
    Ok(())
}

#[test]
fn expected_cursor_never_holds_on_another_log() {
    scenario(&ClusterSpec::new(1, 2), async |cluster| {
        let api = Api::new(cluster, 1)?;
        create_topic(cluster, "t", 1, &[]).await?;
        let empty = api.read("t?key=a").await?;
        let keyed = || append_after(&api, &empty).header("idempotency-key", "1");
        let first = expect(keyed(), 200).await?;
        expect_replay(keyed(), &first).await?;
        expect_mismatch(&api, &empty, "changed").await?;
        let event = |previous| {
            append_after(&api, previous)
                .header("ce-specversion", "1.0")
                .header("ce-source", "s")
                .header("ce-id", "1")
        };
        let second = expect(event(&first), 200).await?;
        // Another writer has stored this event, after a record that the cursor has not passed.
        expect(event(&empty), 412).await?;
        let twice = json!([{ "source": "s", "id": "2" }, { "source": "s", "id": "2" }]).to_string();
        expect(
            api.post("t?expected_offset=2")
                .header("content-type", "application/cloudevents-batch+json")
                .body(twice),
            400,
        )
        .await?;

        expect(
            api.request(Method::PATCH, "/v1/topics/t")
                .json(&json!({ "partitions": 5 })),
            200,
        )
        .await?;
        for previous in [&empty, &second] {
            expect_mismatch(&api, previous, "partitions_added").await?;
        }
        ensure!(expect(keyed(), 200).await?["offset"] == first["offset"]);
        wait_for_status(append_after(&api, &api.read("t?key=a").await?), 200).await?;

        expect(api.request(Method::DELETE, "/v1/topics/t"), 204).await?;
        create_topic(
            cluster,
            "t",
            1,
            &[
                ("min.insync.replicas", "1"),
                ("unclean.leader.election.enable", "true"),
            ],
        )
        .await?;
        expect_mismatch(&api, &empty, "recreated").await?;
        check_unclean_election(cluster).await
    });
}

/// Returns a write with the key `a` that expects the cursor of `previous`.
#[test]
fn added_partitions_apply_at_a_broker_whose_metadata_is_behind() {
    scenario(&ClusterSpec::new(1, 2), async |cluster| {
        create_topic(cluster, "t", 1, &[]).await?;
        let (current, behind) = (Api::new(cluster, 1)?, Api::new(cluster, 2)?);
        let before = current.read("t").await?;
        cluster.node_mut(NodeName::Broker(2))?.pause()?;
        let growth = current.request(Method::PATCH, "/v1/topics/t");
        expect(growth.json(&json!({ "partitions": 2 })), 200).await?;
        let transaction = json!({ "records": [{ "topic": "t", "partition": 1, "value": 2 }] });
        let succeed = async |request| check_status(send_with_retries(request).await?, 200).await;
        // The requests compete with the metadata that has been waiting for the broker.
        tokio::try_join!(
            expect_mismatch(&behind, &before, "partitions_added"),
            succeed(behind.post("t?partition=1").json(&1)),
            succeed(behind.get("t?partition=1")),
            succeed(behind.post_json("/v1/transactions", &transaction)),
            async { cluster.node_mut(NodeName::Broker(2))?.resume() },
        )?;
        Ok(())
    });
}

fn append_after(api: &Api, previous: &Value) -> RequestBuilder {
    api.post("t?key=a")
        .query(&[("expected_cursor", previous["cursor"].as_str())])
        .json(&1)
}

async fn expect_mismatch(api: &Api, previous: &Value, cause: &str) -> Result<()> {
    let error = check_status(send_with_retries(append_after(api, previous)).await?, 412).await?;
    check_members(
        &error["details"],
        &json!({ "cause": cause, "outcome": "nothing-written" }),
    )
}

/// Replaces the record that a writer has read, so that the log has the same length.
async fn check_unclean_election(cluster: &mut Cluster) -> Result<()> {
    let old_leader = leader(cluster, "t").await?;
    let new_leader = 3 - old_leader;
    cluster.kill(NodeName::Broker(new_leader))?;
    let api = Api::new(cluster, old_leader)?;
    api.write("t?key=a", json!(["lost"])).await?;
    let diverged = api.read("t?key=a").await?;
    cluster.kill(NodeName::Broker(old_leader))?;
    cluster.restart(NodeName::Broker(new_leader)).await?;
    let api = Api::new(cluster, new_leader)?;
    api.write("t?key=a", json!(["other"])).await?;
    expect_mismatch(&api, &diverged, "truncated").await?;
    expect(append_after(&api, &api.read("t?key=a").await?), 200).await?;
    api.wait_for_values("t", json!(["other", 1])).await
}
