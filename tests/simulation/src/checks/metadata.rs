//! [`MetadataModel`]: replays the metadata log as every controller serves it, and checks each entry.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use trimaran_api::controller::{FeedEntry, MetadataLogPage, MetadataSnapshot, QuorumStatus};
use trimaran_api::paths;
use trimaran_metadata::{
    ImageDelta, ImageFile, MetadataEntry, MetadataImage, PartitionState, image_to_records,
};
use trimaran_types::TopicIdPartition;

use crate::cluster::{Cluster, Node};
use crate::runtime::Violation;

const EQUAL_IMAGES: &str = "P-METADATA equal-images";
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The committed entries and the image after each, by Raft index. Entries that the controllers
/// purged before the operator read them are missing.
#[derive(Default)]
pub(crate) struct MetadataModel {
    entries: RefCell<BTreeMap<u64, FeedEntry>>,
    images: RefCell<BTreeMap<u64, MetadataImage>>,
    /// Whether committed entries may have been lost. The model then has only the active controller's image.
    may_fork: Cell<bool>,
}

impl MetadataModel {
    /// Returns the latest image.
    pub(crate) fn image(&self) -> MetadataImage {
        let images = self.images.borrow();
        images.values().next_back().cloned().unwrap_or_default()
    }

    /// Ends the comparison of the logs, because a disaster allows them to differ.
    pub(crate) fn allow_forks(&self) {
        self.may_fork.set(true);
    }

    /// Follows one controller for the rest of the run.
    pub(crate) async fn follow(cluster: Rc<Cluster>, controller: Rc<Node>) {
        Self::check_log(&cluster, &controller).await;
        loop {
            tokio::time::sleep(2 * RETRY_DELAY).await;
            let admin = &cluster.admin;
            if let Ok(status) = admin.get::<QuorumStatus>(&controller, paths::QUORUM).await
                && status.leader_id == Some(status.observed_by)
                && let Ok(MetadataSnapshot { snapshot, .. }) =
                    admin.get(&controller, paths::METADATA_SNAPSHOT).await
                && let Ok(image) = snapshot.image()
                && !image.topics.is_empty()
            {
                let latest = BTreeMap::from([(image.position.index, image)]);
                cluster.metadata.images.replace(latest);
            }
        }
    }

