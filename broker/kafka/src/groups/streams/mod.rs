//! Handlers for streams groups (KIP-1071). `request` validates a heartbeat, and `response` encodes tasks
//! and topologies.

mod request;
mod response;

use trimaran_broker_ops::fan_out::join_bounded;
use trimaran_broker_ops::groups::streams_types::{StatusCode, StreamsHeartbeatReply};
use trimaran_broker_ops::{OpError, OpResult};
use trimaran_kafka_wire::groups::streams_group_describe::{
    DescribedGroup, StreamsGroupDescribeRequest, StreamsGroupDescribeResponse,
};
use trimaran_kafka_wire::groups::streams_group_heartbeat::{
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse,
};
use trimaran_kafka_wire::groups::streams_group_topology_description_update::{
    StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse,
};
use trimaran_types::KafkaError;

use crate::error::admin_error;
use crate::{Context, Request};

/// The first version of the heartbeat whose clients know the status for missing tags.
const MISSING_TAGS_STATUS_FROM: i16 = 1;
/// Kafka's status for a description of the processors that the broker does not have.
const DESCRIPTION_NOT_STORED: i8 = 1;

/// `StreamsGroupHeartbeat` (88).
pub(super) async fn heartbeat(
    context: &Context,
    request: Request<StreamsGroupHeartbeatRequest>,
) -> StreamsGroupHeartbeatResponse {
    let member_id = request.body.member_id.clone();
    match run_heartbeat(context, request).await {
        Ok(reply) => response::encode_reply(member_id, reply),
        Err(error) => StreamsGroupHeartbeatResponse {
            error_code: admin_error(error.code).into(),
            error_message: Some(error.message),
            ..Default::default()
        },
    }
}

async fn run_heartbeat(
    context: &Context,
    request: Request<StreamsGroupHeartbeatRequest>,
) -> OpResult<StreamsHeartbeatReply> {
    let (groups, caller) = (&context.ops.groups, &request.context);
    let client = groups.admit_streams_member(caller, &request.body.group_id)?;
    let heartbeat = request::decode_heartbeat(request.body, client)?;
    let mut reply = groups.streams_group_heartbeat(caller, heartbeat).await?;
    if request.version < MISSING_TAGS_STATUS_FROM {
        let statuses = &mut reply.statuses;
        statuses.retain(|status| status.code != StatusCode::MissingClientTags);
    }
    Ok(reply)
}

/// `StreamsGroupDescribe` (89). Each group succeeds or fails independently.
pub(super) async fn describe(
    context: &Context,
    request: Request<StreamsGroupDescribeRequest>,
) -> StreamsGroupDescribeResponse {
    let names = request.body.group_ids.iter();
    let groups = names.map(|name| describe_group(context, &request, name));
    StreamsGroupDescribeResponse {
        groups: join_bounded(groups).await,
        ..Default::default()
    }
}

async fn describe_group(
    context: &Context,
    request: &Request<StreamsGroupDescribeRequest>,
    name: &str,
) -> DescribedGroup {
    let (groups, caller) = (&context.ops.groups, &request.context);
    let mut group = match groups.describe_streams_group(caller, name).await {
        Ok(description) => response::encode_group(name, description),
        Err(error) => {
            return DescribedGroup {
                group_id: name.to_owned(),
                error_code: admin_error(error.code).into(),
                error_message: Some(error.message),
                ..Default::default()
            };
        }
    };
    if request.body.include_authorized_operations {
        group.authorized_operations = groups.group_operations(caller, name);
    }
    if request.body.include_topology_description {
        group.topology_description_status = DESCRIPTION_NOT_STORED;
    }
    group
}

/// `StreamsGroupTopologyDescriptionUpdate` (93). Like Kafka without a plug-in for such descriptions, the
/// broker never asks for one, and rejects any that it receives.
pub(super) async fn update_topology_description(
    context: &Context,
    request: Request<StreamsGroupTopologyDescriptionUpdateRequest>,
) -> StreamsGroupTopologyDescriptionUpdateResponse {
    let groups = &context.ops.groups;
    let admitted = groups.admit_streams_member(&request.context, &request.body.group_id);
    let error = admitted.err().unwrap_or_else(|| {
        let message = "The broker has no streams group topology description plugin configured.";
        OpError::new(KafkaError::UnsupportedVersion, message)
    });
    StreamsGroupTopologyDescriptionUpdateResponse {
        error_code: error.code.into(),
        error_message: Some(error.message),
        ..Default::default()
    }
}
