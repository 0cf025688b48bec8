//! [`GroupCounts`] and [`GroupMetrics`]: the consumer group metrics. Metrics that kafka_exporter also provides use its names, so that its dashboards work.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};
use trimaran_coordinator::GroupState;
use trimaran_types::{Offset, TopicPartition};

use super::inspection::GroupSnapshot;

/// Histogram bucket bounds in seconds, from replication between nearby brokers up to the write
/// timeout.
const LATENCY_BUCKETS: [f64; 12] = [
    0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0,
];

/// The states that an existing group can be in.
const STATES: [GroupState; 7] = [
    GroupState::Empty,
    GroupState::Assigning,
    GroupState::Reconciling,
    GroupState::Stable,
    GroupState::PreparingRebalance,
    GroupState::CompletingRebalance,
    GroupState::NotReady,
];

/// Counters of the group coordinators. Clones are cheap and share the same counters.
#[derive(Debug, Clone)]
pub struct GroupCounts {
    rebalances: Counter,
    commits: Histogram,
}

impl Default for GroupCounts {
    fn default() -> Self {
        Self {
            rebalances: Counter::default(),
            commits: Histogram::new(LATENCY_BUCKETS),
        }
    }
}

impl GroupCounts {
    /// Counts `times` rebalances.
    pub(super) fn add_rebalances(&self, times: u64) {
        self.rebalances.inc_by(times);
    }

