//! Traffic between brokers: routing of partition requests to their leaders, and the client and the
//! server that carry forwarded requests and replication.

pub(crate) mod network;
pub(crate) mod node_stream;
pub mod routing;
