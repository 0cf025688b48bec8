//! Reports the log ends of local replicas to a controller, which uses them to choose a leader among
//! the surviving replicas.

use axum::Json;
use axum::extract::rejection::JsonRejection;
use trimaran_api::ApiError;
use trimaran_api::replica::ReplicaEnd;
use trimaran_types::TopicIdPartition;

use crate::rest::HttpError;
use crate::rest::app::InterNodeService;

/// Returns the log ends of the requested partitions that are open on this broker.
pub(super) async fn ends(
    InterNodeService(service): InterNodeService,
    partitions: Result<Json<Vec<TopicIdPartition>>, JsonRejection>,
) -> Result<Json<Vec<ReplicaEnd>>, HttpError> {
    let Json(partitions) = partitions.map_err(|error| ApiError::new(400, error.body_text()))?;
    Ok(Json(
        service.router().local().replica_ends(partitions).await,
    ))
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use axum::http::Request;
    use trimaran_api::paths;
    use trimaran_types::{PartitionIndex, TopicId};
    use uuid::Uuid;

    use super::*;
    use crate::rest::test_client::{TestBroker, cluster_id};

    #[tokio::test]
    async fn request_for_100_000_partitions_is_accepted() {
        let partition = TopicIdPartition {
            topic_id: TopicId::from_uuid(Uuid::from_u128(7)),
            partition: PartitionIndex(9_999),
        };
        let request = Request::post(paths::REPLICA_ENDS)
            .header("trimaran-cluster-id", cluster_id().to_string())
            .header("trimaran-target-node", "broker-1")
            .header("content-type", "application/json")
            .body(Body::from(
                serde_json::to_vec(&vec![partition; 100_000]).unwrap(),
            ));
        let response = TestBroker::serving()
            .request_as_node(request.unwrap())
            .await;
        assert_eq!(response.status, 200, "{response:?}");
    }
}
