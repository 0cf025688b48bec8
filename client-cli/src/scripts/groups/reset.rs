//! `--reset-offsets`: moves the committed offsets of groups that have no members.

use std::collections::BTreeSet;
use std::time::SystemTime;

use trimaran_api::time_text;
use trimaran_kafka_client::Client;
use trimaran_metadata::settings::ShareOffsetReset;

use super::describe::describe;
use super::{name_width, row, selected_partitions};
use crate::scripts::offsets::{self, EARLIEST, LATEST, Offsets, Partition, Topics};
use crate::scripts::{Options, Result, ScriptError};

/// Where the new offsets are.
enum Destination {
    /// At a timestamp, or at one end of the log.
    Time(i64),
    Offset(i64),
    /// This far from the committed offsets.
    Shift(i64),
    /// At the committed offsets, or else at the end.
    Current,
    /// At the offsets of a file, whose lines name a group unless there is only one.
    Plan(Vec<(Option<String>, Partition, i64)>),
}

impl Destination {
    fn parse(options: &Options) -> Result<Self> {
        let option = options.action(&[
            "to-offset",
            "to-earliest",
            "to-latest",
            "to-current",
            "to-datetime",
            "by-duration",
            "shift-by",
            "from-file",
        ])?;
        let text = options.required(option)?;
        let number = || Ok::<i64, ScriptError>(options.number(option)?.unwrap_or_default());
        let invalid = |cause: &str| ScriptError::Usage(format!("--{option} is invalid: {cause}"));
        Ok(match option {
            "to-offset" => Self::Offset(number()?),
            "shift-by" => Self::Shift(number()?),
            "to-earliest" => Self::Time(EARLIEST),
            "to-latest" => Self::Time(LATEST),
            "to-current" => Self::Current,
            "to-datetime" => {
                let time = time_text::parse(text).map_err(|error| invalid(&error.to_string()))?;
                Self::Time(time.0)
            }
            "by-duration" => match ShareOffsetReset::parse(&format!("by_duration:{text}")) {
                Some(ShareOffsetReset::ByDuration { ms }) => {
                    let now = SystemTime::UNIX_EPOCH
                        .elapsed()
                        .unwrap_or_default()
                        .as_millis();
                    Self::Time(now.saturating_sub(ms.into()).try_into().unwrap_or(i64::MAX))
                }
                _ => return Err(invalid("expected a duration such as PT30M")),
            },
            _ => Self::Plan(read_plan(text).map_err(|cause| invalid(&cause))?),
        })
    }
}

/// Reads lines of the form `[group,]topic,partition,offset`.
fn read_plan(path: &str) -> std::result::Result<Vec<(Option<String>, Partition, i64)>, String> {
    let mut builder = csv::ReaderBuilder::new();
    let reader = builder
        .has_headers(false)
        .trim(csv::Trim::All)
        .from_path(path);
    let mut plan = Vec::new();
    for line in reader.map_err(|error| error.to_string())?.records() {
        let line = line.map_err(|error| error.to_string())?;
        let entry = match &line.iter().collect::<Vec<_>>()[..] {
            [group @ .., topic, index, offset] if group.len() <= 1 => {
                let numbers = index.parse().ok().zip(offset.parse().ok());
                let group = group.first().map(|name| (*name).to_owned());
                numbers.map(|(index, offset)| (group, ((*topic).to_owned(), index), offset))
            }
            _ => None,
        };
        let number = plan.len() + 1;
        plan.push(entry.ok_or(format!(
            "line {number} is not [group,]topic,partition,offset"
        ))?);
    }
    Ok(plan)
}

