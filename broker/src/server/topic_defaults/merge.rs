//! [`merge`]: the three-way merge of a broker's configured topic defaults into the cluster's.

use std::collections::BTreeMap;

/// Normalised values by the name of the cluster setting.
pub(super) type Values = BTreeMap<String, String>;

/// The result of [`merge`].
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Merge {
    /// The cluster defaults to change. `None` removes one.
    pub(super) changes: BTreeMap<String, Option<String>>,
    /// The base of the next merge, once the changes are committed.
    pub(super) base: Values,
}

/// Merges the `configured` defaults into those of the `cluster`. `base` is the result of this broker's
/// previous merge.
///
/// A cluster value is replaced or removed only if it equals the base. Any other value was set by an
/// operator, or by a broker whose configuration has changed more recently.
pub(super) fn merge(configured: &Values, base: &Values, cluster: &Values) -> Merge {
    let mut merge = Merge::default();
    for (name, value) in configured {
        merge.base.insert(name.clone(), value.clone());
        match cluster.get(name) {
            Some(current) if current == value || base.get(name) != Some(current) => {}
            _ => {
                merge.changes.insert(name.clone(), Some(value.clone()));
            }
        }
    }
    for (name, value) in base {
        if !configured.contains_key(name) && cluster.get(name) == Some(value) {
            merge.changes.insert(name.clone(), None);
        }
    }
    merge
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::config::topic_defaults::RETENTION_MS;

    fn retention(value: Option<&str>) -> Values {
        let entry = value.map(|value| (RETENTION_MS.to_owned(), value.to_owned()));
        entry.into_iter().collect()
    }

    /// The cluster's defaults, and the bases of three brokers.
    #[derive(Default)]
    struct Cluster {
        defaults: Values,
        bases: [Values; 3],
    }

    impl Cluster {
        fn started_with(configured: &str) -> Self {
            let mut cluster = Self::default();
            for broker in 0..3 {
                cluster.start(broker, Some(configured));
            }
            cluster
        }

        /// Starts a broker, which crashes after its changes are committed.
        fn start_and_crash(&mut self, broker: usize, configured: Option<&str>) -> Merge {
            let merge = merge(&retention(configured), &self.bases[broker], &self.defaults);
            for (name, value) in &merge.changes {
                match value {
                    Some(value) => self.defaults.insert(name.clone(), value.clone()),
                    None => self.defaults.remove(name),
                };
            }
            merge
        }

        fn start(&mut self, broker: usize, configured: Option<&str>) -> Merge {
            let merge = self.start_and_crash(broker, configured);
            self.bases[broker] = merge.base.clone();
            merge
        }
    }

    #[test]
    fn rolling_change_is_written_once_in_any_order() {
        let mut cluster = Cluster::started_with("1");
        for (value, order) in [("2", [0, 1, 2]), ("3", [2, 0, 1]), ("1", [1, 2, 0])] {
            let merges = order.map(|broker| cluster.start(broker, Some(value)));
            assert_eq!(merges.each_ref().map(|it| it.changes.len()), [1, 0, 0]);
            assert_eq!(cluster.defaults, retention(Some(value)));
        }
    }

    #[test]
    fn restart_with_the_old_configuration_keeps_the_new_value() {
        let mut cluster = Cluster::started_with("1");
        cluster.start(0, Some("2"));
        for _ in 0..2 {
            assert!(cluster.start(1, Some("1")).changes.is_empty());
            assert_eq!(cluster.defaults, retention(Some("2")));
        }
        cluster.start(0, Some("1"));
        assert_eq!(cluster.defaults, retention(Some("1")));
    }

    #[test]
    fn rolling_removal_completes_despite_a_restart_with_the_old_configuration() {
        let mut cluster = Cluster::started_with("1");
        cluster.start(0, None);
        assert_eq!(cluster.defaults, retention(None));
        cluster.start(2, Some("1"));
        assert_eq!(cluster.defaults, retention(Some("1")));
        cluster.start(1, None);
        cluster.start(2, None);
        assert_eq!(cluster.defaults, retention(None));
        assert!(cluster.bases.iter().all(Values::is_empty));
    }

    #[test]
    fn crash_before_the_base_is_saved_is_repaired_by_the_next_start() {
        let mut cluster = Cluster::default();
        for value in [Some("1"), Some("2"), None] {
            assert_eq!(cluster.start_and_crash(0, value).changes.len(), 1);
            let expected = Merge {
                base: retention(value),
                ..Merge::default()
            };
            assert_eq!(cluster.start(0, value), expected);
            assert_eq!(cluster.defaults, retention(value));
        }
    }

    #[test]
    fn dynamic_value_survives_change_and_removal() {
        let mut cluster = Cluster::started_with("1");
        cluster.defaults = retention(Some("9"));
        for value in [Some("1"), Some("2"), Some("-1"), None] {
            let merge = cluster.start(0, value);
            assert!(merge.changes.is_empty());
            assert_eq!(cluster.defaults, retention(Some("9")));
        }
    }

    #[test]
    fn new_broker_does_not_limit_an_unlimited_retention() {
        let mut cluster = Cluster::default();
        cluster.start(0, Some("-1"));
        assert!(cluster.start(1, Some("1")).changes.is_empty());
        assert_eq!(cluster.defaults, retention(Some("-1")));
    }
}
