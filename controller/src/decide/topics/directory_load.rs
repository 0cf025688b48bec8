//! [`DirectoryLoad`] chooses the log directory for a broker's new replica.
//!
//! Like a Kafka broker, it chooses the directory with the fewest replicas. Ties go to the directory
//! that the broker registered first. Nothing is counted in the common case of a broker with a
//! single directory.

use std::collections::BTreeMap;

use trimaran_metadata::MetadataImage;
use trimaran_types::{BrokerId, DirectoryId};

/// The number of replicas in each directory, including those assigned by the current decision.
pub(in crate::decide) struct DirectoryLoad<'a> {
    view: &'a MetadataImage,
    /// The counts for brokers with several directories, computed on first use.
    counts: BTreeMap<BrokerId, Vec<(DirectoryId, usize)>>,
}

impl<'a> DirectoryLoad<'a> {
    pub(in crate::decide) const fn new(view: &'a MetadataImage) -> Self {
        Self {
            view,
            counts: BTreeMap::new(),
        }
    }

    pub(super) const fn view(&self) -> &'a MetadataImage {
        self.view
    }

    /// Assigns one new replica to the broker's least loaded directory and returns that directory,
    /// or `None` if the broker has no directory.
    pub(in crate::decide) fn assign_least_loaded(
        &mut self,
        broker: BrokerId,
    ) -> Option<DirectoryId> {
        let directories = &self.view.brokers.get(broker)?.directories;
        if directories.len() < 2 {
            return directories.first().copied();
        }
        let view = self.view;
        let counts = self
            .counts
            .entry(broker)
            .or_insert_with(|| count_replicas(view, broker, directories));
        let least_loaded = counts.iter_mut().min_by_key(|(_, replicas)| *replicas)?;
        least_loaded.1 += 1;
        Some(least_loaded.0)
    }
}

fn count_replicas(
    view: &MetadataImage,
    broker: BrokerId,
    directories: &[DirectoryId],
) -> Vec<(DirectoryId, usize)> {
    let mut counts: Vec<(DirectoryId, usize)> = directories
        .iter()
        .map(|directory| (*directory, 0))
        .collect();
    for partition in view.partitions_hosted_on(broker) {
        let recorded = partition.state.directory_of(broker);
        if let Some((_, replicas)) = counts
            .iter_mut()
            .find(|(directory, _)| Some(*directory) == recorded)
        {
            *replicas += 1;
        }
    }
    counts
}
