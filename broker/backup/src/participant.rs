//! [`BackupStep`]: what one broker does for a checkpoint or a repair, at the request of another or of itself.

use std::time::Duration;

use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout, timeout_at};
use trimaran_api::paths;
use trimaran_api::rpc::Request;
use trimaran_broker_ops::OpResult;
use trimaran_broker_ops::fan_out::join_bounded;
use trimaran_data_plane::log_tiering::CutRequest;
use trimaran_metadata::record::PartitionPoint;
use trimaran_metadata::settings::RemoteMode;
use trimaran_recovery::checkpoint::SavedGroup;
use trimaran_remote_log::{DatedId, Horizon, SnapshotState};
use trimaran_types::{Backoff, BrokerId, Offset, Timestamp, TopicIdPartition, TopicPartition};

use super::restore::Detachment;
use super::standby_cut::ExportedGroup;
use super::writer::writer_of;
use super::{BackupOps, unavailable};

/// The timeout of a step, which may run while commits are held.
const STEP_TIMEOUT: Duration = Duration::from_secs(4);
const REPAIR_TIMEOUT: Duration = Duration::from_secs(45);
/// How long a step waits for the slowest of its partitions.
pub(super) const PARTITION_WAIT: Duration = Duration::from_secs(1);
const UNCONFIRMED: &str = "its leader cannot confirm its offsets";
const SNAPSHOT_BACKOFF: Backoff = Backoff::from_millis(10, 200);

/// A request between brokers. Coordinators are given by their partitions.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BackupStep {
    /// Keeps the partitions' records for the cut. It needs `metadata.version` 12.
    HoldRecords(DatedId, Vec<TopicIdPartition>),
    /// Holds new commits, and returns the partitions that lack the markers of earlier ones. It needs `metadata.version` 12.
    HoldCommits(DatedId, Vec<TopicIdPartition>),
    /// Holds new commits, and fails unless all earlier ones have their markers.
    Hold(DatedId, Vec<TopicIdPartition>),
    /// Returns the committed offsets of all groups.
    ReadOffsets(Vec<TopicIdPartition>),
    /// Returns the positions of all consumer groups for a standby.
    ExportGroups(Vec<TopicIdPartition>),
    /// Returns the positions of all queues for a standby.
    ExportQueues(Vec<TopicIdPartition>),
    /// Returns the offsets of those partitions that this broker is confirmed to lead.
    ExportOffsets(Vec<TopicIdPartition>),
    /// Notes the high watermarks.
    Cut(DatedId, Vec<PartitionCut>),
    /// Ends the hold, and fails unless it has lasted.
    Release(DatedId, Vec<TopicIdPartition>),
    /// Waits briefly for the snapshots, and returns their states.
    Collect(DatedId, Vec<TopicIdPartition>),
    /// Allows deletions.
    SetHorizons(Vec<(TopicIdPartition, Horizon)>),
    /// Makes the backup's writer take a cut.
    RequestCheckpoint,
    /// Repairs a partition, whose objects at these offsets may be corrupt.
    Repair(TopicIdPartition, Vec<Offset>),
    /// Makes closed partitions forget this cluster's producers. It needs `metadata.version` 12.
    ResetProducers(Vec<TopicIdPartition>),
    /// Ends the transactions and group memberships that include deleted topics. It needs `metadata.version` 12.
    DetachClients(Detachment, Vec<TopicIdPartition>),
}

/// What a leader needs for its part of a cut.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct PartitionCut {
    pub(super) id: TopicIdPartition,
    pub(super) is_tiered: bool,
    pub(super) previous: Option<DatedId>,
    /// Whether [`BackupStep::HoldRecords`] came first. Otherwise the hold begins with the cut.
    #[serde(default)]
    pub(super) is_held: bool,
    /// The cut of a standby's source.
    #[serde(default)]
    pub(super) source: Option<PartitionPoint>,
}

