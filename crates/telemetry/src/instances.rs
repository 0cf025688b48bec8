//! [`Instances`]: the client instances of one broker, and the rules for their requests.
//!
//! An instance expires three intervals after its last request, and after a minute at the earliest.
//! A broker accepts a push from an instance that it does not know, so forgetting one loses only its
//! latest report.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_types::{ClientInstanceId, KafkaError, MonotonicTime};

use crate::{ClientIdentity, PushPlan, Report};

const EXPIRY_MS_MIN: u64 = 60_000;
const EXPIRY_INTERVALS: u64 = 3;

/// Identifies an instance. Clients can send any id, so each principal has its own instances.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct InstanceKey {
    /// The id that a broker assigned.
    pub id: ClientInstanceId,
    /// The principal of the instance's connection.
    pub principal: String,
}

/// The bounds on the memory of all instances.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InstanceLimits {
    /// The most instances. A further one replaces the instance that expires first.
    pub instances_max: usize,
    /// The memory for series. A report that does not fit keeps its summary.
    pub series_bytes_max: usize,
}

/// The fields of a push that decide whether it is admitted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Push {
    /// The subscription that the client follows.
    pub subscription_id: i32,
    /// Whether the client is closing.
    pub is_terminating: bool,
    /// Whether the broker knows the codec.
    pub is_codec_supported: bool,
}

/// Why a request is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// The client must wait for its interval.
    #[error("the request arrived before the end of the push interval")]
    TooEarly,
    /// The client must not push again.
    #[error("the client instance has already sent its terminating push")]
    Terminated,
    /// The client must request its subscription again.
    #[error("the subscription has changed")]
    UnknownSubscription,
    /// The client must request the accepted codecs again.
    #[error("the compression type is unknown")]
    UnsupportedCodec,
}

impl Rejection {
    /// Returns Kafka's error.
    pub const fn code(self) -> KafkaError {
        match self {
            Self::TooEarly => KafkaError::ThrottlingQuotaExceeded,
            Self::Terminated => KafkaError::InvalidRequest,
            Self::UnknownSubscription => KafkaError::UnknownSubscriptionId,
            Self::UnsupportedCodec => KafkaError::UnsupportedCompressionType,
        }
    }
}

/// An instance that has pushed metrics.
#[derive(Debug, Clone, Copy)]
pub struct ReportedInstance<'a> {
    /// The instance.
    pub key: &'a InstanceKey,
    /// The client at its latest request.
    pub client: &'a ClientIdentity,
    /// The latest metrics.
    pub report: &'a Report,
    /// When they arrived.
    pub reported_at: MonotonicTime,
    /// Whether the client has announced that it closes.
    pub is_terminated: bool,
}

/// The last request that was in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LastRequest {
    /// Any request may follow at once.
    None,
    /// The first push may follow at once, because clients delay it by a random time.
    Subscribe(MonotonicTime),
    Push(MonotonicTime),
}

#[derive(Debug)]
struct Instance {
    client: ClientIdentity,
    subscription_id: i32,
    last_request: LastRequest,
    /// Whether the last push got an error that asks the client to subscribe again.
    must_subscribe: bool,
    is_terminated: bool,
    expires_at: MonotonicTime,
    report: Option<(MonotonicTime, Report)>,
    series_bytes: usize,
}

/// The client instances of one broker.
#[derive(Debug)]
pub struct Instances {
    limits: InstanceLimits,
    instances: BTreeMap<InstanceKey, Instance>,
    /// One entry for each instance.
    expiries: BTreeSet<(MonotonicTime, InstanceKey)>,
    /// The sum over all instances.
    series_bytes: usize,
    evictions: u64,
    /// When the last evicted report would have expired.
    incomplete_until: MonotonicTime,
}

impl Instances {
    /// Starts without instances.
    pub const fn new(limits: InstanceLimits) -> Self {
        Self {
            limits,
            instances: BTreeMap::new(),
            expiries: BTreeSet::new(),
            series_bytes: 0,
            evictions: 0,
            incomplete_until: MonotonicTime(0),
        }
    }

    /// Admits a request for the instance's subscription.
    ///
    /// # Errors
    /// Fails if the instance has sent a request within its interval, unless the subscription has changed.
    pub fn subscribe(
        &mut self,
        now: MonotonicTime,
        key: &InstanceKey,
        client: ClientIdentity,
        plan: &PushPlan,
    ) -> Result<(), Rejection> {
        let instance = self.refresh(now, key, client, plan);
        if let LastRequest::Subscribe(previous) | LastRequest::Push(previous) =
            instance.last_request
            && is_too_early(now, previous, plan)
            && !instance.must_subscribe
        {
            return Err(Rejection::TooEarly);
        }
        instance.last_request = LastRequest::Subscribe(now);
        instance.must_subscribe = false;
        Ok(())
    }

