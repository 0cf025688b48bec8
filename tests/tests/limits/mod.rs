//! Tests that invalid and oversized requests get the right error.
//!
//! Each case is sent to every broker, so forwarding is covered too. After each case the partitions'
//! end offsets must be unchanged, which shows that nothing was partly written.

mod broken_http;
mod case;
mod configuration;
mod half_closed;
mod in_health;
mod json_bodies;
mod listed;
mod node_only_paths;
mod paths_and_names;
mod request;
mod sizes;
mod table;
mod topic_admin;
mod unavailable;
