//! Pauses a leader and queries it as soon as it resumes. It must never report an end offset below
//! what was acknowledged meanwhile.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use trimaran_tests::client::{ProduceRequest, RecordOutcome, Rest};
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::history::ValueId;
use trimaran_tests::until;
use trimaran_types::PartitionIndex;

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "stale";
const ROUNDS: u64 = 3;
const QUERIES: usize = 50;

#[test]
fn resumed_leader_never_reports_a_stale_end_offset() {
    scenario(&ClusterSpec::three_and_three().short_sessions(), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    admin.create_topic(TOPIC, 1, 3, &[]).await?;
    let mut end = append(&rest, 0).await? + 1;
    for round in 0..ROUNDS {
        let partition = admin.partition(TOPIC, 0).await?;
        let leader = partition.leader.context("no leader")?.0;
        let name = NodeName::Broker(leader);
        let paused = cluster.node(name)?.address().to_owned();
        let own = Rest::new(cluster.http().clone(), vec![paused.clone()], 1)?;
        ensure!(
            query_end_offset(&own).await? == Some(end),
            "broker {leader} reports a different end offset"
        );
        cluster.node_mut(name)?.pause()?;
        let mut others = cluster.broker_addresses();
        others.retain(|address| *address != paused);
        let others = Rest::new(cluster.http().clone(), others, 1)?;
        for number in 0..5 {
            end = append(&others, round * 10 + number + 1).await? + 1;
        }
        cluster.node_mut(name)?.resume()?;
        for _ in 0..QUERIES {
            let reported = query_end_offset(&own).await?;
            ensure!(
                reported.is_none_or(|reported| reported == end),
                "broker {leader} reports end offset {reported:?}, but {end} records were \
                 acknowledged"
            );
        }
        admin.wait_for_full_isr(TOPIC, TIMEOUT).await?;
    }
    Ok(())
}

/// Returns the end offset, or `None` if the request is rejected.
async fn query_end_offset(rest: &Rest) -> Result<Option<i64>> {
    let path = format!("/topics/{TOPIC}/partitions/0/offsets");
    let response = rest.get(&path).await?;
    Ok(response
        .body
        .get("end_offset")
        .and_then(serde_json::Value::as_i64))
}

/// Retries appending one value until it is acknowledged, and returns its offset.
async fn append(rest: &Rest, sequence: u64) -> Result<i64> {
    until("an acknowledgement", TIMEOUT, async || {
        let request = ProduceRequest {
            topic: TOPIC,
            partition: PartitionIndex(0),
            values: &[ValueId {
                producer: 0,
                sequence,
            }],
            padding_bytes: 0,
            timeout: Duration::from_secs(10),
            keyed: false,
        };
        let outcomes = request.send(rest).await;
        Ok(outcomes.iter().find_map(|fate| match fate {
            RecordOutcome::Acked(offset) => Some(offset.0),
            RecordOutcome::Rejected { .. } | RecordOutcome::Unknown(_) => None,
        }))
    })
    .await
}
