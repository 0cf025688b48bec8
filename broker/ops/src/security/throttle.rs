//! Enforces client quotas: counts what each client uses, and tells a front end how long it must wait.
//!
//! A front end asks for the caller's [`Allowance`] of each kind, and spends from it. The request that
//! exceeds a quota is served, and the client's later requests are held back.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, Hash, RandomState};
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use tokio::time::Instant;
use trimaran_api::limits::Limit;
use trimaran_security::quota::{QuotaKind, Rate};

use super::SecurityOps;
use crate::RequestContext;
use crate::metadata::BrokerMetadata;

/// The most budgets that are tracked. Clients choose their ids, so beyond this number new ones share a
/// budget.
const BUDGETS_MAX: usize = 100_000;
/// The number of locks over which the budgets are spread.
const SHARDS: usize = 32;
/// The longest wait for the quotas on request time and new connections, as in Kafka.
const SHORT_WAIT_MAX: Duration = Duration::from_secs(1);
/// The longest wait for the quotas on bytes. A waiting connection is not read, so this also bounds how
/// long it can outlive its client.
const WAIT_MAX: Duration = Duration::from_secs(600);

/// What the clients of this broker have used recently.
#[derive(Debug)]
pub struct Throttles {
    started_at: Instant,
    /// A budget is identified by a hash of its names, with a key that clients do not know.
    hasher: RandomState,
    budgets: [Mutex<Budgets>; SHARDS],
    exceeded: Family<[(&'static str, &'static str); 1], Counter>,
    waits: Family<[(&'static str, &'static str); 1], Counter<f64, AtomicU64>>,
}

#[derive(Debug, Default)]
struct Budgets {
    usage: HashMap<u64, Usage>,
    /// When the idle budgets were last removed.
    swept_at: Duration,
}

#[derive(Debug, Default)]
struct Usage {
    rate: Rate,
    blocked_until: Duration,
}

impl Default for Throttles {
    fn default() -> Self {
        Self {
            started_at: Instant::now(),
            hasher: RandomState::new(),
            budgets: Default::default(),
            exceeded: Family::default(),
            waits: Family::default(),
        }
    }
}

impl Throttles {
    fn lock_shard(&self, key: u64) -> MutexGuard<'_, Budgets> {
        self.budgets[(key % SHARDS as u64) as usize].lock()
    }

    fn allowance(self: &Arc<Self>, kind: QuotaKind, limit: f64, names: impl Hash) -> Allowance {
        // A changed quota starts a new budget, so that raising it ends the wait for the old one.
        let mut key = self.hasher.hash_one((kind, limit.to_bits(), names));
        let now = self.started_at.elapsed();
        let mut budgets = self.lock_shard(key);
        if now.saturating_sub(budgets.swept_at) >= Rate::WINDOW {
            budgets.swept_at = now;
            (budgets.usage)
                .retain(|_, usage| !usage.rate.is_idle(now) || usage.blocked_until > now);
        }
        if budgets.usage.len() >= BUDGETS_MAX / SHARDS && !budgets.usage.contains_key(&key) {
            key = self.hasher.hash_one(kind);
        }
        Allowance {
            throttles: Arc::clone(self),
            key,
            kind,
            limit,
        }
    }

    /// Returns the caller's budget of this kind, if a quota applies.
    pub(crate) fn of_caller(
        self: &Arc<Self>,
        metadata: &BrokerMetadata,
        context: &RequestContext,
        kind: QuotaKind,
    ) -> Option<Allowance> {
        let user = context.principal.name();
        let client_id = context.client_id.as_deref().unwrap_or_default();
        let budget = metadata.with_image(|image| match image.quotas.is_empty() {
            true => None,
            false => image.quotas.budget(kind, user, client_id),
        })?;
        let names = (
            budget.is_per_user.then_some(user),
            budget.is_per_client_id.then_some(client_id),
        );
        Some(self.allowance(kind, budget.limit.get(), names))
    }

    /// Adds the counters to a metrics page.
    pub(crate) fn register_metrics(&self, registry: &mut Registry) {
        for kind in QuotaKind::ALL {
            drop(self.waits.get_or_create(&[("quota", kind.name())]));
            drop(self.exceeded.get_or_create(&[("quota", kind.name())]));
        }
        let help = "Requests and connections after which a client was over its quota";
        registry.register("quota_exceeded", help, self.exceeded.clone());
        registry.register(
            "throttle_seconds",
            "Time that clients were told to wait because of a quota",
            self.waits.clone(),
        );
    }
}

