//! Checks that every metric has help text and that every metric on the monitoring pages exists.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, ensure};
use serde_json::json;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};

const GUIDE: &str = concat!(
    include_str!("../../../docs/operate/monitoring.md"),
    include_str!("../../../docs/reference/metrics.md"),
);

#[test]
fn metrics_have_help_text_and_documented_metrics_exist() {
    scenario(&ClusterSpec::new(1, 1), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    commit_an_offset(cluster).await?;
    let (mut exported, mut missing_help) = (BTreeSet::new(), Vec::new());
    for name in [NodeName::Broker(1), NodeName::Controller(1)] {
        let address = cluster.node(name)?.address().to_owned();
        // Send one request first, so that the request metrics have samples.
        let healthy = cluster.http().get(format!("http://{address}/healthz"));
        healthy.send().await?.error_for_status()?;
        let page = cluster.http().get(format!("http://{address}/metrics"));
        let page = page.send().await?.error_for_status()?.text().await?;
        let helps = page.lines().filter_map(|line| line.strip_prefix("# HELP "));
        let helps: BTreeMap<&str, &str> = helps.filter_map(|help| help.split_once(' ')).collect();
        let samples = page.lines().filter(|line| !line.starts_with('#'));
        for name in samples.filter_map(|line| line.split(['{', ' ']).next()) {
            // The three series of a histogram share one help text.
            let parts = ["_bucket", "_sum", "_count"];
            let family = parts.iter().find_map(|part| name.strip_suffix(part));
            let help = helps.get(name).or_else(|| helps.get(family?));
            if help.is_none_or(|help| help.split(' ').count() < 2) {
                missing_help.push(name.to_owned());
            }
            exported.insert(name.to_owned());
        }
    }
    ensure!(exported.len() > 50, "only {exported:?} were found");
    ensure!(missing_help.is_empty(), "no help text for {missing_help:?}");
    let missing: Vec<&str> = documented()
        .filter(|name| !exported.contains(*name))
        .collect();
    ensure!(
        missing.is_empty(),
        "documented metrics are not exported: {missing:?}"
    );
    Ok(())
}

/// Commits an offset, because group metrics exist only once there is a group.
async fn commit_an_offset(cluster: &Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    admin.create_topic("read", 1, 1, &[]).await?;
    let url = format!(
        "http://{}/v3/clusters/{}/consumer-groups/readers/offsets",
        rest.any_broker(),
        admin.cluster_id().await?
    );
    let offset = json!({ "topic_name": "read", "partition_id": 0, "next_offset": 0 });
    let set = cluster.http().put(url).json(&json!({ "data": [offset] }));
    set.send().await?.error_for_status()?;
    Ok(())
}

/// Returns every metric name mentioned on the monitoring pages.
fn documented() -> impl Iterator<Item = &'static str> {
    let prefixes = [
        "trimaran_broker_",
        "trimaran_controller_",
        "kafka_consumergroup_",
    ];
    let is_part = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    let words = GUIDE.split(move |letter| !is_part(letter));
    // A word that ends in an underscore is the common prefix of several metrics.
    let names = words.filter(|word| !word.ends_with('_'));
    names.filter(move |name| prefixes.iter().any(|start| name.starts_with(start)))
}
