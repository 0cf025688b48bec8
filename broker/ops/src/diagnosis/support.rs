//! [`SupportOps`]: the reports of this broker and of the other nodes, for `trimaran support-bundle`.
//!
//! They need no quorum. A broker that restarts without one never finishes starting, so they also work
//! before the other operations exist.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use serde::Serialize;
use serde_json::json;
use trimaran_api::controller::{BootstrapStatus, QuorumStatus};
use trimaran_api::rpc::support::{fetch_report, no_response};
use trimaran_api::rpc::{CallError, Request};
use trimaran_api::support::{KnownNodes, NodeId, ReportKind, ReportQuery};
use trimaran_api::{ApiError, headers, paths};
use trimaran_broker_cluster::ControllerClient;
use trimaran_metadata::MetadataVersion;
use trimaran_runtime::spawn_blocking;
use trimaran_security::acl::{Operation, Resource};
use trimaran_types::{BrokerId, ControllerId, KafkaError};

use super::DiagnosisOps;
use crate::readiness::Readiness;
use crate::security::{AuthorizerMode, Security};
use crate::settings::describe_broker;
use crate::status::StatusOps;
use crate::{OpError, OpResult, RequestContext};

/// How long a controller may take to name the voters.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(3);

/// What the reports need from the broker's configuration.
#[derive(Debug)]
pub struct SupportConfig {
    pub broker_id: BrokerId,
    pub file_settings: BTreeMap<String, String>,
    pub default_settings: BTreeMap<String, String>,
    /// The client that is used until the broker has started.
    pub controllers: Arc<ControllerClient>,
}

/// The operations that a support bundle needs.
#[derive(Debug)]
pub struct SupportOps {
    pub(crate) status: Arc<StatusOps>,
    pub(crate) readiness: Arc<Readiness>,
    pub(crate) security: Arc<Security>,
    pub(crate) config: OnceLock<SupportConfig>,
    pub(crate) started: OnceLock<Arc<DiagnosisOps>>,
}

impl SupportOps {
    /// Enables the reports. Only the first call takes effect.
    pub fn configure(&self, config: SupportConfig) {
        self.config.get_or_init(|| config);
    }

    /// Lists the registered brokers, and the controllers that any configured controller knows.
    ///
    /// # Errors
    /// Fails without Alter and DescribeConfigs on the cluster.
    pub async fn list_nodes(&self, context: &RequestContext) -> OpResult<KnownNodes> {
        self.authorize(context)?;
        let own_id = NodeId::Broker(self.config()?.broker_id);
        let mut nodes = BTreeSet::from([own_id]);
        let mut errors = Vec::new();
        if let Some(ops) = self.started.get() {
            let image = ops.metadata.image();
            let ids = image.brokers.iter().map(|broker| broker.broker_id);
            nodes.extend(ids.map(NodeId::Broker));
        } else {
            errors.push(format!("{own_id} is starting, and knows no other broker"));
        }
        let discovery = discover_controllers(self.controllers()?, None).await;
        nodes.extend(discovery.addresses.keys().copied().map(NodeId::Controller));
        for (address, error) in &discovery.failures {
            if !discovery.addresses.values().any(|known| known == address) {
                errors.push(format!("cannot identify a controller: {error}"));
            }
        }
        Ok(KnownNodes {
            served_by: own_id.to_string(),
            is_starting: !self.readiness.accepts_requests(),
            nodes: nodes.iter().map(NodeId::to_string).collect(),
            errors,
        })
    }

    /// Returns a report of any node.
    ///
    /// # Errors
    /// Fails without Alter and DescribeConfigs on the cluster, or if the node does not provide it.
    pub async fn report(&self, context: &RequestContext, query: ReportQuery) -> OpResult<Bytes> {
        self.authorize(context)?;
        let own_id = NodeId::Broker(self.config()?.broker_id);
        match query.node.filter(|node| *node != own_id) {
            None => self.local_report(query.kind).boxed().await,
            Some(NodeId::Broker(id)) => self.broker_report(id, query.kind).boxed().await,
            Some(NodeId::Controller(id)) => self.controller_report(id, query.kind).boxed().await,
        }
    }

    /// Returns a report of this broker, to a caller whose permission has been checked.
    ///
    /// # Errors
    /// Fails if this broker does not have the report.
    pub async fn local_report(&self, kind: ReportKind) -> OpResult<Bytes> {
        let config = self.config()?;
        let metadata = self.started.get().map(|ops| &ops.metadata);
        let image = metadata.map(|metadata| metadata.image());
        match kind {
            ReportKind::Version => encode(&json!({
                "cluster_id": metadata.map(|metadata| metadata.cluster_id()),
                "node": NodeId::Broker(config.broker_id).to_string(),
                "version": env!("CARGO_PKG_VERSION"),
                "metadata_version_max": MetadataVersion::LATEST,
            })),
            ReportKind::Log => Ok(trimaran_logging::recent_lines().into()),
            ReportKind::Settings => encode(&describe_broker(
                &image.unwrap_or_default(),
                config.broker_id,
                &config.file_settings,
                &config.default_settings,
            )),
            ReportKind::Readiness => {
                let report = self.status.readiness_report();
                encode(&json!({
                    "ready": report.is_ready(),
                    "reasons": report.reasons,
                    "warnings": report.warnings(),
                }))
            }
            ReportKind::Problems => {
                let problems = self.status.local_problems().await;
                encode(&json!({ "problems": problems }))
            }
            ReportKind::Metrics => {
                let context = RequestContext::internal(Duration::ZERO);
                Ok(self.status.authorized_metrics_page(&context).await?.into())
            }
            ReportKind::Metadata => {
                let image = image.ok_or_else(starting)?;
                let encoded = spawn_blocking(move || encode(&*image)).await;
                encoded.map_err(|error| failure(500, error.to_string()))?
            }
            ReportKind::Quorum => Err(failure(400, "only controllers report the quorum")),
        }
    }

