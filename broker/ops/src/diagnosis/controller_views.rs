//! Gathers the controllers' facts for a diagnosis, directly or through another broker.
//!
//! A broker may reach only controllers that have lost the quorum, so it queries the other brokers
//! before it reports the quorum as lost.

use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::time::timeout;
use trimaran_api::controller::{
    BrokerStatus, FeaturesStatus, MetadataSnapshot, QuorumStatus, RelayedViews,
};
use trimaran_api::rpc::Request;
use trimaran_api::{headers, paths};
use trimaran_metadata::{BrokerRegistration, ImagePosition, MetadataImage, Snapshot};
use trimaran_runtime::spawn_blocking;
use trimaran_types::KafkaError;

use super::DiagnosisOps;
use crate::cluster::ControllerView;
use crate::{OpError, OpResult, RequestContext};

/// Timeout for the quorum status. It leaves time to get past two hung controllers.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(4);
/// Timeout for the other views together. Each node may take a second to report its feature levels.
const VIEWS_TIMEOUT: Duration = Duration::from_secs(2);
/// How long this broker's image may take to catch up, before a snapshot is fetched instead.
const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(100);
/// How long another broker may take to report that it reaches a quorum.
const PROBE_TIMEOUT: Duration = Duration::from_millis(1_500);
/// How long that broker may then take to relay the views.
const RELAY_TIMEOUT: Duration = Duration::from_secs(3);

/// The controllers' part of the facts. A view that did not arrive in time is absent.
#[derive(Debug)]
pub(super) struct ControllerViews {
    /// The status of the quorum, or the reason why no controller reported it.
    pub(super) quorum: Result<QuorumStatus, String>,
    pub(super) brokers: Option<Vec<BrokerStatus>>,
    pub(super) features: Option<FeaturesStatus>,
    pub(super) image: Option<MetadataImage>,
}

impl ControllerViews {
    fn has_leader(&self) -> bool {
        self.quorum.as_ref().is_ok_and(|it| it.leader_id.is_some())
    }

    /// Returns whether there is a quorum and every view that can affect the verdict has arrived.
    pub(super) fn is_complete(&self) -> bool {
        self.has_leader() && self.brokers.is_some() && self.image.is_some()
    }
}

impl DiagnosisOps {
    /// Returns whether this broker can reach a controller that knows an active controller. It needs
    /// no permission, because only other brokers request it, after they have checked their client's.
    pub async fn reaches_quorum(&self, context: &RequestContext) -> bool {
        let status = self.cluster.quorum_status(context).await;
        status.is_ok_and(|status| status.leader_id.is_some())
    }

    /// Returns the controllers' views for another broker's diagnosis. Like [`DiagnosisOps::reaches_quorum`],
    /// it needs no permission.
    ///
    /// # Errors
    /// Returns `NOT_CONTROLLER` if a view is missing.
    pub async fn relay_controller_views(&self, context: &RequestContext) -> OpResult<RelayedViews> {
        let views = self.controller_views(context).await;
        let (Ok(quorum), Some(brokers), Some(image)) = (views.quorum, views.brokers, views.image)
        else {
            let message = "the controllers did not report the state of the cluster in time";
            return Err(OpError::new(KafkaError::NotController, message));
        };
        let snapshot = spawn_blocking(move || Snapshot::from_image(&image)).await;
        Ok(RelayedViews {
            quorum,
            brokers,
            features: views.features,
            snapshot: snapshot
                .map_err(|error| OpError::new(KafkaError::UnknownServerError, error.to_string()))?,
        })
    }

    /// Returns the views of a quorum if any broker reaches one, and otherwise what this broker gets.
    pub(super) async fn best_controller_views(&self, context: &RequestContext) -> ControllerViews {
        let views = self.controller_views(context).await;
        if views.has_leader() {
            return views;
        }
        self.views_through_peer(context).await.unwrap_or(views)
    }

