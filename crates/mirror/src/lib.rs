//! Mirrors, which copy topics from another Kafka-compatible cluster and keep their offsets
//! (promise P-MIRROR, ADR 0057).
//!
//! - [`rules`] is the pure core. Start with [`rules::copy`], the state machine of one partition.
//! - [`source`] reads the other cluster through the Kafka protocol.
//! - [`fetcher`] connects the two with the partitions that this broker leads.
//!
//! The controllers keep each topic's phase. The broker's operations start the fetchers, copy settings
//! and group offsets, and end the copies.

pub mod fetcher;
pub mod rules;
pub mod source;
