//! Runs all cases that only need a healthy cluster.

use anyhow::{Result, bail, ensure};
use trimaran_tests::client::{Rest, end_offset, hang_up_after, write_one};
use trimaran_tests::cluster::{Cluster, ClusterSpec, scenario};
use trimaran_types::PartitionIndex;

use super::case::Case;
use super::{broken_http, json_bodies, node_only_paths, paths_and_names, sizes, topic_admin};

/// The topic that all cases use.
pub(crate) const TOPIC: &str = "table";

const PARTITIONS: u32 = 2;

#[test]
fn invalid_requests_are_rejected_and_write_nothing() {
    scenario(&ClusterSpec::new(1, 2), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    admin.create_topic(TOPIC, PARTITIONS, 2, &[]).await?;
    write_one(&rest, TOPIC, 0).await?;
    let cluster_id = admin.cluster_id().await?;
    let before = end_offsets(&rest).await?;
    let cases = [
        json_bodies::cases(),
        sizes::cases(),
        paths_and_names::cases(&cluster_id),
        topic_admin::cases(&cluster_id),
        node_only_paths::cases(),
        broken_http::cases(),
    ];
    let mut failures = Vec::new();
    for case in cases.iter().flatten() {
        for broker in rest.brokers() {
            if let Err(error) = run_one(case, broker, &rest, &before).await {
                failures.push(format!("{} at {broker}: {error:#}", case.name));
            }
        }
    }
    for (request, broker) in pairs(&broken_http::truncated_requests(), rest.brokers()) {
        let pieces: Vec<&[u8]> = request.pieces.iter().map(Vec::as_slice).collect();
        hang_up_after(broker, &pieces).await?;
    }
    // Check that the brokers are still serving and that no rejected request appended a record.
    let offset = write_one(&rest, TOPIC, 0).await?.0;
    ensure!(
        offset == before[0],
        "the next record got offset {offset}, expected {}",
        before[0]
    );
    cluster.check_health()?;
    if failures.is_empty() {
        return Ok(());
    }
    bail!(
        "{} cases failed:\n  {}",
        failures.len(),
        failures.join("\n  ")
    )
}

async fn run_one(case: &Case, broker: &str, rest: &Rest, before: &[i64]) -> Result<()> {
    case.run(broker).await?;
    let after = end_offsets(rest).await?;
    ensure!(
        after == before,
        "the end offsets changed from {before:?} to {after:?}"
    );
    Ok(())
}

async fn end_offsets(rest: &Rest) -> Result<Vec<i64>> {
    let mut end_offsets = Vec::new();
    for partition in (0..PARTITIONS).map(PartitionIndex) {
        let offsets = end_offset(rest, rest.any_broker(), TOPIC, partition).await?;
        end_offsets.push(offsets.end_offset.0);
    }
    Ok(end_offsets)
}

/// Returns the Cartesian product of two slices.
fn pairs<'a, A, B>(left: &'a [A], right: &'a [B]) -> impl Iterator<Item = (&'a A, &'a B)> {
    left.iter()
        .flat_map(|left_item| right.iter().map(move |right_item| (left_item, right_item)))
}
