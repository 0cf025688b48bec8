//! `trimaran group describe`.

use serde::Serialize;
use trimaran_api::rest::{GroupData, GroupMemberData, LagData, ResourceList};

use super::lag::{HEADER, NOTHING, cells};
use super::list::word;
use super::path;
use crate::connection::Connection;
use crate::failure::Result;
use crate::output::table;

/// A group with its members, and how far it is behind.
#[derive(Debug, Serialize)]
pub(super) struct GroupDescription {
    group: GroupData,
    members: Vec<GroupMemberData>,
    lags: Vec<LagData>,
}

/// Fetches a group with its members and lag.
pub(super) async fn describe(connection: &Connection, group: &str) -> Result<GroupDescription> {
    let path = path(connection, group).await?;
    let below = |part: &str| format!("{path}/{part}");
    let members: ResourceList<GroupMemberData> = connection.get(&below("consumers"), &[]).await?;
    let lags: ResourceList<LagData> = connection.get(&below("lags"), &[]).await?;
    Ok(GroupDescription {
        group: connection.get(&path, &[]).await?,
        members: members.data,
        lags: lags.data,
    })
}

/// The group as text.
pub(super) fn text(described: &GroupDescription) -> String {
    let GroupDescription {
        group,
        members,
        lags,
    } = described;
    let total: i64 = lags.iter().filter_map(|lag| lag.lag).sum();
    let head = format!(
        "Group: {}  State: {}  Members: {}  Lag: {total} records",
        group.consumer_group_id,
        word(&group.state),
        members.len(),
    );
    if lags.is_empty() {
        return format!("{head}\n\n{NOTHING}");
    }
    let header: Vec<_> = HEADER.into_iter().chain(["CONSUMER"]).collect();
    format!(
        "{head}\n\n{}",
        table(&header, lags.iter().map(row).collect())
    )
}

fn row(lag: &LagData) -> Vec<String> {
    let mut row = cells(lag);
    row.push(match lag.consumer_id.as_str() {
        "" => "-".to_owned(),
        consumer => consumer.to_owned(),
    });
    row
}
