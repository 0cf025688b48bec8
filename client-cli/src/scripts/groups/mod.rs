//! `kafka-consumer-groups`: lists, describes and deletes consumer groups, and changes their offsets.

mod describe;
mod reset;

use std::collections::{BTreeMap, BTreeSet};

use trimaran_kafka_client::{Client, ClientError, Target, check};
use trimaran_kafka_wire::groups::delete_groups::DeleteGroupsRequest;
use trimaran_kafka_wire::groups::list_groups::{ListGroupsRequest, ListedGroup};
use trimaran_kafka_wire::groups::offset_delete::{
    OffsetDeleteRequest, RequestPartition, RequestTopic,
};
use trimaran_types::KafkaError;

use super::offsets::{Partition, Topics, by_topic};
use super::{Options, Result, Script, ScriptError, admin_config, client_properties};

pub(super) const SCRIPT: Script = Script {
    name: "kafka-consumer-groups",
    commands: &[],
    options: "bootstrap-server= command-config= timeout= list describe delete delete-offsets \
              reset-offsets group=* all-groups topic=* all-topics state=? type=? members offsets \
              verbose dry-run execute export to-offset= to-earliest to-latest to-current \
              to-datetime= by-duration= shift-by= from-file=",
    alternative: "'trimaran group'",
    run: |options| Box::pin(run(options)),
};

/// The least width of a column of names.
const NAME_WIDTH: usize = 15;

async fn run(options: &Options) -> Result {
    let actions = [
        "list",
        "describe",
        "delete",
        "delete-offsets",
        "reset-offsets",
    ];
    let action = options.action(&actions)?;
    options.exclude("delete", &["topic"])?;
    options.exclude("delete-offsets", &["all-groups"])?;
    for (option, actions) in [
        ("members", &["describe"][..]),
        ("offsets", &["describe"]),
        ("verbose", &["describe"]),
        ("state", &["describe", "list"]),
        ("type", &["list"]),
    ] {
        if !actions.contains(&action) {
            options.exclude(action, &[option])?;
        }
    }
    if action == "describe" && options.value("state").is_some_and(|it| !it.is_empty()) {
        return Err(ScriptError::Usage(
            "--state takes a value only with --list".into(),
        ));
    }
    match action {
        "list" => options.exclude("list", &["group", "topic"])?,
        _ => drop(options.action(&["group", "all-groups"])?),
    }
    let mut properties = client_properties(options)?;
    if let Some(timeout_ms) = options.value("timeout") {
        properties.set("default.api.timeout.ms", timeout_ms);
    }
    let client = &mut Client::new(admin_config(&properties)?);
    // As in Kafka, only an invalid command line changes the exit status.
    match execute(client, options, action).await {
        Err(ScriptError::Failed(cause)) => {
            print_line!("\nError: Executing consumer group command failed due to {cause}");
            Ok(())
        }
        result => result,
    }
}

async fn execute(client: &mut Client, options: &Options, action: &str) -> Result {
    if action == "list" {
        return print_list(client, options).await;
    }
    let groups: BTreeSet<String> = match options.has("all-groups") {
        true => list(client).await?.into_keys().collect(),
        false => options
            .values("group")
            .into_iter()
            .map(str::to_owned)
            .collect(),
    };
    match action {
        "describe" => describe::run(client, options, &groups).await,
        "reset-offsets" => reset::run(client, options, &groups).await,
        "delete-offsets" if groups.len() == 1 => delete_offsets(client, options).await,
        "delete-offsets" => Err(ScriptError::Usage("--group may be given only once".into())),
        _ => delete(client, &groups).await,
    }
}

/// Returns the consumer groups of all brokers, by name.
async fn list(client: &mut Client) -> Result<BTreeMap<String, ListedGroup>> {
    let mut groups = list_all(client).await?;
    groups.retain(|_, group| ["", "consumer"].contains(&group.protocol_type.as_str()));
    Ok(groups)
}

/// Returns the groups of every type, by name.
pub(super) async fn list_all(client: &mut Client) -> Result<BTreeMap<String, ListedGroup>> {
    let (mut groups, request) = (BTreeMap::new(), ListGroupsRequest::default());
    for broker in client.metadata(Some(&[])).await?.brokers {
        let target = Target::Broker(broker.node_id);
        let response = client.call(&target, &request, |it| check(it.error_code, &None));
        for group in response.await?.groups {
            groups.insert(group.group_id.clone(), group);
        }
    }
    Ok(groups)
}

async fn print_list(client: &mut Client, options: &Options) -> Result {
    const STATES: &str =
        "PreparingRebalance CompletingRebalance Stable Dead Empty Assigning Reconciling";
    let mut groups: Vec<ListedGroup> = list(client).await?.into_values().collect();
    type Column = (&'static str, &'static str, fn(&ListedGroup) -> &str);
    let columns: [Column; 2] = [
        ("type", "Classic Consumer", |group| &group.group_type),
        ("state", STATES, |group| &group.group_state),
    ];
    let columns: Vec<Column> = columns.into_iter().filter(|it| options.has(it.0)).collect();
    let spelling = |names: &'static str, text: &str| {
        let mut names = names.split(' ');
        names.find(|name| name.eq_ignore_ascii_case(text.trim()))
    };
    for (option, names, value) in &columns {
        let texts = options.required(option)?.split_terminator(',');
        let wanted: Option<Vec<&str>> = texts.map(|text| spelling(names, text)).collect();
        let invalid = || ScriptError::Usage(format!("--{option} accepts a list of: {names}"));
        let wanted = wanted.ok_or_else(invalid)?;
        let is_wanted = |name: &str| wanted.iter().any(|it| it.eq_ignore_ascii_case(name));
        groups.retain(|group| wanted.is_empty() || is_wanted(value(group)));
    }
    if columns.is_empty() {
        groups
            .iter()
            .for_each(|group| print_line!("{}", group.group_id));
        return Ok(());
    }
    let widths = [
        name_width(groups.iter().map(|it| &it.group_id)) + 10,
        20,
        20,
    ];
    let titles = columns.iter().map(|it| it.0.to_ascii_uppercase());
    print_line!(
        "{}",
        row(&widths, ["GROUP".to_owned()].into_iter().chain(titles))
    );
    for group in &groups {
        let cells = columns
            .iter()
            .map(|it| spelling(it.1, it.2(group)).unwrap_or("Unknown"));
        print_line!(
            "{}",
            row(&widths, [group.group_id.as_str()].into_iter().chain(cells))
        );
    }
    Ok(())
}

