//! Moves replicas between this broker's log directories, one at a time (ADR 0053).
//!
//! 1. The log is copied while the replica stays in service.
//! 2. The target directory registers the log, and heartbeats ask the controllers to record that
//!    directory.
//! 3. Their record starts a leader epoch, at which `assignments` switches the replica to the copy.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;
use trimaran_commit_log::{LogCopy, LogDirError, parked_name};
use trimaran_metadata::MetadataImage;
use trimaran_metadata::placement::{Margin, Obstacle};
use trimaran_metadata::settings::{DIRECTORY_MOVE_RATE, HealingMode, MaintenanceSettings};
use trimaran_types::heartbeat::{DirectoryAssignment, SpaceLevel};
use trimaran_types::limits::REPLICAS_REPORTED_MAX;
use trimaran_types::{BytePacer, DirectoryId, TopicIdPartition};

use super::overview::{ReplicaInDir, describe_replica};
use super::{DataDir, Replicas};
use crate::partition::PartitionHandle;

const STEP_BYTES: u64 = 8 << 20;
const STEP_BYTES_MIN: u64 = 4 << 10;
const IDLE_INTERVAL: Duration = Duration::from_secs(5);

/// How often a copy checks that producers have left enough space for its remainder.
const SPACE_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// How long a complete copy waits for the controllers before it catches up again.
const SWITCH_WAIT: Duration = Duration::from_secs(1);
const ATTEMPTS_MAX: usize = 3;

/// How long a failed move is reported, and keeps self-healing from trying again.
const FAILURE_RETENTION: Duration = Duration::from_secs(600);

/// A move that is queued or running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DirMove {
    /// The partition.
    pub partition: TopicIdPartition,
    /// The directory that receives the replica.
    pub target: DirectoryId,
    /// The bytes of records copied so far.
    pub copied_bytes: u64,
}

/// A copy that has caught up, and waits for its leader epoch.
#[derive(Debug)]
pub(crate) struct ReadyCopy {
    replica: PartitionHandle,
    target: DirectoryId,
    copy: LogCopy,
    switched: oneshot::Sender<io::Result<()>>,
}

#[derive(Debug, Default)]
pub(super) struct DirMoves {
    queued: Mutex<BTreeMap<TopicIdPartition, DirMove>>,
    changed: Notify,
    ready: Mutex<Option<ReadyCopy>>,
    /// The replica that is closed for its switch, as it was in its old directory. The table lacks it in the meantime.
    pub(super) switching: Mutex<Option<(DirectoryId, ReplicaInDir)>>,
    failures: Mutex<BTreeMap<TopicIdPartition, (Instant, String)>>,
}

impl Replicas {
    /// Durably queues a move, which replaces any other move of the replica. Its current directory
    /// as `target` cancels.
    ///
    /// # Errors
    /// Fails if the target directory cannot be written.
    pub async fn move_replica(
        self: &Arc<Self>,
        partition: TopicIdPartition,
        target: DirectoryId,
    ) -> io::Result<()> {
        if self.is_moving_to(partition, target) {
            return Ok(());
        }
        if self.table.directory_of(partition) != Some(target) {
            self.in_directory(target, move |_, dir| LogCopy::create(&dir.dir, partition))
                .await?;
        }
        self.queue_move(partition, target);
        Ok(())
    }

    /// Returns the moves that are queued or running.
    pub fn dir_moves(&self) -> Vec<DirMove> {
        let queued = self.moves.queued.lock();
        queued
            .values()
            .filter(|it| self.table.directory_of(it.partition) != Some(it.target))
            .copied()
            .collect()
    }

    /// Returns the target of each queued or running move, and the bytes that it has yet to copy.
    pub fn dir_move_bytes_left(&self) -> Vec<(DirectoryId, u64)> {
        let bytes_left = |queued: DirMove| {
            let bytes = self.log_bytes(queued.partition)?;
            Some((queued.target, bytes.saturating_sub(queued.copied_bytes)))
        };
        self.dir_moves()
            .into_iter()
            .filter_map(bytes_left)
            .collect()
    }

