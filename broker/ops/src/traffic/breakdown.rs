//! [`Breakdown`]: divides the traffic by partition and by client.
//!
//! A request updates only the [`Tally`] of its thread. The tallies are collected into the current window
//! before it is read. A finished window gives the rates, and is added to the totals of topics and principals.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use prometheus_client::metrics::{counter::Counter, family::Family};
use prometheus_client::registry::Registry;
use tokio::time::Instant;
use trimaran_api::limits::Limit;
use trimaran_api::rest::top::TopEntry;
use trimaran_metadata::MetadataImage;
use trimaran_security::Principal;
use trimaran_types::{TopicId, TopicIdPartition};

use super::throughput::TrafficTotals;
use crate::RequestContext;

const WINDOW: Duration = Duration::from_secs(5);

/// Further clients of a window are counted under their principal alone.
const CLIENTS_MAX: usize = 2_000;

/// The most topics and principals that have series. Those with the most recent traffic are chosen.
const TOPIC_SERIES_MAX: usize = 1_000;
const PRINCIPAL_SERIES_MAX: usize = 200;

/// The totals of a topic or principal are dropped after this long without traffic.
const IDLE_MAX: Duration = Duration::from_secs(3_600);

/// A client id, or the address of a client without one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ClientName {
    Id(Arc<str>),
    Address(IpAddr),
    Other,
}

impl ClientName {
    pub(super) fn of(context: &RequestContext) -> Self {
        const BYTES_MAX: usize = 200;
        match (&context.client_id, context.peer_address) {
            (Some(id), _) if id.len() > BYTES_MAX => {
                Self::Id(id[..id.floor_char_boundary(BYTES_MAX)].into())
            }
            (Some(id), _) if !id.is_empty() => Self::Id(Arc::clone(id)),
            (_, Some(address)) => Self::Address(address.ip().to_canonical()),
            _ => Self::Other,
        }
    }
}

impl std::fmt::Display for ClientName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Id(id) => id.fmt(f),
            Self::Address(address) => address.fmt(f),
            Self::Other => f.write_str("(other)"),
        }
    }
}

/// Traffic by partition and by client.
#[derive(Debug, Clone, Default)]
pub(super) struct Tally {
    partitions: BTreeMap<TopicIdPartition, TrafficTotals>,
    clients: BTreeMap<(Principal, ClientName), TrafficTotals>,
}

impl Tally {
    pub(super) fn add(
        &mut self,
        context: &RequestContext,
        partition: TopicIdPartition,
        traffic: TrafficTotals,
    ) {
        *self.partitions.entry(partition).or_default() += traffic;
        let client = (context.principal.clone(), ClientName::of(context));
        self.add_client(client, traffic);
    }

    fn add_client(&mut self, mut client: (Principal, ClientName), traffic: TrafficTotals) {
        if self.clients.len() >= CLIENTS_MAX && !self.clients.contains_key(&client) {
            client.1 = ClientName::Other;
        }
        *self.clients.entry(client).or_default() += traffic;
    }

    fn merge(&mut self, other: Self) {
        for (partition, traffic) in other.partitions {
            *self.partitions.entry(partition).or_default() += traffic;
        }
        for (client, traffic) in other.clients {
            self.add_client(client, traffic);
        }
    }
}

#[derive(Debug, Clone)]
struct Window {
    started: Instant,
    tally: Tally,
}

impl Default for Window {
    fn default() -> Self {
        Self {
            started: Instant::now(),
            tally: Tally::default(),
        }
    }
}

#[derive(Debug, Clone, Default)]
struct Series {
    totals: TrafficTotals,
    /// The bytes of the last windows, of which older ones count less.
    recent_bytes: u64,
    last_window: Option<Instant>,
}

/// The traffic of the last two windows.
#[derive(Debug)]
pub(crate) struct Rates {
    seconds: f64,
    tally: Tally,
}

impl Rates {
    pub(crate) fn partitions(&self) -> impl Iterator<Item = (TopicIdPartition, TopEntry)> {
        self.tally
            .partitions
            .iter()
            .map(|(id, totals)| (*id, self.entry(totals)))
    }

    pub(crate) fn clients(&self) -> impl Iterator<Item = TopEntry> {
        self.tally
            .clients
            .iter()
            .map(|((principal, name), totals)| TopEntry {
                name: name.to_string(),
                principal: Some(principal.to_string()),
                ..self.entry(totals)
            })
    }

    fn entry(&self, totals: &TrafficTotals) -> TopEntry {
        let rate = |count: u64| count as f64 / self.seconds;
        TopEntry {
            produced_records: rate(totals.produced_records),
            produced_bytes: rate(totals.produced_bytes),
            fetched_records: rate(totals.fetched_records),
            fetched_bytes: rate(totals.fetched_bytes),
            ..TopEntry::default()
        }
    }
}

/// The traffic by partition and client, and its totals by topic and principal.
#[derive(Debug, Clone, Default)]
pub(super) struct Breakdown {
    current: Window,
    previous: Window,
    topics: BTreeMap<TopicId, Series>,
    principals: BTreeMap<Principal, Series>,
}

