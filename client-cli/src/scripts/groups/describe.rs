//! `--describe`: the offsets, the members or the state of groups of either protocol.

use std::collections::BTreeSet;
use std::fmt::Display;

use trimaran_kafka_client::{Client, ClientError, Target, check};
use trimaran_kafka_wire::groups::consumer_group_describe::{
    Assignment, ConsumerGroupDescribeRequest,
};
use trimaran_kafka_wire::groups::describe_groups::DescribeGroupsRequest;
use trimaran_kafka_wire::groups::find_coordinator::FindCoordinatorRequest;
use trimaran_types::KafkaError;

use super::{NAME_WIDTH, name_width, row};
use crate::scripts::offsets::{self, LATEST, Partition, Topics, by_topic};
use crate::scripts::{Options, Result, ScriptError};

/// The text of an empty cell.
const MISSING: &str = "-";

/// A group of either protocol. Only the consumer protocol has epochs and target assignments.
pub(super) struct Group {
    name: String,
    pub(super) state: String,
    assignor: String,
    epoch: Option<i32>,
    assignment_epoch: Option<i32>,
    members: Vec<Member>,
}

#[derive(Default)]
struct Member {
    id: String,
    instance_id: Option<String>,
    host: String,
    client_id: String,
    epoch: Option<i32>,
    assigned: BTreeSet<Partition>,
    target: BTreeSet<Partition>,
}

pub(super) async fn run(
    client: &mut Client,
    options: &Options,
    names: &BTreeSet<String>,
) -> Result {
    options.exclude("members", &["offsets", "state"])?;
    options.exclude("offsets", &["state"])?;
    let is_verbose = options.has("verbose");
    let topics = Topics::all(client).await?;
    for name in names {
        let missing = || ScriptError::Failed(format!("Group {name} not found."));
        let group = describe(client, name).await?.ok_or_else(missing)?;
        match group.state.as_str() {
            "Empty" => eprintln!("\nConsumer group '{name}' has no active members."),
            "Stable" => {}
            _ => eprintln!("\nWarning: Consumer group '{name}' is rebalancing."),
        }
        if options.has("members") {
            print_members(&group, is_verbose);
        } else if options.has("state") {
            print_state(&group, &find_coordinator(client, name).await?, is_verbose);
        } else {
            print_offsets(client, &topics, &group, is_verbose).await?;
        }
    }
    Ok(())
}

/// Returns `None` if the group does not exist.
pub(super) async fn describe(client: &mut Client, name: &str) -> Result<Option<Group>> {
    let is_missing = |error: &ClientError| error.kafka_error() == Some(KafkaError::GroupIdNotFound);
    match describe_consumer_group(client, name).await {
        Err(error) if is_missing(&error) || matches!(error, ClientError::Unsupported(_)) => {}
        group => return Ok(group?),
    }
    match describe_classic_group(client, name).await {
        Err(error) if is_missing(&error) => Ok(None),
        group => Ok(group?.filter(|group| group.state != "Dead")),
    }
}

async fn describe_consumer_group(
    client: &mut Client,
    name: &str,
) -> std::result::Result<Option<Group>, ClientError> {
    let request = ConsumerGroupDescribeRequest {
        group_ids: vec![name.to_owned()],
        include_authorized_operations: false,
    };
    let coordinator = Target::Coordinator(name.to_owned());
    let response = client.call(&coordinator, &request, |response| {
        (response.groups.iter()).try_for_each(|it| check(it.error_code, &it.error_message))
    });
    let partitions = |assignment: &Assignment| {
        let mut partitions = BTreeSet::new();
        for topic in &assignment.topic_partitions {
            let indexes = topic.partitions.iter();
            partitions.extend(indexes.map(|index| (topic.topic_name.clone(), *index)));
        }
        partitions
    };
    Ok(response.await?.groups.pop().map(|group| {
        let members = group.members.into_iter().map(|member| Member {
            assigned: partitions(&member.assignment),
            target: partitions(&member.target_assignment),
            id: member.member_id,
            instance_id: member.instance_id,
            host: member.client_host,
            client_id: member.client_id,
            epoch: Some(member.member_epoch),
        });
        Group {
            name: group.group_id,
            state: group.group_state,
            assignor: group.assignor_name,
            epoch: Some(group.group_epoch),
            assignment_epoch: Some(group.assignment_epoch),
            members: members.collect(),
        }
    }))
}

