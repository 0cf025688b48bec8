//! Finds out which brokers this one can reach, once a fetch has failed (ADR 0031).
//!
//! The controllers need more than the failure itself: they move leadership only to a replica that others are known to
//! reach. Probing continues until every active broker responds, also when nothing is fetched from it any more, so that
//! leadership does not return to a broker that is still isolated.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep_until, timeout_at};
use trimaran_metadata::BrokerRegistration;
use trimaran_types::heartbeat::PeerReachability;
use trimaran_types::{BrokerEpoch, BrokerId};

use super::Fetchers;
use crate::replicas::Replicas;

/// The length of a round of probes, which is also the timeout of each probe.
const ROUND: Duration = Duration::from_secs(2);

/// A broker is reported as unreachable after this many failed rounds in a row.
const FAILED_ROUNDS_MIN: u32 = 3;

type Registration = (BrokerId, BrokerEpoch);

/// The number of consecutive failed rounds of each broker whose last probe failed.
#[derive(Debug, Default)]
struct Failures(BTreeMap<Registration, u32>);

impl Failures {
    /// Records whether each broker responded in a round, and returns the report for the controllers.
    fn record(&mut self, round: &[(Registration, bool)]) -> PeerReachability {
        let previous = std::mem::take(&mut self.0);
        let mut report = PeerReachability::default();
        for &(peer, has_responded) in round {
            if has_responded {
                report.reachable.push(peer);
                continue;
            }
            let failed_rounds = previous.get(&peer).map_or(1, |it| it.saturating_add(1));
            self.0.insert(peer, failed_rounds);
            if failed_rounds >= FAILED_ROUNDS_MIN {
                report.unreachable.push(peer);
            }
        }
        if report.is_empty() {
            return PeerReachability::default();
        }
        report
    }
}

impl Fetchers {
    /// Probes the other brokers after fetch failures and adds the result to the heartbeats. Runs until the
    /// future is dropped.
    pub async fn probe_peers(self: Arc<Self>, replicas: Arc<Replicas>) {
        let mut failures = Failures::default();
        loop {
            if failures.0.is_empty() {
                self.fetch_failed.notified().await;
            }
            let deadline = Instant::now() + ROUND;
            let image = self.context.current_image();
            let peers = image.brokers.iter();
            let peers = peers.filter(|it| it.is_active() && it.broker_id != self.context.broker_id);
            let probes: Vec<_> = peers.map(|peer| self.probe(peer, deadline)).collect();
            replicas.report_peers(failures.record(&join_all(probes).await));
            sleep_until(deadline).await;
        }
    }

    /// A broker that accepts no new connections but still serves this one's fetches counts as reachable.
    async fn probe(&self, peer: &BrokerRegistration, deadline: Instant) -> (Registration, bool) {
        let (id, network) = (peer.broker_id, &self.context.network);
        let has_served = || {
            let state = self.state.lock();
            let fetch_loop = state.loops.get(&id);
            fetch_loop.is_some_and(|(lanes, _)| {
                lanes
                    .last_response()
                    .is_some_and(|at| at + ROUND > deadline)
            })
        };

        let connecting = timeout_at(deadline, network.connect(id, &peer.inter_node_address));
        let is_connected = matches!(connecting.await, Ok(Ok(_)));
        if !is_connected {
            // A rejected connection fails at once, and a long poll needs time to return.
            sleep_until(deadline).await;
        }
        ((id, peer.broker_epoch), is_connected || has_served())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CUT: Registration = (BrokerId(1), BrokerEpoch(10));
    const HEALTHY: Registration = (BrokerId(2), BrokerEpoch(20));

    #[test]
    fn a_broker_is_unreachable_from_its_third_failed_round_until_it_responds() {
        let mut failures = Failures::default();
        let outage = PeerReachability {
            unreachable: vec![CUT],
            reachable: vec![HEALTHY],
        };
        let responses = [false, false, true, false, false, false, false, true];
        let reported = responses.map(|has_responded| {
            let report = failures.record(&[(CUT, has_responded), (HEALTHY, true)]);
            assert!(report == outage || report == PeerReachability::default());
            report == outage
        });
        assert_eq!(
            reported,
            [false, false, false, false, false, true, true, false]
        );
        assert!(failures.0.is_empty(), "probing stops");
    }

    #[test]
    fn failures_of_a_fenced_or_restarted_broker_are_forgotten() {
        let mut failures = Failures::default();
        for _ in 0..FAILED_ROUNDS_MIN {
            failures.record(&[(CUT, false)]);
        }
        let restarted = (CUT.0, BrokerEpoch(11));
        assert!(failures.record(&[(restarted, false)]).is_empty());
        assert!(failures.record(&[]).is_empty());
        assert!(failures.0.is_empty());
    }
}
