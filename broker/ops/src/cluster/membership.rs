//! Describes and changes which controllers and brokers belong to the cluster. Every change needs
//! Alter on the cluster.

use std::time::Duration;

use serde_json::json;
use trimaran_api::controller::{
    AddControllerRequest, BootstrapStatus, BrokerStatus, ClusterStatus, QuorumChange, QuorumStatus,
    RemoveBrokerRequest, RemoveBrokerResponse, RemoveControllerRequest, TransferLeadershipRequest,
};
use trimaran_api::paths;
use trimaran_api::rpc::Request;
use trimaran_metadata::{BrokerRegistration, ImagePosition, MetadataVersion};
use trimaran_security::acl::Operation;
use trimaran_types::{BrokerId, ControllerId, DirectoryId, KafkaError, MetadataOffset};

use super::ClusterOps;
use crate::{OpError, OpResult, RequestContext};

/// Timeout for asking a new controller for its identity.
const IDENTITY_TIMEOUT: Duration = Duration::from_secs(2);

/// The replication of the metadata log. Controllers are voters, and brokers are observers.
#[derive(Debug, Clone)]
pub struct QuorumDescription {
    /// The status of the voters. It always names a leader.
    pub status: QuorumStatus,
    pub observers: Vec<ObserverStatus>,
}

/// A broker's progress in the metadata log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ObserverStatus {
    pub broker_id: BrokerId,
    /// An estimate of the first Raft index that the broker has not applied.
    pub log_end: Option<u64>,
    pub is_caught_up: bool,
    /// Milliseconds since the broker's last heartbeat.
    pub last_contact_ms: Option<u64>,
}

impl ClusterOps {
    /// Returns the identity and the version of this broker. It takes no context, because other nodes
    /// request it too, and it describes no resource.
    pub fn describe_node(&self) -> ClusterStatus {
        ClusterStatus {
            cluster_id: Some(self.metadata.cluster_id()),
            node: format!("broker-{}", self.metadata.broker_id()),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            metadata_version_max: MetadataVersion::LATEST,
            certificate: None,
        }
    }

    /// Lists all registered brokers in id order, including the fenced ones. It needs no permission,
    /// because every client needs the brokers to route its requests.
    pub fn list_brokers(&self, _context: &RequestContext) -> Vec<BrokerRegistration> {
        self.metadata.image().brokers.iter().cloned().collect()
    }

    /// Returns a broker's registration, even if the broker is fenced. Like [`ClusterOps::list_brokers`], it
    /// needs no permission.
    pub fn describe_broker(
        &self,
        _context: &RequestContext,
        broker: BrokerId,
    ) -> Option<BrokerRegistration> {
        self.metadata.image().brokers.get(broker).cloned()
    }

    /// Describes the position of each controller and broker in the metadata log (KIP-595).
    ///
    /// # Errors
    /// Fails without Describe on the cluster. Returns `NOT_CONTROLLER` while there is no leader,
    /// because in Kafka only the leader describes the quorum.
    pub async fn describe_quorum(&self, context: &RequestContext) -> OpResult<QuorumDescription> {
        self.authorizer
            .require_on_cluster(context, Operation::Describe)?;
        let status = self.quorum_with_leader(context).await?;
        let brokers = self.broker_statuses(context).await?.brokers;
        let position = self.metadata.image().position;
        let observe = |broker: &BrokerStatus| ObserverStatus {
            broker_id: broker.broker_id,
            log_end: (broker.metadata_end)
                .map(|end| estimate_log_end(end, position, status.high_watermark)),
            is_caught_up: (broker.metadata_end).is_some_and(|end| end >= position.next_offset),
            last_contact_ms: broker.last_contact_ms,
        };
        let observers = brokers.iter().map(observe).collect();
        Ok(QuorumDescription { status, observers })
    }

    /// Transfers the quorum's leadership to another controller.
    ///
    /// # Errors
    /// Fails if the target, or every other voter, is unavailable.
    pub async fn transfer_quorum_leadership(
        &self,
        context: &RequestContext,
        request: TransferLeadershipRequest,
    ) -> OpResult<QuorumChange> {
        let change = self
            .controllers
            .post_change(context, paths::QUORUM_TRANSFER, &request);
        let details = Some(json!(request));
        self.alter_cluster(context, "transfer_quorum_leadership", details, change)
            .await
    }

    /// Adds a running controller to the voters, and returns once the change is committed.
    ///
    /// With `directory_id`, the request names the voter as Kafka does (KIP-853): the controller must
    /// have that metadata directory, and its id must not be a voter's. Without it, adding a voter again
    /// succeeds.
    ///
    /// # Errors
    /// Returns `DUPLICATE_VOTER`, or the reason why the controller cannot join.
    pub async fn add_controller(
        &self,
        context: &RequestContext,
        request: &AddControllerRequest,
        directory_id: Option<DirectoryId>,
    ) -> OpResult<QuorumChange> {
        let change = self.add_voter(context, request, directory_id);
        self.alter_cluster(context, "add_controller", Some(json!(request)), change)
            .await
    }

