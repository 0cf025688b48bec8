//! [`BrokerTimes`]: a time for each other broker, which concurrent requests advance without waiting for each other.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::RwLock;
use trimaran_types::BrokerId;

/// The latest time of each broker, in the caller's unit. It is 0 for an unknown broker.
#[derive(Debug, Default)]
pub(crate) struct BrokerTimes(RwLock<BTreeMap<BrokerId, AtomicU64>>);

impl BrokerTimes {
    /// Raises the broker's time to at least `time`, and returns the previous one.
    pub(crate) fn advance(&self, broker: BrokerId, time: u64) -> u64 {
        if let Some(known) = self.0.read().get(&broker) {
            return known.fetch_max(time, Ordering::SeqCst);
        }
        let mut times = self.0.write();
        times
            .entry(broker)
            .or_default()
            .fetch_max(time, Ordering::SeqCst)
    }

    pub(crate) fn get(&self, broker: BrokerId) -> u64 {
        let times = self.0.read();
        times
            .get(&broker)
            .map_or(0, |time| time.load(Ordering::SeqCst))
    }
}