async fn describe_classic_group(
    client: &mut Client,
    name: &str,
) -> std::result::Result<Option<Group>, ClientError> {
    let request = DescribeGroupsRequest {
        groups: vec![name.to_owned()],
        include_authorized_operations: false,
    };
    let coordinator = Target::Coordinator(name.to_owned());
    let response = client.call(&coordinator, &request, |response| {
        (response.groups.iter()).try_for_each(|it| check(it.error_code, &it.error_message))
    });
    Ok(response.await?.groups.pop().map(|group| {
        let members = group.members.into_iter().map(|member| Member {
            id: member.member_id,
            instance_id: member.group_instance_id,
            host: member.client_host,
            client_id: member.client_id,
            assigned: offsets::assigned_partitions(member.member_assignment),
            ..Member::default()
        });
        Group {
            name: group.group_id,
            state: group.group_state,
            assignor: group.protocol_data,
            epoch: None,
            assignment_epoch: None,
            members: members.collect(),
        }
    }))
}

/// Returns the coordinator's address and id, as the table shows them.
async fn find_coordinator(client: &mut Client, name: &str) -> Result<String> {
    let request = FindCoordinatorRequest {
        key: name.to_owned(),
        coordinator_keys: vec![name.to_owned()],
        ..Default::default()
    };
    let response = client.call(&Target::Any, &request, |response| {
        check(response.error_code, &response.error_message)?;
        (response.coordinators.iter()).try_for_each(|it| check(it.error_code, &it.error_message))
    });
    let response = response.await?;
    Ok(match response.coordinators.first() {
        Some(node) => format!("{}:{}  ({})", node.host, node.port, node.node_id),
        None => format!(
            "{}:{}  ({})",
            response.host, response.port, response.node_id
        ),
    })
}

fn cell(value: Option<impl Display>) -> String {
    value.map_or_else(|| MISSING.to_owned(), |value| value.to_string())
}

