//! The metadata follower, which fetches the committed metadata log from any controller and replays
//! it.
//!
//! The follower publishes each new image and checkpoints it to disk, so that a restart replays only
//! newer entries. While no controller responds, the last image remains in effect.
//!
//! The follower switches to another controller if the current one:
//!
//! - lags behind this broker, so that the image never moves backwards;
//! - has no quorum and no new entries;
//! - belongs to another cluster, or has started a new metadata log. If the broker has not caught up
//!   yet, this is a fatal error instead.
//!
//! The follower does not replay entries from a controller whose history has diverged from its own.
//! If a recovery has begun that history, a broker that has not opened its logs yet reloads its
//! metadata from the start, and a serving broker reports that it must be restarted.

mod checkpoint;
mod feed;
mod follower;
mod removed_topics;
mod replay;

pub use checkpoint::MetadataCheckpoint;
pub use follower::{FeedStatus, FollowerError, FollowerStart, MetadataFollower};
pub use removed_topics::RemovedTopics;

#[cfg(test)]
mod follower_test;
