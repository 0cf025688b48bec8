//! The broker's HTTP front end: the client listener and the inter-node listener.
//!
//! The two listeners share only their state, `App`; no inter-node route is reachable through the
//! client listener. Each resource has its own file, and `v2` and `v3` are named after the REST API
//! versions that they implement. Start reading at `client_router`.

mod admin;
mod app;
mod bounded_list;
mod broker_query;
mod caller;
mod charset;
mod client_router;
mod client_routes;
mod cluster_changes;
mod common_routes;
mod compat;
mod content_type;
mod coordinator_metrics;
mod coordinator_retry;
mod elections;
mod error;
mod file_settings;
mod group_forwarding;
pub(crate) mod group_metrics;
mod health;
mod idempotency_key;
mod inter_node;
mod json_error;
mod json_scalar;
mod measure;
mod metrics_page;
mod openapi;
mod origin;
mod partition_errors;
mod path_params;
mod problems;
mod query;
mod reassignment_changes;
mod rebalance;
mod record_errors;
mod record_stream;
mod request_body;
mod response_body;
mod route_errors;
mod setting_changes;
pub(crate) mod setting_values;
mod text_body;
mod topic_changes;
mod topic_lookup;
mod trailing_slash;
mod v2;
mod v3;
mod views;

pub(crate) use crate::ops::{App, Ops};
use caller::Caller;
pub use client_router::client_router;
pub use client_routes::ClientRoutes;
pub(crate) use cluster_changes::{change_features, remove_broker};
pub use compat::RestCompat;
pub(crate) use elections::elect_leaders;
pub use error::{HttpError, HttpResult};
pub(crate) use file_settings::file_settings;
pub use inter_node::inter_node_router;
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
