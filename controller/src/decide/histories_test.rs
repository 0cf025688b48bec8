//! Property tests that run random histories of broker crashes, disk losses, corrupt logs, lagging
//! replicas, restarts and reassignments against a model of each replica's log.
//!
//! After every decision, the tests check the invariants of [`TestCluster::check_invariants`], that
//! no record is newer than the cluster's level, and that a cleanly elected leader holds every
//! acknowledged record (the controller's part of P-ACKED). Finally all brokers restart, and every
//! partition with an electable replica must have a leader.

use std::collections::BTreeMap;

use proptest::prelude::*;
use trimaran_api::controller::{DamageCause, DamagedReplica, ReassignRequest, Reassignment};
use trimaran_metadata::{ChangeReason, MetadataVersion, PartitionState};
use trimaran_types::{BrokerEpoch, BrokerId, LeaderEpoch, PartitionIndex, TopicName};

use super::partitions::reassign;
use super::test_cluster::{TestCluster, id};

const BROKERS: u32 = 4;

struct TopicSpec {
    name: &'static str,
    replicas: &'static [&'static [u32]],
    settings: &'static [(&'static str, &'static str)],
    /// Whether an acknowledged record survives a crash.
    synced: bool,
}

const UNCLEAN: (&str, &str) = ("unclean.leader.election.enable", "true");

const TOPICS: [TopicSpec; 5] = [
    spec("synced", &[&[1, 2, 3], &[2, 3, 4], &[4, 1, 2]], &[], true),
    spec(
        "unsynced",
        &[&[1, 2, 3], &[3, 4, 1]],
        &[("flush.messages", "100")],
        false,
    ),
    spec(
        "loose",
        &[&[2, 1, 4]],
        &[("min.insync.replicas", "1")],
        true,
    ),
    spec("single", &[&[1], &[3]], &[], true),
    spec("unclean", &[&[3, 2, 1]], &[UNCLEAN], true),
];

const fn spec(
    name: &'static str,
    replicas: &'static [&'static [u32]],
    settings: &'static [(&'static str, &'static str)],
    synced: bool,
) -> TopicSpec {
    TopicSpec {
        name,
        replicas,
        settings,
        synced,
    }
}

type Choice = (u8, u8, u8, u8);
type PartitionKey = (usize, u32);

struct Model {
    world: TestCluster,
    alive: BTreeMap<u32, bool>,
    /// Each broker's current directory.
    directory: BTreeMap<u32, u32>,
    /// The directory in which each corrupt log was detected.
    damaged_in: BTreeMap<(PartitionKey, u32), u32>,
    /// The epoch that a broker persisted at its clean shutdown.
    clean_stop: BTreeMap<u32, BrokerEpoch>,
    logs: BTreeMap<(PartitionKey, u32), Vec<u32>>,
    acknowledged: BTreeMap<PartitionKey, Vec<u32>>,
    last_leadership: BTreeMap<PartitionKey, (Option<BrokerId>, LeaderEpoch)>,
    last_id: u32,
}

fn partitions() -> Vec<PartitionKey> {
    let partitions = |topic: usize| 0..u32::try_from(TOPICS[topic].replicas.len()).unwrap();
    (0..TOPICS.len())
        .flat_map(|topic| partitions(topic).map(move |p| (topic, p)))
        .collect()
}

impl Model {
    fn new() -> Self {
        Self::at_level(MetadataVersion::LATEST)
    }

    fn at_level(level: MetadataVersion) -> Self {
        let mut world = TestCluster::at_level(level, BROKERS);
        for topic in &TOPICS {
            world.create_topic(topic.name, topic.replicas, topic.settings);
        }
        let mut model = Self {
            world,
            alive: (1..=BROKERS).map(|broker| (broker, true)).collect(),
            directory: (1..=BROKERS).map(|broker| (broker, broker)).collect(),
            damaged_in: BTreeMap::new(),
            clean_stop: BTreeMap::new(),
            logs: BTreeMap::new(),
            acknowledged: BTreeMap::new(),
            last_leadership: BTreeMap::new(),
            last_id: 100,
        };
        model.check_elections();
        model
    }

    fn next_id(&mut self) -> u32 {
        self.last_id += 1;
        self.last_id
    }