async fn delete(client: &mut Client, groups: &BTreeSet<String>) -> Result {
    let (mut deleted, mut failures) = (Vec::new(), Vec::new());
    for group in groups {
        let request = DeleteGroupsRequest {
            groups_names: vec![group.clone()],
        };
        let coordinator = Target::Coordinator(group.clone());
        let response = client.call(&coordinator, &request, |response| {
            (response.results.iter()).try_for_each(|it| check(it.error_code, &it.error_message))
        });
        match response.await {
            Ok(_) => deleted.push(format!("'{group}'")),
            Err(error) => failures.push(format!(
                "* Group '{group}' could not be deleted due to: {error}"
            )),
        }
    }
    let deleted = deleted.join(", ");
    if failures.is_empty() {
        print_line!("Deletion of requested consumer groups ({deleted}) was successful.");
        return Ok(());
    }
    print_line!(
        "\nError: Deletion of some consumer groups failed:\n{}",
        failures.join("\n")
    );
    if !deleted.is_empty() {
        print_line!("\nThese consumer groups were deleted successfully: {deleted}");
    }
    Ok(())
}

async fn delete_offsets(client: &mut Client, options: &Options) -> Result {
    let group = options.required("group")?;
    options.required("topic")?;
    let partitions = selected_partitions(&Topics::all(client).await?, options)?;
    let entries = partitions.iter().map(|it| {
        (
            it,
            RequestPartition {
                partition_index: it.1,
            },
        )
    });
    let topics = by_topic(entries).into_iter().map(|(name, partitions)| {
        let name = name.to_owned();
        RequestTopic { name, partitions }
    });
    let request = OffsetDeleteRequest {
        group_id: group.to_owned(),
        topics: topics.collect(),
    };
    let coordinator = Target::Coordinator(group.to_owned());
    let response = client.call(&coordinator, &request, |it| check(it.error_code, &None));
    let (mut rows, mut is_complete) = (Vec::new(), true);
    for topic in response.await?.topics {
        for result in topic.partitions {
            let status = check(result.error_code, &None).map_err(|error| format!("Error: {error}"));
            is_complete &= status.is_ok();
            let status = status.err().unwrap_or_else(|| "Successful".to_owned());
            rows.push([
                topic.name.clone(),
                result.partition_index.to_string(),
                status,
            ]);
        }
    }
    match is_complete {
        true => print_line!("Request succeeded for deleting offsets from group {group}."),
        false => print_line!(
            "\nError: Encountered some partition-level error, see the follow-up details."
        ),
    }
    let widths = [name_width(rows.iter().map(|cells| &cells[0])), 10, 15];
    print_line!("\n{}", row(&widths, ["TOPIC", "PARTITION", "STATUS"]));
    rows.into_iter()
        .for_each(|cells| print_line!("{}", row(&widths, cells)));
    Ok(())
}

/// Returns the partitions that the options `--topic NAME` and `--topic NAME:0,1` select.
fn selected_partitions(topics: &Topics, options: &Options) -> Result<Vec<Partition>> {
    let mut partitions = BTreeSet::new();
    for text in options.values("topic") {
        let (topic, indexes) = text
            .split_once(':')
            .map_or((text, None), |it| (it.0, Some(it.1)));
        if topics.partitions_of(topic).next().is_none() {
            let cause = Some(format!("the topic '{topic}' does not exist"));
            return Err(
                ClientError::Broker(KafkaError::UnknownTopicOrPartition.into(), cause).into(),
            );
        }
        let Some(indexes) = indexes else {
            partitions.extend(topics.partitions_of(topic).cloned());
            continue;
        };
        for index in indexes.split(',') {
            let invalid =
                |_| ScriptError::Usage(format!("'{index}' in '{text}' is not a partition"));
            partitions.insert((topic.to_owned(), index.parse().map_err(invalid)?));
        }
    }
    Ok(partitions.into_iter().collect())
}

fn name_width<'a>(names: impl Iterator<Item = &'a String>) -> usize {
    names
        .map(|name| name.chars().count())
        .fold(NAME_WIDTH, usize::max)
}

/// Pads each cell to its width, and separates the cells with a space.
fn row(widths: &[usize], cells: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let widths = widths.iter().copied().chain(std::iter::repeat(0));
    let cells = cells.into_iter().zip(widths);
    let padded = cells.map(|(cell, width)| {
        let padding = width.saturating_sub(cell.as_ref().chars().count());
        [cell.as_ref(), &" ".repeat(padding)].concat()
    });
    padded.collect::<Vec<_>>().join(" ")
}
