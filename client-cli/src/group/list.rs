//! `trimaran group list`: lists the consumer groups.

use trimaran_api::rest::{GroupData, ResourceList};

use crate::connection::Connection;
use crate::failure::Result;
use crate::output::table;

/// Fetches all consumer groups.
pub(crate) async fn fetch_groups(connection: &Connection) -> Result<Vec<GroupData>> {
    let cluster_id = connection.cluster_id().await?;
    let path = format!("v3/clusters/{cluster_id}/consumer-groups");
    let list: ResourceList<GroupData> = connection.get(&path, &[]).await?;
    Ok(list.data)
}

/// Formats the groups as a table.
pub(super) fn format_groups(groups: &[GroupData]) -> String {
    if groups.is_empty() {
        return "no consumer groups yet; try: trimaran consume TOPIC --group NAME".to_owned();
    }
    let rows = groups.iter().map(|group| {
        vec![
            group.consumer_group_id.clone(),
            format_enum(&group.state),
            group.members_count.to_string(),
            match group.is_simple {
                true => "offsets only".to_owned(),
                false => format_enum(&group.group_type),
            },
        ]
    });
    table(&["GROUP", "STATE", "MEMBERS", "TYPE"], rows.collect())
}

/// Formats an API enum value for display, in lower case and with spaces instead of underscores.
pub(super) fn format_enum<T: serde::Serialize>(value: &T) -> String {
    let text = serde_json::to_value(value).unwrap_or_default();
    let text = text.as_str().unwrap_or("-").replace('_', " ");
    text.to_ascii_lowercase()
}