/// One budget of a client, which other clients may share.
#[derive(Debug, Clone)]
pub struct Allowance {
    throttles: Arc<Throttles>,
    key: u64,
    kind: QuotaKind,
    limit: f64,
}

impl Allowance {
    /// Returns what the quota limits.
    pub const fn kind(&self) -> QuotaKind {
        self.kind
    }

    /// Returns the most bytes that a client may use at once without having to wait.
    pub(crate) fn burst_bytes(&self) -> usize {
        (self.limit * Rate::WINDOW.as_secs_f64()) as usize
    }

    /// Returns how long the client must still wait for having exceeded the quota.
    pub fn wait(&self) -> Duration {
        let budgets = self.throttles.lock_shard(self.key);
        let until = budgets
            .usage
            .get(&self.key)
            .map(|usage| usage.blocked_until);
        until
            .unwrap_or_default()
            .saturating_sub(self.throttles.started_at.elapsed())
    }

    /// Counts bytes, or partitions for their quota, and returns how long the client must wait now.
    pub fn spend_bytes(&self, bytes: usize) -> Duration {
        if bytes > 0 {
            self.spend(bytes as f64, WAIT_MAX);
        }
        self.wait()
    }

    /// Runs `work`, and counts the time for which it occupies a thread. Time that it spends waiting is
    /// free. Returns its output, and how long the client must wait now.
    pub async fn spend_time<T>(&self, work: impl Future<Output = T>) -> (T, Duration) {
        let (mut work, mut busy) = (pin!(work), Duration::ZERO);
        let output = std::future::poll_fn(|cx| {
            let start = std::time::Instant::now();
            let result = work.as_mut().poll(cx);
            busy += start.elapsed();
            result
        })
        .await;
        (output, self.spend_busy_time(busy))
    }

    /// Counts time for which a thread was occupied, and returns how long the client must wait now.
    pub(crate) fn spend_busy_time(&self, busy: Duration) -> Duration {
        self.spend(busy.as_secs_f64() * 100.0, SHORT_WAIT_MAX)
    }

    fn spend(&self, amount: f64, wait_max: Duration) -> Duration {
        let now = self.throttles.started_at.elapsed();
        let mut budgets = self.throttles.lock_shard(self.key);
        let usage = budgets.usage.entry(self.key).or_default();
        usage.rate.record(now, amount);
        let wait = usage.rate.delay(now, self.limit).min(wait_max);
        // A long wait outlasts the samples that caused it, so a later request must not shorten it.
        usage.blocked_until = usage.blocked_until.max(now + wait);
        drop(budgets);
        if amount > 0.0 && !wait.is_zero() {
            let labels = [("quota", self.kind.name())];
            self.throttles.exceeded.get_or_create(&labels).inc();
            self.throttles
                .waits
                .get_or_create(&labels)
                .inc_by(wait.as_secs_f64());
        }
        wait
    }
}

impl SecurityOps {
    /// Returns whether the cluster has any quota. If it has none, a front end measures nothing.
    pub fn has_quotas(&self) -> bool {
        self.metadata.with_image(|image| !image.quotas.is_empty())
    }

    /// Returns the caller's budget of this kind, if a quota applies. A missing client id is empty.
    pub fn allowance(&self, context: &RequestContext, kind: QuotaKind) -> Option<Allowance> {
        self.throttles.of_caller(&self.metadata, context, kind)
    }

