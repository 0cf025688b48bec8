//! [`DiskReport`]: the state of a broker's log directories.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use serde::Deserialize;
use trimaran_api::client::{call, http_client};
use trimaran_api::paths;
use trimaran_metadata::MetadataImage;
use trimaran_types::BrokerId;

use super::{ClusterFacts, Explanation};

/// The timeout is short, because an unresponsive broker is diagnosed from its missing heartbeats.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// The log directory section of a broker's `/readyz` response.
#[derive(Debug, Clone, Default, Deserialize)]
pub(crate) struct DiskReport {
    /// Warnings about directories that still work but need an operator's attention.
    #[serde(default)]
    warnings: Vec<String>,
    #[serde(default)]
    log_dirs: Vec<LogDir>,
}

#[derive(Debug, Clone, Deserialize)]
struct LogDir {
    path: String,
    state: String,
    /// The reason why the directory is offline.
    failure: Option<String>,
}

impl DiskReport {
    pub(crate) fn is_healthy(&self) -> bool {
        self.warnings.is_empty() && self.log_dirs.iter().all(|dir| dir.failure.is_none())
    }

    /// Adds the disk problems of broker `id` and their remedies to the explanation.
    pub(super) fn explain(
        &self,
        facts: &ClusterFacts,
        id: BrokerId,
        explanation: &mut Explanation,
    ) {
        for warning in &self.warnings {
            explanation.add_cause(warning);
        }
        for dir in &self.log_dirs {
            if let Some(failure) = &dir.failure {
                explanation.add_cause(failure);
                explanation.add_command(facts.restart_broker_command(id));
            } else if dir.state == "lacks-room" {
                explanation.add_command(format!(
                    "trimaran topic alter TOPIC --set retention.ms=1d   (to find the largest \
                     logs, run on the broker's machine: du -s {}/logs/* | sort -n)",
                    dir.path
                ));
            }
        }
    }
}

/// Fetches the report of every active broker, omitting those that do not respond.
pub(super) async fn fetch_disk_reports(image: &MetadataImage) -> BTreeMap<BrokerId, DiskReport> {
    let Ok(http) = http_client(REQUEST_TIMEOUT) else {
        return BTreeMap::new();
    };
    let in_service = image.brokers.iter().filter(|broker| broker.is_active());
    let requests = in_service.map(|broker| {
        let address = &broker.client_address;
        let request = http.get(format!("http://{address}{}", paths::READYZ));
        let response = call::<DiskReport>(request.timeout(REQUEST_TIMEOUT), address);
        async move { Some((broker.broker_id, response.await.ok()?)) }
    });
    join_all(requests).await.into_iter().flatten().collect()
}