    fn state(&self, key: PartitionKey) -> PartitionState {
        self.world.state(TOPICS[key.0].name, key.1).clone()
    }

    fn log(&self, key: PartitionKey, broker: u32) -> Vec<u32> {
        self.logs.get(&(key, broker)).cloned().unwrap_or_default()
    }

    /// Returns the leader if its process is running.
    fn live_leader(&self, key: PartitionKey) -> Option<u32> {
        let leader = self.state(key).leader?.0;
        self.alive[&leader].then_some(leader)
    }

    /// Appends a record on the leader and replicates it to the running ISR members whose bit in
    /// `mask` is clear.
    fn produce(&mut self, key: PartitionKey, mask: u8) {
        let Some(leader) = self.live_leader(key) else {
            return;
        };
        let state = self.state(key);
        let record = self.next_id();
        let mut log = self.log(key, leader);
        log.push(record);
        self.logs.insert((key, leader), log.clone());
        let mut fully_replicated = true;
        for member in &state.isr {
            let replicates = self.alive[&member.0] && (mask >> (member.0 % 8)) & 1 == 0;
            if replicates || member.0 == leader {
                self.logs.insert((key, member.0), log.clone());
            } else {
                fully_replicated = false;
            }
        }
        let name = TopicName::new(TOPICS[key.0].name).unwrap();
        let minimum = self.world.image.min_insync_replicas(&name, &state);
        if fully_replicated && state.isr.len() >= minimum {
            self.acknowledged.insert(key, log);
        }
    }

    /// Catches up a running follower, and has the leader request its addition to the ISR.
    fn expand(&mut self, key: PartitionKey, follower: u32) {
        let Some(leader) = self.live_leader(key) else {
            return;
        };
        let state = self.state(key);
        let hosts = state.replicas.contains(&BrokerId(follower));
        if !self.alive[&follower] || !hosts || state.isr.contains(&BrokerId(follower)) {
            return;
        }
        self.logs.insert((key, follower), self.log(key, leader));
        let mut isr: Vec<u32> = state.isr.iter().map(|member| member.0).collect();
        isr.push(follower);
        let request = self.world.alteration(TOPICS[key.0].name, key.1, &isr);
        self.world.alter(leader, request);
    }

    fn shrink(&mut self, key: PartitionKey, member: u32) {
        let Some(leader) = self.live_leader(key) else {
            return;
        };
        if member == leader {
            return;
        }
        let isr = self.state(key).isr;
        let remaining: Vec<u32> = isr
            .iter()
            .map(|replica| replica.0)
            .filter(|replica| *replica != member)
            .collect();
        let request = self.world.alteration(TOPICS[key.0].name, key.1, &remaining);
        self.world.alter(leader, request);
    }

    fn kill(&mut self, broker: u32) {
        self.alive.insert(broker, false);
        self.clean_stop.remove(&broker);
    }

    fn stop_cleanly(&mut self, broker: u32) {
        if !self.alive[&broker] {
            return;
        }
        let mut leaving = self.world.heartbeat_request(broker);
        leaving.want_shutdown = true;
        self.world.heartbeat(&leaving);
        self.world.heartbeat(&leaving);
        self.alive.insert(broker, false);
        self.clean_stop.insert(broker, self.world.epoch(broker));
    }

    /// Restarts a broker on its old disk or a new one. After a crash, unsynced logs are truncated
    /// to `keep` records.
    fn restart(&mut self, broker: u32, replace_disk: bool, keep: usize) {
        if self.alive[&broker] {
            return;
        }
        let clean = self.clean_stop.get(&broker).copied();
        for key in partitions() {
            let synced = TOPICS[key.0].synced;
            let Some(log) = self.logs.get_mut(&(key, broker)) else {
                continue;
            };
            if replace_disk {
                log.clear();
            } else if clean.is_none() && !synced {
                log.truncate(keep);
            }
        }
        if replace_disk {
            let directory = self.next_id();
            self.directory.insert(broker, directory);
        }
        self.register(broker);
        self.alive.insert(broker, true);
    }

