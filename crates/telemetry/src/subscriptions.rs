//! [`Subscriptions`]: decides which metrics a client pushes, and how often.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use regex::Regex;
use trimaran_types::ClientInstanceId;

use crate::settings::{self, Attribute, INTERVAL_MS_DEFAULT, InvalidSubscription};
use crate::{ClientSoftware, summary};

/// The prefix that selects every metric. Clients recognise it only if it stands alone.
const ALL_METRICS: &str = "*";

/// The properties of a client that subscriptions match.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientIdentity {
    /// The client's `client.id`.
    pub client_id: String,
    /// The client's library.
    pub software: ClientSoftware,
    /// The client's end of its connection.
    pub address: SocketAddr,
}

/// What one client instance must push.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PushPlan {
    /// A checksum of the other fields and the instance id. Brokers agree on it, so a client can move
    /// to another broker.
    pub subscription_id: i32,
    /// The prefixes of the metrics, sorted. If there are none, the client only polls for changes.
    pub metrics: Vec<String>,
    /// The time between two requests.
    pub interval_ms: u32,
}

#[derive(Debug, Clone)]
struct Subscription {
    metrics: Vec<String>,
    interval_ms: u32,
    patterns: BTreeMap<Attribute, Regex>,
}

impl Subscription {
    fn matches(&self, id: ClientInstanceId, client: &ClientIdentity) -> bool {
        self.patterns
            .iter()
            .all(|(attribute, pattern)| match attribute {
                Attribute::InstanceId => pattern.is_match(&id.to_string()),
                Attribute::ClientId => pattern.is_match(&client.client_id),
                Attribute::SoftwareName => pattern.is_match(&client.software.name),
                Attribute::SoftwareVersion => pattern.is_match(&client.software.version),
                Attribute::SourceAddress => {
                    pattern.is_match(&client.address.ip().to_canonical().to_string())
                }
                Attribute::SourcePort => pattern.is_match(&client.address.port().to_string()),
            })
    }
}

/// The configured subscriptions, and the built-in one for latency and errors.
#[derive(Debug, Clone)]
pub struct Subscriptions {
    built_in_interval_ms: Option<u32>,
    configured: Vec<Subscription>,
}

impl Subscriptions {
    /// Starts with only the built-in subscription, or with none if it has no interval.
    pub const fn new(built_in_interval_ms: Option<u32>) -> Self {
        Self {
            built_in_interval_ms,
            configured: Vec::new(),
        }
    }

    /// Adds a subscription with these settings.
    ///
    /// # Errors
    /// Fails, and adds nothing, if a value is invalid.
    pub fn add<'a>(
        &mut self,
        values: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<(), InvalidSubscription> {
        let values: BTreeMap<&str, &str> = values.into_iter().collect();
        let text = |name: &str| values.get(name).copied().unwrap_or_default();
        let metrics = settings::parse_list(settings::METRICS, text(settings::METRICS))?;
        let interval = values.get(settings::INTERVAL_MS).copied();
        self.configured.push(Subscription {
            metrics: metrics.into_iter().map(str::to_owned).collect(),
            interval_ms: interval.map_or(Ok(INTERVAL_MS_DEFAULT), settings::parse_interval)?,
            patterns: settings::parse_patterns(text(settings::MATCH))?,
        });
        Ok(())
    }

    /// Combines the subscriptions that match a client: all their metrics, at their shortest interval.
    ///
    /// The built-in interval applies only if no configured subscription matches. Otherwise it would
    /// multiply the cost of a large subscription with a long interval.
    pub fn plan(&self, id: ClientInstanceId, client: &ClientIdentity) -> PushPlan {
        let mut metrics = BTreeSet::new();
        let mut interval_ms = None;
        for subscription in &self.configured {
            if subscription.matches(id, client) {
                metrics.extend(subscription.metrics.iter().cloned());
                // As in Kafka, the default is also the longest interval.
                let shortest = interval_ms.unwrap_or(INTERVAL_MS_DEFAULT);
                interval_ms = Some(subscription.interval_ms.min(shortest));
            }
        }
        if self.built_in_interval_ms.is_some() && !client.software.has_telemetry_defect() {
            metrics.extend(summary::built_in_metrics());
            interval_ms = interval_ms.or(self.built_in_interval_ms);
        }
        let interval_ms = interval_ms.unwrap_or(INTERVAL_MS_DEFAULT);
        let metrics = if metrics.contains(ALL_METRICS) {
            vec![ALL_METRICS.to_owned()]
        } else {
            without_covered_prefixes(metrics)
        };
        let checksum = crc32c::crc32c(format!("{id} {interval_ms} {metrics:?}").as_bytes());
        PushPlan {
            subscription_id: checksum.cast_signed(),
            metrics,
            interval_ms,
        }
    }
}

