//! Summarises all topics, partitions, groups or brokers, for dashboards that poll.
//!
//! A summary combines this broker's metadata with one report from each broker (`reports`). A broker
//! builds its report from the state that its replicas have published, so no partition's task is
//! woken. Loops over all partitions or offsets run on a blocking thread.

mod brokers;
mod groups;
mod leader_logs;
mod reports;
mod topics;

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use trimaran_data_plane::blocking::task_error;

use crate::ops::OpResult;

/// Runs `work` on a blocking thread. It takes no codec permit, so that a summary which waits for a
/// hung disk cannot delay producers.
async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> OpResult<T> {
    let task = trimaran_runtime::spawn_blocking(work);
    Ok(task.await.map_err(task_error)?)
}

/// Waits for a permit of `semaphore`.
async fn acquire(semaphore: &Arc<Semaphore>) -> OpResult<OwnedSemaphorePermit> {
    let permit = Arc::clone(semaphore).acquire_owned().await;
    Ok(permit.map_err(task_error)?)
}
