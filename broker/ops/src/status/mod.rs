//! What the broker knows about its own state: its problems and metrics.
//!
//! These operations also work before the broker has started.

pub mod metrics;
pub mod problems;
pub mod security;

use std::sync::{Arc, OnceLock};

use trimaran_api::Probe;
use trimaran_api::problems::Problem;
use trimaran_data_plane::replicas::Replicas;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::KafkaError;

use self::metrics::Metrics;
use self::problems::Problems;
use self::security::SecurityStatus;
use crate::attached::AttachedSubject;
use crate::groups::GroupOps;
use crate::memory::MemoryBudgets;
use crate::queues::QueueOps;
use crate::readiness::{MissingKeysProbe, OutOfService, Readiness, ReadinessReport};
use crate::security::{Authorizer, AuthorizerMode, Security, SecurityOps};
use crate::transactions::TransactionOps;
use crate::{OpError, OpResult, RequestContext};

/// The operations on this broker's own state.
#[derive(Debug)]
pub struct StatusOps {
    /// The broker's current problems.
    pub problems: Problems,
    /// The broker's metrics.
    pub metrics: Metrics,
    readiness: Arc<Readiness>,
    security: Arc<Security>,
    sources: OnceLock<StatusSources>,
}

/// The parts of the status that exist once the broker has started.
#[derive(Debug)]
pub(crate) struct StatusSources {
    pub authorizer: Arc<Authorizer>,
    pub security: Arc<SecurityOps>,
    pub groups: Arc<GroupOps>,
    pub queues: Arc<QueueOps>,
    pub attached: Vec<Arc<dyn AttachedSubject>>,
    pub transactions: Arc<TransactionOps>,
    pub replicas: Arc<Replicas>,
    pub memory: Arc<MemoryBudgets>,
}

impl StatusOps {
    pub(crate) fn new(readiness: Arc<Readiness>, security: Arc<Security>) -> Self {
        Self {
            problems: Problems::default(),
            metrics: Metrics::default(),
            readiness,
            security,
            sources: OnceLock::new(),
        }
    }

    /// Includes `sources` in all later reports.
    pub(crate) fn start(&self, sources: StatusSources) {
        sources.replicas.observe_append_times(
            self.metrics
                .requests
                .append_observer(Arc::clone(&self.metrics.traffic)),
        );
        self.sources.get_or_init(|| sources);
    }

    /// Returns whether the broker is ready, and the state of its replicas and log directories.
    pub(crate) fn readiness_report(&self) -> ReadinessReport {
        self.readiness.report()
    }

    /// Returns the readiness report as the caller may see it. Without Describe on the cluster, it
    /// names no partitions, paths or addresses.
    pub fn readiness_report_for(&self, context: &RequestContext, probe: Probe) -> ReadinessReport {
        let may_describe = match self.sources.get() {
            Some(ops) => ops
                .authorizer
                .access(context)
                .is_visible(Operation::Describe, Resource::CLUSTER),
            None => self.is_allowed_without_acls(context),
        };
        if !may_describe {
            return self.readiness_report_without_details(probe);
        }
        let mut report = self.readiness_report();
        if probe == Probe::Rollout {
            report.reasons = self.readiness.rollout_reasons(true);
        }
        report
    }

    /// Returns the readiness report without partitions, paths and addresses, which anybody may see.
    pub fn readiness_report_without_details(&self, probe: Probe) -> ReadinessReport {
        ReadinessReport {
            reasons: match probe {
                Probe::Serving | Probe::Stop => self.readiness.reasons_without_details(),
                Probe::Rollout => self.readiness.rollout_reasons(false),
            },
            out_of_service: OutOfService::default(),
            log_dirs: Vec::new(),
        }
    }

    /// Returns the current problems of this broker to a caller with Describe on the cluster.
    ///
    /// # Errors
    /// Fails if the caller lacks the permission.
    pub async fn describe_local_problems(
        &self,
        context: &RequestContext,
    ) -> OpResult<Vec<Problem>> {
        self.require_describe(context)?;
        Ok(self.local_problems().await)
    }

    /// Renders the metrics for a caller with Describe on the cluster. They include all topics and
    /// groups, whatever the caller's other permissions.
    ///
    /// # Errors
    /// Fails if the caller lacks the permission.
    pub async fn authorized_metrics_page(&self, context: &RequestContext) -> OpResult<String> {
        self.require_describe(context)?;
        Ok(self.metrics_page().await)
    }

