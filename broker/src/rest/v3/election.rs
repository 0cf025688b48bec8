//! `POST …/partitions/{partition}/election`: a manual leader election (Kafka's ElectLeaders).

use axum::http::StatusCode;
use trimaran_api::rest::{ElectionBody, ElectionData};

use super::cluster_request::ClusterRequest;
use super::links::Links;
use super::response::json;
use crate::ops::cluster::ElectionRequest;
use crate::rest::path_params::partition_index;
use crate::rest::{Caller, HttpResult};

/// Runs the requested election, and responds once the result is committed.
pub(in crate::rest) async fn elect(mut request: ClusterRequest) -> HttpResult {
    let (topic, partition) = (request.topic()?, partition_index(request.path.at(2))?);
    let body: ElectionBody = request.read_body().await?;
    let caller: &Caller = &request.caller;
    let election = ElectionRequest {
        topic: &topic,
        partition,
        election_type: body.election_type,
        validate_only: body.validate_only,
    };
    let elected = caller.ops.elect_leader(&caller.context, election).await?;
    let subpath = format!("/topics/{topic}/partitions/{partition}/election");
    let crn = format!("/topic={topic}/partition={partition}/election");
    let data = ElectionData {
        kind: "KafkaLeaderElection".to_owned(),
        metadata: Links(caller).resource(&subpath, &crn),
        cluster_id: caller.ops.cluster_id(),
        topic_name: topic,
        partition_id: partition,
        leader_id: elected.leader,
        possible_loss: elected.possible_loss,
    };
    Ok(json(StatusCode::OK, &data)?)
}
