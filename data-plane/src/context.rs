//! [`BrokerContext`]: what the parts of the data plane know of their broker.
//!
//! Made once, by the broker's start, and handed down; nothing here is global.

use std::sync::Arc;

use tokio::sync::watch;
use trimaran_metadata::MetadataImage;
use trimaran_types::{BrokerEpoch, BrokerId};

use crate::config::ReplicationConfig;
use crate::failures::Failures;
use crate::lease::Lease;
use crate::network::Network;
use crate::partition::LogDefaults;

/// What the parts of the data plane share. Cheap to clone.
#[derive(Debug, Clone)]
pub struct BrokerContext {
    /// This broker.
    pub broker_id: BrokerId,
    /// Its registration in force; `None` before the first one.
    pub broker_epoch: watch::Receiver<Option<BrokerEpoch>>,
    /// The other nodes.
    pub network: Arc<dyn Network>,
    /// What the cluster knows, as far as this broker has heard.
    pub image: watch::Receiver<Arc<MetadataImage>>,
    /// Until when this broker's leaders need not ask whether they still lead.
    pub lease: watch::Receiver<Option<Lease>>,
    /// How partitions are copied.
    pub replication: ReplicationConfig,
    /// The settings of a log whose topic says nothing.
    pub log_defaults: Arc<LogDefaults>,
    /// Where components record failures that persist.
    pub failures: Arc<Failures>,
}

impl BrokerContext {
    /// The image as it is now.
    pub fn current_image(&self) -> Arc<MetadataImage> {
        Arc::clone(&self.image.borrow())
    }

    /// The registration as it is now.
    pub fn current_broker_epoch(&self) -> Option<BrokerEpoch> {
        *self.broker_epoch.borrow()
    }
}
