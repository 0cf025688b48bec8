//! Produces to a large topic immediately after creating it. The records must wait for the replicas
//! to be created and then be acknowledged.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use trimaran_tests::cluster::{Cluster, ClusterSpec, scenario};

const TOPIC: &str = "many";
const PARTITIONS: u32 = 600;

#[test]
fn records_for_partitions_that_were_just_created_are_acknowledged() {
    scenario(&ClusterSpec::three_and_three(), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    let cluster_id = admin.cluster_id().await?;
    let created = admin.try_create(&cluster_id, TOPIC, PARTITIONS, 3, &[]);
    let created = created.await?;
    ensure!(created.status == 201, "{created}");
    let records: Vec<Value> = (0..PARTITIONS)
        .map(|partition| json!({ "value": "bmV3", "partition": partition }))
        .collect();
    let body = json!({ "records": records });
    let response = rest.post(&format!("/topics/{TOPIC}"), &body).await?;
    ensure!(response.is_success(), "{response}");
    let offsets = response.body["offsets"].as_array();
    let offsets = offsets.map_or(&[][..], Vec::as_slice);
    let failed = offsets.iter().filter(|entry| entry["offset"] != 0);
    let failed: Vec<&Value> = failed.collect();
    ensure!(failed.is_empty(), "not acknowledged: {failed:?}");
    ensure!(offsets.len() == PARTITIONS as usize, "{}", offsets.len());
    Ok(())
}
