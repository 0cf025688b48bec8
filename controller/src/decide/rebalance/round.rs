//! [`Round`]: the repairs of one round of self-healing. Each repair gets the space that the running
//! moves and the more urgent repairs leave.

use std::collections::BTreeSet;

use trimaran_api::controller::LoadReport;
use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_metadata::placement::{Margin, Measurements, Placement, Racks};
use trimaran_metadata::settings::{HealingMode, MaintenanceSettings};
use trimaran_metadata::{BrokerRegistration, MetadataImage, PartitionRef};
use trimaran_types::heartbeat::{LogDirectory, SpaceLevel};
use trimaran_types::{BrokerId, TopicIdPartition};

use super::healing::{HealingMove, HealingPlan, Observations};
use super::layout::{ReplicaLayout, can_complete};
use super::steps::RackPolicy;

/// The most reassignments that run at once. Each filling directory may start as many of its own,
/// so that slow moves elsewhere do not delay its relief.
pub(super) const CONCURRENT_MOVES_MAX: usize = 50;

pub(super) struct Round<'a> {
    pub(super) view: &'a MetadataImage,
    pub(super) observed: &'a Observations,
    pub(super) plan: HealingPlan,
    measured: Measurements,
    placement: Placement,
    /// The reassignments that are in progress and can complete.
    running: Vec<PartitionRef<'a>>,
    /// The partitions that this round moves, or suggests moving.
    planned: BTreeSet<TopicIdPartition>,
}

