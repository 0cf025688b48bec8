//! [`TestCluster`]: an in-memory cluster for tests, which changes only by committing decisions.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_api::controller::{
    AlterPartitionsRequest, ConfigEntry, CreateTopicRequest, HeartbeatRequest, HeartbeatResponse,
    IsrMember, PartitionAlteration, PartitionAlterationResult, RegisterBrokerRequest,
};
use trimaran_metadata::record::{Config, ConfigResourceType};
use trimaran_metadata::{
    ApplyOutcome, FenceReason, ListenerEndpoint, MetadataEntry, MetadataImage, MetadataVersion,
    PartitionState, Snapshot,
};
use trimaran_security::SecurityProtocol;
use trimaran_types::heartbeat::{LogDirectory, PeerReachability, SpaceLevel, StragglingLeaders};
use trimaran_types::{
    BrokerEpoch, BrokerId, ClusterId, DirectoryId, IncarnationId, MetadataOffset, PartitionIndex,
    Timestamp, TopicId, TopicIdPartition, TopicName,
};

use super::brokers::{self, HeartbeatContext, RegisterContext};
use super::budget::encoded_bytes_max;
use super::partitions::{Connectivity, FullReplicas};
use super::{Decision, DecisionError, FollowUp, partitions, topics};

/// Returns an unreserved id derived from `number`.
pub(super) fn id<T: std::str::FromStr<Err: std::fmt::Debug>>(number: u32) -> T {
    const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let digit = |shift: u32| char::from(DIGITS[usize::try_from((number >> shift) & 63).unwrap()]);
    format!("x{}{}{}{}AA", "A".repeat(16), digit(12), digit(6), digit(0))
        .parse()
        .unwrap()
}

pub(super) fn ids(numbers: &[u32]) -> Vec<BrokerId> {
    numbers.iter().copied().map(BrokerId).collect()
}

/// Returns the leader and the ISR as plain numbers.
pub(super) fn leader_and_isr(state: &PartitionState) -> (Option<u32>, Vec<u32>) {
    let isr = state.isr.iter().map(|id| id.0);
    (state.leader.map(|id| id.0), isr.collect())
}

pub(super) fn cluster_id() -> ClusterId {
    id(1)
}

pub(super) struct TestCluster {
    pub(super) image: MetadataImage,
    /// The replicas that brokers have reported as out of disk space.
    pub(super) full_replicas: FullReplicas,
    /// Which brokers have reported that they cannot reach each other.
    pub(super) connectivity: Connectivity,
    /// The brokers whose heartbeats do not reach the controllers.
    pub(super) unresponsive: BTreeSet<BrokerId>,
    last_id: u32,
}

impl TestCluster {
    /// Creates a cluster at the latest metadata version with unfenced brokers 1 to `count`.
    pub(super) fn with_brokers(count: u32) -> Self {
        Self::at_level(MetadataVersion::LATEST, count)
    }

    /// Creates a cluster at `level` with unfenced brokers 1 to `count`.
    pub(super) fn at_level(level: MetadataVersion, count: u32) -> Self {
        let mut cluster = Self {
            image: MetadataImage::default(),
            full_replicas: FullReplicas::default(),
            connectivity: Connectivity::default(),
            unresponsive: BTreeSet::new(),
            last_id: 1000,
        };
        if level > MetadataVersion::V1 {
            cluster.commit(Decision {
                records: vec![level.record().into()],
                response: (),
            });
        }
        for broker in 1..=count {
            cluster.start(broker);
        }
        cluster
    }

    fn next_id(&mut self) -> u32 {
        self.last_id += 1;
        self.last_id
    }

    /// Commits a decision as an entry of its own.
    pub(super) fn commit<R>(&mut self, decision: Decision<R>) -> R {
        let index = self.image.position.index + 1;
        let entry = MetadataEntry {
            term: 1,
            base_offset: self.image.position.next_offset,
            timestamp: Timestamp(1_000 + i64::try_from(index).unwrap()),
            records: decision.records,
        };
        let bytes = entry.encode().expect("a decision fits into an entry").len();
        let bytes_max: usize = entry.records.iter().map(encoded_bytes_max).sum();
        assert!(
            bytes <= bytes_max + 1024,
            "{bytes} bytes, budgeted {bytes_max}: {entry:?}"
        );
        let (image, outcome) = self.image.apply(index, 1, &entry);
        assert!(
            matches!(outcome, ApplyOutcome::Applied { .. }),
            "{outcome:?} of {entry:?}"
        );
        self.image = image;
        let level = self.image.metadata_version();
        for record in &entry.records {
            assert!(record.metadata_version() <= level, "{record:?} at {level}");
        }
        self.check_invariants();
        decision.response
    }

