//! Lists the registered brokers from this broker's metadata.

use trimaran_metadata::BrokerRegistration;
use trimaran_types::BrokerId;

use crate::ops::{Ops, RequestContext};

impl Ops {
    /// Lists all registered brokers in id order, including the fenced ones.
    pub(crate) fn list_brokers(&self, _context: &RequestContext) -> Vec<BrokerRegistration> {
        self.image().brokers.iter().cloned().collect()
    }

    /// Returns a broker's registration, even if the broker is fenced.
    pub(crate) fn describe_broker(
        &self,
        _context: &RequestContext,
        broker: BrokerId,
    ) -> Option<BrokerRegistration> {
        self.image().brokers.get(broker).cloned()
    }
}