pub(super) async fn run(
    client: &mut Client,
    options: &Options,
    groups: &BTreeSet<String>,
) -> Result {
    options.exclude("dry-run", &["execute"])?;
    let destination = Destination::parse(options)?;
    let names_one_group = options.values("group").len() == 1;
    match &destination {
        Destination::Plan(plan) if !names_one_group && plan.iter().any(|line| line.0.is_none()) => {
            return Err(ScriptError::Usage(
                "each line of the file must name its group".into(),
            ));
        }
        Destination::Plan(_) => {}
        _ => drop(options.action(&["topic", "all-topics"])?),
    }
    if !options.has("dry-run") && !options.has("execute") {
        eprintln!("WARN: No action will be performed as the --execute option is missing.");
    }
    let topics = Topics::all(client).await?;
    let mut rows = Vec::new();
    for group in groups {
        let state = describe(client, group).await?.map(|group| group.state);
        if let Some(state) = state.filter(|state| state != "Empty") {
            print_line!(
                "\nError: Assignments can only be reset if the group '{group}' is inactive, but the \
                 current state is {state}."
            );
            continue;
        }
        let offsets = plan(client, &topics, options, group, &destination).await?;
        if options.has("execute") {
            offsets::commit(client, &topics, group, ("", -1), &offsets).await?;
        }
        for ((topic, index), offset) in offsets {
            rows.push([group.clone(), topic, index.to_string(), offset.to_string()]);
        }
    }
    if options.has("export") {
        let mut writer = csv::Writer::from_writer(std::io::stdout());
        let first = usize::from(names_one_group);
        let written = rows
            .iter()
            .try_for_each(|cells| writer.write_record(&cells[first..]));
        written.map_err(|error| ScriptError::Failed(error.to_string()))?;
        // Dropping the writer flushes it. Kafka ends the plan with an empty line.
        drop(writer);
        print_line!("");
        return Ok(());
    }
    let width = |index: usize| name_width(rows.iter().map(|cells| &cells[index]));
    let widths = [width(0), width(1), 10];
    print_line!(
        "\n{}",
        row(&widths, ["GROUP", "TOPIC", "PARTITION", "NEW-OFFSET"])
    );
    rows.iter()
        .for_each(|cells| print_line!("{}", row(&widths, cells)));
    Ok(())
}

/// Returns the new offsets of one group, each within its log.
async fn plan(
    client: &mut Client,
    topics: &Topics,
    options: &Options,
    group: &str,
    destination: &Destination,
) -> Result<Offsets> {
    let committed = offsets::committed(client, topics, group, false).await?;
    let mut wanted = Offsets::new();
    let partitions: Vec<Partition> = match destination {
        Destination::Plan(plan) => {
            let lines = plan
                .iter()
                .filter(|line| line.0.as_ref().is_none_or(|it| it == group));
            wanted.extend(lines.map(|(_, partition, offset)| (partition.clone(), *offset)));
            wanted.keys().cloned().collect()
        }
        _ if options.has("all-topics") => committed.keys().cloned().collect(),
        _ => selected_partitions(topics, options)?,
    };
    let starts = offsets::list(client, topics, &partitions, EARLIEST, false).await?;
    if let Destination::Time(timestamp) = destination {
        wanted = offsets::list(client, topics, &partitions, *timestamp, false).await?;
    }
    let ends = offsets::list(client, topics, &partitions, LATEST, false).await?;
    let mut offsets = Offsets::new();
    for partition in partitions {
        let name = format!("{}-{}", partition.0, partition.1);
        let Some((start, end)) = starts.get(&partition).zip(ends.get(&partition)) else {
            let cause = format!("the partition {name} does not exist, or has no leader");
            return Err(ScriptError::Failed(cause));
        };
        let current = committed.get(&partition).map(|(offset, _)| *offset);
        let offset = match (destination, current) {
            (Destination::Current, current) => {
                offsets.insert(partition, current.unwrap_or(*end));
                continue;
            }
            (Destination::Offset(offset), _) => *offset,
            (Destination::Shift(distance), Some(current)) => current.saturating_add(*distance),
            (Destination::Shift(_), None) => {
                let cause = format!("{name} has no committed offset that could be shifted");
                return Err(ScriptError::Usage(cause));
            }
            // A partition without a record at or after the time gets its end.
            _ => wanted.get(&partition).copied().unwrap_or(*end),
        };
        offsets.insert(partition, offset.min(*end).max(*start));
    }
    Ok(offsets)
}
