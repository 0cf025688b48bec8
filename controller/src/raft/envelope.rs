//! The routes and headers of Raft requests, which are HTTP requests with MessagePack bodies.
//!
//! Every request identifies its cluster, its sender, and the target node and directory. A mismatch
//! is rejected and logged on both sides, so nodes of different clusters, or a voter with a replaced
//! disk, never exchange votes.

use axum::http::{HeaderMap, HeaderName, HeaderValue, header};
use trimaran_api::{ApiError, headers};
use trimaran_transport::NodeName;
use trimaran_types::{ClusterId, ControllerId, DirectoryId, IncarnationId, KafkaError};

/// The route for appends and heartbeats.
pub(crate) const APPEND_PATH: &str = "/raft/append";
/// The route for vote requests.
pub(crate) const VOTE_PATH: &str = "/raft/vote";
/// The route for pre-vote requests (KIP-996).
pub(crate) const PRE_VOTE_PATH: &str = "/raft/pre-vote";
/// The route for transferring a full snapshot.
pub(crate) const SNAPSHOT_PATH: &str = "/raft/snapshot";
/// The route for leadership transfers.
pub(crate) const TRANSFER_LEADER_PATH: &str = "/raft/transfer-leader";
/// The route whose streaming response stays open while the node runs.
pub(crate) const PRESENCE_PATH: &str = "/raft/presence";

const SOURCE_NODE: &str = "trimaran-source-node";
/// The sender's address in its own configuration.
const SOURCE_ADDRESS: &str = "trimaran-source-address";
/// The process that sends a Raft request, or that responds with its bootstrap status.
const INCARNATION: &str = "trimaran-incarnation";
const TARGET_DIRECTORY: &str = "trimaran-target-directory";
const RAFT_FORMAT: &str = "trimaran-raft-format";
/// The header that marks an append as a heartbeat. A peer that ignores it responds only after
/// syncing.
const HEARTBEAT_HEADER: &str = "trimaran-sign-of-life";

/// The format version of request and response bodies. Nodes reject Raft requests with a different
/// version.
const FORMAT: &str = "1";

/// Marks a request as a heartbeat.
pub(super) fn mark_heartbeat(map: &mut HeaderMap) {
    map.insert(
        HeaderName::from_static(HEARTBEAT_HEADER),
        HeaderValue::from_static("1"),
    );
}

/// Returns whether a request is a heartbeat.
pub(crate) fn is_heartbeat(map: &HeaderMap) -> bool {
    map.contains_key(HEARTBEAT_HEADER)
}

/// Returns the node that a request names as its sender.
pub(crate) fn source_node(map: &HeaderMap) -> Option<NodeName> {
    map.get(SOURCE_NODE)?.to_str().ok()?.parse().ok()
}

/// Returns the process that has sent a request or a response. Earlier releases name none.
pub(super) fn incarnation_in(map: &HeaderMap) -> Option<IncarnationId> {
    map.get(INCARNATION)?.to_str().ok()?.parse().ok()
}

/// Adds the sender's own address to a request.
pub(super) fn name_source_address(map: &mut HeaderMap, address: &str) {
    map.extend(
        HeaderValue::try_from(address).map(|it| (HeaderName::from_static(SOURCE_ADDRESS), it)),
    );
}

/// Returns the sender's own address, if it can be shown as part of a command.
pub(super) fn source_address(map: &HeaderMap) -> Option<String> {
    let address = map.get(SOURCE_ADDRESS)?.to_str().ok()?;
    let is_plain = |it: char| it.is_ascii_alphanumeric() || ".:-_[]".contains(it);
    address.chars().all(is_plain).then(|| address.to_owned())
}

/// The identity of a controller, sent with its requests and checked against incoming ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Identity {
    /// The cluster.
    pub cluster_id: ClusterId,
    /// The controller.
    pub controller_id: ControllerId,
    /// The id of the metadata directory that stores the controller's votes.
    pub directory_id: DirectoryId,
    /// Distinguishes this process from every other one with the same directory id.
    pub incarnation: IncarnationId,
}

