//! Decides from rounds of probes whether the broker is cut off. It performs no I/O.

use std::collections::BTreeMap;

use trimaran_api::replica::FencedBrokers;
use trimaran_broker_ops::readiness::isolation::{IsolationCause, NetworkIsolation};
use trimaran_metadata::{MetadataImage, PartitionState};
use trimaran_types::BrokerId;

/// The result of probing one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ProbeResult<T> {
    /// The node responded, with `None` if the response was an error.
    Responded(Option<T>),
    /// The node's host refused the connection, so the process is not running.
    Refused,
    /// Nothing came back, so the node may be running beyond a network partition.
    Silent,
}

/// The results of probing all other nodes at once.
#[derive(Debug)]
pub(super) struct ProbeRound {
    /// Whether each configured controller is in contact with a quorum.
    pub(super) controllers: Vec<ProbeResult<bool>>,
    pub(super) brokers: BTreeMap<BrokerId, ProbeResult<FencedBrokers>>,
}

impl ProbeRound {
    /// Returns what this round alone indicates about `broker`, whose metadata is `image`.
    pub(super) fn isolation(
        &self,
        broker: BrokerId,
        image: &MetadataImage,
    ) -> Option<NetworkIsolation> {
        let cause = self.cause(broker, image)?;
        let may_lead = |id: &BrokerId| {
            self.brokers
                .get(id)
                .is_some_and(|result| *result != ProbeResult::Refused)
                && is_active(image, *id)
        };
        let has_successor = |state: &PartitionState| {
            state
                .isr
                .iter()
                .chain(&state.eligible_leader_replicas)
                .any(may_lead)
        };
        let mut led = image.partitions_led_by(broker).peekable();
        let is_replaceable = match led.peek() {
            Some(_) => led.any(|partition| has_successor(partition.state)),
            None => self.brokers.keys().any(may_lead),
        };
        // Half is enough, because the configuration need not list every voter.
        let silent = self
            .controllers
            .iter()
            .filter(|result| **result == ProbeResult::Silent);
        let quorum_may_exist =
            cause == IsolationCause::Fenced || silent.count() * 2 >= self.controllers.len();
        Some(NetworkIsolation {
            cause,
            quorum_may_exist,
            releases_clients: is_replaceable && quorum_may_exist,
        })
    }

    fn cause(&self, broker: BrokerId, image: &MetadataImage) -> Option<IsolationCause> {
        let responses: Vec<&Option<FencedBrokers>> = self
            .brokers
            .values()
            .filter_map(|result| match result {
                ProbeResult::Responded(report) => Some(report),
                ProbeResult::Refused | ProbeResult::Silent => None,
            })
            .collect();
        if responses.is_empty() {
            let reaches_quorum = self
                .controllers
                .contains(&ProbeResult::Responded(Some(true)));
            let expects_peers = self.brokers.keys().any(|id| is_active(image, *id));
            return (expects_peers && !reaches_quorum).then_some(IsolationCause::NoOtherNode);
        }
        let newest = responses
            .into_iter()
            .flatten()
            .max_by_key(|report| report.metadata_end)?;
        let is_fenced =
            newest.metadata_end > image.position.next_offset && newest.brokers.contains(&broker);
        is_fenced.then_some(IsolationCause::Fenced)
    }
}

fn is_active(image: &MetadataImage, broker: BrokerId) -> bool {
    image
        .brokers
        .get(broker)
        .is_some_and(|registration| registration.is_active())
}

/// Reports an isolation once two successive rounds show it, and ends it at the first sign of contact.
#[derive(Debug, Default)]
pub(super) struct IsolationDetector {
    previous: Option<NetworkIsolation>,
    confirmed: Option<NetworkIsolation>,
}

impl IsolationDetector {
    /// Records the result of a round, and returns the confirmed state.
    pub(super) fn observe(
        &mut self,
        observed: Option<NetworkIsolation>,
    ) -> Option<NetworkIsolation> {
        if observed.is_none() || observed == self.previous {
            self.confirmed = observed;
        }
        self.previous = observed;
        self.confirmed
    }
}

