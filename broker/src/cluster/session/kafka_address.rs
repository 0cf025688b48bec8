//! [`Session::register_kafka_address`]: adds the Kafka address to the registration once the cluster's metadata version supports it.

use std::time::Duration;

use trimaran_api::controller::RegisterBrokerResponse;
use trimaran_metadata::MetadataVersion;

use super::Session;
use super::registration::register_once;

/// Timeout of the request. It is short because the request delays heartbeats.
const TIMEOUT: Duration = Duration::from_secs(1);

impl Session {
    /// Registers again under the current epoch if the metadata version supports a Kafka address and
    /// the registration lacks the current one. A failure is retried after the next heartbeat.
    pub(super) async fn register_kafka_address(&self) {
        if !self.needs_kafka_address() {
            return;
        }
        let start = &self.start;
        let request = start.identity.request(Some(start.cluster_id));
        let result = register_once(&start.link, &request, TIMEOUT).await;
        match result {
            Ok(RegisterBrokerResponse { .. }) => {
                tracing::info!("registered the Kafka listener address");
            }
            Err(error) => {
                tracing::warn!(%error, "cannot register the Kafka listener address; retrying after the next \
                     heartbeat");
            }
        }
    }

    fn needs_kafka_address(&self) -> bool {
        let epoch = self.state.borrow().broker_epoch;
        let identity = &self.start.identity;
        let image = self.start.image.borrow();
        let registration = image.brokers.get(identity.broker_id);
        image.metadata_version() >= MetadataVersion::V2
            && registration.is_some_and(|registration| {
                registration.broker_epoch == epoch
                    && registration.kafka_address.as_ref() != Some(&identity.kafka_address)
            })
    }
}
