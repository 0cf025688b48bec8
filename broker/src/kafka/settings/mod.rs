//! Handlers that read and change the settings of topics, brokers and groups.

mod alter_configs;
mod config_resource;
mod describe_configs;
mod incremental_alter_configs;
mod list_config_resources;

#[cfg(test)]
mod settings_test;

use trimaran_kafka_wire::settings::alter_configs::AlterConfigsRequest;
use trimaran_kafka_wire::settings::describe_configs::DescribeConfigsRequest;
use trimaran_kafka_wire::settings::incremental_alter_configs::IncrementalAlterConfigsRequest;
use trimaran_kafka_wire::settings::list_config_resources::ListConfigResourcesRequest;

use crate::kafka::apis::Api;
use crate::kafka::positional::positional_api;

/// The APIs that this module serves.
pub(super) static APIS: &[Api] = &[
    positional_api!(DescribeConfigsRequest, describe_configs::handle, 1..=4),
    positional_api!(AlterConfigsRequest, alter_configs::handle, 0..=2),
    positional_api!(
        IncrementalAlterConfigsRequest,
        incremental_alter_configs::handle,
        0..=1
    ),
    positional_api!(
        ListConfigResourcesRequest,
        list_config_resources::handle,
        0..=1
    ),
];
