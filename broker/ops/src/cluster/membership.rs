//! Describes and changes which controllers and brokers belong to the cluster. Every change needs
//! Alter on the cluster.

use std::time::Duration;

use serde_json::json;
use trimaran_api::controller::{
    AddControllerRequest, BootstrapStatus, ClusterStatus, QuorumChange, QuorumStatus,
    RemoveBrokerRequest, RemoveBrokerResponse, RemoveControllerRequest, TransferLeadershipRequest,
};
use trimaran_api::paths;
use trimaran_api::rpc::Request;
use trimaran_kafka_admin::quorum::{
    QuorumDescription, check_addable, check_identity, check_removable,
};
use trimaran_metadata::{BrokerRegistration, MetadataVersion};
use trimaran_security::acl::Operation;
use trimaran_types::{BrokerId, DirectoryId, KafkaError};

use super::ClusterOps;
use crate::{OpError, OpResult, RequestContext};

/// Timeout for asking a new controller for its identity.
const IDENTITY_TIMEOUT: Duration = Duration::from_secs(2);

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
            panics: None,
            limits: Vec::new(),
            clock: Some(trimaran_broker_cluster::wall_clock::now()),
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
        Ok(QuorumDescription {
            status,
            brokers,
            position,
        })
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
            let status = self.quorum_with_leader(context).await?;
            check_addable(&status, request.controller_id)?;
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
        let identity = identity.inspect_err(|error| {
            tracing::info!(controller = %id, address, %error, "cannot add the controller yet");
        });
        Ok(check_identity(request, expected, identity.ok())?)
    }
}