/// The response to a [`BackupStep`]. The lists that do not concern the step are empty.
#[derive(Debug, Serialize, Deserialize)]
pub struct StepResult {
    /// The broker's time before the step.
    pub(super) at: Timestamp,
    /// Its position in the metadata log after the step.
    pub(super) metadata_index: u64,
    pub(super) groups: Vec<SavedGroup>,
    pub(super) partitions: Vec<(TopicIdPartition, SnapshotState)>,
    pub(super) damage: Vec<String>,
    pub(super) exported_groups: Vec<ExportedGroup>,
    pub(super) exported_offsets: Vec<(TopicIdPartition, PartitionPoint)>,
    /// The ids of the `groups` that have never had a member, or a client's commit.
    #[serde(default)]
    pub(super) copied_groups: Vec<String>,
    #[serde(default)]
    pub(super) unmarked: Vec<TopicPartition>,
    /// The transactional ids or the groups that were detached.
    #[serde(default)]
    pub(super) detached: Vec<String>,
}

impl BackupOps {
    pub(super) fn run_step_at(
        &self,
        broker: BrokerId,
        step: BackupStep,
    ) -> BoxFuture<'_, OpResult<StepResult>> {
        let limit = if matches!(step, BackupStep::Repair(..) | BackupStep::ResetProducers(_)) {
            REPAIR_TIMEOUT
        } else {
            STEP_TIMEOUT
        };
        Box::pin(async move {
            if broker == self.metadata.broker_id() {
                let result = timeout(limit, self.run_step(step)).await;
                return result.map_err(|_| {
                    unavailable(format!("broker {broker} has not finished in time"))
                })?;
            }
            let request = Request::post(paths::BACKUP_STEPS)
                .json(&step)
                .timeout(limit);
            self.transactions.call_broker(broker, request).await
        })
    }

    /// Runs a step. It checks no permission, because only brokers call it.
    ///
    /// # Errors
    /// Fails if a coordinator has moved, or this broker has no bucket.
    pub async fn run_step(&self, step: BackupStep) -> OpResult<StepResult> {
        let transactions = &self.transactions.transaction_coordinators;
        let mut result = StepResult {
            at: self.metadata.now(),
            metadata_index: 0,
            groups: Vec::new(),
            partitions: Vec::new(),
            damage: Vec::new(),
            exported_groups: Vec::new(),
            exported_offsets: Vec::new(),
            copied_groups: Vec::new(),
            unmarked: Vec::new(),
            detached: Vec::new(),
        };
        match step {
            BackupStep::HoldRecords(id, partitions) => {
                self.hold_partitions(id, partitions, &mut result).await?
            }
            BackupStep::HoldCommits(id, coordinators) => {
                let unmarked = transactions.hold_commits(&coordinators, id.nonce).await?;
                result.unmarked.extend(unmarked);
            }
            BackupStep::Hold(id, coordinators) => {
                if !transactions
                    .hold_commits(&coordinators, id.nonce)
                    .await?
                    .is_empty()
                {
                    return Err(unavailable("a committed transaction still lacks a marker"));
                }
            }
            BackupStep::ReadOffsets(coordinators) => {
                self.read_local_offsets(&coordinators, &mut result).await?
            }
            BackupStep::ExportGroups(ids) => {
                result.exported_groups = self.export_groups(&ids).await?
            }
            BackupStep::ExportQueues(ids) => {
                result.exported_groups = self.export_queues(&ids).await?
            }
            BackupStep::ExportOffsets(ids) => {
                result.exported_offsets = self.export_offsets(ids).await
            }
            BackupStep::Cut(id, partitions) => {
                result.partitions = self.cut_partitions(id, partitions).await?
            }
            BackupStep::Release(id, coordinators) => {
                if !transactions
                    .release_commits(&coordinators, id.nonce)
                    .await?
                {
                    return Err(unavailable(
                        "the cut took too long, or a transaction coordinator has reloaded",
                    ));
                }
            }
            BackupStep::Collect(id, partitions) => {
                result.partitions = self.collect_snapshots(id, &partitions).await?
            }
            BackupStep::SetHorizons(horizons) => {
                for (partition, horizon) in horizons {
                    self.tiering()?.set_horizon(partition, horizon);
                }
            }
            BackupStep::ResetProducers(ids) => Box::pin(self.reset_producers(ids)).await?,
            BackupStep::DetachClients(detachment, ids) => {
                result.detached = self.detach_local_clients(detachment, &ids).await?
            }
            BackupStep::RequestCheckpoint => self.accept_checkpoint_request()?,
            BackupStep::Repair(partition, suspect) => {
                result.damage = self
                    .tiering()?
                    .repair(partition, suspect)
                    .await
                    .map_err(unavailable)?;
            }
        }
        result.metadata_index = self.metadata.image().position.index;
        Ok(result)
    }

    fn accept_checkpoint_request(&self) -> OpResult<()> {
        self.bucket()?;
        if writer_of(&self.metadata.image()) != Some(self.metadata.broker_id()) {
            return Err(unavailable(
                "another broker writes the backup now; try again",
            ));
        }
        self.writer.lock().is_checkpoint_requested = true;
        Ok(())
    }

    async fn read_local_offsets(
        &self,
        coordinators: &[TopicIdPartition],
        result: &mut StepResult,
    ) -> OpResult<()> {
        for group in self.export_groups(coordinators).await? {
            result
                .copied_groups
                .extend(group.is_copied.then(|| group.id.clone()));
            let positions = group.positions.into_iter();
            result.groups.push(SavedGroup {
                id: group.id,
                is_queue: false,
                offsets: positions
                    .map(|(id, it)| (id, it.next_offset, it.metadata))
                    .collect(),
            });
        }
        Ok(())
    }

    async fn hold_partitions(
        &self,
        id: DatedId,
        partitions: Vec<TopicIdPartition>,
        result: &mut StepResult,
    ) -> OpResult<()> {
        let tiering = self.tiering()?;
        let deadline = Instant::now() + PARTITION_WAIT;
        let holds = partitions.into_iter().map(|partition| async move {
            let held = timeout_at(deadline, tiering.hold(partition, id)).await;
            (
                partition,
                held.unwrap_or_else(|_| Err(UNCONFIRMED.to_owned())),
            )
        });
        for (partition, held) in join_bounded(holds).await {
            result
                .exported_offsets
                .extend(held.iter().map(|point| (partition, *point)));
            let state = held.map_or_else(SnapshotState::Failed, |_| SnapshotState::Pending);
            result.partitions.push((partition, state));
        }
        Ok(())
    }

    async fn cut_partitions(
        &self,
        id: DatedId,
        partitions: Vec<PartitionCut>,
    ) -> OpResult<Vec<(TopicIdPartition, SnapshotState)>> {
        let tiering = self.tiering()?;
        let deadline = Instant::now() + PARTITION_WAIT;
        let cuts = partitions.into_iter().map(|partition| async move {
            let request = CutRequest {
                id,
                mode: match partition.is_tiered {
                    true => RemoteMode::Tiered,
                    false => RemoteMode::Copied,
                },
                previous: partition.previous,
                source: partition.source,
            };
            let cut = async {
                if !partition.is_held {
                    tiering.hold(partition.id, id).await?;
                }
                tiering.cut(partition.id, request).await
            };
            let state = match timeout_at(deadline, cut).await {
                Ok(Ok(())) => SnapshotState::Pending,
                Ok(Err(cause)) => SnapshotState::Failed(cause),
                Err(_) => SnapshotState::Failed(UNCONFIRMED.to_owned()),
            };
            (partition.id, state)
        });
        Ok(join_bounded(cuts).await)
    }

    async fn collect_snapshots(
        &self,
        id: DatedId,
        partitions: &[TopicIdPartition],
    ) -> OpResult<Vec<(TopicIdPartition, SnapshotState)>> {
        let tiering = self.tiering()?;
        let deadline = Instant::now() + PARTITION_WAIT;
        let mut backoff = SNAPSHOT_BACKOFF;
        loop {
            let states: Vec<_> = partitions
                .iter()
                .map(|partition| (*partition, tiering.snapshot(*partition, id)))
                .collect();
            if Instant::now() >= deadline
                || states
                    .iter()
                    .all(|(_, state)| *state != SnapshotState::Pending)
            {
                return Ok(states);
            }
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }
}
