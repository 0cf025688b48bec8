//! Sends changes of the registry to the controllers, and catches up with the changes that clients
//! made through other brokers.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};
use trimaran_api::controller::{
    RegisterSchema, SchemaChange, SchemaChanged, SchemaOutcome, SchemaRejection,
};
use trimaran_api::rest::schemas::error_codes;
use trimaran_api::rpc::{CallError, Request};
use trimaran_api::{headers, paths};
use trimaran_metadata::{MetadataVersion, SchemasImage};
use trimaran_types::KafkaError;
use trimaran_types::schemas::SubjectName;

use super::{SchemaOps, registry_error};
use crate::{OpError, OpResult, Reason, RequestContext};

/// The minimum time between the starts of two queries for the read index.
const QUERY_INTERVAL: Duration = Duration::from_millis(5);
/// How long a query for the read index is retried.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);
/// How long one controller may wait for a leader. A removed or isolated one must leave time for the others.
const LEADER_WAIT_MS: u64 = 800;

/// Lets concurrent callers share one query for the read index, so that the load on the controllers
/// does not depend on the number of requests.
#[derive(Debug, Default)]
pub(super) struct ReadBarrier {
    queries_started: AtomicU64,
    last_query: Mutex<Option<CompletedQuery>>,
}

#[derive(Debug)]
struct CompletedQuery {
    /// The number of queries that started before this one.
    sequence: u64,
    started_at: Instant,
    result: OpResult<u64>,
}

impl ReadBarrier {
    /// Returns the result of a query that started after this call. An earlier one could miss a change
    /// that the caller has seen acknowledged.
    async fn read_index(&self, query: impl Future<Output = OpResult<u64>>) -> OpResult<u64> {
        let sequence_min = self.queries_started.load(Ordering::SeqCst);
        let mut last_query = self.last_query.lock().await;
        if let Some(last) = &*last_query {
            if last.sequence >= sequence_min {
                return last.result.clone();
            }
            sleep_until(last.started_at + QUERY_INTERVAL).await;
        }
        let sequence = self.queries_started.fetch_add(1, Ordering::SeqCst);
        let started_at = Instant::now();
        let result = query.await;
        *last_query = Some(CompletedQuery {
            sequence,
            started_at,
            result: result.clone(),
        });
        result
    }
}

