//! Reads the controllers' read-only views on behalf of a client.
//!
//! A request names its view, and this module builds the path, so no other endpoint of the
//! controllers is reachable. It also builds every header, so a client cannot ask for credentials.

use std::fmt::Write as _;
use std::time::Duration;

use http::header::{ACCEPT, CONTENT_TYPE};
use serde::Serialize;
use serde::de::DeserializeOwned;
use trimaran_api::controller::{
    BrokersResponse, MetadataLogPage, QuorumStatus, SNAPSHOT_STREAM, TopicStatus, TopicsResponse,
};
use trimaran_api::rpc::{BufferedResponse, Request, Response};
use trimaran_api::{body, headers, paths};
use trimaran_security::acl::{Operation, Resource};
use trimaran_transport::ResponseBody;
use trimaran_types::{KafkaError, TopicName};

use super::ClusterOps;
use crate::controllers::decode_view;
use crate::security::Access;
use crate::{OpError, OpResult, Reason, RequestContext};

/// Timeout for a page of the metadata log, slightly longer than its longest long poll.
const LOG_TIMEOUT: Duration = Duration::from_secs(70);
/// Timeout for the quorum status, which is small and needs no waiting. A controller that has not
/// responded by then is hung, which is exactly when operators check the status.
const QUORUM_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Timeout for all other views.
const VIEW_TIMEOUT: Duration = Duration::from_secs(10);

/// A read-only view that the controllers serve.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ControllerView {
    /// The quorum as seen by its leader, because only the leader knows each voter's progress. If no
    /// leader responds, it is the view of another controller.
    Quorum,
    /// The registered brokers.
    Brokers,
    /// The cluster's feature level, and the levels that each node supports.
    Features,
    /// The list of topics.
    Topics,
    /// One topic with its partitions.
    Topic(TopicName),
    /// A page of the metadata log. The request may long-poll for the next entry.
    MetadataLog,
    /// The metadata image as records.
    MetadataSnapshot,
    /// The metadata image as a tree.
    MetadataTree,
    /// The subtree at a path such as `topics/flights`, which is not percent-encoded.
    MetadataSubtree(String),
}

impl ControllerView {
    fn path(&self) -> OpResult<String> {
        Ok(match self {
            Self::Quorum => paths::QUORUM.to_owned(),
            Self::Brokers => paths::BROKERS.to_owned(),
            Self::Features => paths::FEATURES.to_owned(),
            Self::Topics => paths::TOPICS.to_owned(),
            Self::Topic(name) => paths::fill(paths::TOPIC, &[name]),
            Self::MetadataLog => paths::METADATA_LOG.to_owned(),
            Self::MetadataSnapshot => paths::METADATA_SNAPSHOT.to_owned(),
            Self::MetadataTree => paths::METADATA_TREE.to_owned(),
            Self::MetadataSubtree(path) => {
                paths::fill(paths::METADATA_GET, &[&encode_subtree_path(path)?])
            }
        })
    }

    /// Requires the permissions for the view. The list of topics needs none, because it is filtered.
    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        let require_on_cluster = |operation| access.require(operation, Resource::CLUSTER);
        match self {
            Self::Quorum | Self::Brokers | Self::Features => {
                require_on_cluster(Operation::Describe)
            }
            Self::Topics => Ok(()),
            Self::Topic(name) => {
                access.require(Operation::Describe, Resource::topic(name.as_str()))
            }
            Self::MetadataLog
            | Self::MetadataSnapshot
            | Self::MetadataTree
            | Self::MetadataSubtree(_) => {
                require_on_cluster(Operation::Describe)?;
                require_on_cluster(Operation::DescribeConfigs)
            }
        }
    }

    const fn timeout(&self) -> Duration {
        match self {
            Self::MetadataLog => LOG_TIMEOUT,
            Self::Quorum => QUORUM_TIMEOUT,
            _ => VIEW_TIMEOUT,
        }
    }
}

/// The encoding that a caller prefers. A view that does not have it is encoded as JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ViewEncoding {
    Json,
    MessagePack,
    /// The frames in which only the snapshot can be streamed.
    SnapshotFrames,
}

/// A request for a view.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ViewRequest {
    pub view: ControllerView,
    /// The view's parameters as a URL-encoded query, which the controller validates.
    pub query: Option<String>,
    pub encoding: ViewEncoding,
}

impl From<ControllerView> for ViewRequest {
    fn from(view: ControllerView) -> Self {
        Self {
            view,
            query: None,
            encoding: ViewEncoding::Json,
        }
    }
}

