//! Definitions of the dynamic topic, broker, cluster and group settings: names, allowed values and
//! defaults.
//!
//! Names and values follow Kafka. Controllers validate changes against these tables before
//! committing them, and brokers use them to describe settings. The configured values are stored in
//! the metadata image.

mod broker;
pub mod descriptions;
mod group;
mod maintenance;
mod offset_reset;
mod remote;
mod removed;
mod replication_factor;
mod schema_validation;
mod streams_group;
mod topic;
mod value_type;
mod values;

pub(crate) use broker::ALL_LOG_DIRS;
pub use broker::{
    BrokerSetting, CLEANER_RATE, CONTROLLER_SETTINGS, CORDONED, DIRECTORY_MOVE_RATE,
    REMOTE_COPY_RATE, REMOTE_FETCH_RATE, RESOURCE_SETTINGS, STATIC_BROKER_SETTINGS, broker_setting,
    broker_settings, is_static_broker_setting,
};
pub use group::{
    ConsumerTiming, DEAD_LETTER_TOPIC, GROUP_ID_BYTES_MAX, GROUP_SETTINGS, GroupSetting,
    ShareGroupSettings, group_setting, has_broker_default, is_consumer_setting, validate_group_id,
};
pub use maintenance::{
    DELETION_PROTECTION, HEALING_MODE, HealingMode, MAINTENANCE_SETTINGS, MaintenanceSettings,
};
pub use offset_reset::ShareOffsetReset;
pub use remote::{
    COORDINATOR_TOPICS, REMOTE_COPY_DISABLE, REMOTE_DELETE_ON_DISABLE, REMOTE_STORAGE_ENABLE,
    RemoteMode, backs_up_all_topics, has_checkpoints, is_compacted,
};
pub use removed::{RemovedSetting, removed_setting};
pub use replication_factor::{
    can_take_replicas, default_replication_factor, limited_replication_factor,
};
pub use schema_validation::{FieldValidation, SchemaValidation, SubjectNameStrategy};
pub use streams_group::{StreamsGroupSettings, is_streams_setting};
pub use topic::{
    MIN_INSYNC_REPLICAS, ORIGIN_TOPICS, SettingClass, TOPIC_SETTINGS, TopicSetting, topic_setting,
    topic_setting_by_cluster_name,
};
pub use value_type::{ValueType, value_type};
pub use values::{AllowedValues, InvalidValue, parse_host_limit};

/// The scope at which a broker setting or topic default can be set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SettingScope {
    /// Can be set cluster-wide, or overridden for one broker and its replicas.
    OneBroker,
    /// Can only be set cluster-wide, because all nodes must use the same value.
    WholeCluster,
}

/// Returns the setting whose description and type `name` shares: the general setting of one for a
/// single listener, or the group setting of a broker's default for it.
fn general_name(name: &str) -> &str {
    let prefixed = name.strip_prefix("listener.name.");
    if let Some((_listener, general)) = prefixed.and_then(|rest| rest.split_once('.')) {
        return general;
    }
    let of_group = name.strip_prefix("group.");
    of_group
        .filter(|setting| has_broker_default(setting) && !is_consumer_setting(setting))
        .unwrap_or(name)
}
