//! Applies the dynamic settings that no component reads by itself: the limits on the connections of
//! clients, and the number of compaction threads.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::watch;
use trimaran_data_plane::log_cleaner::LogCleaner;
use trimaran_metadata::MetadataImage;
use trimaran_metadata::settings::parse_host_limit;
use trimaran_transport::{AddressLimits, lookup_ips};
use trimaran_types::BrokerId;

use super::Fatal;
use crate::server::config::{AddressLimitsConfig, ListenersConfig};

/// The limits that all client listeners follow. The inter-node listener keeps those of the file, so that
/// no change can interrupt replication.
#[derive(Debug)]
pub(super) struct ConnectionLimits {
    /// `max.connections`.
    pub(super) per_listener: watch::Sender<usize>,
    pub(super) per_address: Arc<AddressLimits>,
    file_per_listener: usize,
    file_per_address: AddressLimitsConfig,
    applied_per_address: AddressLimitsConfig,
}

impl ConnectionLimits {
    /// Starts with the limits of the file.
    ///
    /// # Errors
    /// Fails if a host among the overrides cannot be resolved.
    pub(super) async fn new(config: &ListenersConfig) -> Result<Self, Fatal> {
        let file_per_address = config.per_address.clone().unwrap_or_default();
        let limits = Self {
            per_listener: watch::Sender::new(config.connections_max),
            per_address: Arc::default(),
            file_per_listener: config.connections_max,
            applied_per_address: file_per_address.clone(),
            file_per_address,
        };
        limits.resolve_and_apply().await?;
        Ok(limits)
    }

    async fn update(&mut self, image: &MetadataImage, broker: BrokerId) {
        let number = |key| image.broker_config(broker, key)?.parse::<usize>().ok();
        let per_listener = number("max.connections").unwrap_or(self.file_per_listener);
        self.per_listener.send_replace(per_listener);
        let mut wanted = self.file_per_address.clone();
        wanted.default = number("max.connections.per.ip").unwrap_or(wanted.default);
        if let Some(list) = image.broker_config(broker, "max.connections.per.ip.overrides") {
            wanted.overrides = list.split(',').filter_map(parse_host_limit).collect();
        }
        if wanted == self.applied_per_address {
            return;
        }
        self.applied_per_address = wanted;
        if let Err(error) = self.resolve_and_apply().await {
            tracing::error!(%error, "a host's own connection limit does not apply");
        }
    }

    /// Applies the limits of all hosts that can be resolved. As in Kafka, a name is resolved only when the
    /// setting changes.
    async fn resolve_and_apply(&self) -> Result<(), Fatal> {
        let (mut overrides, mut result) = (BTreeMap::new(), Ok(()));
        for (host, limit) in &self.applied_per_address.overrides {
            match lookup_ips(host).await {
                Ok(ips) => overrides.extend(ips.iter().map(|ip| (*ip, *limit))),
                Err(cause) => {
                    let host = host.clone();
                    result = Err(Fatal::UnknownHost { host, cause });
                }
            }
        }
        self.per_address
            .set(self.applied_per_address.default, overrides);
        result
    }
}

/// Applies the settings in the current image and in each later one.
pub(super) async fn follow(
    broker: BrokerId,
    mut images: watch::Receiver<Arc<MetadataImage>>,
    mut limits: ConnectionLimits,
    cleaner: Arc<LogCleaner>,
) {
    loop {
        let image = Arc::clone(&images.borrow_and_update());
        limits.update(&image, broker).await;
        drop(image);
        if let Err(error) = cleaner.start_missing_threads() {
            tracing::warn!(%error, "cannot start all of log.cleaner.threads");
        }
        if images.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}
