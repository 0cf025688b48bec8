//! [`snapshot`]: the state of a cluster, to show that rejected requests change nothing.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use kafka_protocol::messages::ListOffsetsRequest;
use serde_json::Value;
use trimaran_tests::client::Login;
use trimaran_tests::cluster::{ADMIN, ADMIN_PASSWORD, Cluster};

use crate::access::message::{error_codes, message};
use crate::access::routes::get;

/// Returns one line for each part of the metadata, each group, and each end of each log. The logs
/// include those in which the coordinators store groups, HTTP consumers and transactions.
pub(super) async fn snapshot(cluster: &Cluster) -> Result<BTreeSet<String>> {
    let mut lines = BTreeSet::new();
    add_lines(&mut lines, "", &get(cluster, "/v1/metadata/get").await?);
    let mut admin = cluster
        .kafka_as(1, &Login::password(ADMIN, ADMIN_PASSWORD))
        .await?;
    let groups = admin.call(5, &message!(ListGroupsRequest {})).await?.groups;
    lines.extend(groups.iter().map(|group| format!("{group:?}")));
    let topics = admin
        .call(9, &message!(MetadataRequest { topics: None }))
        .await?
        .topics;
    // These timestamps select the start and the end of a log.
    for timestamp in [-2, -1] {
        let mut request = ListOffsetsRequest::default().with_replica_id((-1).into());
        for name in topics.iter().filter_map(|topic| topic.name.clone()) {
            let one = message!(ListOffsetsRequest { topics: [{ name: name, partitions: [{ timestamp: timestamp }] }] });
            request.topics.extend(one.topics);
        }
        for topic in admin.call(7, &request).await?.topics {
            let line = format!("offset at {timestamp}: {topic:?}");
            ensure!(error_codes(&line).is_empty(), "{line}");
            lines.insert(line);
        }
    }
    Ok(lines)
}

fn add_lines(lines: &mut BTreeSet<String>, path: &str, value: &Value) {
    match value {
        Value::Object(fields) => {
            for (name, field) in fields {
                add_lines(lines, &format!("{path}/{name}"), field);
            }
        }
        Value::Array(items) => lines.extend(items.iter().map(|item| format!("{path}: {item}"))),
        _ => lines.extend([format!("{path}: {value}")]),
    }
}
