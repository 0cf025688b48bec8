//! [`ClusterFacts`]: the metadata and node status from which explanations are derived.

use std::collections::BTreeMap;

use trimaran_api::controller::{BrokerStatus, FeaturesStatus, QuorumStatus};
use trimaran_api::problems::{BrokerProblems, Problem};
use trimaran_metadata::{MetadataImage, PartitionRef};
use trimaran_types::{BrokerId, Timestamp, TopicPartition};

use crate::DiskReport;
use crate::text::age;

/// The program that runs the nodes. It determines the commands that explanations suggest.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ProcessManager {
    /// systemd, with the units in `deploy/`.
    #[default]
    Systemd,
    /// `trimaran dev`.
    Dev,
    /// Docker or a compatible engine, with the image.
    Docker,
    /// Kubernetes, with the image.
    Kubernetes,
}

impl ProcessManager {
    /// The name of the query parameter that selects the process manager.
    pub const PARAMETER: &str = "process_manager";
    /// Every process manager.
    pub const ALL: [Self; 4] = [Self::Systemd, Self::Dev, Self::Docker, Self::Kubernetes];

    /// Returns the process manager with this [name](Self::name).
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|manager| manager.name() == name)
    }

    /// Returns the value of the query parameter.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Systemd => "systemd",
            Self::Dev => "dev",
            Self::Docker => "docker",
            Self::Kubernetes => "kubernetes",
        }
    }
}

/// A snapshot of the cluster's metadata and node status.
#[derive(Debug, Clone)]
pub struct ClusterFacts {
    /// The cluster's metadata.
    pub image: MetadataImage,
    /// The status of every registered broker; empty if the controllers did not report it.
    pub brokers: Vec<BrokerStatus>,
    /// The status of the quorum, or the reason why no controller reported it.
    pub quorum: Result<QuorumStatus, String>,
    /// The levels that each node supports; absent if the request failed or timed out.
    pub features: Option<FeaturesStatus>,
    /// The disk reports of the active brokers that responded.
    pub disks: BTreeMap<BrokerId, DiskReport>,
    /// The problems that the brokers report. One that is out of service is listed only if it has responded.
    pub problems: Vec<BrokerProblems>,
    /// When the facts were gathered.
    pub now: Timestamp,
    /// The program that runs the nodes.
    pub process_manager: ProcessManager,
}

impl ClusterFacts {
    /// Returns the status of the quorum if it has a leader.
    pub fn active_quorum(&self) -> Option<&QuorumStatus> {
        let status = self.quorum.as_ref().ok();
        status.filter(|status| status.leader_id.is_some())
    }

    /// Looks up a partition by name.
    pub(crate) fn partition(&self, name: &TopicPartition) -> Option<PartitionRef<'_>> {
        let topic = self.image.topics.by_name(&name.topic)?;
        Some(PartitionRef {
            topic,
            partition: name.partition,
            state: topic.partition(name.partition)?,
        })
    }

    /// Formats the time elapsed since `at`, such as `14.2s ago`.
    pub(crate) fn format_age(&self, at: Timestamp) -> String {
        age(u64::try_from(self.now.0.saturating_sub(at.0)).ok())
    }

    /// Returns the command that starts a broker.
    pub(crate) fn start_broker_command(&self, id: BrokerId) -> String {
        self.start_command("broker", &id)
    }

    /// Returns the active controller's status of a broker.
    pub(crate) fn broker_status(&self, id: BrokerId) -> Option<&BrokerStatus> {
        self.brokers.iter().find(|status| status.broker_id == id)
    }

    /// Returns what a broker that is out of service reports, if its process is running.
    pub(crate) fn problems_while_inactive(&self, id: BrokerId) -> Option<&[Problem]> {
        let report = self.problems.iter().find(|it| it.broker_id == id)?;
        (!self.image.brokers.is_active(id)).then_some(&report.problems[..])
    }

    /// Returns the command that restarts a broker.
    pub(crate) fn restart_broker_command(&self, id: BrokerId) -> String {
        match self.process_manager {
            ProcessManager::Dev => {
                format!("trimaran dev stop broker-{id} && trimaran dev start broker-{id}")
            }
            ProcessManager::Systemd => {
                format!("systemctl restart trimaran-broker@{id}   (on the machine of broker {id})")
            }
            ProcessManager::Docker => {
                format!("docker restart CONTAINER   (the container of broker {id})")
            }
            ProcessManager::Kubernetes => {
                let pod = self.pod("broker", &id.to_string());
                format!("kubectl delete pod {pod}   (restarts broker {id})")
            }
        }
    }

    /// Returns the command that starts a node.
    pub(crate) fn start_command(&self, kind: &str, id: &dyn std::fmt::Display) -> String {
        match self.process_manager {
            ProcessManager::Dev => format!("trimaran dev start {kind}-{id}"),
            ProcessManager::Systemd => {
                format!("systemctl start trimaran-{kind}@{id}   (on the machine of {kind} {id})")
            }
            ProcessManager::Docker => {
                format!("docker start CONTAINER   (the container of {kind} {id})")
            }
            ProcessManager::Kubernetes => {
                let pod = self.pod(kind, &id.to_string());
                format!("kubectl describe pod {pod}   (shows why {kind} {id} is not running)")
            }
        }
    }

    /// Returns the arguments with which `kubectl` selects a node's pod, or a placeholder.
    fn pod(&self, kind: &str, id: &str) -> String {
        let address = if kind == "broker" {
            let mut brokers = self.image.brokers.iter();
            let broker = brokers.find(|broker| broker.broker_id.to_string() == id);
            broker.map(|broker| broker.inter_node_address.as_str())
        } else {
            let mut voters = self.quorum.iter().flat_map(|status| &status.voters);
            let voter = voters.find(|voter| voter.controller_id.to_string() == id);
            voter.map(|voter| voter.address.as_str())
        };
        let labels: Vec<_> = address.unwrap_or_default().split(['.', ':']).collect();
        match labels[..] {
            [pod, _service, namespace, "svc", ..] => format!("{pod} -n {namespace}"),
            _ => "POD".to_owned(),
        }
    }
}
