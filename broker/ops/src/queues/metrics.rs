//! Collects `/metrics` data on the queues that this broker coordinates. The data is queried on each
//! scrape, and omitted if it does not arrive in time.

use std::sync::atomic::AtomicU64;
use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use trimaran_api::limits::Limit;
use trimaran_api::rest::queues::{QueueCounts, QueueDescription, QueueProblem};
use trimaran_broker_coordinators::groups::queues::QueueSnapshot;

use super::QueueOps;
use super::describe::Detail;

/// Timeout for the queries to the coordinators, and again for those to the leaders.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of queue partitions that are reported. Each has 13 series.
const PARTITIONS_MAX: usize = 3_000;
/// Each multiple of this length in a queue's name makes its partitions count once more against
/// `PARTITIONS_MAX`, because every metric line repeats the name.
const NAME_BYTES_PER_WEIGHT: usize = 256;

/// A metric of a partition, as `(name, help, accessor)`.
type PartitionMetric<T> = (&'static str, &'static str, fn(&QueueCounts) -> T);

const GAUGES: [PartitionMetric<Option<u64>>; 4] = [
    (
        "backlog_records",
        "Unfinished records; omitted if the leader does not respond within a second",
        |counts| counts.backlog,
    ),
    (
        "in_flight_records",
        "Records that a worker holds",
        |counts| Some(counts.in_flight),
    ),
    (
        "delayed_records",
        "Records whose next delivery is delayed",
        |counts| Some(counts.delayed),
    ),
    (
        "dead_letters_pending",
        "Records that wait for their dead letter to be stored",
        |counts| Some(counts.dead_letters_pending),
    ),
];

