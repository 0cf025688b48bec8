//! `/v1/cluster`: this node's identity and version.

use std::sync::Arc;

use axum::extract::State;
use axum::http::HeaderMap;
use trimaran_api::controller::ClusterStatus;
use trimaran_metadata::MetadataVersion;

use super::codec::encode_response;
use super::{App, HandlerResult};

/// Returns the node's status, even before bootstrap completes.
pub(super) async fn status(State(app): State<Arc<App>>, headers: HeaderMap) -> HandlerResult {
    let status = ClusterStatus {
        cluster_id: app.bootstrap().status().cluster_id,
        node: app.name().to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        metadata_version_max: MetadataVersion::LATEST,
    };
    encode_response(&headers, &status)
}
