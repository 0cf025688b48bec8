//! Reads the controllers' read-only views on behalf of a client.
//!
//! A request names its view, and this module builds the path, so no other endpoint of the
//! controllers is reachable.

use std::fmt::Write as _;
use std::time::Duration;

use http::header::{ACCEPT, CONTENT_TYPE};
use serde::de::DeserializeOwned;
use trimaran_api::controller::{BrokersResponse, QuorumStatus};
use trimaran_api::paths;
use trimaran_api::rpc::{Request, Response};
use trimaran_transport::ResponseBody;
use trimaran_types::{KafkaError, TopicName};

use super::controllers::decode_view;
use crate::ops::{OpError, OpResult, Ops, Reason, RequestContext};

/// Timeout for a page of the metadata log, slightly longer than its longest long poll.
const LOG_TIMEOUT: Duration = Duration::from_secs(70);
/// Timeout for the quorum status, which is small and needs no waiting. A controller that has not
/// responded by then is hung, which is exactly when operators check the status.
const QUORUM_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Timeout for all other views.
const VIEW_TIMEOUT: Duration = Duration::from_secs(10);

/// A read-only view that the controllers serve.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ControllerView {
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

    const fn timeout(&self) -> Duration {
        match self {
            Self::MetadataLog => LOG_TIMEOUT,
            Self::Quorum => QUORUM_TIMEOUT,
            _ => VIEW_TIMEOUT,
        }
    }
}

/// A request for a view.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ViewRequest {
    pub(crate) view: ControllerView,
    /// The view's parameters as a URL-encoded query, which the controller validates.
    pub(crate) query: Option<String>,
    /// The media types that the caller accepts. The default is JSON.
    pub(crate) accept: Option<String>,
}

impl From<ControllerView> for ViewRequest {
    fn from(view: ControllerView) -> Self {
        Self {
            view,
            query: None,
            accept: None,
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
        Ok(match &self.accept {
            Some(accept) => request.header(ACCEPT, accept.as_str()),
            None => request,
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

/// An encoded view whose body is still arriving from the controller.
#[derive(Debug)]
pub(crate) struct ViewStream {
    /// The media type of `body`.
    pub(crate) content_type: Option<String>,
    pub(crate) body: ResponseBody,
}

impl Ops {
    /// Returns a view as a stream, so that a large one is never held in memory.
    ///
    /// # Errors
    /// Returns a controller's rejection, or `BROKER_NOT_AVAILABLE` if none responds.
    pub(crate) async fn stream_view(
        &self,
        context: &RequestContext,
        request: ViewRequest,
    ) -> OpResult<ViewStream> {
        let response = self.open_view(context, request).await?;
        let content_type = response.headers().get(CONTENT_TYPE);
        Ok(ViewStream {
            content_type: content_type.and_then(|it| it.to_str().ok().map(str::to_owned)),
            body: response.into_body(),
        })
    }

    /// Returns a view, decoded as the controller's response type `T`.
    ///
    /// # Errors
    /// Fails as [`Ops::stream_view`] does, or if the body is malformed.
    pub(in crate::ops) async fn read_view<T: DeserializeOwned>(
        &self,
        context: &RequestContext,
        request: impl Into<ViewRequest>,
    ) -> OpResult<T> {
        decode_view(self.open_view(context, request.into()).await?).await
    }

    /// Returns [`ControllerView::Quorum`], even if the quorum has no leader.
    ///
    /// # Errors
    /// Fails as [`Ops::read_view`] does.
    pub(in crate::ops) async fn quorum_status(
        &self,
        context: &RequestContext,
    ) -> OpResult<QuorumStatus> {
        self.read_view(context, ControllerView::Quorum).await
    }

    /// Returns [`ControllerView::Brokers`].
    ///
    /// # Errors
    /// Fails as [`Ops::read_view`] does.
    pub(in crate::ops) async fn broker_statuses(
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
            ControllerView::Quorum => self.active_controller_view(context, rpc).await,
            ControllerView::MetadataLog => {
                let long_poll = self.controller_view(context, rpc);
                if let Some(page) = context.connection.while_open(long_poll).await {
                    return page;
                }
                let rpc = request.without_wait().to_rpc()?;
                self.controller_view(context, rpc).await
            }
            _ => self.controller_view(context, rpc).await,
        }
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
    use super::*;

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
