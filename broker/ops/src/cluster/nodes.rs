//! Reads and changes the state of a single node, which may be another one: its log levels and its
//! log directories.

use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::json;
use trimaran_api::paths;
use trimaran_api::rest::nodes::{LogDirList, LogLevelChanges, LogLevels, MoveReplicaRequest};
use trimaran_api::rpc::{BufferedResponse, CallError, Request};
pub use trimaran_api::support::NodeId;
use trimaran_logging::levels;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{BrokerId, KafkaError};

use super::ClusterOps;
use crate::controllers::decode_view;
use crate::{OpError, OpResult, Reason, RequestContext};

const NODE_TIMEOUT: Duration = Duration::from_secs(5);

/// Changes the log levels of this process for a caller that has the permission, and returns all
/// levels.
pub fn change_local_log_levels(
    changes: &LogLevelChanges,
    validate_only: bool,
) -> OpResult<LogLevels> {
    if !changes.levels.is_empty() {
        levels::change(&changes.levels, validate_only)
            .map_err(|message| OpError::new(KafkaError::InvalidConfig, message))?;
    }
    Ok(LogLevels {
        levels: levels::current(),
    })
}

impl ClusterOps {
    /// Returns the log levels of a node. It needs DescribeConfigs on the cluster.
    pub async fn log_levels(&self, context: &RequestContext, node: NodeId) -> OpResult<LogLevels> {
        self.authorizer
            .require_on_cluster(context, Operation::DescribeConfigs)?;
        if self.is_local(node) {
            return Ok(LogLevels {
                levels: levels::current(),
            });
        }
        self.call_node(context, node, Request::get(paths::LOG_LEVELS))
            .await
    }

    /// Changes the log levels of a node until it restarts. It needs AlterConfigs on the cluster.
    pub async fn change_log_levels(
        &self,
        context: &RequestContext,
        node: NodeId,
        changes: &LogLevelChanges,
        validate_only: bool,
    ) -> OpResult<LogLevels> {
        self.authorizer
            .require_on_cluster(context, Operation::AlterConfigs)?;
        if validate_only {
            return change_local_log_levels(changes, true);
        }
        let result = match self.is_local(node) {
            true => change_local_log_levels(changes, false),
            false => {
                self.call_node(
                    context,
                    node,
                    Request::post(paths::LOG_LEVELS).json(changes),
                )
                .await
            }
        };
        self.authorizer.audit_change(
            context,
            "change_log_levels",
            Resource::CLUSTER,
            json!({ "node": node, "levels": changes.levels }),
            &result,
        );
        result
    }

    /// Describes the log directories of any broker. It needs Describe on the cluster.
    pub async fn log_dirs_of(
        &self,
        context: &RequestContext,
        broker: BrokerId,
    ) -> OpResult<LogDirList> {
        self.authorizer
            .require_on_cluster(context, Operation::Describe)?;
        let node = NodeId::Broker(broker);
        if self.is_local(node) {
            return Ok(LogDirList {
                log_dirs: self.local_log_dir_statuses(None),
            });
        }
        self.call_node(context, node, Request::get(log_dirs_path(broker)))
            .await
    }

    /// Starts to move a replica between the log directories of any broker. It needs Alter on the
    /// cluster.
    pub async fn move_replica(
        &self,
        context: &RequestContext,
        broker: BrokerId,
        request: &MoveReplicaRequest,
    ) -> OpResult<()> {
        let (node, mut details) = (NodeId::Broker(broker), json!(request));
        details["broker_id"] = json!(broker);
        let change = async {
            if self.is_local(node) {
                return self.move_local_replica(request).await;
            }
            self.call_node(
                context,
                node,
                Request::post(log_dirs_path(broker)).json(request),
            )
            .await
        };
        self.alter_cluster(context, "move_replica", Some(details), change)
            .await
    }

    fn is_local(&self, node: NodeId) -> bool {
        node == NodeId::Broker(self.metadata.broker_id())
    }

    async fn call_node<T: DeserializeOwned>(
        &self,
        context: &RequestContext,
        node: NodeId,
        request: Request,
    ) -> OpResult<T> {
        let response =
            Box::pin(self.send_to_node(context, node, request.timeout(NODE_TIMEOUT))).await?;
        decode_view(response, BufferedResponse::json).await
    }

    async fn send_to_node(
        &self,
        context: &RequestContext,
        node: NodeId,
        request: Request,
    ) -> OpResult<trimaran_api::rpc::Response> {
        let unknown = |name: String| {
            OpError::new(
                KafkaError::BrokerIdNotRegistered,
                format!("{name} does not exist"),
            )
            .with_reason(Reason::NotFound)
            .with_retriable(false)
        };
        let response = match node {
            NodeId::Broker(id) => {
                let image = self.metadata.image();
                let broker = image
                    .brokers
                    .get(id)
                    .ok_or_else(|| unknown(format!("broker {id}")))?;
                self.peers
                    .send(id, &broker.inter_node_address, request)
                    .await
            }
            NodeId::Controller(id) => {
                let quorum = self
                    .quorum_status(&RequestContext::internal(context.remaining()))
                    .await?;
                let voter = quorum
                    .voters
                    .iter()
                    .find(|it| it.controller_id == id)
                    .ok_or_else(|| unknown(format!("controller {id}")))?;
                self.controllers
                    .client
                    .send_to(&voter.address, request)
                    .await
            }
        };
        response.map_err(|error| match error {
            CallError::Refused(rejection) => OpError::relayed(rejection),
            error => OpError::new(KafkaError::BrokerNotAvailable, error.to_string()),
        })
    }
}

fn log_dirs_path(broker: BrokerId) -> String {
    paths::fill(paths::LOG_DIRS, &[&broker])
}
