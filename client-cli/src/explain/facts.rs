//! [`ClusterFacts`]: the metadata and node status from which explanations are derived.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::future::join_all;
use trimaran_api::controller::{BrokerStatus, FeaturesStatus, QuorumStatus};
use trimaran_api::paths;
use trimaran_api::problems::BrokerProblems;
use trimaran_metadata::MetadataImage;
use trimaran_types::{BrokerId, Timestamp};

use super::disks::{self, DiskReport};
use super::problems;
use crate::connection::Connection;
use crate::failure::Result;
use crate::metadata::Source;
use crate::output::age;
use crate::{broker, dev, features};

/// The timeout of the feature status request. Each node may take a second to report its levels.
const FEATURES_TIMEOUT: Duration = Duration::from_secs(2);

/// How long another broker may take to report the quorum.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(3);

/// A snapshot of the cluster's metadata and node status.
#[derive(Debug, Clone)]
pub(crate) struct ClusterFacts {
    pub(crate) image: MetadataImage,
    /// The status of every registered broker.
    pub(crate) brokers: Vec<BrokerStatus>,
    pub(crate) quorum: QuorumStatus,
    /// The levels that each node supports; absent if the request failed or timed out.
    pub(crate) features: Option<FeaturesStatus>,
    /// The disk reports of the active brokers that responded.
    pub(crate) disks: BTreeMap<BrokerId, DiskReport>,
    /// The problems that the brokers in service report.
    pub(crate) problems: Vec<BrokerProblems>,
    pub(crate) now: Timestamp,
    /// Whether `trimaran dev` runs the nodes.
    pub(crate) is_dev: bool,
}

impl ClusterFacts {
    /// Collects the facts from the cluster. A broker may reach only controllers that have lost the quorum, so
    /// the other brokers are tried before the quorum is reported as lost.
    pub(crate) async fn gather(connection: &Connection) -> Result<Self> {
        let facts = Self::gather_through(connection).await?;
        if facts.quorum.leader_id.is_none()
            && let Some(other) = broker_with_quorum(&facts.image).await
            && let Ok(newer) = Self::gather_through(&other).await
        {
            let is_dev = facts.is_dev;
            return Ok(Self { is_dev, ..newer });
        }
        Ok(facts)
    }

    async fn gather_through(connection: &Connection) -> Result<Self> {
        let quorum: QuorumStatus = connection.get(paths::QUORUM, &[]).await?;
        let brokers = broker::fetch_brokers(connection).await?.brokers;
        let image = Source::Now.image(connection).await?;
        // The active controller queries every node for this, so do not wait for one that hangs.
        let request = tokio::time::timeout(FEATURES_TIMEOUT, features::fetch_status(connection));
        let features = match quorum.leader_id {
            Some(_) => request.await.ok().and_then(Result::ok),
            None => None,
        };
        let (disks, problems) = tokio::join!(
            disks::fetch_disk_reports(&image),
            problems::fetch_problems(connection)
        );
        let dev_brokers = dev::running_brokers(Path::new(".")).unwrap_or_default();
        let is_dev = dev_brokers
            .iter()
            .any(|address| connection.addresses().contains(address));
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let now = now.ok().and_then(|now| i64::try_from(now.as_millis()).ok());
        Ok(Self {
            image,
            brokers,
            quorum,
            features,
            disks,
            problems: problems?,
            now: Timestamp(now.unwrap_or(0)),
            is_dev,
        })
    }

    /// Formats the time elapsed since `at`, such as `14.2s ago`.
    pub(super) fn format_age(&self, at: Timestamp) -> String {
        age(u64::try_from(self.now.0.saturating_sub(at.0)).ok())
    }

    /// Returns the command that starts a broker.
    pub(super) fn start_broker_command(&self, id: BrokerId) -> String {
        self.start_command("broker", &id)
    }

    /// Returns the active controller's status of a broker.
    pub(super) fn broker_status(&self, id: BrokerId) -> Option<&BrokerStatus> {
        self.brokers.iter().find(|status| status.broker_id == id)
    }

    /// Returns the command that restarts a broker.
    pub(super) fn restart_broker_command(&self, id: BrokerId) -> String {
        if self.is_dev {
            format!("trimaran dev stop broker-{id} && trimaran dev start broker-{id}")
        } else {
            format!("systemctl restart trimaran-broker@{id}   (on the machine of broker {id})")
        }
    }

    /// Returns the command that starts a node.
    pub(super) fn start_command(&self, kind: &str, id: &dyn std::fmt::Display) -> String {
        if self.is_dev {
            format!("trimaran dev start {kind}-{id}")
        } else {
            format!("systemctl start trimaran-{kind}@{id}   (on the machine of {kind} {id})")
        }
    }
}

/// Returns a connection to a broker that can reach an active controller, if there is one.
async fn broker_with_quorum(image: &MetadataImage) -> Option<Connection> {
    let probes = image.brokers.iter().map(|broker| async {
        let connection = Connection::open(vec![broker.client_address.clone()]).ok()?;
        let response = connection.try_once(|http, base| {
            let url = format!("{base}{}", paths::QUORUM);
            http.get(url).timeout(QUORUM_TIMEOUT)
        });
        let quorum: QuorumStatus = response.await.ok()?;
        quorum.leader_id.map(|_| connection)
    });
    join_all(probes).await.into_iter().flatten().next()
}