    /// Includes the state of the security components in the problems and the metrics.
    pub fn watch_security(&self, status: SecurityStatus) {
        let listeners = status.listeners.clone();
        let lacks_keys = move || listeners.iter().any(|it| it.lacks_keys());
        self.readiness
            .missing_keys
            .get_or_init(|| MissingKeysProbe(Box::new(lacks_keys)));
        let status = Arc::new(status);
        self.metrics.observe_security(Arc::clone(&status));
        self.problems.add_source(move || status.problems());
    }

    fn require_describe(&self, context: &RequestContext) -> OpResult<()> {
        match self.sources.get() {
            Some(ops) => ops
                .authorizer
                .access(context)
                .require(Operation::Describe, Resource::CLUSTER),
            None if self.is_allowed_without_acls(context) => Ok(()),
            None => Err(OpError::new(
                KafkaError::BrokerNotAvailable,
                "the broker is starting, and admits only super users until it has loaded the ACLs",
            )),
        }
    }

    fn is_allowed_without_acls(&self, context: &RequestContext) -> bool {
        self.security.mode() != AuthorizerMode::Enforce
            || self.security.policy.is_super_user(&context.principal)
    }

    /// Returns the current problems of this broker, the most severe first.
    pub(crate) async fn local_problems(&self) -> Vec<Problem> {
        let mut problems = self.problems.current();
        if let Some(ops) = self.sources.get() {
            problems.extend(Box::pin(ops.queues.queue_problems()).await);
            problems.extend(Box::pin(ops.groups.streams_problems()).await);
            problems.extend(Box::pin(ops.groups.incident_problems()).await);
            problems.extend(ops.groups.offset_problems());
            problems.extend(ops.attached.iter().flat_map(|subject| subject.problems()));
            problems.extend(ops.transactions.hanging_problems());
        }
        problems.sort_by_key(|problem| std::cmp::Reverse(problem.severity));
        problems
    }

    /// Renders the current metrics as OpenMetrics text.
    async fn metrics_page(&self) -> String {
        let collected = match self.sources.get() {
            Some(ops) => Some(tokio::join!(
                ops.groups.group_metrics(),
                ops.queues.queue_metrics(),
                ops.transactions.transaction_metrics()
            )),
            None => None,
        };
        self.metrics.text(|registry| {
            if let Some(ops) = self.sources.get() {
                let registry = registry.sub_registry_with_prefix("trimaran_broker");
                ops.security.clients.register_metrics(registry);
                ops.security.throttles.register_metrics(registry);
                for subject in &ops.attached {
                    subject.register_metrics(registry);
                }
                metrics::register_space(registry, &ops.replicas.log_dirs());
                metrics::register_load(registry, &ops.replicas, &ops.memory);
                self.metrics
                    .traffic
                    .register_breakdown(registry, &ops.replicas.context().current_image());
            }
            if let Some((groups, queues, transactions)) = collected {
                groups.register(registry);
                queues.register(registry);
                transactions.register(registry);
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_broker::{TestBroker, user_context};

    #[tokio::test]
    async fn status_details_need_describe_on_the_cluster() {
        let broker = TestBroker::enforcing().await;
        let (app, alice) = (&broker.app, user_context("alice"));
        app.readiness.set_failure("/data/1 has failed".to_owned());
        let denied = KafkaError::ClusterAuthorizationFailed;
        assert_eq!(
            app.status
                .authorized_metrics_page(&alice)
                .await
                .unwrap_err()
                .code,
            denied
        );
        assert_eq!(
            app.status
                .describe_local_problems(&alice)
                .await
                .unwrap_err()
                .code,
            denied
        );
        let reasons = app
            .status
            .readiness_report_for(&alice, Probe::Serving)
            .reasons;
        assert_eq!(reasons, ["the broker has failed; see its log"]);

        broker.allow("alice", Operation::Describe, Resource::CLUSTER);
        assert!(app.status.authorized_metrics_page(&alice).await.is_ok());
        assert!(app.status.describe_local_problems(&alice).await.is_ok());
        assert_eq!(
            app.status
                .readiness_report_for(&alice, Probe::Serving)
                .reasons,
            ["/data/1 has failed"]
        );
    }
}
