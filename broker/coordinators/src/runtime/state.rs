//! [`CoordinatedState`]: the state that a coordinator stores in one partition of its topic.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use trimaran_metadata::MetadataImage;
use trimaran_records::TransactionEnd;
use trimaran_types::{LeaderEpoch, MonotonicTime, ProducerId, Timestamp, TopicIdPartition};

use super::error::CoordinationError;
use super::handle::Handle;
use super::internal_topic::InternalTopicConfig;
use super::partition_log::{LogRecord, PendingWrite};

/// The state that a coordinator stores in one partition of its topic. Its owner replays the log
/// into it, starts it, and then runs requests and timers on it in rounds.
pub trait CoordinatedState: Sized + Send + 'static {
    /// The settings and counters that all partitions share.
    type Shared: Clone + Debug + Send + Sync + 'static;

    /// What the state holds, as a plural noun for log and error messages.
    const STATE_NAME: &'static str;

    /// Returns the settings with which the internal topic is created.
    fn topic(shared: &Self::Shared) -> &InternalTopicConfig;

    /// Creates an empty state, ready for replay.
    fn new(context: ShardContext<'_, Self>) -> Self;

    /// Applies a record from the log.
    fn replay(&mut self, record: &LogRecord<'_>);

    /// Applies a transaction marker from the log.
    fn replay_marker(&mut self, _producer: ProducerId, _end: TransactionEnd) {}

    /// Starts serving after the last record is replayed.
    fn start(&mut self);

    /// Sets the time that operations use until the next call.
    fn set_time(&mut self, now: MonotonicTime, wall_time: Timestamp);

    /// Keeps the stored state that expires after `limit`, whatever the wall time is.
    fn limit_expiry(&mut self, limit: Timestamp);

    /// Applies the latest metadata image.
    fn apply_image(&mut self, image: &Arc<MetadataImage>);

    /// Handles expired timers.
    fn tick(&mut self);

    /// Returns when [`Self::tick`] must next be called.
    fn next_deadline(&self) -> Option<MonotonicTime>;

    /// Removes and returns the writes queued since the last call, in order.
    fn take_pending_writes(&mut self) -> Vec<PendingWrite>;

    /// Returns whether requests from earlier rounds have responses ready to send.
    fn has_pending_responses(&self) -> bool;

    /// Reports the outcome of a round, with the duration of its append if it had one. `Ok` means
    /// that all its writes are committed. After an error the owner discards this state.
    fn on_round_finished(
        &mut self,
        outcome: &Result<(), CoordinationError>,
        write_duration: Option<Duration>,
    );
}

/// The inputs for creating a partition's state.
#[derive(Debug)]
pub struct ShardContext<'a, S: CoordinatedState> {
    /// The settings and counters that all partitions share.
    pub shared: &'a S::Shared,
    /// The latest metadata image.
    pub image: Arc<MetadataImage>,
    /// The partition of the internal topic.
    pub partition: TopicIdPartition,
    /// This broker's leader epoch for the partition.
    pub epoch: LeaderEpoch,
    /// A handle to the state's own owner, through which background tasks report back.
    pub handle: &'a Handle<S>,
}
