//! Finds the other controllers by their addresses alone, as Kafka's dynamic quorum does (KIP-853).

use std::time::Duration;

use futures_util::future::join_all;
use trimaran_api::controller::{AddControllerRequest, BootstrapStatus, QuorumStatus};
use trimaran_api::paths;
use trimaran_api::rpc::{CallError, Connector, Request};

use super::discovery::REQUEST_TIMEOUT;
use crate::config::{ControllerConfig, DynamicQuorum, VoterAddress};

/// Interval between attempts to join the quorum.
const JOIN_INTERVAL: Duration = Duration::from_secs(1);

/// The controllers at the bootstrap servers.
pub(super) struct FoundControllers {
    /// This controller, and those that responded.
    pub(super) voters: Vec<VoterAddress>,
    /// What this controller waits for, unless `voters` may found a cluster together.
    pub(super) waiting_for: Option<String>,
}

/// Asks each bootstrap server for its id.
pub(super) async fn find_controllers(
    config: &ControllerConfig,
    quorum: &DynamicQuorum,
    own: &BootstrapStatus,
    connector: &Connector,
) -> FoundControllers {
    let requests = quorum.servers.iter().map(|address| {
        let request = Request::get(paths::BOOTSTRAP).timeout(REQUEST_TIMEOUT);
        request.call(connector, address)
    });
    evaluate(config.own_address(), quorum, own, join_all(requests).await)
}

/// The servers found a cluster only if all of them respond, and this controller is one of them.
fn evaluate(
    own_address: &str,
    quorum: &DynamicQuorum,
    own: &BootstrapStatus,
    responses: Vec<Result<BootstrapStatus, CallError>>,
) -> FoundControllers {
    let (mut voters, mut missing) = (Vec::<VoterAddress>::new(), Vec::new());
    for (address, response) in quorum.servers.iter().zip(responses) {
        // Another controller with this one's id must never count as this one.
        let is_distinct = |it: &BootstrapStatus| {
            let id = it.controller_id;
            (id != own.controller_id || it.directory_id == own.directory_id)
                && voters.iter().all(|voter| voter.controller_id != id)
        };
        match response.ok().filter(is_distinct) {
            Some(status) => voters.push(VoterAddress {
                controller_id: status.controller_id,
                address: address.clone(),
            }),
            None => missing.push(address.as_str()),
        }
    }
    let is_listed = voters
        .iter()
        .any(|it| it.controller_id == own.controller_id);
    let waiting_for = if !quorum.may_found || (missing.is_empty() && !is_listed) {
        Some(format!(
            "a cluster at {}; to found one, set initial.controllers",
            quorum.servers.join(", ")
        ))
    } else {
        let missing = Some(missing.join(", ")).filter(|it| !it.is_empty());
        missing.map(|it| format!("the controllers at {it} to respond, each with its own node.id"))
    };
    if !is_listed {
        voters.push(VoterAddress {
            controller_id: own.controller_id,
            address: own_address.to_owned(),
        });
    }
    FoundControllers {
        voters,
        waiting_for,
    }
}

/// Asks the quorum to add this controller, until it has or `is_voter` returns true. Returns at once
/// without `controller.quorum.auto.join.enable`.
pub(crate) async fn join_quorum(
    config: &ControllerConfig,
    connector: &Connector,
    is_voter: impl Fn() -> bool,
) {
    let quorum = config.dynamic_quorum.iter();
    let servers = quorum.filter(|it| it.joins_automatically);
    let body = AddControllerRequest {
        controller_id: config.node_id,
        address: config.own_address().to_owned(),
    };
    for server in servers.flat_map(|it| &it.servers).cycle() {
        if is_voter() {
            return;
        }
        let request = Request::post(paths::QUORUM_ADD).json(&body);
        let request = request.timeout(config.request_timeout);
        match request.call::<QuorumStatus>(connector, server).await {
            Ok(_) => return tracing::info!("this controller has joined the quorum"),
            Err(error) => tracing::info!(server, %error, "cannot join the quorum yet; retrying"),
        }
        tokio::time::sleep(JOIN_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use trimaran_metadata::MetadataVersion;
    use trimaran_types::{ControllerId, DirectoryId};
    use uuid::Uuid;

    use super::*;

    fn status(id: u64, directory: u128) -> BootstrapStatus {
        BootstrapStatus {
            controller_id: ControllerId(id),
            directory_id: DirectoryId::from_uuid(Uuid::from_u128(directory)),
            cluster_id: None,
            voters: Vec::new(),
            metadata_version: MetadataVersion::LATEST,
        }
    }

    #[test]
    fn only_a_listed_controller_that_reaches_all_servers_may_found_a_cluster() {
        let find = |may_found, responses: [Option<(u64, u128)>; 2]| {
            let quorum = DynamicQuorum {
                servers: vec!["a:1".to_owned(), "b:1".to_owned()],
                may_found,
                joins_automatically: false,
            };
            let responses = responses.map(|it| {
                let address = String::new();
                let response = it.map(|(id, directory)| status(id, directory));
                response.ok_or(CallError::TimedOut { address })
            });
            let found = evaluate("own:1", &quorum, &status(1, 1), responses.into());
            let voters: Vec<_> = found.voters.iter().map(ToString::to_string).collect();
            (voters.join(" "), found.waiting_for.is_none())
        };
        for (may_found, responses, voters, founds) in [
            (true, [Some((2, 2)), Some((1, 1))], "2@a:1 1@b:1", true),
            (false, [Some((2, 2)), Some((1, 1))], "2@a:1 1@b:1", false),
            (true, [None, Some((1, 1))], "1@b:1", false),
            (true, [Some((1, 9)), Some((1, 1))], "1@b:1", false),
            (
                true,
                [Some((2, 2)), Some((3, 3))],
                "2@a:1 3@b:1 1@own:1",
                false,
            ),
        ] {
            assert_eq!(find(may_found, responses), (voters.to_owned(), founds));
        }
    }
}
