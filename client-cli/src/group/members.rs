//! `trimaran group members` and `remove-member`: lists a group's members, and removes one.

use reqwest::Method;
use trimaran_api::rest::{GroupMemberData, ResourceList};
use trimaran_types::{PartitionIndex, TopicName};

use super::group_path;
use super::list::format_enum;
use crate::connection::{Connection, escape_segment};
use crate::failure::Result;
use crate::output::table;

/// Fetches the members of a group.
pub(super) async fn fetch_members(
    connection: &Connection,
    group: &str,
) -> Result<Vec<GroupMemberData>> {
    let path = format!("{}/consumers", group_path(connection, group).await?);
    let members: ResourceList<GroupMemberData> = connection.get(&path, &[]).await?;
    Ok(members.data)
}

/// Removes a member from its group.
pub(super) async fn remove_member(connection: &Connection, group: &str, member: &str) -> Result {
    let group_path = group_path(connection, group).await?;
    let path = format!("{group_path}/consumers/{}", escape_segment(member));
    connection
        .send_mutation::<(), ()>(Method::DELETE, &path, None)
        .await
}

/// Formats the members as a table.
pub(super) fn format_members(members: &[GroupMemberData]) -> String {
    if members.is_empty() {
        return "the group has no active members".to_owned();
    }
    let header = [
        "MEMBER",
        "INSTANCE",
        "CLIENT",
        "HOST",
        "PROTOCOL",
        "PARTITIONS",
    ];
    table(&header, members.iter().map(row).collect())
}

fn row(member: &GroupMemberData) -> Vec<String> {
    let or_dash = |text: &str| if text.is_empty() { "-" } else { text }.to_owned();
    let partitions = member.partitions.iter();
    let partitions: Vec<_> = partitions
        .map(|(topic, assigned)| format_assignment(topic, assigned))
        .collect();
    vec![
        member.consumer_id.clone(),
        or_dash(member.instance_id.as_deref().unwrap_or_default()),
        or_dash(&member.client_id),
        or_dash(&member.host),
        member
            .protocol
            .as_ref()
            .map_or_else(|| "-".to_owned(), format_enum),
        or_dash(&partitions.join(" ")),
    ]
}

/// Formats sorted partitions as ranges, such as `orders:0-2,5`.
fn format_assignment(topic: &TopicName, partitions: &[PartitionIndex]) -> String {
    let runs = partitions.chunk_by(|previous, next| previous.0 + 1 == next.0);
    let runs = runs.filter_map(|run| match run {
        [] => None,
        [single] => Some(single.to_string()),
        [first, .., last] => Some(format!("{first}-{last}")),
    });
    format!("{topic}:{}", runs.collect::<Vec<_>>().join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_row_shows_identity_and_assignment() {
        let member = |partitions: serde_json::Value| -> GroupMemberData {
            serde_json::from_value(serde_json::json!({
                "kind": "KafkaConsumer", "metadata": { "self": "x" },
                "cluster_id": "AAAAAAAAAAAAAAAAAAAAAg", "consumer_group_id": "g",
                "consumer_id": "m-1", "instance_id": null, "client_id": "app", "host": "10.0.0.7",
                "protocol": "classic", "partitions_count": 5, "partitions": partitions,
                "assignments": { "related": "x" },
            }))
            .unwrap()
        };
        let reading = member(serde_json::json!({ "orders": [0, 1, 2, 5], "boats": [7] }));
        let expected = [
            "m-1",
            "-",
            "app",
            "10.0.0.7",
            "classic",
            "boats:7 orders:0-2,5",
        ];
        assert_eq!(row(&reading), expected);
        assert_eq!(row(&member(serde_json::json!({})))[5], "-");
    }
}
