//! The partitions of one broker: their logs, who leads and follows, copying, cleaning.
//!
//! Knows no HTTP and no Kafka protocol: other nodes are reached through [`network::Network`], and the
//! listeners of the broker call a handful of functions of [`replicas::Replicas`]: append these batches, read
//! from here, tell the offsets, delete records, answer a follower.
//!
//! Reading order: `assignments` (what the metadata asks for), `replicas` (the replicas of this broker),
//! `partition` (the task that owns one of them), `fetcher` (copying from leaders), `isr_changes`, then what
//! looks after the logs.

pub mod assignments;
pub mod blocking;
pub mod byte_budget;
pub mod codec_work;
pub mod config;
pub mod context;
mod error_chain;
pub mod failures;
pub mod fetcher;
pub mod isr_changes;
pub mod lease;
pub mod log_cleaner;
pub mod log_retention;
pub mod log_scrub;
pub mod network;
pub mod partition;
mod rate_limit;
pub mod replicas;
pub mod transfer_progress;
