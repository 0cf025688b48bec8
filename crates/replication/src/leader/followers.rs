//! [`Followers`]: the progress of each follower, sorted by broker id.
//!
//! A `Vec` saves memory: a broker has thousands of partitions with a few followers each, and a
//! `BTreeMap` node allocates space for eleven entries.

use trimaran_types::BrokerId;

use super::progress::FollowerProgress;

/// The followers of one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Followers(Vec<(BrokerId, FollowerProgress)>);

impl Followers {
    /// Creates the list from entries with distinct broker ids.
    pub(super) fn new(followers: impl Iterator<Item = (BrokerId, FollowerProgress)>) -> Self {
        let mut followers: Vec<_> = followers.collect();
        followers.sort_by_key(|(id, _)| *id);
        followers.shrink_to_fit();
        Self(followers)
    }

    pub(super) fn get(&self, id: &BrokerId) -> Option<&FollowerProgress> {
        let mut followers = self.0.iter();
        followers
            .find(|(follower_id, _)| follower_id == id)
            .map(|(_, progress)| progress)
    }

    pub(super) fn get_mut(&mut self, id: &BrokerId) -> Option<&mut FollowerProgress> {
        let mut followers = self.0.iter_mut();
        followers
            .find(|(follower_id, _)| follower_id == id)
            .map(|(_, progress)| progress)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&BrokerId, &FollowerProgress)> {
        self.0.iter().map(|(id, progress)| (id, progress))
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (&BrokerId, &mut FollowerProgress)> {
        self.0.iter_mut().map(|(id, progress)| (&*id, progress))
    }

    /// Replaces the set of followers with `ids`. Existing followers keep their progress, and new
    /// ones start with unknown progress.
    pub(super) fn set_replicas(&mut self, ids: impl Iterator<Item = BrokerId>) {
        let previous = std::mem::take(&mut self.0);
        let progress_of = |id: BrokerId| {
            let entry = previous.iter().find(|(follower_id, _)| *follower_id == id);
            entry.map_or_else(|| FollowerProgress::unknown(None), |(_, it)| it.clone())
        };
        *self = Self::new(ids.map(|id| (id, progress_of(id))));
    }
}