/// A column's title, its width, and whether it is shown.
type Column = (&'static str, usize, bool);

/// Prints an empty line and a table.
fn print_table<const N: usize>(columns: [Column; N], rows: Vec<[String; N]>) {
    let widths: Vec<usize> = columns.iter().filter(|it| it.2).map(|it| it.1).collect();
    print_line!("");
    for cells in [columns.map(|it| it.0.to_owned())].into_iter().chain(rows) {
        let shown = cells
            .into_iter()
            .zip(&columns)
            .filter(|(_, column)| column.2);
        print_line!("{}", row(&widths, shown.map(|(cell, _)| cell)));
    }
}

async fn print_offsets(
    client: &mut Client,
    topics: &Topics,
    group: &Group,
    is_verbose: bool,
) -> Result {
    let committed = offsets::committed(client, topics, &group.name, false).await?;
    let mut members: Vec<&Member> = group.members.iter().collect();
    members.sort_by_key(|member| std::cmp::Reverse(member.assigned.len()));
    let mut owners: Vec<(&Partition, Option<&Member>)> = Vec::new();
    for member in members {
        owners.extend(
            member
                .assigned
                .iter()
                .map(|partition| (partition, Some(member))),
        );
    }
    let assigned: BTreeSet<&Partition> = owners.iter().map(|(partition, _)| *partition).collect();
    let unassigned = committed
        .keys()
        .filter(|partition| !assigned.contains(partition));
    owners.extend(unassigned.map(|partition| (partition, None)));
    let partitions: Vec<Partition> = owners.iter().map(|it| it.0.clone()).collect();
    let ends = offsets::list(client, topics, &partitions, LATEST, false).await?;
    let rows = owners.into_iter().map(|(partition, member)| {
        let (position, end) = (committed.get(partition), ends.get(partition));
        let offset = position.map(|(offset, _)| offset);
        [
            group.name.clone(),
            partition.0.clone(),
            partition.1.to_string(),
            cell(
                position
                    .map(|(_, epoch)| *epoch)
                    .filter(|epoch| *epoch >= 0),
            ),
            cell(offset),
            cell(end),
            cell(offset.zip(end).map(|(offset, end)| end - offset)),
            cell(member.map(|member| &member.id)),
            cell(member.map(|member| &member.host)),
            cell(member.map(|member| &member.client_id)),
        ]
    });
    let rows: Vec<[String; 10]> = rows.collect();
    let width = |index: usize| name_width(rows.iter().map(|cells| &cells[index]));
    let columns = [
        ("GROUP", width(0), true),
        ("TOPIC", width(1), true),
        ("PARTITION", 10, true),
        ("LEADER-EPOCH", 15, is_verbose),
        ("CURRENT-OFFSET", 15, true),
        ("LOG-END-OFFSET", 15, true),
        ("LAG", 15, true),
        ("CONSUMER-ID", width(7), true),
        ("HOST", width(8), true),
        ("CLIENT-ID", 0, true),
    ];
    if !rows.is_empty() {
        print_table(columns, rows);
    }
    Ok(())
}

fn print_members(group: &Group, is_verbose: bool) {
    let assignment = |partitions: &BTreeSet<Partition>| {
        let topics = by_topic(partitions.iter().map(|it| (it, it.1.to_string())));
        let texts = topics
            .iter()
            .map(|(topic, indexes)| format!("{topic}:{}", indexes.join(",")));
        cell(Some(texts.collect::<Vec<_>>().join(";")).filter(|text| !text.is_empty()))
    };
    let rows = group.members.iter().map(|member| {
        [
            group.name.clone(),
            member.id.clone(),
            member.instance_id.clone().unwrap_or_default(),
            member.host.clone(),
            member.client_id.clone(),
            member.assigned.len().to_string(),
            cell(member.epoch),
            assignment(&member.assigned),
            cell(group.assignment_epoch),
            assignment(&member.target),
        ]
    });
    let rows: Vec<[String; 10]> = rows.collect();
    let width = |index: usize| name_width(rows.iter().map(|cells| &cells[index]));
    let has_instances = group
        .members
        .iter()
        .any(|member| member.instance_id.is_some());
    let columns = [
        ("GROUP", width(0), true),
        ("CONSUMER-ID", width(1), true),
        ("GROUP-INSTANCE-ID", width(2).max(17), has_instances),
        ("HOST", width(3), true),
        ("CLIENT-ID", width(4), true),
        // Kafka prints the separator even if no column follows.
        ("#PARTITIONS", if is_verbose { 15 } else { 16 }, true),
        ("CURRENT-EPOCH", 15, is_verbose),
        ("CURRENT-ASSIGNMENT", width(7).max(20), is_verbose),
        ("TARGET-EPOCH", 15, is_verbose),
        ("TARGET-ASSIGNMENT", width(9).max(20), is_verbose),
    ];
    print_table(columns, rows);
}

fn print_state(group: &Group, coordinator: &str, is_verbose: bool) {
    let columns = [
        ("GROUP", group.name.chars().count().max(NAME_WIDTH), true),
        ("COORDINATOR (ID)", coordinator.len().max(25), true),
        ("ASSIGNMENT-STRATEGY", 20, true),
        ("STATE", 20, true),
        ("GROUP-EPOCH", 15, is_verbose),
        ("TARGET-ASSIGNMENT-EPOCH", 25, is_verbose),
        ("#MEMBERS", 0, true),
    ];
    let cells = [
        group.name.clone(),
        coordinator.to_owned(),
        cell(Some(&group.assignor).filter(|name| !name.is_empty())),
        group.state.clone(),
        cell(group.epoch),
        cell(group.assignment_epoch),
        group.members.len().to_string(),
    ];
    print_table(columns, vec![cells]);
}
