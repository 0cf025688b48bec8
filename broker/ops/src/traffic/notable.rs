//! [`NotableRequests`]: the recent requests that were slow or rejected, for `trimaran top`.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::Mutex;
use trimaran_api::limits::Limit;
use trimaran_api::rest::top::NotableRequest;
use trimaran_broker_cluster::wall_clock;
use trimaran_types::{BrokerId, KafkaError};

use super::breakdown::ClientName;
use crate::{OpError, RequestContext};

/// A request that does not wait by design is slow from this duration on.
pub const SLOW: Duration = Duration::from_millis(500);

const ENTRIES_MAX: usize = 200;
const RETENTION_MS: i64 = 3_600_000;
const TEXT_CHARACTERS_MAX: usize = 300;

/// The entries, latest first. A repeated request counts towards its entry, so it does not displace
/// the others.
#[derive(Debug, Default)]
pub struct NotableRequests(Mutex<VecDeque<NotableRequest>>);

impl NotableRequests {
    /// Records a request that was rejected with `error`, or else was slow.
    pub fn record(
        &self,
        caller: Option<&RequestContext>,
        operation: &str,
        resource: &str,
        error: Option<&str>,
        cause: &str,
    ) {
        let mut entry = NotableRequest {
            broker_id: BrokerId(0),
            at: wall_clock::now(),
            count: 1,
            operation: format!("{operation:.64}"),
            resource: format!("{resource:.TEXT_CHARACTERS_MAX$}"),
            principal: caller
                .map(|it| it.principal.to_string())
                .unwrap_or_default(),
            client: caller
                .map(|it| ClientName::of(it).to_string())
                .unwrap_or_default(),
            error: error.map(str::to_owned),
            cause: format!("{cause:.TEXT_CHARACTERS_MAX$}"),
        };
        let mut entries = self.0.lock();
        let earlier = entries
            .iter()
            .position(|it| identity(it) == identity(&entry));
        entry.count += earlier
            .and_then(|index| entries.remove(index))
            .map_or(0, |it| it.count);
        entries.push_front(entry);
        entries.truncate(ENTRIES_MAX);
    }

    /// Records a request that took `duration`, which is at least [`SLOW`].
    pub fn record_slow(
        &self,
        caller: &RequestContext,
        operation: &str,
        resource: &str,
        duration: Duration,
    ) {
        self.record(
            Some(caller),
            operation,
            resource,
            None,
            &format!("took {} ms", duration.as_millis()),
        );
    }

    /// Records a write that failed for one partition.
    pub(crate) fn record_failed_produce(
        &self,
        caller: &RequestContext,
        topic: &str,
        error: &OpError,
    ) {
        if let KafkaError::MessageTooLarge | KafkaError::RecordListTooLarge = error.code {
            Limit::RecordSize.report(format_args!(
                "{} wrote to {topic}: {error}",
                caller.principal
            ));
        }
        self.record(
            Some(caller),
            "Produce",
            topic,
            Some(error.code.name()),
            &error.message,
        );
    }

    pub(crate) fn recent(&self, broker_id: BrokerId) -> Vec<NotableRequest> {
        let (mut entries, now) = (self.0.lock(), wall_clock::now());
        entries.retain(|it| now.0 - it.at.0 < RETENTION_MS);
        entries
            .iter()
            .map(|it| NotableRequest {
                broker_id,
                ..it.clone()
            })
            .collect()
    }
}

fn identity(entry: &NotableRequest) -> ([&String; 4], Option<&String>) {
    (
        [
            &entry.operation,
            &entry.resource,
            &entry.principal,
            &entry.client,
        ],
        entry.error.as_ref(),
    )
}
