//! [`Healer`]: decides the moves of self-healing, with the steps of the rebalance planner (ADR 0052).
//!
//! A round addresses only the most urgent of these: a lost broker, a filling disk, a broker with
//! too few replicas, uneven traffic. Every move is an ordinary reassignment, which removes a
//! replica only after its replacement is in sync.

use std::collections::{BTreeMap, BTreeSet};

use trimaran_api::controller::{LoadReport, PartitionSize, ReassignRequest, Reassignment};
use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_metadata::record::Annotation;
use trimaran_metadata::settings::{HealingMode, MaintenanceSettings};
use trimaran_metadata::{MetadataImage, PartitionRef};
use trimaran_types::heartbeat::SpaceLevel;
use trimaran_types::{BrokerId, MonotonicTime, PartitionEpoch, TopicIdPartition};

use super::layout::{ReplicaLayout, can_complete};
use crate::decide::partitions::{Connectivity, FullReplicas, elect_preferred, reassign};
use crate::decide::{Decision, DecisionError, view_with};

/// The most reassignments that run at once.
const CONCURRENT_MOVES_MAX: usize = 50;

/// For this many intervals after a move, a partition moves again only to leave a lost broker.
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
        let running = view
            .partitions()
            .filter(|it| {
                it.state.is_reassigning() && can_complete(view, it.state, &BTreeSet::new())
            })
            .count();
        let mut planned = None;
        if !lost.is_empty() {
            planned = restore(view, observed, &lost, running, &mut plan.notes);
        }
        if planned.is_none() && running == 0 && observed.loads.len() == active {
            planned = self.balance(view, observed, missing.is_empty(), now);
        }
        let Some((layout, cause)) = planned else {
            return plan;
        };
        let moves = describe_moves(view, &layout, &cause);
        if settings.mode == HealingMode::Auto {
            plan.moves = moves;
        } else {
            plan.notes.extend(suggestion(&layout, cause));
        }
        plan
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

    /// Plans the moves that do not repair a loss, and returns their cause.
    fn balance(
        &mut self,
        view: &MetadataImage,
        observed: &Observations,
        has_all_brokers: bool,
        now: MonotonicTime,
    ) -> Option<(ReplicaLayout, String)> {
        let is_pinned = |it: PartitionRef<'_>| {
            // A replica that is out of sync because its disk is full does not prevent its own move.
            let is_lagging = |broker: &BrokerId| {
                !it.state.isr.contains(broker) && view.has_sufficient_space(*broker)
            };
            self.moved_at.contains_key(&it.id())
                || it.state.is_reassigning()
                || !can_complete(view, it.state, &BTreeSet::new())
                || it.state.replicas.iter().any(is_lagging)
        };
        let mut layout = layout_for(view, observed, is_pinned, CONCURRENT_MOVES_MAX);
        if let Some(cause) = relieve_disks(view, observed, &mut layout) {
            return Some((layout, cause));
        }
        let uneven_since = self.uneven_since.take().unwrap_or(now);
        if !has_all_brokers {
            return None;
        }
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