impl SchemaOps {
    /// Waits until this broker's image has every change that was acknowledged before the call.
    ///
    /// # Errors
    /// Fails with a retriable error if no controller is active, or if the image stays behind.
    pub fn catch_up_with_registry(&self) -> BoxFuture<'_, OpResult<()>> {
        Box::pin(async move {
            let query = Box::pin(self.query_read_index());
            let index = self.registry.barrier.read_index(query).await?;
            self.metadata
                .wait_until(|image| image.position.index >= index)
                .await;
            if self
                .metadata
                .with_image(|image| image.position.index < index)
            {
                return Err(possibly_stale("its metadata is behind"));
            }
            Ok(())
        })
    }

    async fn query_read_index(&self) -> OpResult<u64> {
        let request = Request::post(paths::SCHEMAS)
            .json(&SchemaChange::ReadIndex)
            .header(headers::TIMEOUT_MS, LEADER_WAIT_MS);
        let timeout = QUERY_TIMEOUT.min(self.request_timeout);
        let response = self
            .controllers
            .client
            .query::<SchemaChanged>(request, timeout);
        match response.await {
            Ok(changed) => Ok(changed.index),
            // While a controller of an earlier release runs, the registry is empty.
            Err(CallError::Refused(error)) if error.status.as_u16() == 404 => Ok(0),
            Err(error) => Err(possibly_stale(&format!(
                "no active controller responds ({error})"
            ))),
        }
    }

    /// Reads something that a later change can make outdated, such as a list or the latest version.
    /// If the broker cannot catch up first, it serves what its image has.
    ///
    /// # Errors
    /// Returns the error of `read` if the image is current, and a retriable error otherwise.
    pub(super) async fn read_current<T>(
        &self,
        read: impl FnOnce(&SchemasImage) -> OpResult<T>,
    ) -> OpResult<T> {
        let caught_up = self.catch_up_with_registry().await;
        read(&self.metadata.image().schemas).map_err(|error| caught_up.err().unwrap_or(error))
    }

    /// Checks that the cluster's `metadata.version` has the registry.
    ///
    /// # Errors
    /// Fails with 42205 if it does not.
    pub(crate) async fn require_registry(&self) -> OpResult<()> {
        self.require_level(MetadataVersion::V5, "the schema registry")
            .await
    }

    async fn require_level(&self, required: MetadataVersion, feature: &str) -> OpResult<()> {
        if self.metadata.image().metadata_version() < required {
            self.catch_up_with_registry().await?;
        }
        let actual = self.metadata.image().metadata_version();
        if actual >= required {
            return Ok(());
        }
        let message = format!(
            "{feature} needs metadata.version {}, but the cluster is at {}; upgrade all \
             nodes, then run: trimaran features upgrade",
            required.0, actual.0
        );
        Err(registry_error(
            error_codes::OPERATION_NOT_PERMITTED,
            message,
        ))
    }

    /// Sends a change, and waits until the image has the change or the cause of its rejection.
    ///
    /// # Errors
    /// Fails before `metadata.version` 5, or as `Controllers::post_change` does.
    pub(super) async fn propose_schema_change(
        &self,
        context: &RequestContext,
        change: &SchemaChange,
    ) -> OpResult<Result<SchemaOutcome, SchemaRejection>> {
        self.require_registry().await?;
        self.metadata.reject_on_standby(context, "schemas")?;
        let is_qualified = |subject: &SubjectName| !subject.context().is_default();
        let needs_contexts = match change {
            SchemaChange::Register(RegisterSchema { subject, .. })
            | SchemaChange::Delete { subject, .. } => is_qualified(subject),
            SchemaChange::SetLevel { subject, .. } | SchemaChange::SetMode { subject, .. } => {
                subject.iter().any(is_qualified)
            }
            SchemaChange::Configure { .. } | SchemaChange::ReserveIds { .. } => true,
            SchemaChange::ReadIndex => false,
        };
        if needs_contexts {
            self.require_level(MetadataVersion::V9, "a context or a configuration option")
                .await?;
        }
        if change.issues_ids() {
            self.require_complete_registry().await?;
        }
        let changed: SchemaChanged = self
            .controllers
            .post_change(context, paths::SCHEMAS, change)
            .await?;
        self.metadata
            .wait_until(|image| image.position.index >= changed.index)
            .await;
        Ok(changed.result)
    }

    /// Fails if the controllers have fewer entries than this broker, before its metadata follower has reported that.
    async fn require_complete_registry(&self) -> OpResult<()> {
        let seen = self.metadata.with_image(|image| image.position.index);
        let query = Box::pin(self.query_read_index());
        // Without an active controller, the change itself waits for one.
        match self.registry.barrier.read_index(query).await {
            Ok(index) if index < seen => Err(possibly_stale(
                "the controllers have less metadata than it has; see `trimaran health`",
            )),
            _ => Ok(()),
        }
    }

    /// Sends a change that cannot conflict.
    ///
    /// # Errors
    /// Fails as [`SchemaOps::propose_schema_change`] does, or if the controller rejects the change.
    pub(super) async fn commit_schema_change(
        &self,
        context: &RequestContext,
        change: &SchemaChange,
    ) -> OpResult<SchemaOutcome> {
        let result = self.propose_schema_change(context, change).await?;
        result.map_err(rejection_error)
    }
}

pub(super) fn rejection_error(rejection: SchemaRejection) -> OpError {
    registry_error(rejection.kind.error_code(), rejection.message)
}

pub(super) fn unexpected_outcome(outcome: &SchemaOutcome) -> OpError {
    let message = format!("unexpected response from the controller: {outcome:?}");
    OpError::new(KafkaError::UnknownServerError, message)
}

pub(super) fn possibly_stale(cause: &str) -> OpError {
    let message = format!(
        "this broker cannot confirm that its copy of the schema registry is current, because \
         {cause}; try again"
    );
    OpError::new(KafkaError::BrokerNotAvailable, message)
        .with_reason(Reason::NoController)
        .with_retriable(true)
}

#[cfg(test)]
mod tests {
    use futures_util::future::join_all;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn callers_share_a_query_but_never_one_that_started_before_them() {
        let (barrier, queries) = (ReadBarrier::default(), AtomicU64::new(0));
        let callers = (0..1_000).map(|_| {
            barrier.read_index(async {
                let number = queries.fetch_add(1, Ordering::SeqCst) + 1;
                tokio::time::sleep(Duration::from_secs(1)).await;
                Ok(number)
            })
        });
        let results = join_all(callers).await;
        assert_eq!(results[0], Ok(1));
        assert!(results[1..].iter().all(|result| *result == Ok(2)));
        assert_eq!(barrier.read_index(async { Ok(3) }).await, Ok(3));
    }
}
