//! Queries the producer state of a replica's log.

use tokio::sync::oneshot;
use trimaran_commit_log::SnapshotProducer;
use trimaran_types::KafkaError;

use super::error::{PartitionError, not_serving};
use super::event::Event;
use super::{PartitionHandle, PartitionRole};

impl PartitionHandle {
    /// Returns the state of every producer that the log tracks.
    ///
    /// # Errors
    /// Fails if the replica has failed or was closed.
    pub async fn producers(&self) -> Result<Vec<SnapshotProducer>, PartitionError> {
        if self.status().role == PartitionRole::Failed {
            return Err(not_serving(self.name(), KafkaError::KafkaStorageError));
        }
        let (reply, receiver) = oneshot::channel();
        self.send(Event::AllProducers(reply)).await;
        let owner_stopped = |_| not_serving(self.name(), KafkaError::NotLeaderOrFollower);
        receiver.await.map_err(owner_stopped)
    }
}
