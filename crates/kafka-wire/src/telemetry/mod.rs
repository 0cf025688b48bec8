//! The APIs with which clients push their own metrics (KIP-714).

pub mod get_telemetry_subscriptions;
pub mod push_telemetry;