fn layout_for(
    view: &MetadataImage,
    observed: &Observations,
    is_pinned: impl Fn(PartitionRef<'_>) -> bool,
    moves_max: usize,
) -> ReplicaLayout {
    // The largest replica of a partition comes last, and so counts.
    let mut sizes: Vec<PartitionSize> = observed
        .loads
        .values()
        .flat_map(|it| &it.sizes)
        .copied()
        .collect();
    sizes.sort_by_key(|it| it.bytes);
    let is_excluded = |broker| {
        !view.has_sufficient_space(broker)
            || observed.full_replicas.is_full(view, broker)
            || observed.slow.contains(&broker)
    };
    let mut layout = ReplicaLayout::new(view, &sizes, is_excluded, is_pinned, moves_max);
    for (broker, load) in &observed.loads {
        if let Some(spare) = spare_bytes(view, *broker, load) {
            layout.limit_bytes(*broker, spare);
        }
    }
    layout
}

/// Returns the bytes that the broker's emptiest open directory can take.
fn spare_bytes(view: &MetadataImage, broker: BrokerId, load: &LoadReport) -> Option<u64> {
    let open = load
        .spare_bytes
        .iter()
        .filter(|(id, _)| view.open_directories(broker).any(|it| it == *id));
    open.map(|(_, spare)| u64::try_from(*spare).unwrap_or(0))
        .max()
}

/// Replaces the replicas of lost brokers, also in the targets of reassignments that wait for them.
fn restore(
    view: &MetadataImage,
    observed: &Observations,
    lost: &BTreeSet<BrokerId>,
    running: usize,
    notes: &mut Vec<Problem>,
) -> Option<(ReplicaLayout, String)> {
    let is_pinned = |it: PartitionRef<'_>| !can_complete(view, it.state, lost);
    let mut layout = layout_for(
        view,
        observed,
        is_pinned,
        CONCURRENT_MOVES_MAX.saturating_sub(running),
    );
    for broker in lost {
        let stuck = layout.drain(*broker).into_iter().next();
        notes.extend(stuck.map(|cause| {
            note(
                format!("self-healing cannot restore all replicas of broker {broker}"),
                cause,
                format!("start broker {broker}, or add a broker"),
            )
        }));
    }
    layout.moves().next()?;
    let seconds = MaintenanceSettings::from_image(view).broker_timeout_ms / 1_000;
    Some((
        layout,
        format!(
            "broker {} has sent no heartbeat for more than {seconds} s",
            join(lost)
        ),
    ))
}

fn relieve_disks(
    view: &MetadataImage,
    observed: &Observations,
    layout: &mut ReplicaLayout,
) -> Option<String> {
    for (broker, load) in &observed.loads {
        for (id, spare) in &load.spare_bytes {
            let Some(directory) = view
                .log_directory(*broker, *id)
                .filter(|it| it.space > SpaceLevel::Sufficient && *spare < 0)
            else {
                continue;
            };
            let is_inside = |partition| {
                view.partition(partition)
                    .and_then(|it| it.directory_of(*broker))
                    == Some(*id)
            };
            // The broker itself moves the replicas that fit into another of its directories.
            let local_spare = spare_bytes(view, *broker, load).unwrap_or(0);
            if load
                .sizes
                .iter()
                .any(|it| is_inside(it.partition) && (1..=local_spare).contains(&it.bytes))
            {
                continue;
            }
            layout.free_space(*broker, spare.unsigned_abs(), is_inside);
            if layout.moves().next().is_some() {
                return Some(format!(
                    "{} on broker {broker} is short of space",
                    directory.path
                ));
            }
        }
    }
    None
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

fn describe_moves(view: &MetadataImage, layout: &ReplicaLayout, cause: &str) -> Vec<HealingMove> {
    layout
        .moves()
        .filter_map(|it| {
            Some(HealingMove {
                partition: it.id(),
                partition_epoch: view.partition(it.id())?.partition_epoch,
                to: it.replicas.clone(),
                explanation: format!(
                    "self-healing moves {}-{} from brokers {} to {}, because {cause}",
                    it.topic,
                    it.partition,
                    join(&it.original_replicas),
                    join(&it.replicas)
                ),
            })
        })
        .collect()
}

fn suggestion(layout: &ReplicaLayout, cause: String) -> Option<Problem> {
    let first = layout.moves().next()?;
    let others = match layout.moves().count() - 1 {
        0 => String::new(),
        count if layout.is_at_move_limit() => format!(", and at least {count} more"),
        count => format!(", and {count} more"),
    };
    let summary = format!(
        "self-healing suggests moving {}-{} from brokers {} to {}{others}",
        first.topic,
        first.partition,
        join(&first.original_replicas),
        join(&first.replicas)
    );
    Some(note(
        summary,
        cause,
        "trimaran config set self.healing.mode=auto".to_owned(),
    ))
}

fn note(summary: String, cause: String, remedy: String) -> Problem {
    Problem {
        kind: kinds::SELF_HEALING.to_owned(),
        severity: Severity::Note,
        summary,
        cause,
        remedy,
        partitions: 0,
    }
}

fn join<'a>(brokers: impl IntoIterator<Item = &'a BrokerId>) -> String {
    brokers
        .into_iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(",")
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