    /// Checks the invariants that must hold after every decision, including partial ones.
    pub(super) fn check_invariants(&self) {
        assert_eq!(self.image.validate(), Ok(()));
        let level = self.image.metadata_version();
        for record in Snapshot::from_image(&self.image).records {
            assert!(record.metadata_version() <= level, "{record:?} at {level}");
        }
        for partition in self.image.partitions() {
            let (state, brokers) = (partition.state, &self.image.brokers);
            for member in &state.isr {
                assert!(
                    brokers.is_active(*member),
                    "{member} is in the ISR of {state:?}"
                );
                let directory = state.directory_of(*member).unwrap();
                let has_directory = brokers
                    .get(*member)
                    .unwrap()
                    .directories
                    .contains(&directory);
                assert!(
                    has_directory,
                    "{member} is in the ISR but its directory is not registered: {state:?}"
                );
            }
            assert_eq!(state.leader.is_none(), state.isr.is_empty(), "{state:?}");
            let minimum = self.image.min_insync_replicas(&partition.topic.name, state);
            if state.isr.len() >= minimum {
                assert!(state.eligible_leader_replicas.is_empty(), "{state:?}");
            }
            if state.isr.is_empty() {
                assert_eq!(state.last_known_eligible.len(), 1, "{state:?}");
            } else {
                assert!(state.last_known_eligible.is_empty(), "{state:?}");
            }
        }
    }

    pub(super) fn register_request(&mut self, broker: u32) -> RegisterBrokerRequest {
        RegisterBrokerRequest {
            cluster_id: Some(cluster_id()),
            broker_id: BrokerId(broker),
            incarnation_id: id::<IncarnationId>(self.next_id()),
            client_address: format!("127.0.0.1:{}", 8000 + broker),
            inter_node_address: format!("127.0.0.1:{}", 9000 + broker),
            kafka_address: Some(format!("127.0.0.1:{}", 7000 + broker)),
            listeners: Vec::new(),
            rack: None,
            directories: vec![id::<DirectoryId>(broker)],
            previous_broker_epoch: None,
            metadata_version_max: MetadataVersion::LATEST,
        }
    }

    pub(super) fn epoch(&self, broker: u32) -> BrokerEpoch {
        self.image
            .brokers
            .get(BrokerId(broker))
            .unwrap()
            .broker_epoch
    }

    pub(super) fn register(&mut self, request: &RegisterBrokerRequest) -> BrokerEpoch {
        loop {
            let context = RegisterContext {
                cluster_id: cluster_id(),
                session_is_valid: false,
            };
            let decision = brokers::register(&self.image, request, context).unwrap();
            if let Some(response) = self.commit(decision).response {
                return response.broker_epoch;
            }
        }
    }

    /// Registers a new incarnation of the broker and unfences it.
    pub(super) fn start(&mut self, broker: u32) {
        let request = self.register_request(broker);
        self.register(&request);
        self.unfence(broker);
    }

    pub(super) fn heartbeat_request(&self, broker: u32) -> HeartbeatRequest {
        HeartbeatRequest {
            disks: Vec::new(),
            allows_bypass: true,
            clock: None,
            is_combined: false,
            file_defaults: BTreeMap::new(),
            broker_id: BrokerId(broker),
            broker_epoch: self.epoch(broker),
            metadata_end: self.image.position.next_offset,
            log_dirs: Default::default(),
            want_fence: false,
            want_shutdown: false,
            offline_directories: Vec::new(),
            damaged_replicas: Vec::new(),
            restored_replicas: Vec::new(),
            holding_replicas: Vec::new(),
            salvaged_replicas: Vec::new(),
            replicas_lacking_space: Vec::new(),
            peers: PeerReachability::default(),
            stragglers: StragglingLeaders::default(),
            written_partitions: BTreeMap::new(),
            metadata_problem: None,
        }
    }

    /// Sends the heartbeat and performs its follow-ups, assuming that all brokers have applied the
    /// whole log.
    pub(super) fn heartbeat(&mut self, request: &HeartbeatRequest) -> HeartbeatResponse {
        let end = self.image.position.next_offset;
        self.heartbeat_with_lowest_end(request, Some(end))
    }

    pub(super) fn heartbeat_with_lowest_end(
        &mut self,
        request: &HeartbeatRequest,
        lowest_active_metadata_end: Option<MetadataOffset>,
    ) -> HeartbeatResponse {
        loop {
            let context = HeartbeatContext {
                lowest_active_metadata_end,
                full_replicas: self.full_replicas.clone(),
                connectivity: self.connectivity.clone(),
                ..HeartbeatContext::default()
            };
            let decision = brokers::heartbeat(&self.image, request, context).unwrap();
            let outcome = self.commit(decision);
            match outcome.follow_up {
                FollowUp::Nothing => return outcome.response,
                FollowUp::DecideAgain => {}
                FollowUp::ElectLeaderless => {
                    self.elect_leaderless();
                    return outcome.response;
                }
            }
        }
    }

    pub(super) fn elect_leaderless(&mut self) {
        while self.commit(partitions::elect_leaderless(&self.image)) != FollowUp::Nothing {}
    }

    pub(super) fn unfence(&mut self, broker: u32) {
        let request = self.heartbeat_request(broker);
        assert!(!self.heartbeat(&request).is_fenced);
        self.elect_after_waiting();
    }