impl<'a> Round<'a> {
    pub(super) fn new(view: &'a MetadataImage, observed: &'a Observations) -> Self {
        let measured = observed.measurements();
        let running = view.partitions().filter(|partition| {
            partition.state.is_reassigning()
                && !waits_for_space(observed, *partition)
                && can_complete(view, partition.state, &BTreeSet::new())
        });
        Self {
            view,
            observed,
            plan: HealingPlan::default(),
            placement: Placement::new(view, &measured),
            measured,
            running: running.collect(),
            planned: BTreeSet::new(),
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.running.is_empty() && self.planned.is_empty()
    }

    fn moves_left(&self) -> usize {
        CONCURRENT_MOVES_MAX.saturating_sub(self.running.len() + self.planned.len())
    }

    pub(super) fn layout(
        &self,
        moves_max: usize,
        may_move: impl Fn(PartitionRef<'_>) -> bool,
    ) -> ReplicaLayout {
        let is_excluded = |broker| {
            !self.view.has_sufficient_space(broker)
                || self.observed.full_replicas.is_full(self.view, broker)
                || self.observed.slow.contains(&broker)
        };
        let is_pinned = |partition: PartitionRef<'_>| {
            self.planned.contains(&partition.id()) || !may_move(partition)
        };
        ReplicaLayout::new(
            self.view,
            &self.measured,
            self.placement.clone(),
            is_excluded,
            is_pinned,
            moves_max,
        )
    }

    /// Adds the moves of the latest layout to the plan, or suggests them.
    pub(super) fn accept(&mut self, layout: ReplicaLayout, cause: String) {
        for planned in layout.moves() {
            let is_new = self.planned.insert(planned.id());
            assert!(is_new, "a round moves a partition only once");
        }
        if MaintenanceSettings::from_image(self.view).mode == HealingMode::Auto {
            self.plan
                .moves
                .extend(describe_moves(self.view, &layout, &cause));
        } else {
            self.plan.notes.extend(suggestion(&layout, cause));
        }
        self.placement = layout.placement;
    }

    /// Replaces the replicas of lost brokers, also in the targets of reassignments that wait for them.
    pub(super) fn restore(&mut self, lost: &BTreeSet<BrokerId>) {
        if lost.is_empty() {
            return;
        }
        let mut layout = self.layout(self.moves_left(), |partition| {
            // Replacing a replica that keeps committed records would end the report of their loss.
            partition.state.history.holders().is_empty()
                && can_complete(self.view, partition.state, lost)
        });
        for broker in lost {
            let stuck = layout.drain(*broker, RackPolicy::Prefer, |_| true);
            self.plan
                .notes
                .extend(stuck.into_iter().next().map(|cause| {
                    note(
                        kinds::SELF_HEALING,
                        format!("self-healing cannot restore all replicas of broker {broker}"),
                        cause,
                        format!("start broker {broker}, or add a broker or disk space"),
                    )
                }));
        }
        let seconds = MaintenanceSettings::from_image(self.view).broker_timeout_ms / 1_000;
        let brokers = join(lost);
        self.accept(
            layout,
            format!("broker {brokers} has sent no heartbeat for more than {seconds} s"),
        );
    }

    /// Moves the replicas that their brokers cannot create again. Those brokers report the rest.
    pub(super) fn relocate_waiting(&mut self) {
        for (broker, load) in &self.observed.loads {
            if load.waiting.is_empty() {
                continue;
            }
            let mut layout = self.layout(self.moves_left(), |partition| {
                let state = partition.state;
                // Any other move keeps its destination, which an operator may have chosen.
                let is_out_of_service = |replica: &BrokerId| !self.view.brokers.is_active(*replica);
                let replaces_lost_broker = state.removing_replicas.iter().any(is_out_of_service);
                (!state.is_reassigning() || replaces_lost_broker)
                    && !state.isr.contains(broker)
                    && can_complete(self.view, state, &BTreeSet::new())
            });
            layout.drain(*broker, RackPolicy::Prefer, |partition| {
                load.waiting.contains(&partition)
            });
            self.accept(
                layout,
                format!("no log directory of broker {broker} can take the replica"),
            );
        }
    }

    pub(super) fn relieve_disks(&mut self, has_moved_recently: impl Fn(TopicIdPartition) -> bool) {
        for (broker, load) in &self.observed.loads {
            for (id, spare) in &load.spare_bytes {
                if let Some(directory) = self.view.log_directory(*broker, *id)
                    && directory.space > SpaceLevel::Sufficient
                    && *spare < 0
                {
                    self.redirect_copies(*broker, directory);
                    self.relieve(
                        *broker,
                        load,
                        directory,
                        spare.unsigned_abs(),
                        &has_moved_recently,
                    );
                }
            }
        }
    }

    /// Gives other destinations to the unfinished copies in a nearly full directory, which may never complete there.
    fn redirect_copies(&mut self, broker: BrokerId, directory: &LogDirectory) {
        let is_arriving = |partition: &&PartitionRef<'_>| {
            let state = partition.state;
            state.adding_replicas.contains(&broker)
                && !state.isr.contains(&broker)
                && state.directory_of(broker) == Some(directory.id)
        };
        let arriving: BTreeSet<_> = self
            .running
            .iter()
            .filter(is_arriving)
            .map(|partition| partition.id())
            .collect();
        if directory.space < SpaceLevel::Critical || arriving.is_empty() {
            return;
        }
        let mut layout = self.layout(CONCURRENT_MOVES_MAX, |partition| {
            arriving.contains(&partition.id())
        });
        layout.drain(broker, RackPolicy::Preserve, |partition| {
            arriving.contains(&partition)
        });
        self.accept(
            layout,
            format!(
                "{} on broker {broker} has filled during the copy",
                directory.path
            ),
        );
    }

    fn relieve(
        &mut self,
        broker: BrokerId,
        load: &LoadReport,
        directory: &LogDirectory,
        excess_bytes: u64,
        has_moved_recently: impl Fn(TopicIdPartition) -> bool,
    ) {
        let view = self.view;
        let is_inside = |partition| {
            view.partition(partition)
                .and_then(|state| state.directory_of(broker))
                == Some(directory.id)
        };
        // The broker itself moves the replicas that fit into another of its directories, but only
        // after the moves that it has queued.
        let fits_locally = |bytes| {
            bytes > 0
                && self
                    .placement
                    .choose_directory(broker, bytes, Margin::Wide)
                    .is_ok()
        };
        if load.directory_moves.iter().copied().all(is_inside)
            && load
                .sizes
                .iter()
                .any(|size| is_inside(size.partition) && fits_locally(size.bytes))
        {
            return;
        }
        let leaving: Vec<u64> = self
            .running
            .iter()
            .filter(|partition| {
                partition.state.removing_replicas.contains(&broker) && is_inside(partition.id())
            })
            .map(|partition| self.measured.reported_bytes(partition.id()))
            .collect();
        let bytes = excess_bytes.saturating_sub(leaving.iter().sum());
        let moves_max = CONCURRENT_MOVES_MAX.saturating_sub(leaving.len());
        let mut layout = self.layout(moves_max, |partition| {
            is_settled(view, partition) && !has_moved_recently(partition.id())
        });
        let subject = format!("{} on broker {broker}", directory.path);
        self.run_step(&mut layout, &format!("relieve {subject}"), |layout| {
            layout.free_space(broker, bytes, is_inside)
        });
        if bytes > 0 && layout.moves().next().is_none() {
            let inside = view
                .partitions_hosted_on(broker)
                .filter(|partition| is_inside(partition.id()));
            self.plan
                .notes
                .extend(stopped_replica_note(view, &subject, inside));
        }
        self.accept(layout, format!("{subject} is short of space"));
    }

