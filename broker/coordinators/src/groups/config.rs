//! [`GroupsConfig`]: the configuration of the group coordinator.

use std::time::Duration;

use trimaran_coordinator::CoordinatorSettings;

use super::OFFSETS_TOPIC;
use crate::runtime::InternalTopicConfig;

/// The configuration of the group coordinator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupsConfig {
    /// The settings of `__consumer_offsets`: `offsets.topic.num.partitions`,
    /// `offsets.topic.replication.factor` and `offsets.topic.segment.bytes`.
    pub topic: InternalTopicConfig,
    /// The timeouts and limits of groups.
    pub groups: CoordinatorSettings,
    /// `consumer.instance.timeout.ms`: an HTTP consumer that is idle for this long is deleted,
    /// unless it requested its own timeout. The default is 300,000.
    pub instance_timeout: Duration,
}

impl Default for GroupsConfig {
    fn default() -> Self {
        Self {
            topic: InternalTopicConfig::new(OFFSETS_TOPIC),
            groups: CoordinatorSettings::default(),
            instance_timeout: Duration::from_secs(300),
        }
    }
}
