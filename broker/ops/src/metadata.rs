//! [`BrokerMetadata`]: this broker's identity, and its view of the cluster.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use trimaran_clock::ClusterClock;
use trimaran_metadata::{MetadataImage, MetadataVersion};
use trimaran_types::{
    BrokerId, ClusterId, KafkaError, Timestamp, TopicIdPartition, TopicPartition,
};

use crate::{OpError, OpResult, Reason, RequestContext};

/// How long a response waits for a committed change to reach this broker's metadata.
const METADATA_WAIT_TIMEOUT: Duration = Duration::from_secs(2);

/// The latest metadata that this broker has received. Front ends can read only the two ids and the time.
#[derive(Debug)]
pub struct BrokerMetadata {
    broker_id: BrokerId,
    cluster_id: ClusterId,
    image: watch::Receiver<Arc<MetadataImage>>,
    clock: ClusterClock,
}

impl BrokerMetadata {
    /// Rejects a client's change of `items` that a running standby would undo within seconds.
    pub(crate) fn reject_on_standby(&self, context: &RequestContext, items: &str) -> OpResult<()> {
        let image = self.image();
        let standby = image
            .mirrors
            .standby()
            .filter(|mirror| !mirror.is_paused && !context.principal.is_internal());
        standby.map_or(Ok(()), |mirror| {
let message = format!("this cluster is a standby, whose {items} follow its source; change them there. For a change that lasts until the mirror resumes, first run `trimaran mirror pause {}`", mirror.name);
Err(OpError::new(KafkaError::PolicyViolation, message))
})
    }

    /// Rejects a request for `feature` while some nodes may run a release without it.
    pub(crate) fn require_version(&self, required: MetadataVersion, feature: &str) -> OpResult<()> {
        let actual = self.with_image(MetadataImage::metadata_version);
        if actual >= required {
            return Ok(());
        }
        let message = format!(
            "{feature} needs metadata.version {required}, but the cluster is at {actual}; upgrade all nodes, then run: trimaran features upgrade"
        );
        Err(OpError::new(KafkaError::UnsupportedVersion, message))
    }

    pub(crate) const fn new(
        broker_id: BrokerId,
        cluster_id: ClusterId,
        image: watch::Receiver<Arc<MetadataImage>>,
        clock: ClusterClock,
    ) -> Self {
        Self {
            broker_id,
            cluster_id,
            image,
            clock,
        }
    }

    /// Returns the time for what this broker stores; see [`ClusterClock::now`].
    pub fn now(&self) -> Timestamp {
        self.clock.now()
    }

    /// Returns the time by which stored data expires; see [`ClusterClock::expiry_time`].
    pub fn expiry_time(&self) -> Timestamp {
        self.clock.expiry_time()
    }

    pub fn broker_id(&self) -> BrokerId {
        self.broker_id
    }

    pub fn cluster_id(&self) -> ClusterId {
        self.cluster_id
    }

    /// Returns the latest metadata image.
    pub fn image(&self) -> Arc<MetadataImage> {
        Arc::clone(&self.image.borrow())
    }

    /// Reads the latest metadata image without sharing it. `read` must be quick, because it delays the
    /// next image.
    pub fn with_image<T>(&self, read: impl FnOnce(&MetadataImage) -> T) -> T {
        read(&self.image.borrow())
    }

    /// Returns a receiver for waiting on newer metadata images.
    pub fn images(&self) -> watch::Receiver<Arc<MetadataImage>> {
        self.image.clone()
    }

    /// Waits, up to a timeout, until a change made by the controllers appears in this broker's
    /// metadata. The change is committed even if the wait times out.
    pub async fn wait_until(&self, is_applied: impl Fn(&MetadataImage) -> bool) {
        let mut images = self.images();
        let applied = images.wait_for(|image| is_applied(image));
        let _ = tokio::time::timeout(METADATA_WAIT_TIMEOUT, applied).await;
    }

    /// Resolves a topic name and a partition index in this broker's metadata.
    ///
    /// # Errors
    /// Fails if the topic or the partition does not exist.
    pub(crate) fn partition_id(&self, partition: &TopicPartition) -> OpResult<TopicIdPartition> {
        let not_found = |reason, message: String| {
            let error = OpError::new(KafkaError::UnknownTopicOrPartition, message);
            error.with_reason(reason).with_retriable(false)
        };
        let TopicPartition { topic, partition } = partition;
        let image = self.image();
        let Some(topic_image) = image.topics.by_name(topic) else {
            let message = format!("topic {topic} does not exist");
            return Err(not_found(Reason::UnknownTopic, message));
        };
        if topic_image.partition(*partition).is_none() {
            let message = format!("topic {topic} has no partition {partition}");
            return Err(not_found(Reason::UnknownPartition, message));
        }
        Ok(TopicIdPartition {
            topic_id: topic_image.topic_id,
            partition: *partition,
        })
    }
}