    async fn broker_report(&self, id: BrokerId, kind: ReportKind) -> OpResult<Bytes> {
        let ops = self.started.get().ok_or_else(starting)?;
        let image = ops.metadata.image();
        let Some(broker) = image.brokers.get(id) else {
            return Err(failure(404, format!("broker {id} does not exist")));
        };
        let address = &broker.inter_node_address;
        let send = |request: Request| ops.peers.send(id, address, request).boxed();
        let report = fetch_report(&send, NodeId::Broker(id), kind).await;
        report.map_err(OpError::relayed)
    }

    async fn controller_report(&self, id: ControllerId, kind: ReportKind) -> OpResult<Bytes> {
        let client = self.controllers()?;
        let node = NodeId::Controller(id);
        let discovery = discover_controllers(client, Some(id)).await;
        let Some(address) = discovery.addresses.get(&id) else {
            let cause = format!("no reachable controller knows {node}");
            return Err(OpError::relayed(no_response(cause)));
        };
        let send = |request: Request| {
            let request = request.header(headers::TARGET_NODE, node.to_string());
            client.send_to(address, request).boxed()
        };
        let report = fetch_report(&send, node, kind).await;
        report.map_err(OpError::relayed)
    }

    /// Log lines name the resources and the clients of all principals, and cannot be filtered by
    /// ACLs. A caller with Alter can grant itself every permission anyway.
    fn authorize(&self, context: &RequestContext) -> OpResult<()> {
        if let Some(ops) = self.started.get() {
            let authorizer = &ops.authorizer;
            authorizer.require_on_cluster(context, Operation::Alter)?;
            authorizer.require_on_cluster(context, Operation::DescribeConfigs)?;
            // Alter implies Describe, unless an ACL denies that.
            return authorizer.reject_if_denied(context, Operation::Describe, Resource::CLUSTER);
        }
        if self.security.mode() == AuthorizerMode::Enforce
            && !self.security.policy.is_super_user(&context.principal)
        {
            return Err(OpError::new(
                KafkaError::BrokerNotAvailable,
                "the broker is starting, and admits only super users until it has loaded the ACLs",
            ));
        }
        Ok(())
    }

    fn config(&self) -> OpResult<&SupportConfig> {
        self.config.get().ok_or_else(starting)
    }

    fn controllers(&self) -> OpResult<&ControllerClient> {
        match self.started.get() {
            // This client names the cluster in its requests.
            Some(ops) => Ok(&ops.controllers.client),
            None => Ok(&self.config()?.controllers),
        }
    }
}

/// The controllers that the configured addresses lead to.
#[derive(Default)]
struct Discovery {
    addresses: BTreeMap<ControllerId, String>,
    /// The configured addresses at which no controller identified itself.
    failures: Vec<(String, CallError)>,
}

/// Queries all configured controllers at once. It returns as soon as one of them names `target`.
async fn discover_controllers(
    client: &ControllerClient,
    target: Option<ControllerId>,
) -> Discovery {
    let (known, mut queries) = (client.addresses(), FuturesUnordered::new());
    for address in &known {
        queries.push(async move { (address, controllers_known_at(client, address).await) });
    }
    let mut discovery = Discovery::default();
    while let Some((address, response)) = queries.next().await {
        match response {
            Ok(addresses) => discovery.addresses.extend(addresses),
            Err(error) => discovery.failures.push((address.clone(), error)),
        }
        if target.is_some_and(|id| discovery.addresses.contains_key(&id)) {
            break;
        }
    }
    discovery
}

/// Returns the addresses of the controller at `address` and of the voters that it knows.
async fn controllers_known_at(
    client: &ControllerClient,
    address: &str,
) -> Result<BTreeMap<ControllerId, String>, CallError> {
    let request = |path: &str| Request::get(path).timeout(DISCOVERY_TIMEOUT);
    let response = match client.send_to(address, request(paths::QUORUM)).await {
        // A controller that is starting knows only itself.
        Err(CallError::Refused(_)) => {
            let response = client.send_to(address, request(paths::BOOTSTRAP)).await?;
            let status: BootstrapStatus = response.buffer().await?.json()?;
            return Ok([(status.controller_id, address.to_owned())].into());
        }
        response => response?,
    };
    let quorum: QuorumStatus = response.buffer().await?.json()?;
    let mut addresses = BTreeMap::from([(quorum.observed_by, address.to_owned())]);
    // No controller connects to a sole voter, so its recorded address may be out of date.
    let has_peers = quorum.voters.len() > 1;
    for voter in quorum.voters {
        if has_peers || voter.controller_id != quorum.observed_by {
            addresses.insert(voter.controller_id, voter.address);
        }
    }
    Ok(addresses)
}

fn encode(report: &impl Serialize) -> OpResult<Bytes> {
    let bytes = serde_json::to_vec(report).map_err(|error| failure(500, error.to_string()))?;
    Ok(bytes.into())
}

fn starting() -> OpError {
    failure(503, "the broker is starting, and has no metadata yet")
}

/// Returns an error in the form of those that are relayed from other nodes.
fn failure(status: u32, message: impl Into<String>) -> OpError {
    OpError::relayed(ApiError::new(status, message))
}
