//! What the broker knows about its own state: readiness, problems and metrics.
//!
//! These operations are methods of [`App`], because they must work before the broker has started.

pub(crate) mod metrics;
pub(crate) mod problems;
pub(crate) mod readiness;
pub(crate) mod rollout;
#[cfg(test)]
mod rollout_test;
pub(crate) mod security;

use std::sync::Arc;

use trimaran_api::Probe;
use trimaran_api::problems::Problem;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::KafkaError;

use self::readiness::{OutOfService, ReadinessReport};
use self::security::SecurityStatus;
use crate::ops::security::AuthorizerMode;
use crate::ops::{App, OpError, OpResult, RequestContext};

impl App {
    /// Returns whether client requests are accepted.
    pub(crate) fn accepts_requests(&self) -> bool {
        self.readiness.accepts_requests()
    }

    /// Returns whether the broker is ready, and the state of its replicas and log directories.
    pub(crate) fn readiness_report(&self) -> ReadinessReport {
        self.readiness.report()
    }

    /// Returns the readiness report as the caller may see it. Without Describe on the cluster, it
    /// names no partitions, paths or addresses.
    pub(crate) fn readiness_report_for(
        &self,
        context: &RequestContext,
        probe: Probe,
    ) -> ReadinessReport {
        let may_describe = match self.ops() {
            Some(ops) => ops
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
    pub(crate) fn readiness_report_without_details(&self, probe: Probe) -> ReadinessReport {
        ReadinessReport {
            reasons: match probe {
                Probe::Serving => self.readiness.reasons_without_details(),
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
    pub(crate) async fn describe_local_problems(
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
    pub(crate) async fn authorized_metrics_page(
        &self,
        context: &RequestContext,
    ) -> OpResult<String> {
        self.require_describe(context)?;
        Ok(self.metrics_page().await)
    }

    /// Includes the state of the security components in the problems and the metrics.
    pub(crate) fn watch_security(&self, status: SecurityStatus) {
        let status = Arc::new(status);
        self.metrics.observe_security(Arc::clone(&status));
        self.problems.add_source(move || status.problems());
    }

    fn require_describe(&self, context: &RequestContext) -> OpResult<()> {
        match self.ops() {
            Some(ops) => ops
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
        self.security.mode != AuthorizerMode::Enforce
            || self.security.policy.is_super_user(&context.principal)
    }

    /// Returns the current problems of this broker, the most severe first.
    pub(crate) async fn local_problems(&self) -> Vec<Problem> {
        let mut problems = self.problems.current();
        if let Some(ops) = self.ops() {
            problems.extend(Box::pin(ops.queue_problems()).await);
        }
        problems.sort_by_key(|problem| std::cmp::Reverse(problem.severity));
        problems
    }

    /// Renders the current metrics as OpenMetrics text.
    async fn metrics_page(&self) -> String {
        let collected = match self.ops() {
            Some(ops) => Some(tokio::join!(
                ops.group_metrics(),
                ops.queue_metrics(),
                ops.transaction_metrics()
            )),
            None => None,
        };
        self.metrics.text(|registry| {
            if let Some(ops) = self.ops() {
                let registry = registry.sub_registry_with_prefix("trimaran_broker");
                ops.clients.register_metrics(registry);
                ops.throttles.register_metrics(registry);
                metrics::register_space(registry, &ops.router().local().log_dirs());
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
    use crate::rest::test_client::TestBroker;

    #[tokio::test]
    async fn status_details_need_describe_on_the_cluster() {
        let broker = TestBroker::enforcing();
        let (app, alice) = (&broker.app, RequestContext::for_user("alice"));
        app.readiness.set_failure("/data/1 has failed".to_owned());
        let denied = KafkaError::ClusterAuthorizationFailed;
        assert_eq!(
            app.authorized_metrics_page(&alice).await.unwrap_err().code,
            denied
        );
        assert_eq!(
            app.describe_local_problems(&alice).await.unwrap_err().code,
            denied
        );
        let reasons = app.readiness_report_for(&alice, Probe::Serving).reasons;
        assert_eq!(reasons, ["the broker has failed; see its log"]);

        broker.allow("alice", Operation::Describe, Resource::CLUSTER);
        assert!(app.authorized_metrics_page(&alice).await.is_ok());
        assert!(app.describe_local_problems(&alice).await.is_ok());
        assert_eq!(
            app.readiness_report_for(&alice, Probe::Serving).reasons,
            ["/data/1 has failed"]
        );
    }

    #[tokio::test]
    async fn not_ready_error_has_no_details_if_acls_are_enforced() {
        for (broker, has_details) in [
            (TestBroker::serving(), true),
            (TestBroker::enforcing(), false),
        ] {
            let problem = Some("cannot reach 192.0.2.1:9093".to_owned());
            broker
                .app
                .readiness
                .set_phase(readiness::Phase::Metadata { problem });
            let response = broker.get("/topics").await;
            assert_eq!(response.status, 503);
            assert_eq!(
                response.text.contains("192.0.2.1"),
                has_details,
                "{response:?}"
            );
        }
    }
}