    async fn add_voter(
        &self,
        context: &RequestContext,
        request: &AddControllerRequest,
        directory_id: Option<DirectoryId>,
    ) -> OpResult<QuorumChange> {
        if let Some(directory_id) = directory_id {
            let id = request.controller_id;
            let voters = self.quorum_with_leader(context).await?.voters;
            if let Some(voter) = voters.iter().find(|it| it.controller_id == id) {
                let directory = voter.directory_id;
                let message =
                    format!("controller {id} is already a voter, with directory {directory}");
                return Err(OpError::new(KafkaError::DuplicateVoter, message));
            }
            self.check_new_controller(request, directory_id).await?;
        }
        self.controllers
            .post_change(context, paths::QUORUM_ADD, request)
            .await
    }

    /// Removes a controller from the quorum, and returns once the change is committed.
    ///
    /// With `directory_id`, the request names the voter as Kafka does (KIP-853): it must be a voter with
    /// that metadata directory. The check precedes the change and is not atomic with it.
    ///
    /// # Errors
    /// Returns `VOTER_NOT_FOUND`, or the reason why the quorum cannot do without the controller.
    pub async fn remove_controller(
        &self,
        context: &RequestContext,
        request: RemoveControllerRequest,
        directory_id: Option<DirectoryId>,
    ) -> OpResult<QuorumChange> {
        let change = async {
            if let Some(directory_id) = directory_id {
                let status = self.quorum_with_leader(context).await?;
                check_removable(&status, request.controller_id, directory_id)?;
            }
            self.controllers
                .post_change(context, paths::QUORUM_REMOVE, &request)
                .await
        };
        self.alter_cluster(context, "remove_controller", Some(json!(request)), change)
            .await
    }

    /// Permanently removes a broker's registration.
    ///
    /// # Errors
    /// Fails unless the broker is registered, is stopped and has no replicas.
    pub async fn remove_broker(
        &self,
        context: &RequestContext,
        request: &RemoveBrokerRequest,
    ) -> OpResult<RemoveBrokerResponse> {
        let change = self
            .controllers
            .post_change(context, paths::BROKER_REMOVE, request);
        self.alter_cluster(context, "remove_broker", Some(json!(request)), change)
            .await
    }

    async fn quorum_with_leader(&self, context: &RequestContext) -> OpResult<QuorumStatus> {
        let status = self.quorum_status(context).await?;
        if status.leader_id.is_none() {
            let message = "there is no active controller; `trimaran explain quorum` shows why";
            return Err(OpError::new(KafkaError::NotController, message));
        }
        Ok(status)
    }

    /// Checks that the controller at the request's address has the expected directory. The active
    /// controller checks everything else, but its request has no field for a directory id.
    async fn check_new_controller(
        &self,
        request: &AddControllerRequest,
        expected: DirectoryId,
    ) -> OpResult<()> {
        let (id, address) = (request.controller_id, request.address.as_str());
        let query = Request::get(paths::BOOTSTRAP).timeout(IDENTITY_TIMEOUT);
        let identity = match self.controllers.client.send_to(address, query).await {
            Ok(response) => response
                .buffer()
                .await
                .and_then(|it| it.json::<BootstrapStatus>()),
            Err(error) => Err(error),
        };
        // Do not pass the error on: it may contain the response of an unrelated service at that
        // address.
        let identity = identity.map_err(|error| {
            tracing::info!(controller = %id, address, %error, "cannot add the controller yet");
            let message = format!(
                "no controller responds at {address}; start controller {id} first, and check its log"
            );
            OpError::new(KafkaError::RequestTimedOut, message)
        })?;
        if identity.directory_id == expected {
            return Ok(());
        }
        let message = format!(
            "{address} is controller {} with directory {}, not controller {id} with directory \
             {expected}",
            identity.controller_id, identity.directory_id
        );
        Err(OpError::new(KafkaError::InvalidRequest, message))
    }
}

/// Converts a broker's position from a record offset to a Raft index, the unit of the voters.
///
/// The result is exact for a broker that is level with `local`. Otherwise each missing record counts as
/// one entry, which overstates the lag if entries hold several records. `local` is read after
/// `high_watermark` and may be newer, so the result is capped to keep the lag from being negative.
fn estimate_log_end(end: MetadataOffset, local: ImagePosition, high_watermark: u64) -> u64 {
    let missing_records = local.next_offset.0.saturating_sub(end.0);
    let log_end = (local.index + 1).saturating_sub(missing_records);
    log_end.min(high_watermark)
}

/// Checks that the quorum has this voter and at least one other. Kafka reports `VOTER_NOT_FOUND` for
/// the last voter too.
fn check_removable(
    status: &QuorumStatus,
    id: ControllerId,
    directory_id: DirectoryId,
) -> OpResult<()> {
    let message = match status.voters.iter().find(|it| it.controller_id == id) {
        None => format!("controller {id} is not a voter"),
        Some(voter) if voter.directory_id != directory_id => format!(
            "controller {id} is a voter with directory {}, not {directory_id}",
            voter.directory_id
        ),
        Some(_) if status.voters.len() == 1 => format!("controller {id} is the last voter"),
        Some(_) => return Ok(()),
    };
    Err(OpError::new(KafkaError::VoterNotFound, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn observer_log_end_is_a_raft_index_up_to_the_high_watermark() {
        let local = ImagePosition {
            index: 19,
            term: 1,
            next_offset: MetadataOffset(500),
        };
        let estimate =
            |end, high_watermark| estimate_log_end(MetadataOffset(end), local, high_watermark);
        assert_eq!(estimate(500, 20), 20);
        assert_eq!(estimate(498, 20), 18);
        assert_eq!(estimate(400, 20), 0);
        assert_eq!(estimate(500, 19), 19);
    }
}