#[cfg(test)]
mod tests {
    use trimaran_metadata::{MetadataRecord, Snapshot};
    use trimaran_types::MetadataOffset;

    use super::IsolationCause::{Fenced, NoOtherNode};
    use super::ProbeResult::{Refused, Responded, Silent};
    use super::*;

    const BROKER: BrokerId = BrokerId(1);

    /// Returns an image with one partition, whose leader is the first member of `isr`.
    fn image(isr: &[u32]) -> MetadataImage {
        let mut snapshot =
            Snapshot::from_image(&trimaran_test_replicas::image("orders", &[Some(isr[0])]));
        for record in &mut snapshot.records {
            if let MetadataRecord::Partition(partition) = record {
                partition.isr = isr.iter().copied().map(BrokerId).collect();
            }
        }
        snapshot.image().unwrap()
    }

    fn judge(
        isr: &[u32],
        controllers: &[ProbeResult<bool>],
        peers: &[ProbeResult<FencedBrokers>],
    ) -> Option<(IsolationCause, bool)> {
        let round = ProbeRound {
            controllers: controllers.to_vec(),
            brokers: (2..).map(BrokerId).zip(peers.iter().cloned()).collect(),
        };
        let isolation = round.isolation(BROKER, &image(isr))?;
        Some((isolation.cause, isolation.releases_clients))
    }

    #[test]
    fn clients_are_released_only_if_another_broker_can_have_taken_over() {
        let releases = Some((NoOtherNode, true));
        let keeps = Some((NoOtherNode, false));
        let silent = &[Silent, Silent];
        let own_controller = &[Responded(Some(false)), Silent, Silent];
        assert_eq!(judge(&[1, 2], &[Silent], silent), releases);
        assert_eq!(judge(&[1, 2], own_controller, silent), releases);
        assert_eq!(judge(&[2, 1], &[Silent], silent), releases);
        assert_eq!(judge(&[1], &[Silent], silent), keeps);
        assert_eq!(judge(&[1, 2], &[Silent], &[Refused, Silent]), keeps);
        assert_eq!(judge(&[2, 1], &[Silent], &[Refused, Refused]), keeps);
        assert_eq!(judge(&[1, 2], &[Refused, Refused, Silent], silent), keeps);
    }

    #[test]
    fn losing_only_the_controllers_or_only_the_brokers_is_no_isolation() {
        assert_eq!(judge(&[1], &[Silent], &[]), None);
        assert_eq!(judge(&[1, 2], &[Silent], &[Silent, Responded(None)]), None);
        assert_eq!(judge(&[1, 2], &[Responded(Some(true))], &[Silent]), None);
    }

    #[test]
    fn only_the_newest_metadata_shows_that_the_broker_is_fenced() {
        let own_end = image(&[1, 2]).position.next_offset.0;
        let report = |ahead: u64, fenced: u32| {
            Responded(Some(FencedBrokers {
                metadata_end: MetadataOffset(own_end + ahead),
                brokers: vec![BrokerId(fenced)],
            }))
        };
        for (peers, expected) in [
            ([report(2, 1), report(1, 3)], Some((Fenced, true))),
            ([report(1, 1), report(2, 3)], None),
            ([report(0, 1), Silent], None),
        ] {
            assert_eq!(judge(&[1, 2], &[Refused], &peers), expected);
        }
    }

    #[test]
    fn one_round_ends_an_isolation_but_does_not_begin_one() {
        let cut = Some(NetworkIsolation {
            cause: NoOtherNode,
            quorum_may_exist: true,
            releases_clients: true,
        });
        let mut detector = IsolationDetector::default();
        let states = [cut, None, cut, cut, None].map(|round| detector.observe(round));
        assert_eq!(states, [None, None, None, cut, None]);
    }
}
