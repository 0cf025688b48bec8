//! [`Reports`]: the responses of the brokers to one concurrent round of requests.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use serde::de::DeserializeOwned;
use tokio::time::timeout;
use trimaran_api::body;
use trimaran_api::rpc::Request;
use trimaran_broker_cluster::wall_clock;
use trimaran_metadata::{BrokerRegistration, MetadataImage};
use trimaran_types::{BrokerId, Timestamp};

use super::{SummaryOps, run_blocking};
use crate::OpResult;

/// A broker that does not report within this time is unreachable. Dashboards poll every 2 s.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// The reports of the brokers.
#[derive(Debug)]
pub(super) struct Reports<T> {
    /// The start of the round. Its end would be a second late whenever one broker hangs.
    pub(super) measured_at: Timestamp,
    pub(super) by_broker: BTreeMap<BrokerId, T>,
    /// The brokers that were queried without success. They include the brokers of earlier releases,
    /// which lack the routes.
    pub(super) unreachable: BTreeSet<BrokerId>,
}

impl SummaryOps {
    /// Awaits this broker's report, and requests `path` from every other broker in service that
    /// satisfies `is_needed`.
    pub(super) async fn collect_reports<T: DeserializeOwned + Send + 'static>(
        &self,
        image: &MetadataImage,
        is_needed: impl Fn(BrokerId) -> bool,
        path: &str,
        local: impl Future<Output = OpResult<T>>,
    ) -> Reports<T> {
        let mut reports = Reports {
            measured_at: wall_clock::now(),
            by_broker: BTreeMap::new(),
            unreachable: BTreeSet::new(),
        };
        let mut requests = Vec::new();
        for broker in image.brokers.iter() {
            let id = broker.broker_id;
            if broker.is_active() && id != self.metadata.broker_id() && is_needed(id) {
                requests.push(async move { (id, self.request_report::<T>(broker, path).await) });
            }
        }
        let (local, mut results) = tokio::join!(timeout(REPORT_TIMEOUT, local), join_all(requests));
        results.push((self.metadata.broker_id(), local.ok().and_then(Result::ok)));
        for (broker, report) in results {
            if let Some(report) = report {
                reports.by_broker.insert(broker, report);
            } else {
                reports.unreachable.insert(broker);
            }
        }
        reports
    }

    async fn request_report<T: DeserializeOwned + Send + 'static>(
        &self,
        broker: &BrokerRegistration,
        path: &str,
    ) -> Option<T> {
        let id = broker.broker_id;
        let log_failure = |error: &dyn std::fmt::Display| {
            tracing::debug!(broker = %id, path, %error, "failed to get the report of a broker");
        };
        let request = Request::get(path).timeout(REPORT_TIMEOUT);
        let response = self.peers.send(id, &broker.inter_node_address, request);
        let response = response.await.inspect_err(|it| log_failure(it)).ok()?;
        let bytes = response.bytes().await;
        let bytes = bytes.inspect_err(|it| log_failure(it)).ok()?;
        let decoded = run_blocking(move || body::from_msgpack::<T>(&bytes));
        decoded.await.ok()?.inspect_err(|it| log_failure(it)).ok()
    }
}
