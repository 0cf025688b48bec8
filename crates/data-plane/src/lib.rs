//! The data plane of a broker: it hosts the partition replicas, replicates them and maintains their
//! logs.
//!
//! The crate is independent of HTTP and the Kafka protocol. It reaches other nodes through
//! [`network::Network`]. The broker's front ends use [`replicas::Replicas`] to append, read, list
//! offsets, delete records and serve follower fetches.
//!
//! Start with `assignments` (applies the metadata), then read `replicas` (the set of local
//! replicas), `partition` (the task that owns one replica), `fetcher` (replication from leaders)
//! and `isr_changes`. `log_retention`, `log_cleaner`, `log_scrub` and `log_tiering` maintain the logs
//! in the background.

pub mod assignments;
pub mod blocking;
mod broker_times;
pub mod byte_budget;
pub mod codec_work;
pub mod config;
pub mod context;
pub mod disks;
mod error_chain;
pub mod failures;
pub mod fetcher;
pub mod follower_reads;
pub mod isr_changes;
pub mod lease;
pub mod log_cleaner;
pub mod log_retention;
pub mod log_scrub;
pub mod log_tiering;
pub mod network;
pub mod partition;
pub mod producer_budget;
pub mod replicas;
mod scheduling;
pub mod stragglers;
pub mod transfer_progress;