    /// Records how long it took to write offsets or group changes to all in-sync replicas.
    pub(super) fn observe_commit(&self, duration: Duration) {
        self.commits.observe(duration.as_secs_f64());
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct StateLabels {
    state: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct GroupLabels {
    consumergroup: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct TopicLabels {
    consumergroup: String,
    topic: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct PartitionLabels {
    consumergroup: String,
    topic: String,
    partition: u32,
}

/// A group's lag in one partition.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ConsumerLag {
    /// The number of unconsumed records.
    pub records: i64,
    /// The age of the next unconsumed record, if known.
    pub seconds: Option<f64>,
}

/// The finest level at which a group has series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LagDetail {
    /// Each partition has series, and each topic has totals.
    Partitions,
    /// Each topic has totals.
    Topics,
    /// The totals cover all topics, and their `topic` label is empty.
    Group,
}

/// The group metrics of one scrape: the current groups and the counters.
#[derive(Debug)]
pub struct GroupMetrics {
    counts: GroupCounts,
    states: Family<StateLabels, Gauge>,
    members: Family<GroupLabels, Gauge>,
    offsets: Family<PartitionLabels, Gauge>,
    lags: Family<PartitionLabels, Gauge>,
    ages: Family<PartitionLabels, Gauge<f64, AtomicU64>>,
    unknown_lags: Family<GroupLabels, Gauge>,
    lag_sums: Family<TopicLabels, Gauge>,
    max_ages: Family<TopicLabels, Gauge<f64, AtomicU64>>,
}

impl GroupMetrics {
    /// Creates metrics without any group.
    pub fn new(counts: GroupCounts) -> Self {
        Self {
            counts,
            states: Family::default(),
            members: Family::default(),
            offsets: Family::default(),
            lags: Family::default(),
            ages: Family::default(),
            unknown_lags: Family::default(),
            lag_sums: Family::default(),
            max_ages: Family::default(),
        }
    }

    /// Sets the number of groups in each state.
    pub fn count_by_state(&self, groups: &[GroupSnapshot]) {
        for state in STATES {
            let in_state = groups.iter().filter(|it| it.description.state == state);
            let labels = StateLabels {
                state: state.as_str(),
            };
            set(&self.states, &labels, to_gauge_value(in_state.count()));
        }
    }

    /// Adds the metrics of a group, which has `unknown_lags` partitions with records but without a committed offset.
    /// If `lag` returns `None` for a partition, that partition's lag
    /// and its topic's sum are omitted. The maximum age covers the other partitions.
    pub fn add_group(
        &self,
        group: &GroupSnapshot,
        detail: LagDetail,
        mut unknown_lags: usize,
        lag: impl Fn(&TopicPartition, Offset) -> Option<ConsumerLag>,
    ) {
        let consumergroup = group.description.group_id.to_string();
        let mut totals: BTreeMap<&str, (Option<i64>, Option<f64>)> = BTreeMap::new();
        for (partition, committed) in &group.offsets {
            let lag = lag(partition, committed.next_offset);
            unknown_lags += usize::from(lag.is_none());
            let age = lag.and_then(|lag| lag.seconds);
            let topic = match detail {
                LagDetail::Partitions | LagDetail::Topics => partition.topic.as_str(),
                LagDetail::Group => "",
            };
            let (sum, max_age) = totals.entry(topic).or_insert((Some(0), None));
            *sum = sum
                .zip(lag)
                .map(|(sum, lag)| sum.saturating_add(lag.records));
            *max_age = age.into_iter().chain(*max_age).reduce(f64::max);
            if detail != LagDetail::Partitions {
                continue;
            }
            let labels = PartitionLabels {
                consumergroup: consumergroup.clone(),
                topic: topic.to_owned(),
                partition: partition.partition.0,
            };
            set(&self.offsets, &labels, committed.next_offset.0);
            if let Some(lag) = lag {
                set(&self.lags, &labels, lag.records);
            }
            if let Some(seconds) = age {
                self.ages.get_or_create(&labels).set(seconds);
            }
        }
        for (topic, (sum, max_age)) in totals {
            let labels = TopicLabels {
                consumergroup: consumergroup.clone(),
                topic: topic.to_owned(),
            };
            if let Some(sum) = sum {
                set(&self.lag_sums, &labels, sum);
            }
            if let Some(seconds) = max_age {
                self.max_ages.get_or_create(&labels).set(seconds);
            }
        }
        let members = to_gauge_value(group.description.members.len());
        let labels = GroupLabels { consumergroup };
        set(&self.members, &labels, members);
        set(&self.unknown_lags, &labels, to_gauge_value(unknown_lags));
    }

    /// Registers all metrics under their full names.
    pub fn register(self, registry: &mut Registry) {
        let help = "Members of the group";
        registry.register("kafka_consumergroup_members", help, self.members);
        let help = "The group's committed offset, which is the next offset to consume";
        registry.register("kafka_consumergroup_current_offset", help, self.offsets);
        let help = "Records that the group has not consumed yet; omitted if the leader does not respond \
             within a second";
        registry.register("kafka_consumergroup_lag", help, self.lags);
        let help =
            "Age in seconds of the next record that the group has to consume; 0 if it has no lag";
        registry.register("kafka_consumergroup_lag_seconds", help, self.ages);
        let help =
            "Records that the group has not consumed yet, summed over the topic's partitions";
        registry.register("kafka_consumergroup_lag_sum", help, self.lag_sums);
        let help = "Age in seconds of the group's oldest unconsumed record in the topic";
        registry.register("kafka_consumergroup_max_lag_seconds", help, self.max_ages);
        let broker_registry = registry.sub_registry_with_prefix("trimaran_broker");
        let help = "Groups that this broker coordinates, by state";
        broker_registry.register("consumer_groups", help, self.states);
        let help = "Partitions that the group's lag omits, because they have no committed offset or no leader";
        broker_registry.register(
            "consumer_group_unknown_lag_partitions",
            help,
            self.unknown_lags,
        );
        let help = "Rebalances of the groups that this broker coordinates";
        broker_registry.register("consumer_group_rebalances", help, self.counts.rebalances);
        let help = "Time taken to commit offsets and group changes";
        let commits = self.counts.commits;
        broker_registry.register_with_unit("consumer_group_commit", help, Unit::Seconds, commits);
    }
}

fn set<L: Clone + std::hash::Hash + Eq>(family: &Family<L, Gauge>, labels: &L, value: i64) {
    family.get_or_create(labels).set(value);
}

fn to_gauge_value(count: usize) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}