    fn register(&mut self, broker: u32) {
        let mut request = self.world.register_request(broker);
        request.directories = vec![id(self.directory[&broker])];
        request.previous_broker_epoch = self.clean_stop.get(&broker).copied();
        self.world.register(&request);
        self.clean_stop.remove(&broker);
    }

    /// Has a running broker report a corrupt log. The log is deleted if the replica is in neither
    /// the ISR nor the ELR and the ISR is not empty.
    fn damage(&mut self, key: PartitionKey, broker: u32) {
        let id = self.world.partition_id(TOPICS[key.0].name, key.1);
        let mut heartbeat = self.world.heartbeat_request(broker);
        heartbeat.damaged_replicas = vec![DamagedReplica {
            partition: id,
            cause: DamageCause::Corrupt,
            served_up_to: Some(self.state(key).leader_epoch),
        }];
        self.world.heartbeat(&heartbeat);
        self.damaged_in
            .insert((key, broker), self.directory[&broker]);
        let state = self.state(key);
        let own = BrokerId(broker);
        let is_spare = !state.isr.is_empty()
            && !state.isr.contains(&own)
            && !state.eligible_leader_replicas.contains(&own);
        if is_spare {
            self.logs.remove(&(key, broker));
        }
    }

    /// Has a running broker report that a previously corrupt log is intact.
    fn restore(&mut self, key: PartitionKey, broker: u32) {
        let damaged_in = self.damaged_in.get(&(key, broker));
        if damaged_in != self.directory.get(&broker) {
            return;
        }
        let id = self.world.partition_id(TOPICS[key.0].name, key.1);
        let mut heartbeat = self.world.heartbeat_request(broker);
        heartbeat.restored_replicas = vec![id];
        self.world.heartbeat(&heartbeat);
    }

    /// Reassigns the partition to the brokers in `mask`, or cancels its reassignment if there are
    /// none. Ignores a rejected request.
    fn reassign(&mut self, key: PartitionKey, mask: u8) {
        let to: Vec<BrokerId> = (1..=BROKERS)
            .filter(|broker| (mask >> broker) & 1 == 1)
            .map(BrokerId)
            .collect();
        let request = ReassignRequest {
            reassignments: vec![Reassignment {
                topic: TopicName::new(TOPICS[key.0].name).unwrap(),
                partition: PartitionIndex(key.1),
                from: None,
                to: (!to.is_empty()).then_some(to),
            }],
            planned_for: None,
            validate_only: false,
        };
        if let Ok(decision) = reassign(&self.world.image, &self.world.full_replicas, &request) {
            self.world.commit(decision);
        }
    }

    /// Deletes each running broker's logs of partitions that are no longer assigned to it.
    fn delete_unassigned_logs(&mut self) {
        let (world, alive) = (&self.world, &self.alive);
        self.logs.retain(|((topic, partition), broker), _| {
            let state = world.state(TOPICS[*topic].name, *partition);
            !alive[broker] || state.replicas.contains(&BrokerId(*broker))
        });
    }

    fn step(&mut self, (kind, a, b, c): Choice) {
        let broker = u32::from(a) % BROKERS + 1;
        let partitions = partitions();
        let key = partitions[usize::from(b) % partitions.len()];
        match kind % 22 {
            0..=3 => self.produce(key, 0),
            4 => self.produce(key, c),
            5 | 6 => self.expand(key, broker),
            7 => self.shrink(key, broker),
            8 | 9 => self.kill(broker),
            10 => self.stop_cleanly(broker),
            11 => self.world.fence(broker),
            12 | 13 => self.restart(broker, c % 8 == 0, usize::from(b % 4)),
            14 if self.alive[&broker] => {
                let heartbeat = self.world.heartbeat_request(broker);
                self.world.heartbeat(&heartbeat);
            }
            14 => self.world.fence(broker),
            16 | 17 if self.alive[&broker] => self.damage(key, broker),
            18 if self.alive[&broker] => self.restore(key, broker),
            16..=18 => {}
            19..=21 => self.reassign(key, c),
            _ => {
                for broker in 1..=BROKERS {
                    self.kill(broker);
                }
            }
        }
        self.delete_unassigned_logs();
        self.check_elections();
    }