impl Identity {
    /// Adds this process to the headers of a request or a response.
    pub(crate) fn name_incarnation(&self, map: &mut HeaderMap) {
        let value = HeaderValue::try_from(self.incarnation.to_string());
        map.extend(value.map(|it| (HeaderName::from_static(INCARNATION), it)));
    }

    /// Builds the headers for a request to controller `target` with the directory id `directory`.
    pub(crate) fn headers_to(&self, target: u64, directory: DirectoryId) -> HeaderMap {
        let mut map = HeaderMap::with_capacity(8);
        self.name_incarnation(&mut map);
        let mut put = |name: &'static str, value: String| {
            // Ids and numbers are plain ASCII, so the conversion cannot fail.
            if let Ok(value) = HeaderValue::try_from(value) {
                map.insert(HeaderName::from_static(name), value);
            }
        };
        put(headers::CLUSTER_ID, self.cluster_id.to_string());
        put(SOURCE_NODE, format!("controller-{}", self.controller_id));
        put(headers::TARGET_NODE, format!("controller-{target}"));
        put(TARGET_DIRECTORY, directory.to_string());
        put(RAFT_FORMAT, FORMAT.to_owned());
        map.insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static(headers::MSGPACK),
        );
        map
    }

    /// Checks that a request is addressed to this node.
    ///
    /// # Errors
    /// Returns status 409 with the expected and the received header value.
    pub(crate) fn check(&self, map: &HeaderMap) -> Result<(), ApiError> {
        let value = |name: &str| {
            map.get(name)
                .and_then(|value| value.to_str().ok())
                .unwrap_or("nothing")
                .to_owned()
        };
        let source = value(SOURCE_NODE);
        let expected = [
            (RAFT_FORMAT, FORMAT.to_owned(), KafkaError::InvalidRequest),
            (
                headers::CLUSTER_ID,
                self.cluster_id.to_string(),
                KafkaError::InconsistentClusterId,
            ),
            (
                headers::TARGET_NODE,
                format!("controller-{}", self.controller_id),
                KafkaError::InvalidRequest,
            ),
            (
                TARGET_DIRECTORY,
                self.directory_id.to_string(),
                KafkaError::InvalidRequest,
            ),
        ];
        for (name, own, error) in expected {
            let sent = value(name);
            if sent != own {
                let message = format!("{source} sent {name} {sent}, this node has {own}");
                tracing::error!(
                    %source,
                    header = name,
                    %sent,
                    %own,
                    "rejected raft request: cluster, node or directory id mismatch; compare \
                     controller.quorum.voters on both controllers"
                );
                return Err(ApiError::kafka(error, message).with_code(409));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    fn identity(cluster: u128, node: u64, directory: u128) -> Identity {
        Identity {
            cluster_id: ClusterId::from_uuid(Uuid::from_u128(cluster)),
            controller_id: ControllerId(node),
            directory_id: DirectoryId::from_uuid(Uuid::from_u128(directory)),
            incarnation: IncarnationId::from_uuid(Uuid::from_u128(1)),
        }
    }

    #[test]
    fn only_the_addressed_node_accepts_a_request() {
        let sender = identity(1, 1, 10);
        let headers = sender.headers_to(2, identity(1, 2, 20).directory_id);
        assert_eq!(identity(1, 2, 20).check(&headers), Ok(()));
        for (other, part) in [
            (identity(9, 2, 20), "cluster-id"),
            (identity(1, 3, 20), "target-node"),
            (identity(1, 2, 21), "target-directory"),
        ] {
            let rejection = other.check(&headers).unwrap_err();
            assert_eq!(rejection.status.as_u16(), 409);
            assert!(
                rejection.body.message.contains(part),
                "{}",
                rejection.body.message
            );
        }
        assert!(identity(1, 2, 20).check(&HeaderMap::new()).is_err());
    }
}