impl ViewRequest {
    fn to_rpc(&self) -> OpResult<Request> {
        let path = self.view.path()?;
        let target = match &self.query {
            Some(query) => format!("{path}?{query}"),
            None => path,
        };
        let request = Request::get(target).timeout(self.view.timeout());
        Ok(match self.encoding {
            ViewEncoding::Json => request,
            ViewEncoding::MessagePack => request.header(ACCEPT, headers::MSGPACK),
            ViewEncoding::SnapshotFrames => request.header(ACCEPT, SNAPSHOT_STREAM),
        })
    }

    /// Removes `wait_ms` from the query, so that the controller responds immediately.
    fn without_wait(mut self) -> Self {
        self.query = self.query.map(|query| {
            let others = query.split('&').filter(|it| !it.starts_with("wait_ms="));
            others.collect::<Vec<_>>().join("&")
        });
        self
    }
}

/// An encoded view.
#[derive(Debug)]
pub struct EncodedView {
    /// The media type of `body`.
    pub content_type: Option<String>,
    pub body: ViewBody,
}

/// The bytes of a view.
#[derive(Debug)]
pub enum ViewBody {
    /// The controller's response, which is still arriving.
    Streamed(ResponseBody),
    /// The part of the controller's response that the caller may see.
    Filtered(Vec<u8>),
}

impl EncodedView {
    fn streamed(response: Response) -> Self {
        let content_type = response.headers().get(CONTENT_TYPE);
        Self {
            content_type: content_type.and_then(|it| it.to_str().ok().map(str::to_owned)),
            body: ViewBody::Streamed(response.into_body()),
        }
    }

    fn filtered(view: &impl Serialize, encoding: ViewEncoding) -> OpResult<Self> {
        let (content_type, encoded) = match encoding == ViewEncoding::MessagePack {
            true => (
                headers::MSGPACK,
                body::to_msgpack(view).map_err(|it| it.to_string()),
            ),
            false => (
                "application/json",
                serde_json::to_vec(view).map_err(|it| it.to_string()),
            ),
        };
        let bytes = encoded.map_err(|cause| OpError::new(KafkaError::UnknownServerError, cause))?;
        Ok(Self {
            content_type: Some(content_type.to_owned()),
            body: ViewBody::Filtered(bytes),
        })
    }
}

impl ClusterOps {
    /// Returns a view for a client. Unless it must be filtered, it is streamed, so that a large one
    /// is never held in memory.
    ///
    /// A topic needs Describe, and its settings are omitted without DescribeConfigs. The other views
    /// need Describe on the cluster, and those of the metadata also DescribeConfigs.
    ///
    /// # Errors
    /// Fails without the permission. Returns a controller's rejection, or `BROKER_NOT_AVAILABLE` if
    /// none responds.
    pub async fn relay_view(
        &self,
        context: &RequestContext,
        request: ViewRequest,
    ) -> OpResult<EncodedView> {
        let (view, encoding) = (request.view.clone(), request.encoding);
        view.authorize(&self.authorizer.access(context))?;
        let response = self.open_view(context, request).await?;
        if !self.authorizer.access(context).is_restricted() {
            return Ok(EncodedView::streamed(response));
        }
        // The request may have waited, as a long poll of the metadata log does.
        view.authorize(&self.authorizer.access(context))?;
        match view {
            ControllerView::Topics => {
                let mut listed: TopicsResponse =
                    decode_view(response, BufferedResponse::decode).await?;
                hide_denied_topics(&self.authorizer.access(context), &mut listed.topics);
                EncodedView::filtered(&listed, encoding)
            }
            ControllerView::Topic(_) => {
                let mut topic: TopicStatus =
                    decode_view(response, BufferedResponse::decode).await?;
                hide_denied_settings(&self.authorizer.access(context), &mut topic);
                EncodedView::filtered(&topic, encoding)
            }
            _ => Ok(EncodedView::streamed(response)),
        }
    }

    /// Returns a view, decoded as the controller's response type `T`. The caller checks the client's
    /// permission.
    ///
    /// # Errors
    /// Fails if no controller returns the view, or if the body is malformed.
    pub(crate) async fn read_view<T: DeserializeOwned>(
        &self,
        context: &RequestContext,
        view: ControllerView,
    ) -> OpResult<T> {
        let response = self.open_view(context, view.into()).await?;
        decode_view(response, BufferedResponse::json).await
    }

    /// Returns the page of the metadata log that `request` selects.
    ///
    /// # Errors
    /// Fails as [`ClusterOps::read_view`] does.
    pub(crate) async fn read_log_page(
        &self,
        context: &RequestContext,
        request: ViewRequest,
    ) -> OpResult<MetadataLogPage> {
        let view = self.open_view(context, request).await?;
        decode_view(view, BufferedResponse::metadata_log_page).await
    }

    /// Returns [`ControllerView::Quorum`], even if the quorum has no leader.
    ///
    /// # Errors
    /// Fails as [`ClusterOps::read_view`] does.
    pub(crate) async fn quorum_status(&self, context: &RequestContext) -> OpResult<QuorumStatus> {
        self.read_view(context, ControllerView::Quorum).await
    }