    /// Reads and checks a controller's log, until it may have forked.
    async fn check_log(cluster: &Cluster, controller: &Node) {
        let model = &cluster.metadata;
        let mut next = 1;
        while !model.may_fork.get() {
            let path = format!("{}?from={next}&wait_ms=5000", paths::METADATA_LOG);
            let previous = next;
            if let Ok(page) = cluster
                .admin
                .get::<MetadataLogPage>(controller, &path)
                .await
                && !model.may_fork.get()
            {
                for entry in page.entries {
                    next = entry.index + 1;
                    if let Err(violation) = model.add_entry(controller.name(), entry) {
                        violation.report();
                    }
                }
                if page.snapshot.is_some_and(|snapshot| snapshot.index >= next) {
                    match Self::load_image(cluster, controller).await {
                        Ok(index) => next = next.max(index + 1),
                        Err(violation) => violation.report(),
                    }
                }
            }
            if next == previous {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }

    /// Compares the controllers' images and the brokers' checkpoints with the model.
    pub(crate) async fn compare_images(cluster: &Cluster) -> Result<(), Violation> {
        for controller in &cluster.controllers {
            Self::load_image(cluster, controller).await?;
        }
        for broker in &cluster.brokers {
            let Some(bytes) = broker.image_file() else {
                continue;
            };
            let image = ImageFile::open(&bytes)
                .map_err(str::to_owned)
                .and_then(|file| file.image().map_err(|error| error.to_string()));
            let image = image.map_err(|cause| unreadable_image(broker, &cause))?;
            cluster.metadata.compare_image(broker.name(), &image)?;
        }
        Ok(())
    }

    /// Compares a controller's image with the model, adds it if it is new, and returns its index.
    /// The index is 0 if the controller does not respond.
    async fn load_image(cluster: &Cluster, controller: &Node) -> Result<u64, Violation> {
        let response = cluster.admin.get(controller, paths::METADATA_SNAPSHOT);
        let Ok(MetadataSnapshot { snapshot, .. }) = response.await else {
            return Ok(0);
        };
        if cluster.metadata.may_fork.get() {
            return Ok(0);
        }
        let image = snapshot.image();
        let image = image.map_err(|error| unreadable_image(controller, &error.to_string()))?;
        let (model, index) = (&cluster.metadata, image.position.index);
        model.compare_image(controller.name(), &image)?;
        model.images.borrow_mut().entry(index).or_insert(image);
        Ok(index)
    }

    fn compare_image(&self, node: &str, image: &MetadataImage) -> Result<(), Violation> {
        let (images, index) = (self.images.borrow(), image.position.index);
        let Some(expected) = images.get(&index) else {
            return Ok(());
        };
        let (expected, actual) = (image_to_records(expected), image_to_records(image));
        let length = expected.len().max(actual.len());
        match (0..length).find(|at| expected.get(*at) != actual.get(*at)) {
            None => Ok(()),
            Some(at) => {
                let (expected, actual) = (expected.get(at), actual.get(at));
                let detail = format!("at index {index}, {node} has {actual:?} for {expected:?}");
                Err(Violation::new(EQUAL_IMAGES, detail))
            }
        }
    }

    fn add_entry(&self, controller: &str, entry: FeedEntry) -> Result<(), Violation> {
        let index = entry.index;
        if let Some(known) = self.entries.borrow().get(&index) {
            if *known == entry {
                return Ok(());
            }
            let detail = format!("{controller} serves {entry:?}, but {known:?} was committed");
            return Err(Violation::new("P-METADATA equal-logs", detail));
        }
        let previous = match index {
            0 | 1 => Some(MetadataImage::default()),
            _ => self.images.borrow().get(&(index - 1)).cloned(),
        };
        if let Some(previous) = previous {
            let image = replay(&previous, &entry);
            self.compare_image("the replayed log", &image)?;
            for change in ImageDelta::between(&previous, &image).partitions {
                if let (Some(old), Some(new)) = (&change.old, &change.new)
                    && violated_check(old, new).is_some()
                    && let Some(check) = violated_step(&previous, &entry, change.partition)
                {
                    let topic = &change.topic;
                    let detail = format!("entry {index} changes {topic} from {old:?} to {new:?}");
                    return Err(Violation::new(check, detail));
                }
            }
            self.images.borrow_mut().insert(index, image);
        }
        self.entries.borrow_mut().insert(index, entry);
        Ok(())
    }
}

fn unreadable_image(node: &Node, cause: &str) -> Violation {
    let detail = format!("the image of {} is unreadable: {cause}", node.name());
    Violation::new(EQUAL_IMAGES, detail)
}

fn replay(image: &MetadataImage, entry: &FeedEntry) -> MetadataImage {
    let proposal = (entry.timestamp, entry.base_offset, entry.decided_in_term);
    let (Some(timestamp), Some(base_offset), Some(term)) = proposal else {
        return image.advance(entry.index, entry.term);
    };
    let proposal = MetadataEntry {
        term,
        base_offset,
        timestamp,
        records: entry.records.clone(),
    };
    image.apply(entry.index, entry.term, &proposal).0
}

/// Returns the check that one of the entry's changes to a partition violates. An entry can hold
/// several, such as an addition to the ISR and then the election of that replica.
fn violated_step(
    image: &MetadataImage,
    entry: &FeedEntry,
    partition: TopicIdPartition,
) -> Option<&'static str> {
    let mut state = image.partition(partition)?.clone();
    let mut prefix = FeedEntry {
        records: Vec::new(),
        ..entry.clone()
    };
    entry.records.iter().find_map(|record| {
        prefix.records.push(record.clone());
        let next = replay(image, &prefix).partition(partition)?.clone();
        violated_check(&std::mem::replace(&mut state, next), &state)
    })
}

/// Returns the check that a partition's change violates. No topic allows unclean elections.
fn violated_check(old: &PartitionState, new: &PartitionState) -> Option<&'static str> {
    let elected = new.leader.filter(|_| new.leader != old.leader);
    if new.leader_epoch < old.leader_epoch
        || (elected.is_some() && new.leader_epoch == old.leader_epoch)
    {
        return Some("P-ONE-LEADER leader-per-epoch");
    }
    let elected = elected?;
    // One record can add a replica to the ISR, complete its reassignment, and elect it.
    let completes_reassignment = old.leader.is_some()
        && !(old.adding_replicas.is_empty() && old.removing_replicas.is_empty())
        && new.adding_replicas.is_empty()
        && new.isr.iter().any(|id| !old.isr.contains(id))
        && old.adding_replicas.iter().all(|id| new.isr.contains(id));
    let was_electable = old.isr.contains(&elected)
        || old.eligible_leader_replicas.contains(&elected)
        || old.last_known_eligible.contains(&elected);
    (!was_electable && !completes_reassignment).then_some("P-ISR clean-election")
}
