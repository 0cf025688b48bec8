//! The settings that topics, brokers and the cluster may have while they run: names, values, defaults.
//!
//! Kafka's names and values. Controllers check against this table before anything is committed,
//! brokers show it, and both read what is set by its names. It says nothing about what is set.

pub mod about;
mod broker;
mod foreign;
mod replication_factor;
mod topic;
mod value_type;
mod values;

pub(crate) use broker::ALL_LOG_DIRS;
pub use broker::{
    AT_START, BrokerSetting, CLEANER_RATE, CORDONED, OF_CONTROLLERS, broker_setting,
    broker_settings,
};
pub use foreign::{ForeignSetting, foreign_setting};
pub use replication_factor::{
    can_take_replicas, default_replication_factor, limited_replication_factor,
};
pub use topic::{TOPIC_SETTINGS, TopicSetting, topic_setting, topic_setting_of_cluster};
pub use value_type::{ValueType, value_type};
pub use values::{InvalidValue, Values};

/// For whom a default of all topics can be set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reach {
    /// For all brokers, and for one of them, which then keeps its own replicas so.
    OneBroker,
    /// For all brokers alike: they, or the controllers, rely on each other to count the same way.
    WholeCluster,
}