    /// Returns [`ControllerView::Brokers`].
    ///
    /// # Errors
    /// Fails as [`ClusterOps::read_view`] does.
    pub(crate) async fn broker_statuses(
        &self,
        context: &RequestContext,
    ) -> OpResult<BrokersResponse> {
        self.read_view(context, ControllerView::Brokers).await
    }

    async fn open_view(
        &self,
        context: &RequestContext,
        request: ViewRequest,
    ) -> OpResult<Response> {
        let rpc = request.to_rpc()?;
        match request.view {
            ControllerView::Quorum => self.controllers.active_controller_view(context, rpc).await,
            ControllerView::MetadataLog => {
                let long_poll = self.controllers.controller_view(context, rpc);
                if let Some(page) = context.connection.while_open(long_poll).await {
                    return page;
                }
                let rpc = request.without_wait().to_rpc()?;
                self.controllers.controller_view(context, rpc).await
            }
            _ => self.controllers.controller_view(context, rpc).await,
        }
    }
}

fn hide_denied_topics(access: &Access<'_>, topics: &mut Vec<TopicStatus>) {
    topics.retain_mut(|topic| {
        hide_denied_settings(access, topic);
        access.is_visible(Operation::Describe, Resource::topic(topic.name.as_str()))
    });
}

fn hide_denied_settings(access: &Access<'_>, topic: &mut TopicStatus) {
    let resource = Resource::topic(topic.name.as_str());
    if !access.is_visible(Operation::DescribeConfigs, resource) {
        topic.configs.clear();
    }
}

/// Percent-encodes the path of a subtree, and rejects segments that could lead out of its route.
fn encode_subtree_path(path: &str) -> OpResult<String> {
    if path.split(['/', '\\']).any(|it| matches!(it, "." | "..")) {
        let message = "a metadata path must not contain '.' or '..'";
        let error = OpError::new(KafkaError::InvalidRequest, message);
        return Err(error.with_reason(Reason::NotFound));
    }
    let mut encoded = String::with_capacity(path.len());
    for byte in path.bytes() {
        if byte.is_ascii_alphanumeric() || b"/-._~".contains(&byte) {
            encoded.push(char::from(byte));
        } else {
            write!(encoded, "%{byte:02X}").expect("writing to a string cannot fail");
        }
    }
    Ok(encoded)
}

#[cfg(test)]
mod tests {
    use trimaran_test_replicas::uuid;
    use trimaran_types::TopicId;

    use super::*;
    use crate::test_broker::{TestBroker, user_context};

    #[tokio::test]
    async fn topic_view_needs_describe_and_its_settings_need_describe_configs() {
        let broker = TestBroker::enforcing().await;
        for (operation, topic) in [
            (Operation::Describe, "both"),
            (Operation::DescribeConfigs, "both"),
            (Operation::Describe, "described"),
            (Operation::DescribeConfigs, "settings-only"),
        ] {
            broker.allow("alice", operation, Resource::topic(topic));
        }
        let status = |name| TopicStatus {
            name: TopicName::new(name).unwrap(),
            topic_id: TopicId::from_uuid(uuid(1)),
            configs: [("retention.ms".to_owned(), "7".to_owned())].into(),
            partitions: Vec::new(),
            counts: None,
        };
        let mut topics = Vec::from(["both", "described", "none", "settings-only"].map(status));
        let (ops, alice) = (broker.app.ops().unwrap(), user_context("alice"));
        hide_denied_topics(&ops.authorizer.access(&alice), &mut topics);
        let shown = topics.iter().map(|it| (it.name.as_str(), it.configs.len()));
        assert_eq!(shown.collect::<Vec<_>>(), [("both", 1), ("described", 0)]);
    }

    #[test]
    fn without_wait_keeps_the_other_query_parameters() {
        let request = ViewRequest {
            query: Some("from=7&wait_ms=60000&max_bytes=9".to_owned()),
            ..ControllerView::MetadataLog.into()
        };
        let query = request.without_wait().query;
        assert_eq!(query.as_deref(), Some("from=7&max_bytes=9"));
    }

    #[test]
    fn subtree_path_cannot_leave_its_route() {
        let path = |text: &str| ControllerView::MetadataSubtree(text.to_owned()).path();
        assert_eq!(path("topics/a.b").unwrap(), "/v1/metadata/get/topics/a.b");
        assert_eq!(path("%2e?é").unwrap(), "/v1/metadata/get/%252e%3F%C3%A9");
        for text in ["..", "topics/../..", "a\\..\\b", "./topics"] {
            assert_eq!(path(text).unwrap_err().reason, Some(Reason::NotFound));
        }
    }
}