    /// Admits a push. The caller then decodes it, and calls [`Instances::store`].
    ///
    /// # Errors
    /// Fails for the first [`Rejection`] that applies, in Kafka's order.
    pub fn admit_push(
        &mut self,
        now: MonotonicTime,
        key: &InstanceKey,
        client: ClientIdentity,
        plan: &PushPlan,
        push: Push,
    ) -> Result<(), Rejection> {
        let instance = self.refresh(now, key, client, plan);
        if instance.is_terminated {
            return Err(Rejection::Terminated);
        }
        instance.is_terminated = push.is_terminating;
        instance.must_subscribe = false;
        if let LastRequest::Push(previous) = instance.last_request
            && is_too_early(now, previous, plan)
            && !push.is_terminating
        {
            return Err(Rejection::TooEarly);
        }
        instance.last_request = LastRequest::Push(now);
        let rejection = if push.subscription_id != plan.subscription_id {
            Rejection::UnknownSubscription
        } else if !push.is_codec_supported {
            Rejection::UnsupportedCodec
        } else {
            return Ok(());
        };
        instance.must_subscribe = true;
        Err(rejection)
    }

    /// Replaces the report of an instance, and returns the number of its omitted series.
    pub fn store(&mut self, now: MonotonicTime, key: &InstanceKey, mut report: Report) -> usize {
        let Some(instance) = self.instances.get_mut(key) else {
            return 0;
        };
        self.series_bytes -= instance.series_bytes;
        instance.series_bytes = report.shrink_to(self.limits.series_bytes_max - self.series_bytes);
        self.series_bytes += instance.series_bytes;
        let omitted = report.omitted;
        instance.report = Some((now, report));
        omitted
    }

    /// Iterates over the instances that have a report and have not expired, in the order of their ids.
    pub fn reported(&self, now: MonotonicTime) -> impl Iterator<Item = ReportedInstance<'_>> {
        self.instances.iter().filter_map(move |(key, instance)| {
            let (reported_at, report) = instance.report.as_ref()?;
            (now < instance.expires_at).then_some(ReportedInstance {
                key,
                client: &instance.client,
                report,
                reported_at: *reported_at,
                is_terminated: instance.is_terminated,
            })
        })
    }

    /// Returns how many instances were replaced before they expired.
    pub const fn evictions(&self) -> u64 {
        self.evictions
    }

    /// Returns whether [`Instances::reported`] lacks an instance because of the limit.
    pub fn is_truncated(&self, now: MonotonicTime) -> bool {
        now < self.incomplete_until
    }

    /// Creates the instance if necessary, and postpones its expiry.
    fn refresh(
        &mut self,
        now: MonotonicTime,
        key: &InstanceKey,
        client: ClientIdentity,
        plan: &PushPlan,
    ) -> &mut Instance {
        self.make_room(now, key);
        let expiry_ms = EXPIRY_MS_MIN.max(EXPIRY_INTERVALS * u64::from(plan.interval_ms));
        let expires_at = now.plus_ms(expiry_ms);
        let instance = self.instances.entry(key.clone()).or_insert(Instance {
            client: client.clone(),
            subscription_id: plan.subscription_id,
            last_request: LastRequest::None,
            must_subscribe: false,
            is_terminated: false,
            expires_at,
            report: None,
            series_bytes: 0,
        });
        self.expiries.remove(&(instance.expires_at, key.clone()));
        self.expiries.insert((expires_at, key.clone()));
        instance.expires_at = expires_at;
        instance.client = client;
        if instance.subscription_id != plan.subscription_id {
            instance.subscription_id = plan.subscription_id;
            instance.last_request = LastRequest::None;
        }
        instance
    }

    /// Removes the expired instances, and one more if `key` would exceed the limit.
    fn make_room(&mut self, now: MonotonicTime, key: &InstanceKey) {
        debug_assert_eq!(self.instances.len(), self.expiries.len());
        while let Some((expires_at, first)) = self.expiries.first() {
            let is_expired = *expires_at <= now;
            let is_full = self.instances.len() >= self.limits.instances_max
                && !self.instances.contains_key(key);
            if !is_expired && !is_full {
                return;
            }
            if let Some(removed) = self.instances.remove(first) {
                self.series_bytes -= removed.series_bytes;
                self.evictions += u64::from(!is_expired);
                if removed.report.is_some() {
                    self.incomplete_until = self.incomplete_until.max(removed.expires_at);
                }
            }
            self.expiries.pop_first();
        }
    }
}

