//! `/v3/clusters/{cluster}/consumer-groups` and its subresources.

mod groups;
mod lags;
mod members;
mod offsets;

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use trimaran_broker_ops::App;
use trimaran_broker_ops::groups::GroupId;
use trimaran_broker_rest_common::cluster_request::ClusterPath;
use trimaran_broker_rest_common::params::PathParams;
use trimaran_broker_rest_common::params::{encode_path_segment, group_id};
use trimaran_broker_rest_common::{Caller, HttpError};

pub(crate) use groups::{delete, group, groups};
pub(crate) use lags::{lag, lag_summary, lags, to_lag_data};
pub(crate) use members::{assignment, assignments, member, members, remove_member};
pub(crate) use offsets::{delete_offsets, offsets, set_offsets};

/// Extracts a request under the path of a single group.
#[derive(Debug)]
pub(crate) struct GroupPath {
    caller: Caller,
    path: PathParams,
    group: GroupId,
}

impl FromRequestParts<Arc<App>> for GroupPath {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, app: &Arc<App>) -> Result<Self, HttpError> {
        let ClusterPath { caller, path } = ClusterPath::from_request_parts(parts, app).await?;
        Ok(Self {
            caller,
            group: group_id(&path.group)?,
            path,
        })
    }
}

/// Returns a group's path relative to the cluster's.
fn subpath(group: &str) -> String {
    format!("/consumer-groups/{}", encode_path_segment(group))
}