    /// Runs the elections that wait for a comparison, as if no broker had reported its logs in time.
    pub(super) fn elect_after_waiting(&mut self) {
        loop {
            let leaderless = self.image.leaderless_partitions();
            let logs = partitions::ComparedLogs {
                image: self.image.clone().into(),
                partitions: leaderless.map(|it| (it.id(), true)).collect(),
                ends: BTreeMap::new(),
            };
            let decision = partitions::elect_by_comparison(&self.image, &logs);
            if decision.records.is_empty() {
                return;
            }
            self.commit(decision);
        }
    }

    pub(super) fn fence(&mut self, broker: u32) {
        let epoch = self.epoch(broker);
        loop {
            let reason = FenceReason::SessionTimeout;
            let decision = brokers::fence(&self.image, BrokerId(broker), epoch, reason).unwrap();
            if self.commit(decision) == FollowUp::Nothing {
                return;
            }
        }
    }

    /// Cordons all log directories of a broker.
    pub(super) fn cordon(&mut self, broker: u32) {
        self.configure(&broker.to_string(), "cordoned.log.dirs", "*");
    }

    /// Changes a setting of a broker, or of the cluster if `broker` is empty.
    pub(super) fn configure(&mut self, broker: &str, name: &str, value: &str) {
        let setting = Config {
            resource_type: ConfigResourceType::Broker,
            resource_name: broker.to_owned(),
            name: name.to_owned(),
            value: Some(value.to_owned()),
        };
        self.commit(Decision {
            records: vec![setting.into()],
            response: (),
        });
    }

    /// Sends a heartbeat that reports the space in the broker's only directory.
    pub(super) fn report_space(&mut self, broker: u32, space: SpaceLevel) {
        let mut request = self.heartbeat_request(broker);
        request.log_dirs.directories = vec![LogDirectory {
            id: id(broker),
            path: "/data".to_owned(),
            space,
        }];
        self.heartbeat(&request);
    }

    /// Creates a topic with the given replica assignment and settings.
    pub(super) fn create_topic(
        &mut self,
        name: &str,
        replicas: &[&[u32]],
        settings: &[(&str, &str)],
    ) {
        let request = CreateTopicRequest {
            name: name.to_owned(),
            partitions: None,
            replication_factor: None,
            assignments: Some(
                (0..)
                    .map(PartitionIndex)
                    .zip(replicas.iter().map(|list| ids(list)))
                    .collect(),
            ),
            configs: settings
                .iter()
                .map(|(key, value)| setting(key, value))
                .collect(),
            validate_only: false,
        };
        let topic_id = id::<TopicId>(self.next_id());
        let decision = topics::create_topic(&self.image, &request, topic_id, 0).unwrap();
        self.commit(decision);
    }

    pub(super) fn partition_id(&self, name: &str, partition: u32) -> TopicIdPartition {
        let topic = self
            .image
            .topics
            .by_name(&TopicName::new(name).unwrap())
            .unwrap();
        let partition = PartitionIndex(partition);
        TopicIdPartition {
            topic_id: topic.topic_id,
            partition,
        }
    }

    pub(super) fn state(&self, name: &str, partition: u32) -> &PartitionState {
        self.image
            .partition(self.partition_id(name, partition))
            .unwrap()
    }

    /// Builds the alteration that the partition's leader would send to request `isr`.
    pub(super) fn alteration(
        &self,
        name: &str,
        partition: u32,
        isr: &[u32],
    ) -> PartitionAlteration {
        let state = self.state(name, partition);
        PartitionAlteration {
            partition: self.partition_id(name, partition),
            leader_epoch: state.leader_epoch,
            partition_epoch: state.partition_epoch,
            new_isr: isr
                .iter()
                .map(|member| IsrMember {
                    broker_id: BrokerId(*member),
                    broker_epoch: Some(self.epoch(*member)),
                })
                .collect(),
        }
    }

    pub(super) fn alter(
        &mut self,
        sender: u32,
        alteration: PartitionAlteration,
    ) -> PartitionAlterationResult {
        let request = AlterPartitionsRequest {
            broker_id: BrokerId(sender),
            broker_epoch: self.epoch(sender),
            partitions: vec![alteration],
        };
        let decision =
            partitions::alter_partitions(&self.image, &self.unresponsive, &request).unwrap();
        self.commit(decision).partitions.remove(0)
    }

    /// Has the leader change the ISR to `isr`.
    pub(super) fn set_isr(&mut self, name: &str, partition: u32, isr: &[u32]) {
        let leader = self.state(name, partition).leader.unwrap();
        let alteration = self.alteration(name, partition, isr);
        assert_eq!(self.alter(leader.0, alteration).error, None);
    }
}

pub(super) fn listener(name: &str, address: &str, protocol: SecurityProtocol) -> ListenerEndpoint {
    ListenerEndpoint {
        name: name.to_owned(),
        address: address.to_owned(),
        protocol,
    }
}

pub(super) fn setting(name: &str, value: &str) -> ConfigEntry {
    ConfigEntry {
        name: name.to_owned(),
        value: Some(value.to_owned()),
    }
}

/// Returns the error of a decision that is expected to fail.
pub(super) fn expect_error<R: std::fmt::Debug>(
    decision: Result<Decision<R>, DecisionError>,
) -> DecisionError {
    decision.expect_err("the request must be rejected")
}
