//! [`Topic`]: a topic with one partition, its drawn settings, and its producer.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, UNIX_EPOCH};

use serde_json::{Value, json};
use tokio::time::sleep;
use trimaran_metadata::PartitionState;
use trimaran_types::{Offset, Timestamp};

use super::ledger::Ledger;
use super::{DAY_MS, Outcome};
use crate::cluster::Cluster;
use crate::runtime::random;
use crate::workloads::NumberedClient;

/// An age between the default retention of a week and the shortest one that a file or an override sets.
const OLD_RECORD_AGE_MS: i64 = 30 * DAY_MS;
/// The retention of a topic whose records expire during the run. It exceeds every local retention.
const SHORT_RETENTION: Duration = Duration::from_secs(30);

pub(super) fn now() -> Timestamp {
    let now = trimaran_runtime::wall_clock().duration_since(UNIX_EPOCH);
    Timestamp(now.unwrap_or_default().as_millis() as i64)
}

pub(super) struct Topic {
    pub(super) name: String,
    /// The retention, if the records expire during the run.
    pub(super) short_retention: Option<Duration>,
    /// The highest offset that a DeleteRecords request has named, whatever its result.
    pub(super) deleted_before: Cell<Offset>,
    /// How far the records' timestamps are before the true time.
    record_age_ms: i64,
}

impl Topic {
    /// Draws the settings of a topic, and creates it.
    pub(super) async fn create(
        cluster: &Cluster,
        name: String,
        is_compacted: bool,
    ) -> Outcome<Rc<Self>> {
        let mut configs: BTreeMap<_, _> = cluster.settings.topic.iter().cloned().collect();
        let mut set = |key: &str, value: String| configs.insert(key.to_owned(), value);
        set("min.insync.replicas", random::between(1, 2).to_string());
        if is_compacted {
            set("cleanup.policy", "compact,delete".to_owned());
            // No key occurs twice, so a compaction would only rename the files that the ledger scans.
            set("min.cleanable.dirty.ratio", "1".to_owned());
        }
        let short_retention = random::one_in(5).then_some(SHORT_RETENTION);
        if let Some(retention) = short_retention {
            set("retention.ms", retention.as_millis().to_string());
        }
        if random::one_in(4) {
            set("message.timestamp.type", "LogAppendTime".to_owned());
        }
        let may_be_old = short_retention.is_none() && cluster.settings.has_long_retention();
        let record_age_ms = OLD_RECORD_AGE_MS * i64::from(may_be_old && random::one_in(2));
        let replicas = random::pick(&[1, 2, 3, 3, 3, 3]);
        tracing::info!(target: "simulation", name, replicas, record_age_ms, ?configs, "topic");
        let configs = configs
            .iter()
            .map(|(name, value)| json!({ "name": name, "value": value }));
        let configs: Vec<Value> = configs.collect();
        let body = json!({ "name": name, "replication_factor": replicas, "configs": configs });
        cluster.create_topic_from(&name, &body).await?;
        Ok(Rc::new(Self {
            name,
            short_retention,
            deleted_before: Cell::new(Offset::ZERO),
            record_age_ms,
        }))
    }

    /// Returns the partition's state, as far as the operator has read the metadata.
    pub(super) fn state(&self, cluster: &Cluster) -> Option<PartitionState> {
        let image = cluster.metadata.image();
        let partition = image
            .partitions()
            .find(|it| it.topic.name.as_str() == self.name);
        partition.map(|it| it.state.clone())
    }

    /// Writes one record after another for the rest of the run.
    pub(super) async fn produce(
        self: Rc<Self>,
        mut client: NumberedClient,
        ledger: Rc<RefCell<Ledger>>,
    ) {
        loop {
            let id = ledger.borrow_mut().add(&self);
            let timestamp = Timestamp(now().0 - self.record_age_ms);
            match Box::pin(client.write(id, timestamp)).await {
                Ok(offset) => ledger.borrow_mut().acknowledge(id, offset),
                Err(_) => sleep(Duration::from_millis(500)).await,
            }
            sleep(random::seconds(0, 1)).await;
        }
    }
}
