//! REMOVED

pub(in crate::rest) use super::topic_configs::{
    alter_topics, batch_alter_topic_configs, reset_topic_config, set_topic_config,
};
