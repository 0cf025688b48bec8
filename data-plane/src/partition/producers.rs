//! What a replica's log knows of the producers that write to it.

use tokio::sync::oneshot;
use trimaran_commit_log::SnapshotProducer;
use trimaran_types::KafkaError;

use super::error::{PartitionError, not_serving};
use super::event::Event;
use super::{PartitionHandle, PartitionRole};

impl PartitionHandle {
    /// What the log knows of the producers that write to it.
    ///
    /// # Errors
    /// The replica has failed or was closed.
    pub async fn producers(&self) -> Result<Vec<SnapshotProducer>, PartitionError> {
        if self.status().role == PartitionRole::Failed {
            return Err(not_serving(self.name(), KafkaError::KafkaStorageError));
        }
        let (reply, receiver) = oneshot::channel();
        self.send(Event::AllProducers(reply)).await;
        let ended = |_| not_serving(self.name(), KafkaError::NotLeaderOrFollower);
        receiver.await.map_err(ended)
    }
}
