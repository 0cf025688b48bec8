//! Derives a client's latency and errors from the standard metrics of the Java client and librdkafka.

use trimaran_api::rest::clients::{ClientKind, ClientSummary};

const DOMAIN: &str = "org.apache.kafka.";

/// The start of each kind's metrics after [`DOMAIN`]. The longer prefix precedes the one that it extends.
const KINDS: [(&str, ClientKind); 3] = [
    ("producer.", ClientKind::Producer),
    ("consumer.share.", ClientKind::ShareConsumer),
    ("consumer.", ClientKind::Consumer),
];

/// The prefixes that the built-in subscription requests, after [`DOMAIN`]. None of them selects a
/// series for each topic or partition.
const BUILT_IN: &[&str] = &[
    "producer.connection.creation.total",
    "producer.failed.authentication.total",
    "producer.node.request.latency.",
    "producer.produce.throttle.time.",
    "producer.record.error.total",
    "producer.record.queue.time.",
    "producer.record.retry.total",
    "producer.request.latency.",
    "consumer.connection.creation.total",
    "consumer.coordinator.commit.latency.",
    "consumer.coordinator.rebalance.latency.",
    "consumer.failed.authentication.total",
    "consumer.fetch.manager.fetch.latency.",
    "consumer.fetch.manager.fetch.throttle.time.",
    "consumer.node.request.latency.",
    "consumer.share.connection.creation.total",
    "consumer.share.failed.authentication.total",
    "consumer.share.fetch.manager.acknowledgements.error.total",
    "consumer.share.fetch.manager.fetch.latency.",
    "consumer.share.fetch.manager.fetch.throttle.time.",
];

/// Returns the prefixes of the built-in subscription.
pub(crate) fn built_in_metrics() -> impl Iterator<Item = String> {
    BUILT_IN.iter().map(|prefix| format!("{DOMAIN}{prefix}"))
}

/// Adds one series to a summary. A metric that is not a standard one has no effect.
pub(crate) fn add(summary: &mut ClientSummary, name: &str, value: f64) {
    let standard = name.strip_prefix(DOMAIN).and_then(|name| {
        let mut kinds = KINDS.iter();
        kinds.find_map(|(prefix, kind)| Some((*kind, name.strip_prefix(prefix)?)))
    });
    let Some((kind, name)) = standard else {
        return;
    };
    // A share consumer may also have metrics with the prefix of a consumer.
    if summary.kind != Some(ClientKind::ShareConsumer) {
        summary.kind = Some(kind);
    }
    let count = |total: &mut Option<u64>| {
        *total = Some(total.unwrap_or(0).saturating_add(value as u64));
    };
    match name {
        "request.latency.avg" | "fetch.manager.fetch.latency.avg" => {
            summary.latency_avg_ms = Some(value);
        }
        "request.latency.max" | "fetch.manager.fetch.latency.max" => {
            summary.latency_max_ms = Some(value);
        }
        "produce.throttle.time.max" | "fetch.manager.fetch.throttle.time.max" => {
            summary.throttle_max_ms = Some(value);
        }
        // Failed rebalances are not errors: a classic consumer counts one whenever it first joins.
        "record.error.total"
        | "failed.authentication.total"
        | "fetch.manager.acknowledgements.error.total" => count(&mut summary.errors),
        "record.retry.total" => count(&mut summary.retries),
        "connection.creation.total" => count(&mut summary.connections_opened),
        _ => {}
    }
}
