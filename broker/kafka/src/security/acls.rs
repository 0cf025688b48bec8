//! `DescribeAcls` (29), `CreateAcls` (30) and `DeleteAcls` (31).

use trimaran_broker_ops::OpResult;
use trimaran_kafka_admin::acls::{self, Items, UnknownAclElement};
use trimaran_kafka_wire::security::create_acls::{CreateAclsRequest, CreateAclsResponse};
use trimaran_kafka_wire::security::delete_acls::{DeleteAclsRequest, DeleteAclsResponse};
use trimaran_kafka_wire::security::describe_acls::{DescribeAclsRequest, DescribeAclsResponse};

use crate::{Context, NoResponse, Request};

impl From<UnknownAclElement> for NoResponse {
    fn from(_: UnknownAclElement) -> Self {
        Self::UnknownAclElement
    }
}

pub(super) async fn describe(
    context: &Context,
    request: Request<DescribeAclsRequest>,
) -> Result<DescribeAclsResponse, NoResponse> {
    let is_selected = acls::parse_selection(request.body)?;
    let selected = (context.ops.security).describe_acls(&request.context, is_selected);
    Ok(acls::describe_response(selected.map_err(Into::into)))
}

pub(super) async fn create(
    context: &Context,
    request: Request<CreateAclsRequest>,
) -> Result<CreateAclsResponse, NoResponse> {
    let items = convert_errors(acls::parse_creations(request.body)?);
    let count = items.len();
    let results = context.ops.security.create_acls(&request.context, items);
    Ok(acls::create_response(per_item(results.await, count)))
}

pub(super) async fn delete(
    context: &Context,
    request: Request<DeleteAclsRequest>,
) -> Result<DeleteAclsResponse, NoResponse> {
    let filters = convert_errors(acls::parse_deletions(request.body)?);
    let count = filters.len();
    let results = context.ops.security.delete_acls(&request.context, filters);
    Ok(acls::delete_response(per_item(results.await, count)))
}

/// Repeats the error of a whole request for each of its `count` items.
fn per_item<T: Clone>(results: OpResult<Vec<OpResult<T>>>, count: usize) -> Items<T> {
    convert_errors(results.unwrap_or_else(|error| vec![Err(error); count]))
}

fn convert_errors<T, E, F: From<E>>(items: Vec<Result<T, E>>) -> Vec<Result<T, F>> {
    items.into_iter().map(|it| it.map_err(F::from)).collect()
}
