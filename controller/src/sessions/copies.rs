//! [`BrokerCopies`]: recognises a process that registers with the log directories of a running broker (ADR 0075).
//!
//! A restarted broker looks the same until the session of its previous process ends. Only heartbeats that keep
//! arriving show that both run.

use std::collections::BTreeMap;

use trimaran_api::controller::RegisterBrokerRequest;
use trimaran_metadata::{MetadataImage, MetadataVersion};
use trimaran_types::{BrokerId, IncarnationId, MonotonicTime};

/// The time between the heartbeats that count as evidence. Delayed ones of a dead process arrive together.
const HEARTBEAT_GAP_MS_MIN: u64 = 500;
/// The number of such heartbeats after which the other process is a copy.
const HEARTBEATS_MIN: u32 = 2;

/// A process that has tried to register with the directories of a registered one.
#[derive(Debug, Clone)]
pub(crate) struct Rival {
    incarnation: IncarnationId,
    /// Its address for other brokers.
    pub address: String,
    /// The time of its first attempt, and later of the last heartbeat that has counted.
    pub since: MonotonicTime,
    heartbeats: u32,
}

/// The latest rival of each broker.
#[derive(Debug, Default)]
pub(crate) struct BrokerCopies(BTreeMap<BrokerId, Rival>);

impl BrokerCopies {
    /// Records an attempt to register, and returns whether it comes from a copy. `last_heartbeat` is that of the
    /// registered process.
    pub(crate) fn is_copy(
        &mut self,
        image: &MetadataImage,
        request: &RegisterBrokerRequest,
        last_heartbeat: Option<MonotonicTime>,
        now: MonotonicTime,
    ) -> bool {
        let has_same_disk = image
            .brokers
            .get(request.broker_id)
            .is_some_and(|registered| {
                registered.incarnation_id != request.incarnation_id
                    && registered
                        .directories
                        .iter()
                        .any(|it| request.directories.contains(it))
            });
        if !has_same_disk || image.metadata_version() < MetadataVersion::V12 {
            return false;
        }
        let new = Rival {
            incarnation: request.incarnation_id,
            address: request.inter_node_address.clone(),
            since: now,
            heartbeats: 0,
        };
        let rival = self
            .0
            .entry(request.broker_id)
            .or_insert_with(|| new.clone());
        if rival.incarnation != new.incarnation {
            *rival = new;
        }
        if let Some(at) =
            last_heartbeat.filter(|at| at.ms_since(rival.since) >= HEARTBEAT_GAP_MS_MIN)
        {
            (rival.since, rival.heartbeats) = (at, rival.heartbeats.saturating_add(1));
        }
        rival.heartbeats >= HEARTBEATS_MIN
    }

    /// Returns the copies that have been rejected.
    pub(crate) fn rejected(&self) -> impl Iterator<Item = (BrokerId, &Rival)> {
        let rivals = self.0.iter().map(|(broker, rival)| (*broker, rival));
        rivals.filter(|(_, rival)| rival.heartbeats >= HEARTBEATS_MIN)
    }
}
