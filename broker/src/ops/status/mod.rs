//! What the broker knows about its own state: readiness, problems and metrics.
//!
//! These operations are methods of [`App`], because they must work before the broker has started.

pub(crate) mod metrics;
pub(crate) mod problems;
pub(crate) mod readiness;

use trimaran_api::problems::Problem;

use self::readiness::ReadinessReport;
use crate::ops::App;

impl App {
    /// Returns whether client requests are accepted.
    pub(crate) fn accepts_requests(&self) -> bool {
        self.readiness.accepts_requests()
    }

    /// Returns whether the broker is ready, and the state of its replicas and log directories.
    pub(crate) fn readiness_report(&self) -> ReadinessReport {
        ReadinessReport {
            reasons: self.readiness.reasons(),
            out_of_service: self.readiness.out_of_service(),
            log_dirs: self.readiness.log_dirs(),
        }
    }

    /// Returns the current problems of this broker, the most severe first.
    pub(crate) fn local_problems(&self) -> Vec<Problem> {
        self.problems.current()
    }

    /// Renders the current metrics as OpenMetrics text.
    pub(crate) async fn metrics_page(&self) -> String {
        let collected = match self.ops() {
            Some(ops) => Some(tokio::join!(ops.group_metrics(), ops.transaction_metrics())),
            None => None,
        };
        self.metrics.text(|registry| {
            if let Some((groups, transactions)) = collected {
                groups.register(registry);
                transactions.register(registry);
            }
        })
    }
}
