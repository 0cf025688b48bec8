//! Summarises the log directories and the throughput of all brokers.

use serde::{Deserialize, Serialize};
use trimaran_api::paths;
use trimaran_api::rest::summary::{
    BrokerSummary, BrokerSummaryList, LogDirSummary, ThroughputSample,
};
use trimaran_data_plane::blocking::run_with_permit;
use trimaran_data_plane::replicas::LogDirContent;
use trimaran_security::acl::Operation;

use super::{SummaryOps, acquire};
use crate::traffic::merge_throughput;
use crate::{OpResult, RequestContext};

/// A broker's part of the summary of the brokers.
#[derive(Debug, Serialize, Deserialize)]
pub struct UsageReport {
    log_dirs: Vec<LogDirSummary>,
    throughput: Vec<ThroughputSample>,
}

impl SummaryOps {
    /// Summarises the brokers in service.
    ///
    /// # Errors
    /// Fails without Describe on the cluster.
    pub async fn summarize_brokers(&self, context: &RequestContext) -> OpResult<BrokerSummaryList> {
        self.authorizer
            .require_on_cluster(context, Operation::Describe)?;
        let (image, local) = (self.metadata.image(), self.report_usage());
        let reports = self.collect_reports(&image, |_| true, paths::USAGE_REPORT, local);
        let reports = reports.await;
        let (mut brokers, mut histories) = (Vec::new(), Vec::new());
        for (broker_id, report) in reports.by_broker {
            brokers.push(BrokerSummary {
                broker_id,
                log_dirs: report.log_dirs,
            });
            histories.push(report.throughput);
        }
        Ok(BrokerSummaryList {
            measured_at: reports.measured_at,
            brokers,
            throughput: merge_throughput(&histories),
            unreachable_brokers: reports.unreachable.into_iter().collect(),
        })
    }

    /// Reports this broker's log directories and throughput, for a broker that has checked the
    /// permission.
    ///
    /// # Errors
    /// Fails if the broker is stopping.
    pub async fn report_usage(&self) -> OpResult<UsageReport> {
        let permit = acquire(&self.disk_usage_query).await?;
        let ops = self.clone();
        let log_dirs = move || {
            ops.cluster
                .local_log_dirs()
                .iter()
                .map(log_dir_summary)
                .collect()
        };
        Ok(UsageReport {
            log_dirs: run_with_permit(permit, log_dirs).await?,
            throughput: self.traffic.throughput(),
        })
    }
}

fn log_dir_summary(dir: &LogDirContent) -> LogDirSummary {
    let path = dir.path.display().to_string();
    if dir.has_failed {
        return LogDirSummary {
            path,
            is_offline: true,
            ..LogDirSummary::default()
        };
    }
    LogDirSummary {
        path,
        is_offline: false,
        total_bytes: dir.space.map(|(total, _)| total),
        free_bytes: dir.space.map(|(_, free)| free),
        used_bytes: dir.replicas.iter().map(|replica| replica.bytes).sum(),
        replicas: dir.replicas.len(),
    }
}

#[cfg(test)]
mod tests {
    use trimaran_data_plane::replicas::ReplicaInDir;
    use trimaran_test_replicas::partition;

    use super::*;

    #[test]
    fn only_an_online_directory_has_figures() {
        let replicas = [(0, 10), (1, 5)].map(|(index, bytes)| ReplicaInDir {
            partition: partition(1, index),
            bytes,
            lag: 0,
        });
        let figures = |has_failed| {
            let dir = log_dir_summary(&LogDirContent {
                id: None,
                future_replicas: Vec::new(),
                path: "/data".into(),
                has_failed,
                space: Some((100, 60)),
                replicas: replicas.to_vec(),
            });
            assert_eq!((dir.path.as_str(), dir.is_offline), ("/data", has_failed));
            (
                dir.total_bytes,
                dir.free_bytes,
                dir.used_bytes,
                dir.replicas,
            )
        };
        assert_eq!(figures(false), (Some(100), Some(60), 15, 2));
        assert_eq!(figures(true), (None, None, 0, 0));
    }
}
