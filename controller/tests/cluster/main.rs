//! Integration tests that run several controllers in one process, with real sockets and
//! directories. They share one test binary because every binary has to link RocksDB.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod brokers;
mod embedded;
mod failover;
mod feed;
mod first_start;
mod forged;
mod lost_data;
mod membership;
mod mutual_tls;
mod recovery;
mod support;
