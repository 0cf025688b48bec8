//! The sequence of steps in the demo.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use trimaran_api::controller::{BrokersResponse, QuorumStatus, TopicStatus};
use trimaran_api::paths;
use trimaran_types::TopicName;

use super::check::{Findings, Log, check, check_unordered};
use super::readers::{GROUP, GroupStats, Readers};
use super::report::{Measurements, Report};
use super::senders::Produced;
use super::{fresh_topic, restore, senders};
use crate::connection::Connection;
use crate::dev::{Cluster, DevNodeName};
use crate::failure::{Failure, Result};
use crate::metadata::LogArguments;
use crate::output::{OutputFormat, Printer, fit, grouped, milliseconds};
use crate::produce::{Outcome, ProduceRecord, Sender};
use crate::topic;
use crate::{broker, quorum};

const TOPIC: &str = "flights";
const PARTITIONS: i64 = 6;
const REPLICAS: i64 = 3;

/// The number of metadata log entries to print at the end.
const LOG_ENTRIES: u64 = 3;

/// The number of rows per resend request.
const RESEND_BATCH_ROWS: usize = 100;

/// How long a resend is retried.
const RESEND_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs the whole demonstration on a cluster that is starting.
pub(super) async fn run(
    cluster: &Cluster,
    rows: &[ProduceRecord],
    printer: &mut Printer,
) -> Result {
    cluster.wait_until_ready().await?;
    print_step(
        printer,
        &format!(
            "six processes are ready after {}",
            format_elapsed(cluster.started())
        ),
    )?;
    let connection = Connection::to_target(&cluster.layout().broker_target())?;
    let topic = TopicName::new(TOPIC).map_err(|error| Failure::failed(error.to_string()))?;
    let status = fresh_topic::create(&connection, &topic, PARTITIONS, REPLICAS).await?;
    let (victim, led) = broker_with_most_leaders(&status)?;
    print_step(
        printer,
        &format!("topic '{topic}' has {PARTITIONS} partitions, {REPLICAS} replicas each"),
    )?;

    let joining = Instant::now();
    let readers = Readers::join(&connection, &topic).await?;
    // Exclude the time to join the group from the cold start, because producing does not depend on
    // it.
    let started = cluster.started() + joining.elapsed();
    let (produced, (killed_at, in_flight_at_kill), group) =
        write_and_read(cluster, &connection, &topic, rows, victim, readers).await?;
    print_step(
        printer,
        &format!(
            "{victim}, leader of {led} partitions, was killed with SIGKILL while {} of {} \
             records were still unacknowledged; the rest went through the survivors",
            grouped(in_flight_at_kill),
            grouped(rows.len())
        ),
    )?;
    print_step(printer, &format_group_stats(&group))?;

    let back_in_sync = restore::restart_broker(cluster, &connection, &topic, victim).await?;
    print_step(
        printer,
        &format!(
            "{victim} was restarted and rejoined every ISR after {}",
            milliseconds(back_in_sync)
        ),
    )?;

    let (first, last) = compare(&connection, &topic, rows, &produced.outcomes).await?;
    let measured = Measurements {
        started,
        killed: victim.to_string(),
        killed_leader_count: led,
        killed_at,
        in_flight_at_kill,
        back_in_sync,
        group,
    };
    print_step(
        printer,
        "everything was read back and compared, record by record",
    )?;
    print_cluster_state(&connection, &topic, printer).await?;
    let report = Report::new(&produced, measured, &first, last);
    printer.result(&report, Report::text)?;
    report.verdict()
}

/// Sends all rows while the group reads them, and kills `victim` part of the way through. Also
/// returns the time of the kill and the number of records pending then.
async fn write_and_read(
    cluster: &Cluster,
    connection: &Connection,
    topic: &TopicName,
    rows: &[ProduceRecord],
    victim: DevNodeName,
    readers: Readers<'_>,
) -> Result<(Produced, (Instant, usize), GroupStats)> {
    let kill = async |in_flight: usize| -> Result<(Instant, usize)> {
        let killed_at = Instant::now();
        cluster
            .nodes()
            .kill(victim)
            .await
            .map_err(Failure::failed)?;
        Ok((killed_at, in_flight))
    };
    let kill_after_rows = (rows.len() / 3).max(1);
    let is_producing_done = Cell::new(false);
    let producing = async {
        let produced = senders::produce(connection, topic, rows, kill_after_rows, kill).await;
        is_producing_done.set(true);
        produced
    };
    let partitions = usize::try_from(PARTITIONS).unwrap_or_default();
    let (produced, group) = tokio::join!(producing, readers.follow(partitions, &is_producing_done));
    let (produced, killed) = produced?;
    Ok((produced, killed, group?))
}

/// Prints suggestions for using the running cluster.
pub(super) fn print_next_steps(
    cluster: &Cluster,
    directory: &Path,
    printer: &mut Printer,
) -> Result {
    if printer.format() == OutputFormat::Json {
        return Ok(());
    }
    let curl = crate::dev::curl_command(cluster.layout());
    printer.line(&format!(
        "\nThe cluster runs until Ctrl-C. In another terminal, in this directory:\n  trimaran \
         consume {TOPIC} --count 3 --format json\n  trimaran topic describe {TOPIC}\n  \
         {curl}/topics/{TOPIC}\n  trimaran dev kill broker-1 --data {}\nKafka clients: \
         bootstrap.servers={}\nFrom elsewhere: {}",
        directory.display(),
        cluster.layout().bootstrap_servers(),
        crate::dev::export_command(directory),
    ))?;
    printer.flush()
}

