//! [`AddressLimits`]: limits the connections of each client address.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use trimaran_limits::Limit;

/// The connection limit of each IP address. Listeners that share this value share the limits.
/// By default, there are none.
#[derive(Debug, Default)]
pub struct AddressLimits {
    rules: Mutex<Rules>,
    /// The number of open connections of each address that has any.
    open: Mutex<HashMap<IpAddr, usize>>,
}

#[derive(Debug, Default)]
struct Rules {
    default: Option<usize>,
    overrides: BTreeMap<IpAddr, usize>,
}

impl AddressLimits {
    /// Allows `default` connections for every address that is not in `overrides`. Open connections
    /// count towards the new limits, but are not closed.
    pub fn set(&self, default: usize, overrides: BTreeMap<IpAddr, usize>) {
        let overrides = overrides.into_iter();
        let overrides = overrides.map(|(ip, limit)| (ip.to_canonical(), limit));
        *self.rules.lock() = Rules {
            default: Some(default),
            overrides: overrides.collect(),
        };
    }

    fn limit_of(&self, ip: IpAddr) -> usize {
        let rules = self.rules.lock();
        let limit = rules.overrides.get(&ip).copied().or(rules.default);
        limit.unwrap_or(usize::MAX)
    }

    /// Counts a connection from `ip` until the permit is dropped. At the limit, logs the rejection
    /// and returns `None`.
    pub(crate) fn acquire(self: &Arc<Self>, ip: IpAddr) -> Option<AddressPermit> {
        // A dual-stack socket reports an IPv4 client as an IPv6 address.
        let ip = ip.to_canonical();
        let limit = self.limit_of(ip);
        let mut open = self.open.lock();
        if open.get(&ip).copied().unwrap_or(0) >= limit {
            drop(open);
            Limit::AddressConnections.report(format_args!(
                "{ip} has reached max.connections.per.ip, which is {limit}"
            ));
            tracing::warn!(
                address = %ip,
                limit,
                "rejected a connection: the address has reached max.connections.per.ip"
            );
            return None;
        }
        *open.entry(ip).or_default() += 1;
        let limits = Arc::clone(self);
        Some(AddressPermit { limits, ip })
    }
}

/// One open connection of an address.
#[derive(Debug)]
pub(crate) struct AddressPermit {
    limits: Arc<AddressLimits>,
    ip: IpAddr,
}

impl Drop for AddressPermit {
    fn drop(&mut self) {
        if let Entry::Occupied(mut count) = self.limits.open.lock().entry(self.ip) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_address_has_its_own_limit() {
        let [one, two, banned, mapped_one] = ["10.0.0.1", "10.0.0.2", "::1", "::ffff:10.0.0.1"]
            .map(|ip| ip.parse::<IpAddr>().unwrap());
        let limits = Arc::new(AddressLimits::default());
        limits.set(1, [(two, 2), (banned, 0)].into());
        let permits = [one, mapped_one, two, two, two, banned].map(|ip| limits.acquire(ip));
        let admitted = permits.each_ref().map(Option::is_some);
        assert_eq!(admitted, [true, false, true, true, false, false]);
        drop(permits);
        assert!(limits.open.lock().is_empty());
        assert!(limits.acquire(one).is_some());
    }

    #[test]
    fn concurrent_connections_never_exceed_the_limit() {
        let limits = &Arc::new(AddressLimits::default());
        limits.set(1, BTreeMap::new());
        let ip = IpAddr::from([10, 0, 0, 1]);
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(move || {
                    for _ in 0..2_000 {
                        if let Some(_permit) = limits.acquire(ip) {
                            assert_eq!(limits.open.lock()[&ip], 1);
                        }
                    }
                });
            }
        });
        assert!(limits.open.lock().is_empty());
    }
}
