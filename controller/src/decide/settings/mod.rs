//! Validates changes to topic, broker, cluster and group settings, and computes their side effects.

mod alter_brokers;
mod alter_groups;
mod alter_subscriptions;
mod check;
mod consequences;
mod file_defaults;

pub(crate) use alter_brokers::alter_broker_configs;
pub(crate) use alter_groups::alter_group_configs;
pub(crate) use alter_subscriptions::alter_subscription;
pub(super) use check::{Change, check_metadata_version, validate_topic_configs};
pub(super) use consequences::{Consequences, check_lags, consequences, touches_lags};
pub(crate) use file_defaults::{
    BrokerFiles, FileValues, separate_file_defaults, unreported_broker,
};