/// Drops each prefix that a shorter one covers. Some clients send a metric once for each prefix that matches it.
fn without_covered_prefixes(prefixes: BTreeSet<String>) -> Vec<String> {
    let mut prefixes = Vec::from_iter(prefixes);
    prefixes.dedup_by(|longer, shorter| longer.starts_with(shorter.as_str()));
    prefixes
}

#[cfg(test)]
pub(crate) mod tests {
    use uuid::Uuid;

    use super::*;

    const ID: ClientInstanceId = ClientInstanceId::from_uuid(Uuid::from_u128(7));

    pub(crate) fn client(version: &str) -> ClientIdentity {
        ClientIdentity {
            client_id: "billing-1".to_owned(),
            software: ClientSoftware::new("apache-kafka-java", version),
            address: "[::ffff:192.0.2.1]:4711".parse().unwrap(),
        }
    }

    fn plan(built_in_interval_ms: Option<u32>, configured: &[&[(&str, &str)]]) -> PushPlan {
        let mut subscriptions = Subscriptions::new(built_in_interval_ms);
        for values in configured {
            subscriptions.add(values.iter().copied()).unwrap();
        }
        subscriptions.plan(ID, &client("4.4.0"))
    }

    #[test]
    fn every_pattern_must_match_the_whole_attribute() {
        for (patterns, expected) in [
            ("", true),
            ("client_id=billing-.*, client_source_port=4711", true),
            ("client_id=billing-.*, client_source_port=1", false),
            ("client_id=billing", false),
            ("client_id=billing|x", false),
            ("client_id=x,client_id=billing-1", true),
            ("client_instance_id=AAAAAAAAAAAAAAAAAAAABw", true),
            (r"client_source_address=192\.0\.2\.1", true),
            (
                "client_software_name=.*java,client_software_version=4.*",
                true,
            ),
        ] {
            let plan = plan(None, &[&[("metrics", "a"), ("match", patterns)]]);
            assert_eq!(plan.metrics == ["a"], expected, "{patterns}");
        }
    }

    #[test]
    fn matching_subscriptions_combine_their_metrics_at_the_shortest_interval() {
        let first = [("metrics", "b.x,a"), ("interval.ms", "2000")];
        let second = [("metrics", "b.,b.y"), ("interval.ms", "5000")];
        let combined = plan(None, &[&first, &second]);
        assert_eq!(combined.metrics, ["a", "b."]);
        assert_eq!(combined.interval_ms, 2_000);
        assert_eq!(combined, plan(None, &[&second, &first]));
        assert_ne!(
            combined.subscription_id,
            plan(None, &[&first]).subscription_id
        );
        assert_eq!(plan(None, &[&first, &[("metrics", "*")]]).metrics, ["*"]);
    }

    #[test]
    fn built_in_subscription_adds_its_metrics_but_does_not_shorten_a_configured_interval() {
        let alone = plan(Some(30_000), &[]);
        assert_eq!(alone.interval_ms, 30_000);
        let combined = plan(Some(30_000), &[&[("metrics", "a")]]);
        assert_eq!(combined.interval_ms, INTERVAL_MS_DEFAULT);
        assert_eq!(combined.metrics[1..], alone.metrics);
        assert!(!alone.metrics.is_empty() && plan(None, &[]).metrics.is_empty());
    }

    #[test]
    fn release_with_a_defect_gets_only_configured_subscriptions() {
        let mut subscriptions = Subscriptions::new(Some(30_000));
        assert!(subscriptions.plan(ID, &client("3.8.0")).metrics.is_empty());
        subscriptions.add([("metrics", "a")]).unwrap();
        assert_eq!(subscriptions.plan(ID, &client("3.8.0")).metrics, ["a"]);
    }
}
