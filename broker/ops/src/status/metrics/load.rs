//! The metrics that are read from the replicas, the memory budgets and the runtime when the page is
//! requested.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;

use prometheus_client::metrics::counter::{ConstCounter, Counter};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::registry::Registry;
use trimaran_api::limits::Limit;
use trimaran_data_plane::replicas::Replicas;
use trimaran_types::TopicName;

use crate::memory::MemoryBudgets;

/// The most partitions, and the most topics, whose size has a series. The largest are chosen.
const SIZE_SERIES_MAX: usize = 1_000;

type Gauges<const LABELS: usize> = Family<[(&'static str, String); LABELS], Gauge<u64, AtomicU64>>;

pub(crate) fn register_load(registry: &mut Registry, replicas: &Replicas, memory: &MemoryBudgets) {
    register_sizes(registry, replicas);
    register_threads(registry);
    let evictions = Family::<[(&str, &str); 1], Counter>::default();
    for (cache, count) in replicas.cache_evictions() {
        evictions.get_or_create(&[("cache", cache)]).inc_by(count);
    }
    registry.register(
        "cache_evictions",
        "Times that a cache dropped entries to stay within its limit",
        evictions,
    );
    let [shrinks, expansions] = replicas.isr_change_counts().map(ConstCounter::new);
    registry.register(
        "isr_shrinks",
        "Replicas that left the ISR of a partition that this broker leads",
        shrinks,
    );
    registry.register(
        "isr_expansions",
        "Replicas that joined the ISR of a partition that this broker leads",
        expansions,
    );
    let [used, limit]: [Gauges<1>; 2] = Default::default();
    for (name, budget) in memory
        .named()
        .into_iter()
        .chain([("appends", replicas.append_budget())])
    {
        let labels = [("budget", name.to_owned())];
        used.get_or_create(&labels).set(budget.used_bytes() as u64);
        limit.get_or_create(&labels).set(budget.bytes_max() as u64);
    }
    registry.register("memory_used_bytes", "Memory in use, by budget", used);
    registry.register(
        "memory_limit_bytes",
        "Memory at which requests wait or are rejected, by budget",
        limit,
    );
}

fn register_sizes(registry: &mut Registry, replicas: &Replicas) {
    let mut sizes: Vec<_> = replicas
        .table()
        .all()
        .iter()
        .map(|it| (it.topic().clone(), it.size().bytes))
        .collect();
    let mut by_topic: BTreeMap<TopicName, u64> = BTreeMap::new();
    for (name, bytes) in &sizes {
        *by_topic.entry(name.topic.clone()).or_default() += bytes;
    }
    let mut by_topic = Vec::from_iter(by_topic);
    if by_topic.len() > SIZE_SERIES_MAX {
        Limit::MetricSeries.report(format_args!(
            "only the {SIZE_SERIES_MAX} largest of {} topics have size series",
            by_topic.len()
        ));
    }
    by_topic.sort_by_key(|(_, bytes)| Reverse(*bytes));
    sizes.sort_by(|a, b| (b.1, &a.0).cmp(&(a.1, &b.0)));
    let (topics, partitions) = (Gauges::default(), Gauges::default());
    for (topic, bytes) in by_topic.into_iter().take(SIZE_SERIES_MAX) {
        topics
            .get_or_create(&[("topic", topic.to_string())])
            .set(bytes);
    }
    for (name, bytes) in sizes.into_iter().take(SIZE_SERIES_MAX) {
        partitions
            .get_or_create(&[
                ("topic", name.topic.to_string()),
                ("partition", name.partition.to_string()),
            ])
            .set(bytes);
    }
    registry.register(
        "topic_size_bytes",
        format!("Size of this broker's replicas of each of its {SIZE_SERIES_MAX} largest topics"),
        topics,
    );
    registry.register(
        "partition_size_bytes",
        format!("Size of each of this broker's {SIZE_SERIES_MAX} largest replicas"),
        partitions,
    );
}

fn register_threads(registry: &mut Registry) {
    let runtime = tokio::runtime::Handle::current().metrics();
    let busy = Family::<[(&str, String); 1], Counter<f64, AtomicU64>>::default();
    for thread in 0..runtime.num_workers() {
        busy.get_or_create(&[("thread", thread.to_string())])
            .inc_by(runtime.worker_total_busy_duration(thread).as_secs_f64());
    }
    registry.register(
        "network_thread_busy_seconds",
        "Time that each of the num.network.threads has worked",
        busy,
    );
    registry.register(
        "tasks",
        "Tasks of the network threads, running or waiting",
        ConstGauge::new(runtime.num_alive_tasks() as u64),
    );
    registry.register(
        "tasks_queued",
        "Tasks in the shared queue of the network threads",
        ConstGauge::new(runtime.global_queue_depth() as u64),
    );
}
