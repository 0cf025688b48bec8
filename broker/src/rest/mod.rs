//! The broker's HTTP front end for clients.
//!
//! Each resource has its own file, and `v2` and `v3` are named after the REST API versions that they
//! implement. Start reading at `client_router`.

pub(crate) mod admin;
pub(crate) mod app;
pub(crate) mod bounded_list;
pub(crate) mod caller;
pub(crate) mod charset;
pub(crate) mod client_router;
pub(crate) mod client_routes;
pub(crate) mod cluster_changes;
pub(crate) mod common_routes;
pub(crate) mod compat;
pub(crate) mod content_type;
pub(crate) mod coordinator_metrics;
pub(crate) mod coordinator_retry;
pub(crate) mod elections;
pub(crate) mod error;
pub(crate) mod file_settings;
pub(crate) mod group_forwarding;
pub(crate) mod group_metrics;
pub(crate) mod health;
pub(crate) mod idempotency_key;
pub(crate) mod json_error;
pub(crate) mod json_scalar;
pub(crate) mod measure;
pub(crate) mod metrics_page;
pub(crate) mod openapi;
pub(crate) mod origin;
pub(crate) mod partition_errors;
pub(crate) mod path_params;
pub(crate) mod problems;
pub(crate) mod query;
pub(crate) mod reassignment_changes;
pub(crate) mod rebalance;
pub(crate) mod record_errors;
pub(crate) mod record_stream;
pub(crate) mod request_body;
pub(crate) mod route_errors;
pub(crate) mod setting_changes;
pub(crate) mod setting_values;
pub(crate) mod text_body;
pub(crate) mod topic_changes;
pub(crate) mod topic_lookup;
pub(crate) mod trailing_slash;
pub(crate) mod v2;
pub(crate) mod v3;
pub(crate) mod views;

pub(crate) use crate::ops::{App, Ops};
use caller::Caller;
pub use client_router::client_router;
pub use client_routes::ClientRoutes;
pub(crate) use cluster_changes::{change_features, remove_broker};
pub use compat::RestCompat;
pub(crate) use elections::elect_leaders;
pub use error::{HttpError, HttpResult};
pub(crate) use file_settings::file_settings;
pub(crate) use reassignment_changes::reassign;
pub(crate) use setting_changes::{alter_broker_configs, alter_topic_configs};
pub(crate) use topic_changes::{add_partitions, create_topic, delete_topic};
pub(crate) use topic_lookup::topic_exists;
pub(crate) use views::{broker_statuses, quorum_status};

#[cfg(test)]
mod client_test;
#[cfg(test)]
mod codec_test;
#[cfg(test)]
mod compat_test;
#[cfg(test)]
mod consumers_test;
#[cfg(test)]
mod conventions_test;
#[cfg(test)]
mod follow_test;
#[cfg(test)]
mod isolation_test;
#[cfg(test)]
mod links_test;
#[cfg(test)]
mod memory_test;
#[cfg(test)]
mod produce_test;
#[cfg(test)]
mod settings_test;
#[cfg(test)]
mod stream_test;
#[cfg(test)]
pub(crate) mod test_client;
#[cfg(test)]
mod time_test;
