//! The paths on which a broker accepts the operations that other brokers forward to it.
//!
//! A request is a `POST` whose MessagePack body holds the client's context and the operation. The
//! response has status 200 and holds the operation's result or error. Any other status means that
//! the operation did not run.

/// Returns the path of the operation `name` on one consumer group.
pub fn group_operation_path(name: &str) -> String {
    format!("/v1/group-operations/{name}")
}
