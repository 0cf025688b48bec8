//! REMOVED

pub(in crate::rest) use super::broker_configs::{
    batch_alter_broker_configs, batch_alter_cluster_configs, reset_broker_config,
    reset_cluster_config, set_broker_config, set_cluster_config,
};
