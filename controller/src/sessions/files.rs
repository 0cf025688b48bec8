//! [`ReportedFiles`]: the topic defaults that the brokers report in their heartbeats.
//!
//! Below `metadata.version` 12, the metadata does not tell which values come from the brokers' files.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use trimaran_api::controller::HeartbeatRequest;
use trimaran_metadata::MetadataImage;
use trimaran_types::{BrokerEpoch, BrokerId};

use crate::decide::settings::{BrokerFiles, FileValues};

/// The latest report of each broker. It is valid for as long as the broker's registration.
#[derive(Debug, Default)]
pub(crate) struct ReportedFiles(Mutex<BTreeMap<BrokerId, (BrokerEpoch, FileValues)>>);

impl ReportedFiles {
    pub(crate) fn record(&self, request: &HeartbeatRequest) {
        let mut reports = self.0.lock();
        let known = reports.get(&request.broker_id);
        if known.is_none_or(|(epoch, _)| *epoch != request.broker_epoch) {
            let report = (request.broker_epoch, request.file_defaults.clone());
            reports.insert(request.broker_id, report);
        }
    }

    /// Returns the files of the brokers that have reported under their registration in `view`.
    pub(crate) fn current(&self, view: &MetadataImage) -> BrokerFiles {
        let reports = self.0.lock();
        let current = view.brokers.iter().filter_map(|broker| {
            let (epoch, values) = reports.get(&broker.broker_id)?;
            (*epoch == broker.broker_epoch).then(|| (broker.broker_id, values.clone()))
        });
        current.collect()
    }
}