    async fn controller_views(&self, context: &RequestContext) -> ControllerViews {
        let quorum = match timeout(QUORUM_TIMEOUT, self.cluster.quorum_status(context)).await {
            Ok(status) => status.map_err(|error| error.message),
            Err(_) => Err(format!(
                "no controller responded within {} s",
                QUORUM_TIMEOUT.as_secs()
            )),
        };
        let (mut brokers, mut features, mut image) = (None, None, None);
        if let Ok(quorum) = &quorum {
            let read_metadata = async {
                brokers = self
                    .cluster
                    .broker_statuses(context)
                    .await
                    .ok()
                    .map(|it| it.brokers);
                image = match self.own_image_if_current(quorum, brokers.as_deref()).await {
                    Some(own_image) => Some(own_image),
                    None => self.fetch_image(context).await,
                };
            };
            let read_features = async {
                if quorum.leader_id.is_some() {
                    features = self
                        .cluster
                        .read_view(context, ControllerView::Features)
                        .await
                        .ok();
                }
            };
            // The views that arrive before the timeout are used without the others.
            let _ = timeout(VIEWS_TIMEOUT, async {
                tokio::join!(read_metadata, read_features)
            })
            .await;
        }
        ControllerViews {
            quorum,
            brokers,
            features,
            image,
        }
    }

    /// Returns this broker's image if it contains all that the controllers have applied. This spares
    /// them a snapshot for each diagnosis.
    async fn own_image_if_current(
        &self,
        quorum: &QuorumStatus,
        brokers: Option<&[BrokerStatus]>,
    ) -> Option<MetadataImage> {
        let own_status = brokers?
            .iter()
            .find(|it| it.broker_id == self.metadata.broker_id())?;
        if own_status.metadata_problem.is_some() {
            return None;
        }
        let mut images = self.metadata.images();
        let caught_up = images.wait_for(|image| is_current(image.position, quorum));
        let image = timeout(CATCH_UP_TIMEOUT, caught_up).await.ok()?.ok()?;
        Some(MetadataImage::clone(&image))
    }

    async fn fetch_image(&self, context: &RequestContext) -> Option<MetadataImage> {
        let request =
            Request::get(paths::METADATA_SNAPSHOT).header(http::header::ACCEPT, headers::MSGPACK);
        let view = self
            .controllers
            .controller_view(context, request)
            .await
            .ok()?;
        let bytes = view.bytes().await.ok()?;
        let rebuild = move || {
            let response = MetadataSnapshot::from_msgpack(&bytes).ok()?;
            response.snapshot.image().ok()
        };
        spawn_blocking(rebuild).await.ok()?
    }

    async fn views_through_peer(&self, context: &RequestContext) -> Option<ControllerViews> {
        let image = self.metadata.image();
        let broker = self.peer_with_quorum(context, &image).await?;
        let request = peer_request(context, paths::DIAGNOSIS_VIEWS, RELAY_TIMEOUT);
        let response = self
            .peers
            .send(broker.broker_id, &broker.inter_node_address, request);
        let response = response.await.ok()?.buffer().await.ok()?;
        let rebuild = move || {
            let relayed = response.relayed_views().ok()?;
            Some(ControllerViews {
                image: Some(relayed.snapshot.image().ok()?),
                quorum: Ok(relayed.quorum),
                brokers: Some(relayed.brokers),
                features: relayed.features,
            })
        };
        spawn_blocking(rebuild).await.ok()?
    }

    /// Probes all other brokers at once, and returns the first that reaches a quorum. Fenced brokers
    /// are included, because this broker's image may be stale.
    async fn peer_with_quorum<'a>(
        &self,
        context: &RequestContext,
        image: &'a MetadataImage,
    ) -> Option<&'a BrokerRegistration> {
        let mut probes = FuturesUnordered::new();
        for broker in image.brokers.iter() {
            if broker.broker_id != self.metadata.broker_id() {
                let request = peer_request(context, paths::DIAGNOSIS_QUORUM, PROBE_TIMEOUT);
                let probe =
                    self.peers
                        .call::<bool>(broker.broker_id, &broker.inter_node_address, request);
                probes.push(async move { (broker, probe.await) });
            }
        }
        while let Some((broker, reaches_quorum)) = probes.next().await {
            if reaches_quorum == Ok(true) {
                return Some(broker);
            }
        }
        None
    }
}

fn peer_request(context: &RequestContext, path: &str, timeout: Duration) -> Request {
    Request::post(path)
        .json(&context.to_forwarded())
        .timeout(timeout)
}

/// Returns whether an image at `position` contains every entry that the quorum has applied. An image
/// from another term than the leader's may belong to another history, as after a quorum recovery.
fn is_current(position: ImagePosition, quorum: &QuorumStatus) -> bool {
    Some(position.index) >= quorum.applied_index
        && (quorum.leader_id.is_none() || position.term == quorum.leader_epoch)
}