/// A tenth of the interval is tolerated, because a client times its requests with another clock.
fn is_too_early(now: MonotonicTime, previous: MonotonicTime, plan: &PushPlan) -> bool {
    now.ms_since(previous) < u64::from(plan.interval_ms - plan.interval_ms / 10)
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::report::tests::report;
    use crate::subscriptions::tests::client;

    const PUSH: Push = Push {
        subscription_id: 1,
        is_terminating: false,
        is_codec_supported: true,
    };

    struct Fixture {
        instances: Instances,
        plan: PushPlan,
    }

    fn key(number: u128) -> InstanceKey {
        InstanceKey {
            id: ClientInstanceId::from_uuid(Uuid::from_u128(number)),
            principal: "User:alice".to_owned(),
        }
    }

    impl Fixture {
        fn new() -> Self {
            Self {
                instances: Instances::new(InstanceLimits {
                    instances_max: 2,
                    series_bytes_max: 3_500,
                }),
                plan: PushPlan {
                    subscription_id: 1,
                    metrics: Vec::new(),
                    interval_ms: 1_000,
                },
            }
        }

        fn subscribe(&mut self, now: u64) -> Result<(), Rejection> {
            let now = MonotonicTime(now);
            self.instances
                .subscribe(now, &key(1), client("4"), &self.plan)
        }

        fn push(&mut self, now: u64, push: Push) -> Result<(), Rejection> {
            let now = MonotonicTime(now);
            self.instances
                .admit_push(now, &key(1), client("4"), &self.plan, push)
        }

        /// Pushes `count` series of about 1,000 bytes, and returns how many are omitted.
        fn report(&mut self, now: u64, key: &InstanceKey, count: usize) -> usize {
            let now = MonotonicTime(now);
            self.instances
                .admit_push(now, key, client("4"), &self.plan, PUSH)
                .unwrap();
            let series = (0..count).map(|index| (format!("{index:1000}"), 1.0));
            self.instances.store(now, key, report(series))
        }

        fn listed(&self, now: u64) -> Vec<InstanceKey> {
            let reported = self.instances.reported(MonotonicTime(now));
            reported.map(|instance| instance.key.clone()).collect()
        }
    }

    #[test]
    fn only_the_first_and_the_terminating_push_may_precede_the_interval() {
        let mut fixture = Fixture::new();
        assert_eq!(fixture.subscribe(0), Ok(()));
        assert_eq!(fixture.subscribe(1), Err(Rejection::TooEarly));
        assert_eq!(fixture.push(2, PUSH), Ok(()));
        assert_eq!(fixture.push(500, PUSH), Err(Rejection::TooEarly));
        assert_eq!(fixture.subscribe(501), Err(Rejection::TooEarly));
        assert_eq!(fixture.push(1_001, PUSH), Ok(()));
        let last = Push {
            is_terminating: true,
            ..PUSH
        };
        assert_eq!(fixture.push(1_002, last), Ok(()));
        assert_eq!(fixture.push(5_000, PUSH), Err(Rejection::Terminated));
        assert_eq!(fixture.push(9_000, PUSH), Err(Rejection::Terminated));
    }

    #[test]
    fn client_may_subscribe_at_once_after_a_changed_subscription_or_an_unknown_codec() {
        let mut fixture = Fixture::new();
        assert_eq!(fixture.push(0, PUSH), Ok(()));
        fixture.plan.subscription_id = 2;
        assert_eq!(fixture.push(1, PUSH), Err(Rejection::UnknownSubscription));
        assert_eq!(fixture.subscribe(2), Ok(()));
        let unknown_codec = Push {
            subscription_id: 2,
            is_codec_supported: false,
            ..PUSH
        };
        let rejected = fixture.push(3, unknown_codec);
        assert_eq!(rejected, Err(Rejection::UnsupportedCodec));
        assert_eq!(fixture.subscribe(4), Ok(()));
        assert_eq!(fixture.subscribe(5), Err(Rejection::TooEarly));
    }

    #[test]
    fn further_instance_replaces_the_one_that_expires_first() {
        let mut fixture = Fixture::new();
        for (now, number) in [(0, 1), (1, 2), (2_000, 1), (2_001, 3)] {
            fixture.report(now, &key(number), 1);
        }
        assert_eq!(fixture.listed(2_001), [key(1), key(3)]);
        assert_eq!(fixture.instances.evictions(), 1);
        assert!(fixture.instances.is_truncated(MonotonicTime(60_000)));
        assert!(!fixture.instances.is_truncated(MonotonicTime(60_001)));
        assert_eq!(fixture.listed(62_000), [key(3)]);
        fixture.report(62_000, &key(4), 1);
        assert_eq!(fixture.instances.evictions(), 1);
    }

    #[test]
    fn series_share_a_budget_that_replaced_and_expired_reports_release() {
        let mut fixture = Fixture::new();
        assert_eq!(fixture.report(0, &key(1), 2), 0);
        assert_eq!(fixture.report(1_000, &key(1), 2), 0);
        assert_eq!(fixture.report(2_000, &key(2), 3), 2);
        assert_eq!(fixture.report(61_000, &key(2), 3), 0);
    }

    #[test]
    fn another_principal_cannot_replace_a_report() {
        let mut fixture = Fixture::new();
        let other = InstanceKey {
            principal: "User:bob".to_owned(),
            ..key(1)
        };
        fixture.report(0, &key(1), 1);
        fixture.report(0, &other, 1);
        assert_eq!(fixture.listed(0), [key(1), other]);
    }
}