    fn check_elections(&mut self) {
        for key in partitions() {
            let state = self.state(key);
            let now = (state.leader, state.leader_epoch);
            let before = self.last_leadership.insert(key, now);
            if before == Some(now) {
                continue;
            }
            if let Some((_, old_epoch)) = before {
                assert!(
                    state.leader_epoch > old_epoch,
                    "{key:?}: {before:?} to {now:?}"
                );
            }
            if let Some(leader) = state.leader {
                self.check_election(key, leader.0, state.last_change.reason);
            }
        }
    }

    fn check_election(&mut self, key: PartitionKey, leader: u32, reason: ChangeReason) {
        let TopicSpec {
            name,
            settings,
            synced,
            ..
        } = TOPICS[key.0];
        let log = self.log(key, leader);
        let acknowledged = self.acknowledged.get(&key).cloned().unwrap_or_default();
        let may_lose = match reason {
            ChangeReason::ElectedUncleanly => {
                assert!(
                    settings.contains(&UNCLEAN),
                    "{name} does not allow unclean elections"
                );
                true
            }
            ChangeReason::ElectedLastKnown => !synced,
            _ => false,
        };
        if may_lose {
            let common_prefix = log
                .iter()
                .zip(&acknowledged)
                .take_while(|(actual, expected)| actual == expected)
                .count();
            self.acknowledged
                .insert(key, acknowledged[..common_prefix].to_vec());
        } else {
            assert!(
                log.starts_with(&acknowledged),
                "{name}-{} is led by {leader} ({reason}), which holds {log:?} of {acknowledged:?}",
                key.1
            );
        }
    }

    /// Restarts and unfences every broker on its current disk.
    fn heal(&mut self) {
        for broker in 1..=BROKERS {
            self.restart(broker, false, 2);
            self.check_elections();
            if self
                .world
                .image
                .brokers
                .get(BrokerId(broker))
                .unwrap()
                .in_controlled_shutdown
            {
                self.register(broker);
            }
            self.world.unfence(broker);
            self.check_elections();
        }
        self.world.elect_leaderless();
        self.check_elections();
    }
}

fn choices() -> impl Strategy<Value = Vec<Choice>> {
    prop::collection::vec((any::<u8>(), any::<u8>(), any::<u8>(), any::<u8>()), 1..120)
}

proptest! {
    #![proptest_config(ProptestConfig::default())]

    #[test]
    fn elected_leader_holds_all_acknowledged_records(
        choices in choices(),
        level in 1..=MetadataVersion::LATEST.0,
    ) {
        let mut model = Model::at_level(MetadataVersion(level));
        for choice in choices {
            model.step(choice);
        }
        model.heal();
        for partition in model.world.image.leaderless_partitions() {
            for broker in
                partition.state.eligible_leader_replicas.iter().chain(&partition.state.last_known_eligible)
            {
                let current_directory = id::<trimaran_types::DirectoryId>(model.directory[&broker.0]);
                prop_assert_ne!(partition.state.directory_of(*broker), Some(current_directory), "{:?}", partition.state);
            }
        }
    }
}

/// Checks the model itself: it must detect the election of a replica that is missing a record.
#[test]
#[should_panic(expected = "holds")]
fn model_detects_a_leader_with_missing_records() {
    let mut model = Model::new();
    model.shrink((0, 0), 3);
    model.produce((0, 0), 0);
    model.logs.insert(((0, 0), 2), Vec::new());
    model.world.fence(1);
    model.check_elections();
}

#[test]
fn cluster_wide_power_loss_loses_no_acknowledged_record() {
    let mut model = Model::new();
    for key in partitions() {
        model.produce(key, 0);
    }
    for broker in 1..=BROKERS {
        model.kill(broker);
    }
    let dead = 2;
    for broker in [4, 1, 3] {
        model.restart(broker, false, 0);
        model.check_elections();
        model.world.fence(dead);
        model.world.unfence(broker);
        model.check_elections();
    }
    let has_leader = |key: PartitionKey| model.state(key).leader.is_some();
    let synced = partitions()
        .into_iter()
        .filter(|key| TOPICS[key.0].name == "synced");
    assert!(
        synced.clone().count() == 3 && synced.clone().all(has_leader),
        "synced partitions must have leaders although one broker stays down"
    );
}