    /// Each move adds a rack to its partition, so these moves need no cooldown.
    pub(super) fn repair_racks(&mut self) {
        let view = self.view;
        let racks = Racks::new(view, BrokerRegistration::is_active);
        let needs_repair = |partition: PartitionRef<'_>| {
            racks.missing_from(partition).is_some() && is_settled(view, partition)
        };
        if self.observed.loads.is_empty() || !view.partitions().any(needs_repair) {
            return;
        }
        let mut layout = self.layout(self.moves_left(), needs_repair);
        self.run_step(
            &mut layout,
            "spread all partitions over the racks",
            ReplicaLayout::use_all_racks,
        );
        self.accept(layout, "the replicas are in too few racks".to_owned());
    }

    /// Runs a step of the planner, and reports if it achieves nothing for lack of space.
    fn run_step(
        &mut self,
        layout: &mut ReplicaLayout,
        goal: &str,
        step: impl Fn(&mut ReplicaLayout),
    ) {
        step(layout);
        if layout.moves().next().is_none()
            && let Some(cause) = layout.waiting_moves(step).into_iter().next()
        {
            let summary = format!("self-healing cannot {goal}");
            let remedy = "add a broker or disk space, or shorten retention".to_owned();
            self.plan
                .notes
                .push(note(kinds::PLACEMENT, summary, cause, remedy));
        }
    }
}

/// Explains why a directory gets no relief, if some of its `partitions` cannot complete a move.
fn stopped_replica_note<'a>(
    view: &MetadataImage,
    directory: &str,
    partitions: impl Iterator<Item = PartitionRef<'a>>,
) -> Option<Problem> {
    let mut replicas = partitions.flat_map(|partition| partition.state.target_replicas());
    let stopped = replicas.find(|broker| !view.brokers.is_active(*broker))?;
    Some(note(
        kinds::SELF_HEALING,
        format!("self-healing waits to relieve {directory}"),
        format!(
            "its partitions cannot move while their replicas on broker {stopped} are out of service"
        ),
        format!("start broker {stopped}, or replace its replicas: trimaran broker drain {stopped}"),
    ))
}

fn waits_for_space(observed: &Observations, partition: PartitionRef<'_>) -> bool {
    let receivers = partition.state.adding_replicas.iter();
    let mut loads = receivers.filter_map(|broker| observed.loads.get(broker));
    loads.any(|load| load.waiting.contains(&partition.id()))
}

/// Returns whether the partition is neither moving nor catching up. A replica that is out of sync
/// because its disk is full does not prevent its own move.
pub(super) fn is_settled(view: &MetadataImage, partition: PartitionRef<'_>) -> bool {
    let state = partition.state;
    let is_lagging =
        |broker: &BrokerId| !state.isr.contains(broker) && view.has_sufficient_space(*broker);
    !state.is_reassigning()
        && can_complete(view, state, &BTreeSet::new())
        && !state.replicas.iter().any(is_lagging)
}

fn describe_moves(view: &MetadataImage, layout: &ReplicaLayout, cause: &str) -> Vec<HealingMove> {
    layout
        .moves()
        .filter_map(|planned| {
            Some(HealingMove {
                partition: planned.id(),
                partition_epoch: view.partition(planned.id())?.partition_epoch,
                to: planned.replicas.clone(),
                explanation: format!(
                    "self-healing moves {}-{} from brokers {} to {}, because {cause}",
                    planned.topic,
                    planned.partition,
                    join(&planned.original_replicas),
                    join(&planned.replicas)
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
        kinds::SELF_HEALING,
        summary,
        cause,
        "trimaran config set self.healing.mode=auto".to_owned(),
    ))
}

pub(super) fn note(kind: &str, summary: String, cause: String, remedy: String) -> Problem {
    Problem {
        kind: kind.to_owned(),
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