const COUNTERS: [PartitionMetric<u64>; 8] = [
    (
        "acknowledged_records",
        "Records that a worker acknowledged",
        |counts| counts.acknowledged,
    ),
    (
        "redelivered_records",
        "Deliveries other than the first of their record",
        |counts| counts.redelivered,
    ),
    (
        "dead_lettered_records",
        "Records that were stored in the dead-letter topic",
        |counts| counts.dead_lettered,
    ),
    (
        "discarded_records",
        "Records that were given up while the queue had no dead-letter topic",
        |counts| counts.discarded,
    ),
    (
        "expired_records",
        "Unfinished records that retention deleted",
        |counts| counts.expired,
    ),
    (
        "skipped_records",
        "Offsets without a record to deliver: compacted or aborted records, and markers",
        |counts| counts.skipped,
    ),
    (
        "purged_records",
        "Unfinished records that a purge or a seek moved past",
        |counts| counts.purged,
    ),
    (
        "requeued_records",
        "Finished records that a redrive or a seek returned to the backlog",
        |counts| counts.requeued,
    ),
];

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct QueueLabels {
    group: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct PartitionLabels {
    group: String,
    topic: String,
    partition: u32,
}

/// The queue metrics of one scrape.
#[derive(Debug)]
pub(crate) struct QueueMetrics {
    queues: Vec<QueueDescription>,
}

impl QueueOps {
    /// Collects the current metrics of the queues that this broker coordinates.
    ///
    /// It reads as the broker itself. The metrics page checks the permission of its caller.
    pub(crate) async fn queue_metrics(&self) -> QueueMetrics {
        let mut snapshots = self.snapshot_responsive_queues(TIMEOUT).await;
        limit_reported_queues(&mut snapshots);
        let queues = Box::pin(self.measure_all(snapshots, TIMEOUT, Detail::Records)).await;
        QueueMetrics { queues }
    }
}

/// Keeps the queues that fit into `PARTITIONS_MAX`, in name order, so that each scrape reports the
/// same ones.
fn limit_reported_queues(queues: &mut Vec<QueueSnapshot>) {
    queues.sort_by(|a, b| a.description.group.cmp(&b.description.group));
    let mut capacity = PARTITIONS_MAX;
    let count = queues.len();
    queues.retain(|queue| {
        let weight = 1 + queue.description.group.as_str().len() / NAME_BYTES_PER_WEIGHT;
        let remaining = capacity.checked_sub(weight * queue.description.partitions.len().max(1));
        capacity = remaining.unwrap_or(capacity);
        remaining.is_some()
    });
    let omitted = count - queues.len();
    if omitted > 0 {
        Limit::MetricSeries.report(format_args!(
            "queues have more than {PARTITIONS_MAX} partitions, so {omitted} queues have no series"
        ));
    }
}

impl QueueMetrics {
    /// Registers all metrics under their full names.
    pub(crate) fn register(&self, registry: &mut Registry) {
        let registry = registry.sub_registry_with_prefix("trimaran_broker_queue");
        self.register_queues(registry);
        self.register_partitions(registry);
    }

    fn register_queues(&self, registry: &mut Registry) {
        let members = Family::<QueueLabels, Gauge<u64, AtomicU64>>::default();
        let stalled = Family::<QueueLabels, Gauge<u64, AtomicU64>>::default();
        let awaiting_redrive = Family::<QueueLabels, Gauge<u64, AtomicU64>>::default();
        for queue in &self.queues {
            let labels = QueueLabels {
                group: queue.group.clone(),
            };
            let member_count = queue.members.len() as u64;
            members.get_or_create(&labels).set(member_count);
            let partitions = queue
                .partitions
                .iter()
                .filter(|it| it.problems.contains(&QueueProblem::Stalled));
            stalled
                .get_or_create(&labels)
                .set(partitions.count() as u64);
            let dead_letters = queue.dead_letters.as_ref();
            if let Some(count) = dead_letters.and_then(|it| it.awaiting_redrive) {
                awaiting_redrive.get_or_create(&labels).set(count);
            }
        }
        let help = "Kafka clients in the queue's share group; HTTP workers are not members";
        registry.register("members", help, members);
        let help = "Partitions that deliver no new records, because too many are unfinished";
        registry.register("stalled_partitions", help, stalled);
        let help = "Dead letters of the queue that no redrive has sent back";
        registry.register("dead_letters_awaiting_redrive", help, awaiting_redrive);
    }

    fn register_partitions(&self, registry: &mut Registry) {
        let mut partitions = Vec::new();
        for queue in &self.queues {
            for partition in &queue.partitions {
                let labels = PartitionLabels {
                    group: queue.group.clone(),
                    topic: partition.topic.to_string(),
                    partition: partition.partition.0,
                };
                partitions.push((labels, partition.counts));
            }
        }
        for (name, help, accessor) in GAUGES {
            let family = Family::<PartitionLabels, Gauge<u64, AtomicU64>>::default();
            for (labels, counts) in &partitions {
                if let Some(value) = accessor(counts) {
                    family.get_or_create(labels).set(value);
                }
            }
            registry.register(name, help, family);
        }
        for (name, help, accessor) in COUNTERS {
            let family = Family::<PartitionLabels, Counter>::default();
            for (labels, counts) in &partitions {
                family.get_or_create(labels).inc_by(accessor(counts));
            }
            registry.register(name, help, family);
        }
        let ages = Family::<PartitionLabels, Gauge<f64, AtomicU64>>::default();
        for (labels, counts) in &partitions {
            if let Some(seconds) = counts.oldest_age_seconds {
                ages.get_or_create(labels).set(seconds);
            }
        }
        let help = "Age in seconds of the first unfinished record; 0 if there is none";
        registry.register("oldest_record_age_seconds", help, ages);
    }
}

#[cfg(test)]
mod tests {
    use prometheus_client::encoding::text::encode;
    use trimaran_api::rest::queues::{DeadLetterStatus, QueuePartition};
    use trimaran_coordinator::{GroupId, ShareGroupDescription};
    use trimaran_types::{BrokerId, Offset, PartitionIndex, TopicName};

    use super::*;

    /// Renders the metrics of a queue with one partition, whose name needs escaping.
    fn render(counts: QueueCounts, awaiting_redrive: Option<u64>) -> String {
        let queue = QueueDescription {
            group: "a\"b".to_owned(),
            coordinator: BrokerId(1),
            members: Vec::new(),
            totals: counts,
            dead_letters: Some(DeadLetterStatus {
                unrelated: 0,
                topic: TopicName::new("dead").unwrap(),
                awaiting_redrive,
                error: None,
            }),
            partitions: vec![QueuePartition {
                problems: [QueueProblem::Stalled].into(),
                topic: TopicName::new("t").unwrap(),
                partition: PartitionIndex(3),
                start_offset: Offset::ZERO,
                next_offset: Offset::ZERO,
                counts,
            }],
        };
        let (mut registry, mut text) = (Registry::default(), String::new());
        let queues = vec![queue];
        QueueMetrics { queues }.register(&mut registry);
        encode(&mut text, &registry).unwrap();
        text
    }

    #[test]
    fn each_count_is_exported_under_its_name() {
        let counts = QueueCounts {
            skipped: 21,
            purged: 22,
            requeued: 23,
            backlog: Some(10),
            in_flight: 1,
            delayed: 2,
            dead_letters_pending: 3,
            oldest_age_seconds: Some(4.5),
            acknowledged: 5,
            redelivered: 6,
            dead_lettered: 7,
            discarded: 8,
            expired: 9,
        };
        let text = render(counts, Some(11));
        let queue = r#"{group="a\"b"}"#;
        let partition = r#"{group="a\"b",topic="t",partition="3"}"#;
        for (name, labels, value) in [
            ("members", queue, "0"),
            ("dead_letters_awaiting_redrive", queue, "11"),
            ("backlog_records", partition, "10"),
            ("in_flight_records", partition, "1"),
            ("delayed_records", partition, "2"),
            ("dead_letters_pending", partition, "3"),
            ("oldest_record_age_seconds", partition, "4.5"),
            ("acknowledged_records_total", partition, "5"),
            ("redelivered_records_total", partition, "6"),
            ("dead_lettered_records_total", partition, "7"),
            ("discarded_records_total", partition, "8"),
            ("expired_records_total", partition, "9"),
        ] {
            let line = format!("trimaran_broker_queue_{name}{labels} {value}");
            assert!(text.lines().any(|it| it == line), "no {line} in {text}");
        }
    }

    #[test]
    fn values_that_no_leader_reported_are_omitted() {
        let text = render(QueueCounts::default(), None);
        assert!(text.contains("in_flight_records{"), "{text}");
        for unknown in ["backlog_records{", "age_seconds{", "awaiting_redrive{"] {
            assert!(!text.contains(unknown), "{unknown} in {text}");
        }
    }

    #[test]
    fn queues_that_exceed_the_limit_are_skipped_in_name_order() {
        let snapshot = |name: &str| QueueSnapshot {
            description: ShareGroupDescription {
                group: GroupId::unchecked(name),
                epoch: 0,
                members: Vec::new(),
                partitions: Vec::new(),
            },
            dead_letter_error: None,
        };
        // Only one of these names fits.
        let long = |letter: &str| letter.repeat(NAME_BYTES_PER_WEIGHT * PARTITIONS_MAX / 2);
        let mut queues = vec![snapshot("c"), snapshot(&long("b")), snapshot(&long("a"))];
        limit_reported_queues(&mut queues);
        let initials = queues.iter().map(|it| &it.description.group.as_str()[..1]);
        assert_eq!(initials.collect::<String>(), "ac");
    }
}