fn print_step(printer: &mut Printer, text: &str) -> Result {
    if printer.format() == OutputFormat::Table {
        printer.line(&format!("* {}", fit(text, 2)))?;
        printer.flush()?;
    }
    Ok(())
}

fn format_group_stats(group: &GroupStats) -> String {
    format!(
        "two members of group '{GROUP}' consumed the topic; one of them died, and the other took \
         over its partitions {} after its last request: {} of {} records were read",
        milliseconds(group.taken_over_after),
        grouped(group.records - group.missed),
        grouped(group.records)
    )
}

fn format_elapsed(start: Instant) -> String {
    milliseconds(start.elapsed())
}

/// Returns the broker that leads the most partitions, and their number.
fn broker_with_most_leaders(status: &TopicStatus) -> Result<(DevNodeName, usize)> {
    let mut leader_counts: BTreeMap<u32, usize> = BTreeMap::new();
    for leader in status
        .partitions
        .iter()
        .filter_map(|partition| partition.leader)
    {
        *leader_counts.entry(leader.0).or_default() += 1;
    }
    leader_counts
        .into_iter()
        .max_by_key(|(broker, count)| (*count, std::cmp::Reverse(*broker)))
        .map(|(broker, count)| (DevNodeName::broker(broker), count))
        .ok_or_else(|| Failure::failed("no partition has a leader"))
}

/// Checks the log, resends unacknowledged rows that are absent, and checks again. Returns the
/// findings of both checks.
async fn compare(
    connection: &Connection,
    topic: &TopicName,
    rows: &[ProduceRecord],
    outcomes: &[Outcome],
) -> Result<(Findings, Findings)> {
    let mut log = Log::new();
    restore::read_remaining(connection, topic, &mut log).await?;
    let first = check(rows, outcomes, &log);
    if first.absent.is_empty() {
        return Ok((first.clone(), first));
    }
    let sender = Sender::new(connection, topic, RESEND_TIMEOUT);
    let mut outcomes = outcomes.to_vec();
    // An acknowledged record that is absent is lost: sending it again would only hide that.
    let is_unacknowledged =
        |index: &usize| !matches!(outcomes.get(*index), Some(Outcome::Acknowledged { .. }));
    let to_resend: Vec<usize> = first
        .absent
        .iter()
        .copied()
        .filter(is_unacknowledged)
        .collect();
    for batch in to_resend.chunks(RESEND_BATCH_ROWS) {
        let records: Vec<ProduceRecord> = batch
            .iter()
            .filter_map(|index| rows.get(*index))
            .cloned()
            .collect();
        for (index, outcome) in batch.iter().zip(sender.send(&records).await) {
            if let Some(delivery) = outcomes.get_mut(*index) {
                *delivery = outcome;
            }
        }
    }
    restore::read_remaining(connection, topic, &mut log).await?;
    let last = check_unordered(rows, &outcomes, &log);
    Ok((first, last))
}

/// Prints the quorum, the brokers, the topic and the end of the metadata log.
async fn print_cluster_state(
    connection: &Connection,
    topic: &TopicName,
    printer: &mut Printer,
) -> Result {
    if printer.format() == OutputFormat::Json {
        return Ok(());
    }
    let quorum: QuorumStatus = connection.get(paths::QUORUM, &[]).await?;
    let brokers: BrokersResponse = broker::fetch_brokers(connection).await?;
    let status = topic::describe(connection, topic).await?;
    printer.line(&format!(
        "\n$ trimaran quorum\n{}",
        quorum::format_status(&quorum)
    ))?;
    printer.line(&format!(
        "\n$ trimaran broker list\n{}",
        broker::format_brokers(&brokers)
    ))?;
    printer.line(&format!(
        "\n$ trimaran topic describe {topic}\n{}",
        topic::description(&status)
    ))?;
    printer.line(&format!("\n$ trimaran metadata log --last {LOG_ENTRIES}"))?;
    let tail = LogArguments {
        last: Some(LOG_ENTRIES),
        ..LogArguments::default()
    };
    tail.run(connection, printer).await?;
    printer.line("")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn victim_leads_the_most_partitions_and_lowest_id_breaks_ties() {
        let partition = |n: u32, leader: Option<u32>| {
            serde_json::json!({
                "partition": n, "leader": leader, "leader_epoch": 0, "partition_epoch": 0,
                "replicas": [1, 2], "isr": [1, 2], "eligible_leader_replicas": [],
                "last_change": null,
            })
        };
        let status = |leaders: &[Option<u32>]| -> TopicStatus {
            let partitions: Vec<_> = (0..)
                .zip(leaders)
                .map(|(n, leader)| partition(n, *leader))
                .collect();
            serde_json::from_value(serde_json::json!({
                "name": "t", "topic_id": "AAAAAAAAAAAAAAAAAAAAAw", "configs": {},
                "partitions": partitions,
            }))
            .unwrap()
        };
        let victim = |leaders: &[Option<u32>]| broker_with_most_leaders(&status(leaders)).unwrap();
        assert_eq!(
            victim(&[Some(2), Some(1), Some(2)]),
            (DevNodeName::broker(2), 2)
        );
        assert_eq!(
            victim(&[Some(3), Some(2), None]),
            (DevNodeName::broker(2), 1)
        );
        assert!(broker_with_most_leaders(&status(&[None])).is_err());
    }
}
