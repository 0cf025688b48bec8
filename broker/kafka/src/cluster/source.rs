//! `DescribeSource`: serves the queries of another Trimaran cluster's mirror.

use trimaran_broker_mirrors::MirrorOps;
use trimaran_kafka_wire::cluster::describe_source::{
    DescribeSourceRequest, DescribeSourceResponse,
};

use crate::security::result_fields;
use crate::{Context, Request};

pub(super) async fn describe(
    context: &Context,
    request: Request<DescribeSourceRequest>,
) -> DescribeSourceResponse {
    let result = context
        .ops
        .subject::<MirrorOps>()
        .describe_source(&request.context, &request.body.query)
        .await;
    let (result, error_code, error_message) = result_fields(result);
    DescribeSourceResponse {
        error_code,
        error_message,
        result: result.unwrap_or_default().into(),
        ..Default::default()
    }
}
