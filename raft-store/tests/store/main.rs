//! Integration tests of the store on a real directory and in memory. They share one binary, because
//! each test binary has to link RocksDB.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod conformance;
mod first_fault;
mod kill;
mod lost_data;
mod memory_disk;
mod reopen;
mod snapshot_switch;
mod support;
mod torn_log;