impl Breakdown {
    /// Adds a thread's traffic to the current window.
    pub(super) fn collect(&mut self, tally: Tally) {
        self.current.tally.merge(tally);
    }

    /// Starts the next window if the current one is over.
    pub(super) fn advance(&mut self, now: Instant) {
        if now - self.current.started >= WINDOW {
            self.finish_window();
        }
    }

    fn finish_window(&mut self) {
        self.previous = std::mem::take(&mut self.current);
        let Window { started, tally } = &self.previous;
        let Tally {
            partitions,
            clients,
        } = tally;
        accumulate(
            &mut self.topics,
            *started,
            partitions.iter().map(|(id, it)| (id.topic_id, *it)),
        );
        accumulate(
            &mut self.principals,
            *started,
            clients
                .iter()
                .map(|((principal, _), it)| (principal.clone(), *it)),
        );
    }

    pub(super) fn rates(&self, now: Instant) -> Rates {
        let mut tally = self.previous.tally.clone();
        for (id, traffic) in &self.current.tally.partitions {
            *tally.partitions.entry(*id).or_default() += *traffic;
        }
        for (client, traffic) in &self.current.tally.clients {
            *tally.clients.entry(client.clone()).or_default() += *traffic;
        }
        Rates {
            seconds: (now - self.previous.started).as_secs_f64().max(1.0),
            tally,
        }
    }

    pub(super) fn register(mut self, registry: &mut Registry, image: &MetadataImage) {
        self.finish_window();
        let topics = self
            .topics
            .into_iter()
            .filter_map(|(id, it)| Some((image.topics.get(id)?.name.to_string(), it)));
        register_series(registry, "topic", topics.collect(), TOPIC_SERIES_MAX);
        let principals = self
            .principals
            .into_iter()
            .map(|(principal, it)| (principal.to_string(), it));
        register_series(
            registry,
            "principal",
            principals.collect(),
            PRINCIPAL_SERIES_MAX,
        );
    }
}

fn accumulate<K: Ord>(
    all: &mut BTreeMap<K, Series>,
    window: Instant,
    traffic: impl Iterator<Item = (K, TrafficTotals)>,
) {
    all.retain(|_, it| {
        it.recent_bytes -= it.recent_bytes.div_ceil(64);
        it.last_window.is_some_and(|at| window - at < IDLE_MAX)
    });
    for (key, traffic) in traffic {
        let series = all.entry(key).or_default();
        series.totals += traffic;
        series.recent_bytes += traffic.bytes();
        series.last_window = Some(window);
    }
}

fn register_series(
    registry: &mut Registry,
    label: &'static str,
    mut all: Vec<(String, Series)>,
    count_max: usize,
) {
    if all.len() > count_max {
        Limit::MetricSeries.report(format_args!(
            "only the {count_max} busiest of {} {label}s have traffic series",
            all.len()
        ));
    }
    all.sort_by_key(|(_, it)| Reverse(it.recent_bytes));
    let families: [Family<[(&str, String); 1], Counter>; 4] = Default::default();
    for (name, Series { totals, .. }) in all.into_iter().take(count_max) {
        let values = [
            totals.produced_records,
            totals.produced_bytes,
            totals.fetched_records,
            totals.fetched_bytes,
        ];
        for (family, value) in families.iter().zip(values) {
            family.get_or_create(&[(label, name.clone())]).inc_by(value);
        }
    }
    for (family, name) in families.into_iter().zip([
        "produced_records",
        "produced_bytes",
        "fetched_records",
        "fetched_bytes",
    ]) {
        registry.register(
            format!("{label}_{name}"),
            format!(
                "The {} of each of the {count_max} busiest {label}s",
                name.replace('_', " ")
            ),
            family,
        );
    }
}

#[cfg(test)]
mod tests {
    use trimaran_test_replicas::{image, partition};

    use super::*;

    #[test]
    fn series_are_bounded_and_include_the_busiest_principal() {
        let (mut breakdown, mut context) = (Breakdown::default(), RequestContext::internal(WINDOW));
        for number in 1..=300 {
            context.principal = Principal::user(&format!("a\"{number}"));
            let mut tally = Tally::default();
            tally.add(
                &context,
                partition(1, 0),
                TrafficTotals {
                    produced_bytes: number,
                    ..TrafficTotals::default()
                },
            );
            breakdown.collect(tally);
            if number == 100 {
                breakdown.finish_window();
            }
        }
        let (mut registry, mut text) = (Registry::default(), String::new());
        breakdown.register(&mut registry, &image("t", &[Some(1)]));
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        assert_eq!(
            text.matches("principal_produced_bytes_total{").count(),
            PRINCIPAL_SERIES_MAX
        );
        assert!(text.contains(r#"principal_produced_bytes_total{principal="User:a\"300"} 300"#));
        assert!(text.contains(r#"topic_produced_bytes_total{topic="t"} 45150"#));
    }
}
