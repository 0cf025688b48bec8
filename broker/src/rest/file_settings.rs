//! TRANSITION: unused; remove together with its re-exports in `rest/mod.rs`.
//!
//! Fetches a broker's static settings, which are not in the cluster metadata and only that broker
//! can report.

use std::collections::BTreeMap;

use trimaran_api::paths;
use trimaran_metadata::BrokerRegistration;

use super::Ops;

/// Returns the settings from the configuration file and command line of `broker`, by name. The map
/// is empty if that broker does not respond.
pub(crate) async fn file_settings(
    service: &Ops,
    broker: &BrokerRegistration,
) -> BTreeMap<String, String> {
    if broker.broker_id == service.broker_id() {
        return service.file_settings().clone();
    }
    let settings = service.peers().query(broker, paths::FILE_SETTINGS).await;
    settings.unwrap_or_default()
}
