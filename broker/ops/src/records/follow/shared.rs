//! [`Followers`]: what the followers on one broker share, so that a record or a change of the metadata costs
//! little for each.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use trimaran_api::replica::{ReadBounds, ReadQuery};
use trimaran_broker_cluster::peer::routing::{PartitionRouter, RoutingError};
use trimaran_broker_cluster::wall_clock;
use trimaran_metadata::{MetadataImage, TopicImage};
use trimaran_types::{LeaderEpoch, Offset, TopicId, TopicIdPartition};

use crate::metadata::BrokerMetadata;
use crate::records::PartitionRecords;

/// The most reads that are shared at a time.
const READS_MAX: usize = 512;
/// A larger result is shared only while it is being read.
const KEPT_BYTES_MAX: usize = 64 * 1024;
/// How long a result is kept for the followers that the same change has woken.
const KEEP_TIME: Duration = Duration::from_millis(250);
/// The most followers that encode a backlog at a time, which bounds the memory of unfinished responses.
const BACKLOGS_MAX: usize = 32;

type Read = BoxFuture<'static, Result<PartitionRecords, RoutingError>>;
/// A partition, its leader epoch, and its start, the reader's offset and its end. A reader that knows of a
/// later state never gets an earlier result.
type ReadKey = (TopicIdPartition, LeaderEpoch, [Offset; 3]);

#[derive(Debug)]
pub(crate) struct Followers {
    reads: Mutex<BTreeMap<ReadKey, Shared<Read>>>,
    topics: Mutex<BTreeMap<TopicId, watch::Sender<()>>>,
    pub(super) backlogs: Arc<Semaphore>,
}

impl Default for Followers {
    fn default() -> Self {
        Self {
            reads: Mutex::default(),
            topics: Mutex::default(),
            backlogs: Arc::new(Semaphore::new(BACKLOGS_MAX)),
        }
    }
}

impl Followers {
    /// Reads committed records, or joins the read of another follower at the same position.
    pub(crate) fn read(
        self: &Arc<Self>,
        router: Arc<PartitionRouter>,
        id: TopicIdPartition,
        query: ReadQuery,
        bounds: ReadBounds,
    ) -> Read {
        let key = (
            id,
            bounds.leader_epoch,
            [bounds.log_start, query.offset, bounds.last_stable],
        );
        let mut reads = self.reads.lock();
        if let Some(read) = reads.get(&key) {
            return read.clone().boxed();
        }
        let read = async move { router.read(id, query).await }.boxed();
        if reads.len() >= READS_MAX {
            return read;
        }
        let read = reads.entry(key).or_insert(read.shared()).clone();
        drop(reads);
        tokio::spawn(Arc::clone(self).expire(key, read.clone()));
        read.boxed()
    }

    async fn expire(self: Arc<Self>, key: ReadKey, read: Shared<Read>) {
        if read
            .await
            .is_ok_and(|records| (1..=KEPT_BYTES_MAX).contains(&records.bytes.len()))
        {
            tokio::time::sleep(KEEP_TIME).await;
        }
        self.reads.lock().remove(&key);
    }

    /// Returns a receiver that is notified when the topic grows or is deleted, or when access may have ended.
    pub(super) fn subscribe(
        self: &Arc<Self>,
        metadata: &BrokerMetadata,
        topic: TopicId,
    ) -> watch::Receiver<()> {
        let mut topics = self.topics.lock();
        let sender = topics.entry(topic).or_insert_with(|| {
            let sender = watch::Sender::new(());
            let mut images = metadata.images();
            let seen = Arc::clone(&images.borrow_and_update());
            tokio::spawn(Arc::clone(self).notify(topic, sender.clone(), images, seen));
            sender
        });
        sender.subscribe()
    }

    /// Passes on the changes that concern a topic's followers, until none is left.
    async fn notify(
        self: Arc<Self>,
        topic: TopicId,
        sender: watch::Sender<()>,
        mut images: watch::Receiver<Arc<MetadataImage>>,
        mut seen: Arc<MetadataImage>,
    ) {
        let partitions =
            |image: &MetadataImage| image.topics.get(topic).map(TopicImage::partition_count);
        loop {
            tokio::select! {
                Ok(()) = images.changed() => {}
                () = sender.closed() => {}
            }
            let image = Arc::clone(&images.borrow_and_update());
            if partitions(&image) != partitions(&seen)
                || !image.acls.is_same(&seen.acls)
                || image.tokens.has_revoked(&seen.tokens, wall_clock::now())
            {
                sender.send_replace(());
            }
            seen = image;
            let mut topics = self.topics.lock();
            if sender.is_closed() {
                topics.remove(&topic);
                return;
            }
        }
    }
}
