//! Access control lists. Trimaran has none, so the list is always empty.

use super::cluster_request::ClusterPath;
use super::response::list;
use crate::rest::HttpResult;

/// Returns the empty list of ACLs.
pub(in crate::rest) async fn acls(request: ClusterPath) -> HttpResult {
    let none: [(); 0] = [];
    Ok(list(&request.caller, ("KafkaAclList", "/acls"), none)?)
}
