//! Handlers that read and change the settings of topics, brokers and groups.

mod alter_configs;
mod config_resource;
mod describe_configs;
mod loggers;

#[cfg(test)]
mod access_test;
#[cfg(test)]
mod settings_test;

use trimaran_kafka_wire::settings::alter_configs::AlterConfigsRequest;
use trimaran_kafka_wire::settings::describe_configs::DescribeConfigsRequest;
use trimaran_kafka_wire::settings::incremental_alter_configs::IncrementalAlterConfigsRequest;
use trimaran_kafka_wire::settings::list_config_resources::ListConfigResourcesRequest;

use crate::apis::{Api, api};

/// The APIs that this module serves.
pub(super) static APIS: &[Api] = &[
    api!(DescribeConfigsRequest, describe_configs::handle),
    api!(AlterConfigsRequest, alter_configs::replace),
    api!(IncrementalAlterConfigsRequest, alter_configs::incremental),
    api!(ListConfigResourcesRequest, config_resource::list),
];
