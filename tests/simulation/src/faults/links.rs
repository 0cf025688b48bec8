//! Faults of the network. A storm also affects the links of the clients; the operator's links never
//! fail.

use std::time::Duration;

use tokio::time::sleep;

use super::{FaultKind, Injector, Mode, Outcome, Role};
use crate::cluster::Cluster;
use crate::runtime::{Machine, network, random};

/// Directed links as the indexes of the sending and the receiving machine.
type Links = Vec<(usize, usize)>;

/// Links that stay blocked until this value is dropped.
pub(crate) struct BlockedLinks(Links);

impl BlockedLinks {
    pub(super) fn new(links: Links) -> Self {
        for &(from, to) in &links {
            network::with(|network| network.block(from, to));
        }
        Self(links)
    }
}

impl Drop for BlockedLinks {
    fn drop(&mut self) {
        for &(from, to) in &self.0 {
            network::with(|network| network.unblock(from, to));
        }
    }
}

fn one_way(senders: &[&Machine], receivers: &[&Machine]) -> Links {
    let mut links = Links::new();
    for sender in senders {
        links.extend(receivers.iter().map(|to| (sender.index, to.index)));
    }
    links
}

pub(super) fn both_ways(left: &[&Machine], right: &[&Machine]) -> Links {
    [one_way(left, right), one_way(right, left)].concat()
}

fn names(machines: &[&Machine]) -> String {
    let names: Vec<&str> = machines.iter().map(|it| it.name.as_str()).collect();
    names.join("+")
}

/// Returns the machines of the brokers in a random order.
fn brokers_of(cluster: &Cluster) -> Vec<&'static Machine> {
    random::shuffled(cluster.brokers.iter().map(|broker| broker.machine))
}

impl Injector {
    /// Returns the machines of all nodes in a random order. A storm sometimes adds the clients.
    fn machines(&self, mode: Mode) -> Vec<&'static Machine> {
        let nodes = self.candidates(Role::Any);
        let mut machines: Vec<_> = nodes.iter().map(|node| node.machine).collect();
        if mode == Mode::Storm && random::one_in(2) {
            let position = random::between(0, machines.len() as u64) as usize;
            machines.insert(position, self.cluster.clients);
        }
        machines
    }

    pub(super) async fn partition(&self, mode: Mode) -> Outcome {
        let machines = self.machines(mode);
        let size = match mode {
            Mode::Storm => random::between(1, machines.len() as u64 / 2) as usize,
            Mode::Lasting => 1,
        };
        let (inside, outside) = machines.split_at(size);
        let _blocked = BlockedLinks::new(both_ways(inside, outside));
        let subject = format!("{} from {}", names(inside), names(outside));
        self.hold(FaultKind::Partition, &subject, mode).await
    }

    pub(super) async fn partition_one_way(&self, mode: Mode) -> Outcome {
        let machines = self.machines(mode);
        let (node, others) = machines.split_at(1);
        let (senders, receivers) = random::pick(&[(node, others), (others, node)]);
        let _blocked = BlockedLinks::new(one_way(senders, receivers));
        let subject = format!("{} to {}", names(senders), names(receivers));
        self.hold(FaultKind::OneWayPartition, &subject, mode).await
    }

    /// Separates one machine from some of the others: from one, or from all nodes of one role.
    pub(super) async fn partition_partially(&self, mode: Mode) -> Outcome {
        let machines = self.machines(mode);
        let mut peers = vec![machines[1]];
        if random::one_in(2) {
            let nodes = self.candidates(random::pick(&[Role::Broker, Role::Controller]));
            peers = nodes.iter().map(|node| node.machine).collect();
            peers.retain(|peer| peer.index != machines[0].index);
        }
        let _blocked = BlockedLinks::new(both_ways(&machines[..1], &peers));
        let subject = format!("{} from {}", machines[0].name, names(&peers));
        self.hold(FaultKind::PartialPartition, &subject, mode).await
    }

    /// Separates `count` random brokers from all brokers of another cluster, until the result is dropped.
    pub(crate) fn cut_off(&self, count: usize, other: &Cluster) -> BlockedLinks {
        let (ours, theirs) = (brokers_of(&self.cluster), brokers_of(other));
        let subject = format!("{} from {}", names(&ours[..count]), names(&theirs));
        self.record(FaultKind::Partition, &subject);
        BlockedLinks::new(both_ways(&ours[..count], &theirs))
    }

    /// Blocks some links between the brokers of this cluster and those of another, for a random time.
    pub(crate) async fn partition_from(&self, other: &Cluster) -> Outcome {
        let [left, right] = [&*self.cluster, other].map(|cluster| {
            let mut brokers = brokers_of(cluster);
            brokers.truncate(random::pick(&[1, usize::MAX]));
            brokers
        });
        let (kind, links) = match random::between(1, 4) {
            1 => (FaultKind::OneWayPartition, one_way(&left, &right)),
            2 => (FaultKind::OneWayPartition, one_way(&right, &left)),
            _ => (FaultKind::Partition, both_ways(&left, &right)),
        };
        let _blocked = BlockedLinks::new(links);
        let subject = format!("{} from {}", names(&left), names(&right));
        self.hold(kind, &subject, Mode::Storm).await
    }

    pub(super) async fn delay_packets(&self, mode: Mode) -> Outcome {
        let machines = self.machines(mode);
        let (slow, others) = machines.split_at(1);
        let latency = Duration::from_millis(match mode {
            Mode::Storm => random::pick(&[100, 1_000, 5_000]),
            Mode::Lasting => random::pick(&[50, 200]),
        });
        let set_latency = |latency| {
            for (from, to) in both_ways(slow, others) {
                network::with(|network| network.set_extra_latency(from, to, latency));
            }
        };
        set_latency(latency);
        let subject = format!("{} by up to {latency:?}", names(slow));
        self.hold(FaultKind::Delay, &subject, mode).await?;
        set_latency(Duration::ZERO);
        Ok(())
    }

    pub(super) async fn drop_connections(&self) -> Outcome {
        let machine = self.machines(Mode::Storm)[0];
        self.record(FaultKind::DroppedConnections, &machine.name);
        for _ in 0..random::between(1, 10) {
            network::with(|network| network.reset_host(machine.index));
            sleep(random::seconds(0, 2)).await;
        }
        Ok(())
    }
}
