//! [`Owner`]: the one task that owns the state of a partition while this broker leads it.
//!
//! It loads it from the log, then serves in rounds: does the work that waits, appends all that it
//! has written as one, and answers when that is committed. While one round is written, the next one
//! gathers. When a write fails, nobody can say what the log holds: the state is thrown away and
//! loaded again, so it always follows from the log alone.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use trimaran_data_plane::partition::Clock;
use trimaran_metadata::MetadataImage;
use trimaran_types::Backoff;

use super::error::CoordinationError;
use super::handle::{Handle, Job, MAILBOX_JOBS_MAX, Reply};
use super::internal_topic::batch_bytes_max;
use super::loading::{LOAD_PATIENCE, Loading};
use super::partition_log::{PartitionLog, Written};
use super::state::{CoordinatedState, Place};

/// Work that is done in one round.
const ROUND_JOBS_MAX: usize = 512;
/// Delays between loads that fail. The maximum is short, because a failover waits for the load.
const LOAD_BACKOFF: Backoff = Backoff::from_millis(10, 250);
/// Delays before the state is loaded again after a failed round. A timeout that is due fails again right after each
/// load for as long as the partition rejects writes.
const RELOAD_BACKOFF: Backoff = Backoff::from_millis(20, 1_000);
/// A coordinator that has served for this long starts again with the shortest delay.
const RELOAD_BACKOFF_RESET: Duration = Duration::from_secs(5);
/// What a coordinator could not do, of these two, and why.
type Failure = (&'static str, CoordinationError);
const WRITE: &str = "write to";
const CONFIRM: &str = "make sure that this broker still leads its partition of";

/// Owns the state of one partition.
pub(super) struct Owner<S: CoordinatedState> {
    pub(super) log: PartitionLog,
    pub(super) images: watch::Receiver<Arc<MetadataImage>>,
    pub(super) shared: S::Shared,
    pub(super) clock: Clock,
    pub(super) jobs: mpsc::Receiver<Job<S>>,
    pub(super) own: Handle<S>,
    pub(super) loading: Loading,
}

impl<S: CoordinatedState> Owner<S> {
    /// Serves until it is dropped, which happens when the leadership goes.
    pub(super) async fn run(mut self) {
        let partition = self.log.id.partition;
        let mut backoff = RELOAD_BACKOFF;
        loop {
            let mut shard = self.load().await;
            let loaded_at = Instant::now();
            let (failed, error) = self.serve(&mut shard).await;
            // Requests that wait inside the state fail now, and not after the delay.
            drop(shard);
            tracing::warn!(
                %partition,
                %error,
                "cannot {failed} {}; loading its {} again",
                S::topic(&self.shared).name,
                S::KEEPS
            );
            if loaded_at.elapsed() >= RELOAD_BACKOFF_RESET {
                backoff.reset();
            }
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    async fn load(&mut self) -> S {
        let partition = self.log.id.partition;
        let _one_loads = self.loading.begin();
        let (began, mut is_told) = (Instant::now(), false);
        let mut backoff = LOAD_BACKOFF;
        loop {
            let image = Arc::clone(&self.images.borrow_and_update());
            let mut shard = S::new(Place {
                shared: &self.shared,
                image,
                epoch: self.log.epoch,
                own: &self.own,
            });
            let loaded = self.log.replay(&mut shard).await;
            match loaded {
                Ok(records) => {
                    tracing::debug!(%partition, records, "{} loaded", S::KEEPS);
                    shard.set_time(self.clock.now(), Clock::wall());
                    shard.start();
                    return shard;
                }
                Err(error) => {
                    if !is_told && is_worth_a_warning(&error, began.elapsed()) {
                        is_told = true;
                        tracing::warn!(
                            %partition,
                            %error,
                            "cannot load the {} of {}, so nobody can use them; trying again",
                            S::KEEPS,
                            S::topic(&self.shared).name
                        );
                    } else {
                        tracing::debug!(%partition, %error, "cannot load {} yet; trying again", S::KEEPS);
                    }
                    tokio::time::sleep(backoff.next_delay()).await;
                }
            }
        }
    }

    /// Serves round after round; tells why it cannot go on.
    async fn serve(&mut self, shard: &mut S) -> Failure {
        let mut jobs = Vec::new();
        loop {
            let committed = self.round(shard, &mut jobs).await;
            if let Err(failure) = committed {
                return failure;
            }
            let due = shard.next_deadline().map(|at| self.clock.instant(at));
            let due = async move {
                match due {
                    Some(at) => tokio::time::sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                count = self.jobs.recv_many(&mut jobs, ROUND_JOBS_MAX) => if count == 0 {
                    // Nobody can ask any more: the task is about to be dropped.
                    std::future::pending::<()>().await;
                },
                changed = self.images.changed() => if changed.is_err() {
                    std::future::pending::<()>().await;
                },
                () = due => {}
            }
        }
    }

    /// Does the work that waits and what is due, and answers once it is committed.
    async fn round(&mut self, shard: &mut S, jobs: &mut Vec<Job<S>>) -> Result<(), Failure> {
        shard.set_time(self.clock.now(), Clock::wall());
        let image = Arc::clone(&self.images.borrow_and_update());
        let bytes_max = batch_bytes_max(&image, S::topic(&self.shared).name);
        shard.follow(&image);
        // Whoever asked while the last round was written is heard before anybody is taken for dead.
        while jobs.len() < MAILBOX_JOBS_MAX
            && let Ok(job) = self.jobs.try_recv()
        {
            jobs.push(job);
        }
        let mut written = shard.take_written();
        let mut replies: Vec<Reply> = Vec::with_capacity(jobs.len());
        for job in jobs.drain(..) {
            let reply = job(shard);
            let more = shard.take_written();
            let bytes = more.iter().map(Written::batch_bytes).max();
            if let Some(bytes) = bytes.filter(|bytes| *bytes > bytes_max) {
                // The state has taken it up and cannot go back, so it ends. All others ask again.
                reply(Err(CoordinationError::TooLarge { bytes }));
                return Err((WRITE, CoordinationError::TooLarge { bytes }));
            }
            written.extend(more);
            replies.push(reply);
        }
        shard.tick();
        written.extend(shard.take_written());
        let began = Instant::now();
        let committed = if !written.is_empty() {
            self.log.append(&written, bytes_max, Clock::wall()).await
        } else if !replies.is_empty() || shard.has_answers() {
            // Another broker may have written since, if this one does not lead any more.
            self.log.confirm().await
        } else {
            Ok(())
        };
        shard.set_time(self.clock.now(), Clock::wall());
        shard.settled(&committed, (!written.is_empty()).then(|| began.elapsed()));
        for reply in replies {
            reply(committed.clone());
        }
        let tried = if written.is_empty() { CONFIRM } else { WRITE };
        committed.map_err(|error| (tried, error))
    }
}

/// Most loads that fail do so for a moment, while the partition's leader begins. Damage stays.
fn is_worth_a_warning(error: &CoordinationError, waited: Duration) -> bool {
    matches!(error, CoordinationError::Damaged { .. }) || waited >= LOAD_PATIENCE
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering;

    use trimaran_coordinator::{Client, GroupId, Heartbeat, MemberEpoch, MemberId, Subscription};
    use trimaran_types::KafkaError;
    use trimaran_types::limits::BATCH_BYTES_DEFAULT;

    use super::*;
    use crate::groups::{Shard, SubscriptionChange};
    use crate::http::test_client::TestBroker;

    #[test]
    fn a_load_is_warned_of_when_it_will_not_pass_by_itself() {
        let damaged = CoordinationError::Damaged {
            cause: "checksum".to_owned(),
        };
        let (passing, short) = (CoordinationError::NotCoordinator, Duration::from_secs(9));
        assert!(is_worth_a_warning(&damaged, Duration::ZERO));
        assert!(!is_worth_a_warning(&passing, short));
        assert!(is_worth_a_warning(&passing, LOAD_PATIENCE));
    }

    async fn join(
        groups: &Handle<Shard>,
        member: &str,
        client: String,
    ) -> Result<(), CoordinationError> {
        let heartbeat = Heartbeat {
            group: GroupId::new("g").unwrap(),
            member: MemberId::new(member).unwrap(),
            epoch: MemberEpoch::JOIN,
            instance: None,
            rack: None,
            client: Client {
                id: client,
                host: String::new(),
            },
            subscription: Some(Subscription::default()),
            owned: None,
            rebalance_timeout_ms: Some(1_000),
            session_timeout_ms: None,
            assignor: None,
        };
        let change = SubscriptionChange::default();
        let joined = groups.call(move |shard| shard.member_beats(heartbeat, change));
        joined.await.map(drop)
    }

    #[tokio::test]
    async fn who_writes_more_than_a_batch_may_have_is_refused_alone() {
        let broker = TestBroker::coordinating();
        let groups = broker.app.service().unwrap().groups().here("g").unwrap();
        let large = "x".repeat(BATCH_BYTES_DEFAULT);
        let (large, small) =
            tokio::join!(join(&groups, "a", large), join(&groups, "b", String::new()));
        assert_eq!(large.unwrap_err().kafka(), KafkaError::MessageTooLarge);
        // It asks again, and is heard.
        assert_eq!(small.unwrap_err().kafka(), KafkaError::NotCoordinator);
        assert_eq!(join(&groups, "b", String::new()).await, Ok(()));
    }

    #[tokio::test]
    async fn groups_are_served_and_loaded_without_the_controllers() {
        let broker = TestBroker::coordinating();
        let groups = broker.app.service().unwrap().groups().here("g").unwrap();
        assert_eq!(join(&groups, "a", String::new()).await, Ok(()));
        let are_silent = &broker.partitions.controllers_are_silent;
        are_silent.store(true, Ordering::Relaxed);
        let count = || groups.call(|shard| Ok(shard.all_groups().len()));
        assert_eq!(count().await, Ok(1));
        // Whoever writes too much has the state loaded again.
        let large = join(&groups, "b", "x".repeat(BATCH_BYTES_DEFAULT)).await;
        assert_eq!(large.unwrap_err().kafka(), KafkaError::MessageTooLarge);
        assert_eq!(count().await, Ok(1));
    }
}
