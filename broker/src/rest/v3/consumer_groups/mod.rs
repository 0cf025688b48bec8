//! `/v3/clusters/{cluster}/consumer-groups` and its subresources.

mod groups;
mod lags;
mod members;
mod offsets;

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;

use super::cluster_request::ClusterPath;
use crate::ops::App;
use crate::ops::groups::GroupId;
use crate::rest::params::PathParams;
use crate::rest::v2::consumers::{encode_path_segment, group_id};
use crate::rest::{Caller, HttpError};

pub(in crate::rest) use groups::{delete, group, groups};
pub(in crate::rest) use lags::{lag, lag_summary, lags, to_lag_data};
pub(in crate::rest) use members::{assignment, assignments, member, members};
pub(in crate::rest) use offsets::{delete_offsets, offsets, set_offsets};

/// Extracts a request under the path of a single group.
#[derive(Debug)]
pub(in crate::rest) struct GroupPath {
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
            group: group_id(path.at(1))?,
            path,
        })
    }
}

/// Returns a group's path relative to the cluster's.
fn subpath(group: &str) -> String {
    format!("/consumer-groups/{}", encode_path_segment(group))
}
