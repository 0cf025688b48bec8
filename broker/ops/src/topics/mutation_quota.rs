//! Applies `controller_mutation_rate`, the quota on the partitions that a client creates or deletes.

use trimaran_api::limits::Limit;
use trimaran_security::quota::QuotaKind;
use trimaran_types::KafkaError;

use super::TopicOps;
use crate::security::Allowance;
use crate::{OpError, OpResult, RequestContext};

const KIND: QuotaKind = QuotaKind::ControllerMutationRate;

impl TopicOps {
    /// Rejects a change while the caller's earlier ones exceed its quota.
    pub(super) fn check_mutation_quota(&self, context: &RequestContext) -> OpResult<()> {
        let wait = self.mutation_allowance(context).map(|it| it.wait());
        match wait.filter(|it| context.is_quota_strict && !it.is_zero()) {
            Some(wait) => {
                Limit::Quota.report(format_args!(
                    "{} exceeds its {KIND} quota",
                    context.principal
                ));
                Err(OpError::new(
                    KafkaError::ThrottlingQuotaExceeded,
                    format!(
                        "the {KIND} quota is exceeded; retry in {} ms",
                        wait.as_millis()
                    ),
                ))
            }
            None => Ok(()),
        }
    }

    /// Counts partitions that were created or deleted for the caller.
    pub(super) fn count_mutations(&self, context: &RequestContext, partitions: usize) {
        if let Some(allowance) = self.mutation_allowance(context) {
            allowance.spend_bytes(partitions);
        }
    }

    fn mutation_allowance(&self, context: &RequestContext) -> Option<Allowance> {
        let allowance = self.throttles.of_caller(&self.metadata, context, KIND);
        allowance.filter(|_| !context.principal.is_internal())
    }
}
