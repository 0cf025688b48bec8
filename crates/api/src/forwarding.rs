//! The paths on which a broker accepts the operations that other brokers forward to it.
//!
//! A request is a `POST` whose MessagePack body holds the client's context and the operation. The
//! response has status 200 and holds the operation's result or error. Any other status means that
//! the operation did not run.

use http::Uri;

use crate::paths;

const GROUP_OPERATIONS: &str = "/v1/group-operations/";

/// Returns the path of the operation `name` on one consumer group.
pub fn group_operation_path(name: &str) -> String {
    format!("{GROUP_OPERATIONS}{name}")
}

/// Returns whether a request to a broker's inter-node listener carries one request of a client, which can
/// hold its connection for long. Streams do not count, because their number is fixed.
pub fn is_client_request(uri: &Uri) -> bool {
    let path = uri.path();
    let does_not_wait = uri
        .query()
        .is_some_and(|query| query.split('&').any(|pair| pair == "wait_ms=0"));
    let partition_action = path
        .strip_prefix("/v1/partitions/")
        .and_then(|rest| rest.rsplit('/').next());
    match partition_action {
        Some("append" | "trim") => true,
        // A follower reads single records of its leader to compare their histories.
        Some("read") => !does_not_wait,
        _ => path.starts_with(GROUP_OPERATIONS) || path.starts_with(paths::COORDINATOR),
    }
}
