//! `trimaran group describe`: shows a group's state, members and lag.

use serde::Serialize;
use trimaran_api::paths;
use trimaran_api::rest::groups::GroupStatus;
use trimaran_api::rest::{GroupData, GroupMemberData, LagData, ResourceList};
use trimaran_diagnosis::{LagFilter, is_lag_incomplete};

use super::group_path;
use super::lag::{HEADER, NO_OFFSETS_MESSAGE, format_total, lag_cells, measure};
use super::list::format_enum;
use crate::connection::Connection;
use crate::failure::Result;
use crate::output::table;

/// A group with its members and its lag per partition.
#[derive(Debug, Serialize)]
pub(super) struct GroupDescription {
    group: GroupData,
    members: Vec<GroupMemberData>,
    lags: Vec<LagData>,
    /// Whether a total of `lags` would omit a partition whose lag is unknown.
    is_incomplete: bool,
    /// How often an HTTP worker did not finish its records in time.
    expired_leases: u64,
    /// The offsets that were deleted before an HTTP worker read them.
    skipped_offsets: u64,
}

/// Fetches a group with its members and lag.
pub(super) async fn describe(connection: &Connection, group: &str) -> Result<GroupDescription> {
    let path = group_path(connection, group).await?;
    let subresource = |part: &str| format!("{path}/{part}");
    let members: ResourceList<GroupMemberData> =
        connection.get(&subresource("consumers"), &[]).await?;
    let lags = measure(connection, group, LagFilter::default()).await?.lags;
    // A broker of an earlier release lacks this route, and counts nothing.
    let status: Option<GroupStatus> = connection
        .get(&paths::fill(paths::GROUP, &[&group]), &[])
        .await
        .ok();
    Ok(GroupDescription {
        expired_leases: status.as_ref().map_or(0, |status| status.expired_leases),
        skipped_offsets: status.map_or(0, |status| status.skipped_offsets),
        group: connection.get(&path, &[]).await?,
        members: members.data,
        is_incomplete: is_lag_incomplete(&lags),
        lags,
    })
}

/// Formats the group description as text.
pub(super) fn format_description(description: &GroupDescription) -> String {
    let GroupDescription {
        group,
        members,
        lags,
        expired_leases,
        skipped_offsets,
        ..
    } = description;
    let total = format_total(lags, |count| {
        format!(
            "{count} {}",
            if count == "1" { "record" } else { "records" }
        )
    });
    let mut head = format!(
        "Group: {}  State: {}  Members: {}  Lag: {total}",
        group.consumer_group_id,
        format_enum(&group.state),
        members.len(),
    );
    for (label, count) in [
        ("Expired leases", expired_leases),
        ("Skipped offsets", skipped_offsets),
    ] {
        if *count > 0 {
            head += &format!("  {label}: {count}");
        }
    }
    if lags.is_empty() {
        return format!("{head}\n\n{NO_OFFSETS_MESSAGE}");
    }
    let header: Vec<_> = HEADER.into_iter().chain(["CONSUMER"]).collect();
    let mut text = format!(
        "{head}\n\n{}",
        table(&header, lags.iter().map(row).collect())
    );
    for lag in lags.iter().filter(|lag| is_beyond_end(lag)) {
        text += &format!(
            "\nwarning: the committed offset of {}-{} is beyond its end, so the group may skip new records; \
             move it back with 'trimaran group seek'",
            lag.topic_name, lag.partition_id
        );
    }
    text
}

fn is_beyond_end(lag: &LagData) -> bool {
    let offsets = lag.current_offset.zip(lag.log_end_offset);
    offsets.is_some_and(|(committed, end)| committed > end)
}

fn row(lag: &LagData) -> Vec<String> {
    let mut row = lag_cells(lag);
    row.push(match lag.consumer_id.as_str() {
        "" => "-".to_owned(),
        consumer => consumer.to_owned(),
    });
    row
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_committed_offset_after_the_end_is_beyond_it() {
        for (committed, expected) in [(None, false), (Some(7), false), (Some(8), true)] {
            let lag = json!({
                "kind": "KafkaConsumerLag", "metadata": { "self": "x" },
                "cluster_id": "AAAAAAAAAAAAAAAAAAAAAg", "consumer_group_id": "g", "topic_name": "t",
                "partition_id": 0, "current_offset": committed, "log_end_offset": 7,
                "lag": 0, "lag_seconds": null, "consumer_id": "", "instance_id": null, "client_id": "",
            });
            let lag = serde_json::from_value(lag).unwrap();
            assert_eq!(is_beyond_end(&lag), expected, "{committed:?}");
        }
    }
}
