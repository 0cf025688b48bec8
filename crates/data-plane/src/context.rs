//! [`BrokerContext`]: the broker state that the data plane's components share.
//!
//! The broker creates it at start-up and passes it down, so there is no global state.

use std::sync::Arc;

use tokio::sync::watch;
use trimaran_clock::ClusterClock;
use trimaran_metadata::MetadataImage;
use trimaran_types::{BrokerEpoch, BrokerId};

use crate::config::ReplicationConfig;
use crate::disks::LogDisks;
use crate::failures::Failures;
use crate::follower_reads::FollowerReads;
use crate::lease::LeaderLease;
use crate::network::Network;
use crate::partition::LogDefaults;

/// Shared broker state. Cheap to clone.
#[derive(Debug, Clone)]
pub struct BrokerContext {
    /// This broker.
    pub broker_id: BrokerId,
    /// The current broker epoch, or `None` before the first registration.
    pub broker_epoch: watch::Receiver<Option<BrokerEpoch>>,
    /// The client for requests to other nodes.
    pub network: Arc<dyn Network>,
    /// The latest metadata image that this broker has applied.
    pub image: watch::Receiver<Arc<MetadataImage>>,
    /// While this lease is valid, local leaders need not confirm their leadership with the
    /// controllers.
    pub lease: watch::Receiver<Option<LeaderLease>>,
    /// The cluster's time.
    pub clock: ClusterClock,
    /// The replication settings.
    pub replication: ReplicationConfig,
    /// The log settings that apply unless a topic overrides them.
    pub log_defaults: Arc<LogDefaults>,
    /// The measurements of the log directories, and the verdict on them.
    pub disks: Arc<LogDisks>,
    /// Where components record failures that persist.
    pub failures: Arc<Failures>,
    /// The fetches that determine whether and how followers serve consumers.
    pub follower_reads: Arc<FollowerReads>,
}

impl BrokerContext {
    /// Returns the current metadata image.
    pub fn current_image(&self) -> Arc<MetadataImage> {
        Arc::clone(&self.image.borrow())
    }

    /// Returns the current broker epoch.
    pub fn current_broker_epoch(&self) -> Option<BrokerEpoch> {
        *self.broker_epoch.borrow()
    }
}
