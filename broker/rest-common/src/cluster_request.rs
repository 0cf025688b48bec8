//! [`ClusterRequest`]: extracts a v3 request and checks its cluster id before the body is read.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{FromRequest, FromRequestParts, Request};
use axum::http::HeaderMap;
use axum::http::request::Parts;
use serde::de::DeserializeOwned;
use trimaran_api::ApiError;
use trimaran_broker_ops::App;
use trimaran_types::TopicName;

use super::strict_body;
use crate::params::{PathParams, QueryArgs, bad_request, check_cluster, topic_name};
use crate::{Caller, HttpError, request_body};

/// A request under `/v3/clusters/{cluster}` whose cluster id matches this cluster.
#[derive(Debug)]
pub struct ClusterPath {
    pub caller: Caller,
    pub path: PathParams,
}

impl FromRequestParts<Arc<App>> for ClusterPath {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, app: &Arc<App>) -> Result<Self, HttpError> {
        let caller = Caller::from_request_parts(parts, app).await?;
        let path = PathParams::from_request_parts(parts, app).await?;
        check_cluster(&caller.ops, &path.cluster)?;
        if !parts.method.is_safe() {
            reject_dry_run_parameter(&QueryArgs::from_request_parts(parts, app).await?)?;
        }
        Ok(Self { caller, path })
    }
}

/// Rejects a change whose query requests a trial, because the change would take effect.
fn reject_dry_run_parameter(query: &QueryArgs) -> Result<(), ApiError> {
    if query.flag("validate_only")? || query.flag("dry_run")? {
        let message = r#"nothing was changed: a trial is requested with "validate_only": true in the body, on the routes that support one"#;
        return Err(bad_request(message.to_owned()));
    }
    Ok(())
}

/// A `ClusterPath` together with the request's headers and its unread body.
#[derive(Debug)]
pub struct ClusterRequest {
    pub app: Arc<App>,
    pub caller: Caller,
    pub path: PathParams,
    pub headers: HeaderMap,
    pub body: Body,
}

impl FromRequest<Arc<App>> for ClusterRequest {
    type Rejection = HttpError;

    async fn from_request(request: Request, app: &Arc<App>) -> Result<Self, HttpError> {
        let (mut parts, body) = request.into_parts();
        let cluster_path = ClusterPath::from_request_parts(&mut parts, app).await;
        let ClusterPath { caller, path } = match cluster_path {
            Ok(cluster_path) => cluster_path,
            Err(error) => {
                request_body::discard(body);
                return Err(error);
            }
        };
        Ok(Self {
            app: Arc::clone(app),
            caller,
            path,
            headers: parts.headers,
            body,
        })
    }
}

impl ClusterRequest {
    /// Parses the topic name in the path.
    pub fn topic(&self) -> Result<TopicName, ApiError> {
        topic_name(&self.path.topic)
    }

    /// Reads and parses the body, which can be done only once; see [`strict_body::read`].
    pub async fn read_body<T: DeserializeOwned>(&mut self) -> Result<T, ApiError> {
        let body = std::mem::take(&mut self.body);
        strict_body::read(&self.app, &self.headers, body).await
    }
}
