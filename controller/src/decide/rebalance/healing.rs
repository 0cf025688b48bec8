//! [`Healer`]: decides the moves of self-healing, with the steps of the rebalance planner (ADR 0052).
//!
//! A round repairs lost replicas, filling disks and racks, even while other moves run. Only an idle
//! cluster is balanced. Every move is an ordinary reassignment, which removes a replica only after
//! its replacement is in sync.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_api::controller::{LoadReport, ReassignRequest, Reassignment};
use trimaran_api::problems::{Problem, kinds};
use trimaran_metadata::MetadataImage;
use trimaran_metadata::placement::{Headroom, Measurements};
use trimaran_metadata::record::Annotation;
use trimaran_metadata::settings::{HealingMode, MaintenanceSettings};
use trimaran_types::{BrokerId, MonotonicTime, PartitionEpoch, TopicIdPartition};

use super::layout::ReplicaLayout;
use super::round::{CONCURRENT_MOVES_MAX, Round, is_settled, note};
use crate::decide::partitions::{Connectivity, FullReplicas, elect_preferred, reassign};
use crate::decide::{Decision, DecisionError, view_with};

/// For this many intervals after a move, a partition moves again only to replace a lost replica
/// or to reach another rack.
const COOLDOWN_INTERVALS: u64 = 30;

/// For how many intervals the traffic must stay uneven before leaders change.
const UNEVEN_INTERVALS: u64 = 3;

/// What the active controller knows beyond the image.
#[derive(Debug, Clone, Default)]
pub(crate) struct Observations {
    /// The brokers without a heartbeat for `self.healing.broker.timeout.ms`.
    pub lost: BTreeSet<BrokerId>,
    /// The reports of the active brokers that responded. Empty if the brokers have changed too
    /// recently to balance them.
    pub loads: BTreeMap<BrokerId, LoadReport>,
    pub full_replicas: FullReplicas,
    pub slow: Vec<BrokerId>,
}

impl Observations {
    pub(super) fn measurements(&self) -> Measurements {
        let mut measured = Measurements::default();
        for (broker, load) in &self.loads {
            let sizes = load.sizes.iter().map(|size| (size.partition, size.bytes));
            measured.add_replicas(*broker, &sizes.collect::<Vec<_>>());
            for partition in &load.waiting {
                measured.add_waiting(*broker, *partition);
            }
            for &(directory, wide) in &load.spare_bytes {
                let usable = load.usable_bytes.iter().find(|(id, _)| *id == directory);
                let narrow = usable.map_or(wide, |(_, bytes)| *bytes);
                measured.add_directory(*broker, directory, Headroom { wide, narrow });
            }
        }
        measured
    }
}

/// A planned reassignment. It starts only if the partition is still in `partition_epoch`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct HealingMove {
    pub partition: TopicIdPartition,
    pub partition_epoch: PartitionEpoch,
    pub to: Vec<BrokerId>,
    pub explanation: String,
}

/// The result of a round.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct HealingPlan {
    /// The moves to start. There are none unless the mode is `auto`.
    pub moves: Vec<HealingMove>,
    /// What `trimaran health` shows.
    pub notes: Vec<Problem>,
}

/// What self-healing remembers between rounds. A new active controller starts without it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Healer {
    paused_at: Option<MonotonicTime>,
    uneven_since: Option<MonotonicTime>,
    moved_at: BTreeMap<TopicIdPartition, MonotonicTime>,
}

impl Healer {
    /// Plans one round.
    pub(crate) fn plan(
        &mut self,
        view: &MetadataImage,
        observed: &Observations,
        now: MonotonicTime,
    ) -> HealingPlan {
        let (settings, mut plan) = (
            MaintenanceSettings::from_image(view),
            HealingPlan::default(),
        );
        self.moved_at.retain(|_, at| {
            now.ms_since(*at) < settings.interval_ms.saturating_mul(COOLDOWN_INTERVALS)
        });
        let hosts: BTreeSet<BrokerId> = view
            .partitions()
            .flat_map(|it| it.state.replicas.iter().copied())
            .collect();
        let missing: BTreeSet<BrokerId> = hosts
            .into_iter()
            .filter(|it| !view.brokers.is_active(*it))
            .collect();
        // A restored topic may name a broker that was unregistered meanwhile.
        let lost: BTreeSet<BrokerId> = missing
            .iter()
            .copied()
            .filter(|it| observed.lost.contains(it) || view.brokers.get(*it).is_none())
            .collect();
        let active = view.brokers.iter().filter(|it| it.is_active()).count();
        if missing.len() >= 2 && missing.len() * 2 >= active {
            self.paused_at = Some(now);
            let cause = format!(
                "{} of {} brokers are missing, so a network fault is likelier than their loss",
                missing.len(),
                missing.len() + active
            );
            plan.notes.extend(lost.first().map(|id| {
                note(
                    kinds::SELF_HEALING,
                    "self-healing is paused".to_owned(),
                    cause,
                    format!(
                        "restore the network, or if a broker is really lost: trimaran broker \
                         drain {id}"
                    ),
                )
            }));
            return plan;
        }
        // After a network fault, the last broker gets the full timeout to return.
        if !missing.is_empty()
            && self
                .paused_at
                .is_some_and(|at| now.ms_since(at) < settings.broker_timeout_ms)
        {
            return plan;
        }
        let mut round = Round::new(view, observed);
        round.restore(&lost);
        round.relocate_waiting();
        round.relieve_disks(|partition| self.moved_at.contains_key(&partition));
        round.repair_racks();
        if round.is_idle()
            && observed.loads.len() == active
            && let Some((layout, cause)) = self.balance(&round, missing.is_empty(), now)
        {
            round.accept(layout, cause);
        }
        round.plan
    }