    /// Counts a new connection from `address`, and returns whether it may stay open. As in Kafka, a
    /// connection over the quota waits for up to a second, and is not counted if it is then closed.
    pub async fn admit_connection(&self, address: IpAddr) -> bool {
        let Some(limit) = self
            .metadata
            .with_image(|image| image.quotas.connection_rate(address))
        else {
            return true;
        };
        let kind = QuotaKind::ConnectionCreationRate;
        let allowance = self
            .throttles
            .allowance(kind, limit.get(), address.to_canonical());
        let wait = allowance.spend(1.0, SHORT_WAIT_MAX);
        if wait.is_zero() {
            return true;
        }
        tokio::time::sleep(wait).await;
        if allowance.spend(0.0, SHORT_WAIT_MAX).is_zero() {
            return true;
        }
        allowance.spend(-1.0, SHORT_WAIT_MAX);
        Limit::Quota.report(format_args!("{address} exceeds its {kind} quota"));
        tracing::warn!(%address, "rejected a connection: the address exceeds its {kind} quota");
        false
    }
}

#[cfg(test)]
mod tests {
    use trimaran_security::quota::{EntityName, QuotaEntity};

    use super::*;
    use crate::test_broker::{TestBroker, user_context};

    async fn broker_with_quota(entity: &QuotaEntity, kind: QuotaKind, limit: f64) -> TestBroker {
        let broker = TestBroker::serving().await;
        broker.edit_image(|image| image.quotas.set(entity, kind, limit.try_into().ok()));
        broker
    }

    #[tokio::test(start_paused = true)]
    async fn default_user_quota_gives_each_user_one_budget_for_all_client_ids() {
        let entity = QuotaEntity {
            user: Some(EntityName::Default),
            ..QuotaEntity::default()
        };
        let broker = broker_with_quota(&entity, QuotaKind::ProducerByteRate, 1_000.0).await;
        let allowance = |user, client_id: &str| {
            let mut context = user_context(user);
            context.client_id = Some(client_id.into());
            let ops = broker.app.ops().unwrap();
            assert!(
                ops.security
                    .allowance(&context, QuotaKind::ConsumerByteRate)
                    .is_none()
            );
            ops.security
                .allowance(&context, QuotaKind::ProducerByteRate)
                .unwrap()
        };
        assert_eq!(
            allowance("alice", "a").spend_bytes(40_000),
            Duration::from_secs(30)
        );
        assert_eq!(allowance("bob", "a").wait(), Duration::ZERO);
        // The wait outlasts the samples that caused it.
        tokio::time::advance(Duration::from_secs(25)).await;
        assert_eq!(allowance("alice", "b").wait(), Duration::from_secs(5));
        assert_eq!(
            allowance("alice", "b").spend_bytes(1),
            Duration::from_secs(5)
        );
        let kind = QuotaKind::ProducerByteRate;
        broker.edit_image(|image| image.quotas.set(&entity, kind, 9_000.0.try_into().ok()));
        assert_eq!(allowance("alice", "b").wait(), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn connections_over_the_rate_are_rejected_until_the_window_has_moved() {
        let entity = QuotaEntity {
            ip: Some(EntityName::Named("192.0.2.1".to_owned())),
            ..QuotaEntity::default()
        };
        let broker = broker_with_quota(&entity, QuotaKind::ConnectionCreationRate, 1.0).await;
        let ops = broker.app.ops().unwrap();
        let admit = |address: &str| ops.security.admit_connection(address.parse().unwrap());
        for _ in 0..10 {
            assert!(admit("192.0.2.1").await);
        }
        assert!(!admit("192.0.2.1").await);
        assert!(admit("192.0.2.2").await);
        tokio::time::advance(Duration::from_secs(11)).await;
        assert!(admit("192.0.2.1").await);
    }

    #[tokio::test(start_paused = true)]
    async fn concurrent_requests_are_all_counted() {
        let entity = QuotaEntity {
            user: Some(EntityName::Default),
            ..QuotaEntity::default()
        };
        let kind = QuotaKind::ProducerByteRate;
        let broker = broker_with_quota(&entity, kind, 100.0).await;
        let security = &broker.app.ops().unwrap().security;
        let allowance = &security.allowance(&user_context("alice"), kind).unwrap();
        let runtime = &tokio::runtime::Handle::current();
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(move || {
                    for _ in 0..2_000 {
                        let _paused_clock = runtime.enter();
                        allowance.spend_bytes(1);
                    }
                });
            }
        });
        assert_eq!(allowance.wait(), Duration::from_secs(160) - Rate::WINDOW);
    }
}
