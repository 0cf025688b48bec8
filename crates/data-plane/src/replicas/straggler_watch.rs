//! Passes the verdicts on disks and followers to the leaders, and reports silent leaders to the controllers
//! (ADR 0050).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use trimaran_types::heartbeat::StragglingLeaders;
use trimaran_types::{BrokerEpoch, BrokerId};

use super::Replicas;
use crate::stragglers::{Bypassed, StragglerReport};

const CHECK_INTERVAL: Duration = Duration::from_millis(250);

impl Replicas {
    /// Keeps the verdicts and the silent leaders up to date, until the future is dropped.
    pub async fn watch_stragglers(
        self: Arc<Self>,
        silent_leaders: impl Fn() -> Vec<(BrokerId, BrokerEpoch)>,
    ) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            self.shared.stragglers.publish_verdicts(
                self.shared.clock.now(),
                &self.context.current_image(),
                self.context.disks.bypassed(),
            );
            self.report_stragglers(StragglingLeaders {
                silent: silent_leaders(),
                ..StragglingLeaders::default()
            });
        }
    }

    pub(crate) fn watch_bypassed(&self) -> watch::Receiver<Bypassed> {
        self.shared.stragglers.bypassed.subscribe()
    }

    /// Returns the brokers that replicate from this one far more slowly than their peers.
    pub fn slow_followers(&self) -> BTreeSet<BrokerId> {
        self.shared.stragglers.bypassed.borrow().brokers.clone()
    }

    /// Returns the stragglers of the partitions that this broker leads. A follower counts while it is
    /// in service, but outside the ISR.
    pub fn stragglers(&self) -> Vec<StragglerReport> {
        let image = self.context.current_image();
        let mut reports = self.shared.stragglers.current();
        reports.retain(|report| {
            let replica = report.straggler.replica;
            image.brokers.is_active(replica)
                && image.partition(report.partition).is_some_and(|state| {
                    state.leader_epoch == report.leader_epoch && !state.isr.contains(&replica)
                })
        });
        reports
    }
}