    /// Starts the cooldown of partitions whose moves may have been committed.
    pub(crate) fn record_started(
        &mut self,
        partitions: impl IntoIterator<Item = TopicIdPartition>,
        now: MonotonicTime,
    ) {
        self.moved_at
            .extend(partitions.into_iter().map(|it| (it, now)));
        self.uneven_since = None;
    }

    /// Plans the moves that even out replicas or traffic, and returns their cause.
    fn balance(
        &mut self,
        round: &Round<'_>,
        has_all_brokers: bool,
        now: MonotonicTime,
    ) -> Option<(ReplicaLayout, String)> {
        let Round { view, observed, .. } = *round;
        let uneven_since = self.uneven_since.take().unwrap_or(now);
        if !has_all_brokers {
            return None;
        }
        let mut layout = round.layout(CONCURRENT_MOVES_MAX, |partition| {
            is_settled(view, partition) && !self.moved_at.contains_key(&partition.id())
        });
        if let Some(cause) = fill_broker(&mut layout) {
            return Some((layout, cause));
        }
        let cause = even_out_traffic(observed, &mut layout)?;
        self.uneven_since = Some(uneven_since);
        let wait_ms = MaintenanceSettings::from_image(view)
            .interval_ms
            .saturating_mul(UNEVEN_INTERVALS);
        (now.ms_since(uneven_since) >= wait_ms).then_some((layout, cause))
    }
}

/// Balances the replica counts if a broker has less than four fifths of the average.
fn fill_broker(layout: &mut ReplicaLayout) -> Option<String> {
    let (count, broker) = layout
        .brokers()
        .map(|it| (layout.replicas_on(it), it))
        .min()?;
    let average = layout
        .brokers()
        .map(|it| layout.replicas_on(it))
        .sum::<usize>()
        / layout.brokers().count();
    if count * 5 >= average * 4 {
        return None;
    }
    layout.use_all_racks();
    layout.balance_replicas();
    layout.moves().next()?;
    layout.balance_leaders();
    Some(format!(
        "broker {broker} has {count} replicas, and the average is {average}"
    ))
}

fn even_out_traffic(observed: &Observations, layout: &mut ReplicaLayout) -> Option<String> {
    let mut traffic: BTreeMap<TopicIdPartition, u64> = BTreeMap::new();
    for (partition, rate) in observed.loads.values().flat_map(|it| &it.traffic) {
        *traffic.entry(*partition).or_default() += rate;
    }
    let (load, broker) = layout
        .brokers()
        .map(|it| (layout.traffic_on(it, &traffic), it))
        .max()?;
    layout.balance_traffic(&traffic);
    layout.moves().next()?;
    Some(format!(
        "broker {broker} leads {} % of the traffic",
        load * 100 / traffic.values().sum::<u64>()
    ))
}

/// Starts the moves that are still valid, each after its explanation, and returns their partitions.
pub(crate) fn start_moves(
    view: &MetadataImage,
    full_replicas: &FullReplicas,
    connectivity: &Connectivity,
    moves: Vec<HealingMove>,
) -> Result<Decision<Vec<TopicIdPartition>>, DecisionError> {
    let (mut view, mut records, mut started) = (view.clone(), Vec::new(), Vec::new());
    let is_enabled = MaintenanceSettings::from_image(&view).mode == HealingMode::Auto;
    for planned in moves.into_iter().filter(|_| is_enabled) {
        let Some(current) = view
            .partition_ref(planned.partition)
            .filter(|it| it.state.partition_epoch == planned.partition_epoch)
        else {
            continue;
        };
        let replacements = planned
            .to
            .iter()
            .filter(|it| !current.state.replicas.contains(it));
        let reassignment = Reassignment {
            topic: current.topic.name.clone(),
            partition: current.partition,
            from: None,
            to: Some(planned.to.clone()),
        };
        let request = ReassignRequest {
            reassignments: vec![reassignment],
            planned_for: None,
            validate_only: false,
        };
        if replacements.copied().all(|it| view.brokers.is_active(it))
            && let Ok(decision) = reassign(&view, full_replicas, &request)
        {
            view = view_with(&view, &decision.records)?;
            records.push(
                Annotation {
                    text: planned.explanation,
                }
                .into(),
            );
            records.extend(decision.records);
            started.push(planned.partition);
        }
    }
    // A move that only reorders the replicas is complete, and takes effect with an election.
    records.extend(
        elect_preferred(&view, full_replicas, connectivity, |it| {
            !it.state.is_reassigning() && started.contains(&it.id())
        })
        .records,
    );
    Ok(Decision {
        records,
        response: started,
    })
}
