//! Starts and stops this broker's tasks for each mirror.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio::task::{AbortHandle, JoinSet};
use trimaran_metadata::MetadataImage;
use trimaran_metadata::record::Mirror;
use trimaran_mirror::fetcher::MirrorFetcher;
use trimaran_types::BrokerId;

use super::MirrorOps;

/// The work that a task does for a mirror.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Job {
    Fetch,
    Lead,
    Sync,
}

/// The running tasks, each with the version of the mirror for which it was started.
type Running = BTreeMap<(String, Job), (Arc<Mirror>, AbortHandle)>;

impl MirrorOps {
    /// Runs the tasks of all mirrors. It never returns, and dropping it stops them.
    pub fn run_mirror_tasks(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let mut images = self.metadata.images();
            let mut tasks = JoinSet::new();
            let mut running = Running::new();
            loop {
                let image = Arc::clone(&images.borrow_and_update());
                self.update_tasks(&image, &mut tasks, &mut running);
                drop(image);
                tokio::select! {
                    Ok(()) = images.changed() => {}
                    Some(Err(ended)) = tasks.join_next() => {
                        if let Ok(panic) = ended.try_into_panic() {
                            std::panic::resume_unwind(panic);
                        }
                    }
                    // The metadata follower's task reports why it has ended.
                    else => std::future::pending().await,
                }
            }
        })
    }

    fn update_tasks(
        &self,
        image: &MetadataImage,
        tasks: &mut JoinSet<Infallible>,
        running: &mut Running,
    ) {
        let broker_id = self.metadata.broker_id();
        let syncs = |mirror: &Mirror| {
            !mirror.is_paused && syncing_broker(image, &mirror.name) == Some(broker_id)
        };
        running.retain(|(name, job), (mirror, task)| {
            let is_current = image
                .mirrors
                .get(name)
                .is_some_and(|current| has_same_tasks(current, mirror))
                && (*job != Job::Sync || syncs(mirror));
            if !is_current {
                task.abort();
            }
            is_current
        });
        let mut local = self.local.lock();
        local.retain(|name, _| image.mirrors.get(name).is_some());
        for mirror in image.mirrors.iter() {
            let state = local.entry(mirror.name.clone()).or_default();
            if syncing_broker(image, &mirror.name) != Some(broker_id) {
                (state.sync, state.source_groups) = (None, None);
            }
            if let Some(sync) = state.sync.as_mut().filter(|_| mirror.is_paused) {
                *sync = std::mem::take(sync).into_lasting();
            }
            let jobs = [Job::Fetch, Job::Lead]
                .into_iter()
                .chain(syncs(mirror).then_some(Job::Sync));
            for job in jobs {
                running
                    .entry((mirror.name.clone(), job))
                    .or_insert_with(|| {
                        let ops = self.clone();
                        let own = Arc::clone(mirror);
                        let progress = Arc::clone(&state.progress);
                        let task = match job {
                            Job::Sync => tasks.spawn(Box::pin(ops.keep_in_sync(own))),
                            Job::Lead => tasks.spawn(Box::pin(ops.lead(own, progress))),
                            Job::Fetch => {
                                let fetcher = MirrorFetcher {
                                    mirror: own,
                                    broker_id,
                                    images: self.metadata.images(),
                                    replicas: Arc::clone(self.router.local()),
                                    progress,
                                };
                                tasks.spawn(Box::pin(fetcher.run()))
                            }
                        };
                        (Arc::clone(mirror), task)
                    });
            }
        }
    }
}

/// The sync itself changes the skipped topics and the position in the source's log, and no task depends on them.
fn has_same_tasks(current: &Mirror, earlier: &Mirror) -> bool {
    current == earlier
        || *current
            == Mirror {
                skipped_topics: current.skipped_topics.clone(),
                source_history: current.source_history,
                ..earlier.clone()
            }
}

/// Returns the broker that copies a mirror's topics, settings and offsets. Two brokers may do so for a
/// moment, which is harmless.
pub(super) fn syncing_broker(image: &MetadataImage, mirror: &str) -> Option<BrokerId> {
    let active = image.brokers.iter().filter(|broker| broker.is_active());
    let seed = crc32c::crc32c(mirror.as_bytes());
    active
        .map(|broker| broker.broker_id)
        .max_by_key(|id| crc32c::crc32c_append(seed, &id.0.to_be_bytes()))
}
