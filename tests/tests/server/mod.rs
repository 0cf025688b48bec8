//! Runs the real `trimaran-server` as its users do: with no configuration, with Kafka's files and
//! variables, and on volumes that it must not use.
//!
//! Tests that need fixed ports, wildcard addresses or mounts run in private namespaces. They report
//! that they are skipped if the system forbids those. With `TRIMARAN_REQUIRE_FAULTS=1`, they fail
//! instead.

mod client_limits;
mod clusters;
mod configuration;
mod directories;
mod dynamic_quorum;
mod file_defaults;
mod kafka_import;
mod kerberos;
mod lost_controller;
mod memory;
mod node_credentials;
mod single_node;
mod support;
mod tenants;
mod wildcard_listeners;