    /// Returns the causes of the moves that have recently failed.
    pub fn failed_dir_moves(&self) -> BTreeMap<TopicIdPartition, String> {
        let mut failures = self.moves.failures.lock();
        failures.retain(|_, (at, _)| at.elapsed() < FAILURE_RETENTION);
        failures
            .iter()
            .map(|(id, (_, cause))| (*id, cause.clone()))
            .collect()
    }

    fn queue_move(&self, partition: TopicIdPartition, target: DirectoryId) {
        self.moves.failures.lock().remove(&partition);
        self.moves.queued.lock().insert(
            partition,
            DirMove {
                partition,
                target,
                copied_bytes: 0,
            },
        );
        self.moves.changed.notify_one();
    }

    fn is_moving_to(&self, partition: TopicIdPartition, target: DirectoryId) -> bool {
        self.moves
            .queued
            .lock()
            .get(&partition)
            .is_some_and(|it| it.target == target)
    }

    async fn in_directory<T: Send + 'static>(
        self: &Arc<Self>,
        id: DirectoryId,
        work: impl FnOnce(&Arc<Self>, &DataDir) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let replicas = Arc::clone(self);
        trimaran_runtime::spawn_blocking(move || work(&replicas, replicas.working_dir(id)?))
            .await
            .map_err(io::Error::other)?
    }

    fn working_dir(&self, id: DirectoryId) -> io::Result<&DataDir> {
        self.dirs
            .get(id)
            .filter(|it| !it.has_failed())
            .ok_or_else(|| io::Error::other("a log directory has failed"))
    }

    /// Resumes the moves of the previous run, and executes new ones, until dropped.
    pub async fn run_dir_moves(self: Arc<Self>) {
        for target in self.dirs.ids() {
            for partition in self
                .in_directory(target, |_, dir| LogCopy::list(&dir.dir))
                .await
                .unwrap_or_default()
            {
                self.queue_move(partition, target);
            }
        }
        if self.dirs.iter().len() < 2 && self.moves.queued.lock().is_empty() {
            return std::future::pending().await;
        }
        loop {
            self.request_directories(None);
            let next = self.moves.queued.lock().values().next().copied();
            if let Some(next) = next {
                self.execute_move(next.partition, next.target).await;
            } else if tokio::time::timeout(IDLE_INTERVAL, self.moves.changed.notified())
                .await
                .is_err()
                && let Some((partition, target)) = self.move_that_frees_space().await
            {
                self.queue_move(partition, target);
            }
        }
    }

    async fn execute_move(self: &Arc<Self>, id: TopicIdPartition, target: DirectoryId) {
        let mut result = Ok(());
        for _ in 0..ATTEMPTS_MAX {
            let Some(replica) = self.table.get(id).filter(|it| it.directory_id() != target) else {
                break;
            };
            result = self.copy_and_switch(&replica, target).await;
            let Err(error) = &result else { break };
            tracing::warn!(partition = %replica.topic(), %error, "cannot move a replica to another log directory");
            tokio::time::sleep(SWITCH_WAIT).await;
        }
        if let Err(error) = result {
            self.moves
                .failures
                .lock()
                .insert(id, (Instant::now(), error.to_string()));
        }
        self.moves
            .queued
            .lock()
            .retain(|_, it| (it.partition, it.target) != (id, target));
        for dir in self
            .dirs
            .working()
            .filter(|dir| !self.is_moving_to(id, dir.id()))
            .map(DataDir::id)
            .collect::<Vec<_>>()
        {
            if let Err(error) = self
                .in_directory(dir, move |_, dir| LogCopy::remove(&dir.dir, id))
                .await
            {
                tracing::warn!(%error, "cannot remove the incomplete copy of a log");
            }
        }
    }

    /// Returns once the replica has switched, or the move was cancelled.
    async fn copy_and_switch(
        self: &Arc<Self>,
        replica: &PartitionHandle,
        target: DirectoryId,
    ) -> io::Result<()> {
        let (id, reader, bytes) = (replica.id(), replica.reader().clone(), replica.size().bytes);
        self.check_target_space(target, bytes).await?;
        let mut copy = self
            .in_directory(target, move |replicas, dir| {
                replicas
                    .register_target(dir, id)
                    .map_err(io::Error::other)?;
                LogCopy::begin(id, reader, &dir.dir)
            })
            .await?;
        let mut pacer = BytePacer::default();
        let mut checked_at = Instant::now();
        while self.is_moving_to(id, target) {
            if !self.table.has(replica) {
                return Err(io::Error::other("the replica went out of service"));
            }
            if checked_at.elapsed() >= SPACE_CHECK_INTERVAL {
                let left = replica.size().bytes.saturating_sub(copy.copied_bytes());
                self.check_target_space(target, left).await?;
                checked_at = Instant::now();
            }
            let image = self.context.current_image();
            let rate = image
                .broker_config(self.context.broker_id, DIRECTORY_MOVE_RATE.name)
                .and_then(|it| it.parse::<u64>().ok())
                .map(|it| it.max(STEP_BYTES_MIN));
            let bytes_max = rate.map_or(STEP_BYTES, |it| it.min(STEP_BYTES));
            let started = Instant::now();
            let bytes;
            (bytes, copy) = self
                .in_directory(target, move |_, _| Ok((copy.advance(bytes_max)?, copy)))
                .await?;
            if let Some(queued) = self.moves.queued.lock().get_mut(&id) {
                queued.copied_bytes = copy.copied_bytes();
            }
            if bytes == bytes_max {
                tokio::time::sleep_until(
                    started + pacer.pause_after(bytes, rate, started.into_std()),
                )
                .await;
                continue;
            }
            let (switched, mut outcome) = oneshot::channel();
            *self.moves.ready.lock() = Some(ReadyCopy {
                replica: replica.clone(),
                target,
                copy,
                switched,
            });
            self.request_directories(Some((id, target)));
            if let Ok(outcome) = tokio::time::timeout(SWITCH_WAIT, &mut outcome).await {
                return outcome.map_err(io::Error::other)?;
            }
            let unused = self.moves.ready.lock().take();
            match unused {
                Some(ready) => copy = ready.copy,
                None => return outcome.await.map_err(io::Error::other)?,
            }
        }
        Ok(())
    }

    async fn check_target_space(&self, target: DirectoryId, bytes: u64) -> io::Result<()> {
        loop {
            let path = self.working_dir(target)?.absolute_path();
            let placement = self.survey(&self.context.current_image()).await.placement;
            match placement.check_space(self.context.broker_id, target, bytes, Margin::Narrow) {
                Ok(()) => return Ok(()),
                // A slow disk delays the move, but does not fail it.
                Err(Obstacle::UnknownSpace) => tokio::time::sleep(IDLE_INTERVAL).await,
                Err(obstacle) => return Err(io::Error::other(format!("{path} {obstacle}"))),
            }
        }
    }

    /// Registers the log in the target directory. If the source fails after the controllers have
    /// recorded the target, the replica then counts as lost, and is not created empty. Blocks.
    fn register_target(
        self: &Arc<Self>,
        target: &DataDir,
        id: TopicIdPartition,
    ) -> Result<(), LogDirError> {
        let parked = [parked_name(id)];
        if target.dir.has_segments(&parked[0])? {
            self.delete_logs(target, &parked)?;
        }
        target.dir.register_logs(&parked)
    }

    /// Requests the target of the copy that is `ready`, and the actual directory of each replica
    /// that an abandoned move or an operator has left elsewhere than recorded.
    fn request_directories(&self, ready: Option<(TopicIdPartition, DirectoryId)>) {
        let image = self.context.current_image();
        let misplaced = self.table.open_where(|it| {
            let recorded = image
                .partition(it.id())
                .and_then(|state| state.directory_of(self.context.broker_id));
            recorded.is_some_and(|id| id != it.directory_id() && self.working_dir(id).is_ok())
                && self.working_dir(it.directory_id()).is_ok()
        });
        let mut wanted: BTreeMap<_, _> = misplaced
            .iter()
            .take(REPLICAS_REPORTED_MAX - 1)
            .map(|it| (it.id(), it.directory_id()))
            .collect();
        wanted.extend(ready);
        let assignments = wanted.into_iter().filter_map(|(partition, directory)| {
            Some(DirectoryAssignment {
                partition,
                partition_epoch: image.partition(partition)?.partition_epoch,
                directory,
            })
        });
        let assignments = assignments
            .chain(self.requested_directories(&image))
            .take(REPLICAS_REPORTED_MAX);
        self.report_log_dirs(|report| report.assignments = assignments.collect());
    }

    /// With `self.healing.mode=auto`, returns the largest replica of a filling directory for which
    /// another has space.
    async fn move_that_frees_space(&self) -> Option<(TopicIdPartition, DirectoryId)> {
        let image = self.context.current_image();
        let space = |id: DirectoryId| self.space_of(self.dirs.get(id)?);
        let filling: Vec<_> = self
            .dirs
            .ids()
            .into_iter()
            .filter(|id| space(*id).is_some_and(|it| it.level > SpaceLevel::Sufficient))
            .collect();
        if filling.is_empty() || MaintenanceSettings::from_image(&image).mode != HealingMode::Auto {
            return None;
        }
        let placement = self.survey(&image).await.placement;
        let failed = self.failed_dir_moves();
        let replicas = self.table.open_where(|it| {
            filling.contains(&it.directory_id()) && !failed.contains_key(&it.id())
        });
        let moves = replicas.iter().filter_map(|replica| {
            let bytes = replica.size().bytes;
            let target = placement
                .choose_directory(self.context.broker_id, bytes, Margin::Wide)
                .ok()?;
            (bytes > 0 && !filling.contains(&target)).then_some((bytes, replica.id(), target))
        });
        moves
            .max()
            .map(|(_, partition, target)| (partition, target))
    }

    /// Takes the waiting copy if `new` records its directory and starts a leader epoch. A leader
    /// must not reopen within an epoch, because it would forget its pending ISR changes.
    pub(crate) fn take_ready_copy(
        &self,
        old: &MetadataImage,
        new: &MetadataImage,
        is_busy: impl Fn(TopicIdPartition) -> bool,
    ) -> Option<(TopicIdPartition, ReadyCopy)> {
        let ready = self.moves.ready.lock().take_if(|ready| {
            let id = ready.replica.id();
            !is_busy(id)
                && old
                    .partition(id)
                    .zip(new.partition(id))
                    .is_some_and(|(old, new)| {
                        new.leader_epoch > old.leader_epoch
                            && new.directory_of(self.context.broker_id) == Some(ready.target)
                    })
        })?;
        Some((ready.replica.id(), ready))
    }

    /// Closes the replica, completes the copy, and runs `reopen`. That opens the copy, or after a
    /// failure the original.
    pub(crate) async fn switch_directory<T>(
        self: &Arc<Self>,
        ready: ReadyCopy,
        reopen: impl Future<Output = T>,
    ) -> T {
        let ReadyCopy {
            replica,
            target,
            copy,
            switched,
        } = ready;
        let log = (replica.topic().clone(), replica.id());
        let described = (replica.directory_id(), describe_replica(&replica));
        *self.moves.switching.lock() = Some(described);
        let result = if self.table.remove_open(&replica) {
            self.close_for_parking(&replica).await;
            self.in_directory(replica.directory_id(), move |replicas, source| {
                source.dir.park_logs(&[log]).map_err(io::Error::other)?;
                let target = replicas.working_dir(target)?;
                // After a crash, the log may be opened in either directory.
                replicas.write_high_watermarks(source);
                replicas.write_high_watermarks(target);
                copy.finish(&source.dir, &target.dir)
            })
            .await
        } else {
            Err(io::Error::other("the replica went out of service"))
        };
        let reopened = reopen.await;
        *self.moves.switching.lock() = None;
        if result.is_ok() {
            tracing::info!(partition = %replica.topic(), directory = %target, "moved a replica to another log directory");
        }
        // The receiver is gone only if the broker is stopping.
        drop(switched.send(result));
        reopened
    }
}
