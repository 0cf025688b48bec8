//! `trimaran elect`: runs a leader election and reports possible data loss.

use clap::Args;
use reqwest::Method;
use trimaran_api::controller::{ElectionType, PossibleLoss};
use trimaran_api::rest::{ElectionBody, ElectionData};
use trimaran_types::TopicPartition;

use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::{Printer, list, timestamp};
use crate::reassign::{partition_name, partition_resource_path};

/// Arguments of `trimaran elect`.
#[derive(Debug, Args)]
pub(crate) struct ElectArguments {
    /// The partitions, such as orders-0.
    #[arg(value_name = "TOPIC-P", value_parser = partition_name, required = true)]
    partitions: Vec<TopicPartition>,
    /// If no replica with all acknowledged records is available, elect the one with the most data.
    /// Records that it does not have are LOST. Without this flag the preferred replica is elected,
    /// which loses nothing.
    #[arg(long)]
    unclean: bool,
    /// Elect the replica that keeps committed records which the leader lacks, as `trimaran health`
    /// reports. No committed record is deleted.
    #[arg(long, conflicts_with = "unclean")]
    recover: bool,
    /// Keep the leader although it lacks committed records. The replicas that keep those records
    /// delete them, so they are LOST.
    #[arg(long, conflicts_with_all = ["unclean", "recover"])]
    discard: bool,
    /// Show which replica would be elected and what would be lost.
    #[arg(long)]
    dry_run: bool,
}

impl ElectArguments {
    const fn election_type(&self) -> ElectionType {
        if self.unclean {
            ElectionType::Unclean
        } else if self.recover {
            ElectionType::Recover
        } else if self.discard {
            ElectionType::Discard
        } else {
            ElectionType::Preferred
        }
    }

    /// Runs the election for each partition and prints the new leaders.
    ///
    /// # Errors
    /// Fails if an election is rejected, after trying the other partitions. If the cluster does not
    /// respond, the remaining partitions are skipped.
    pub(crate) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let body = ElectionBody {
            election_type: self.election_type(),
            validate_only: self.dry_run,
        };
        let (elected, mut failed) =
            for_each_partition(&self.partitions, |target| elect(connection, target, &body)).await;
        if !elected.is_empty() {
            printer.result(&elected, |elected| {
                let lines = elected
                    .iter()
                    .map(|election| format_election(election, self.dry_run));
                lines.collect::<Vec<_>>().join("\n")
            })?;
        }
        let last = failed.pop();
        for failure in failed {
            failure.report(printer.format());
        }
        last.map_or(Ok(()), Err)
    }
}

/// Applies `change` to each partition and collects the results. Continues after a rejection, but
/// stops if the cluster does not respond.
pub(crate) async fn for_each_partition<'a, T, F: Future<Output = Result<T>>>(
    partitions: &'a [TopicPartition],
    change: impl Fn(&'a TopicPartition) -> F,
) -> (Vec<T>, Vec<Failure>) {
    let (mut results, mut failed) = (Vec::with_capacity(partitions.len()), Vec::new());
    for partition in partitions {
        match change(partition).await {
            Ok(result) => results.push(result),
            Err(failure) => {
                let was_rejected = failure.is_api_error();
                failed.push(failure);
                if !was_rejected {
                    break;
                }
            }
        }
    }
    (results, failed)
}

async fn elect(
    connection: &Connection,
    partition: &TopicPartition,
    body: &ElectionBody,
) -> Result<ElectionData> {
    let path = partition_resource_path(connection, partition, "election").await?;
    let result = connection
        .send_mutation(Method::POST, &path, Some(body))
        .await;
    result.map_err(|failure: Failure| {
        failure.try_next(format!("trimaran explain partition {partition}"))
    })
}

fn format_election(elected: &ElectionData, dry_run: bool) -> String {
    let (name, partition) = (&elected.topic_name, elected.partition_id);
    let leader = elected.leader_id;
    let mut text = match dry_run {
        true => format!("{name}-{partition} could be led by broker {leader}; nothing is changed"),
        false => format!("{name}-{partition} is led by broker {leader}"),
    };
    if let Some(loss) = &elected.possible_loss {
        let verb = if dry_run { "would be" } else { "are" };
        text.push_str(&format!(
            "\n  acknowledged records {verb} LOST {}",
            format_possible_loss(loss)
        ));
    }
    text
}

/// Describes which records may be lost and which brokers may still have them.
fn format_possible_loss(loss: &PossibleLoss) -> String {
    let mut text = match loss.from_offset {
        Some(offset) => format!("from offset {offset} on, if there were any"),
        None => "if this replica is missing any; its log end offset is unknown".to_owned(),
    };
    if loss.since.is_some() {
        text.push_str(&format!(
            "; the new leader's last record is from {}",
            timestamp(loss.since)
        ));
    }
    if !loss.held_by.is_empty() {
        let holders = list(&loss.held_by);
        text.push_str(&match loss.held_by.len() {
            1 => format!("\n  broker {holders} may have them until it rejoins as a follower"),
            _ => format!("\n  brokers {holders} may have them until they rejoin as followers"),
        });
    }
    text
}

#[cfg(test)]
mod tests {
    use trimaran_types::KafkaError;

    use super::*;

    #[tokio::test]
    async fn elections_continue_after_a_rejection_but_stop_without_a_response() {
        let partitions = ["t-0", "t-1", "t-2"].map(|name| partition_name(name).unwrap());
        let rejection = trimaran_api::ApiError::kafka(KafkaError::ElectionNotNeeded, "x");
        let run_with_first_failing = async |failure: Failure| {
            let elect = |target: &TopicPartition| {
                let is_first = target.partition.0 == 0;
                std::future::ready(if is_first {
                    Err(failure.clone())
                } else {
                    Ok(())
                })
            };
            let (elected, failed) = for_each_partition(&partitions, elect).await;
            (elected.len(), failed.len())
        };
        assert_eq!(
            run_with_first_failing(Failure::from_api_error(&rejection)).await,
            (2, 1)
        );
        assert_eq!(
            run_with_first_failing(Failure::failed("no response")).await,
            (0, 1)
        );
    }

    #[test]
    fn output_describes_possible_data_loss() {
        let mut elected: ElectionData = serde_json::from_value(serde_json::json!({
            "kind": "KafkaLeaderElection", "metadata": { "self": "x" },
            "cluster_id": "AAAAAAAAAAAAAAAAAAAAAg", "topic_name": "orders", "partition_id": 3,
            "leader_id": 2,
            "possible_loss": { "from_offset": 17, "since": 0, "held_by": [1] },
        }))
        .unwrap();
        assert_eq!(
            format_election(&elected, false),
            "orders-3 is led by broker 2\n  acknowledged records are LOST from offset 17 on, if \
             there were any; the new leader's last record is from 1970-01-01T00:00:00.000Z\n  \
             broker 1 may have them until it rejoins as a follower"
        );
        assert!(
            format_election(&elected, true)
                .contains("could be led by broker 2; nothing is changed\n")
        );
        elected.possible_loss = None;
        assert_eq!(
            format_election(&elected, false),
            "orders-3 is led by broker 2"
        );
    }
}
