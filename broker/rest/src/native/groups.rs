//! The routes of `/v1/groups` for workers: `receive`, `acknowledge`, `extend` and `release`.

use std::sync::Arc;

use axum::extract::State;
use axum::http::{StatusCode, Uri};
use axum::response::IntoResponse as _;
use trimaran_api::ApiError;
use trimaran_api::rest::groups::{
    GroupAcknowledgeBody, GroupExtendBody, GroupReceiveBody, GroupReleaseBody,
};
use trimaran_api::rest::queues::{LEASE_MS_MAX, LEASE_MS_MIN};
use trimaran_broker_ops::App;
use trimaran_broker_ops::consumers::{LeaseChange, ReceiveInGroup, ReceiveOptions};
use trimaran_broker_ops::response_body::{budgeted_body, reserve_response};
use trimaran_broker_rest_common::params::{PathParams, group_id};
use trimaran_broker_rest_common::strict_body::StrictBody;
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_rest_body::native::StrictQuery;
use trimaran_types::limits::{LONG_POLL_MS_MAX, REQUEST_RECORDS_MAX};

use super::read::{JSON, RESPONSE_BYTES_MAX};
use super::stream::{push_array, records_response};
use crate::queues::{WAIT_MS_DEFAULT, check_range};

/// With the default lease, a worker has 300 ms for each record.
const RECORDS_DEFAULT: u32 = 100;
const LEASE_MS_DEFAULT: u32 = 30_000;

pub(super) async fn receive(
    State(app): State<Arc<App>>,
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    uri: Uri,
    StrictBody(body): StrictBody<GroupReceiveBody>,
) -> HttpResult {
    StrictQuery::parse(uri.query(), &[])?;
    let options = receive_options(&body)?;
    let lease_ms = options.lease_ms;
    let request = ReceiveInGroup {
        group: group_id(&path.group)?,
        // A script can then begin with an empty variable.
        acknowledge: body.acknowledge.filter(|receipt| !receipt.is_empty()),
        member: body.member,
        options,
    };
    let leased = ops.consumers.receive_in_group(&context, request).await?;
    let end = format!(
        ",\"receipt\":\"{}\",\"lease_ms\":{lease_ms}{}}}\n",
        leased.receipt,
        match leased.unavailable_partitions.as_slice() {
            [] => String::new(),
            partitions => format!(
                ",\"unavailable_partitions\":{}",
                serde_json::json!(partitions)
            ),
        }
    );
    let mut json = Vec::with_capacity(leased.lines.len() + end.len() + 16);
    json.extend_from_slice(br#"{"records":"#);
    push_array(&mut json, &leased.lines);
    json.extend_from_slice(end.as_bytes());
    // The records are leased by now, so a rejection would keep them from every worker until the lease ends.
    let body = match reserve_response(&app.memory.for_responses(&context.principal), json.len()) {
        Ok(share) => budgeted_body(json.into(), share),
        Err(error) => {
            let release = LeaseChange::Release { leaves: false };
            ops.consumers
                .change_lease(&context, &group_id(&path.group)?, &leased.receipt, release)
                .await?;
            return Err(error.into());
        }
    };
    Ok(records_response(JSON, body))
}

fn receive_options(body: &GroupReceiveBody) -> Result<ReceiveOptions, ApiError> {
    check_range(
        "max_records",
        body.max_records,
        1,
        REQUEST_RECORDS_MAX as u64,
    )?;
    check_range("max_bytes", body.max_bytes, 1, u32::MAX)?;
    check_range("wait_ms", body.wait_ms, 0, LONG_POLL_MS_MAX)?;
    check_range("lease_ms", body.lease_ms, LEASE_MS_MIN, LEASE_MS_MAX)?;
    Ok(ReceiveOptions {
        topic: body.topic.clone(),
        records_max: body.max_records.unwrap_or(RECORDS_DEFAULT) as usize,
        bytes_max: body.max_bytes.map_or(RESPONSE_BYTES_MAX, |bytes| {
            RESPONSE_BYTES_MAX.min(bytes as usize)
        }),
        wait_ms: body.wait_ms.unwrap_or(WAIT_MS_DEFAULT),
        lease_ms: body.lease_ms.unwrap_or(LEASE_MS_DEFAULT),
        key_format: body.key_format,
        format: body.format,
    })
}

pub(super) async fn acknowledge(
    caller: Caller,
    path: PathParams,
    uri: Uri,
    StrictBody(body): StrictBody<GroupAcknowledgeBody>,
) -> HttpResult {
    change_lease(
        &caller,
        &path,
        &uri,
        &body.receipt,
        LeaseChange::Acknowledge,
    )
    .await
}

pub(super) async fn extend(
    caller: Caller,
    path: PathParams,
    uri: Uri,
    StrictBody(body): StrictBody<GroupExtendBody>,
) -> HttpResult {
    check_range("lease_ms", body.lease_ms, LEASE_MS_MIN, LEASE_MS_MAX)?;
    change_lease(
        &caller,
        &path,
        &uri,
        &body.receipt,
        LeaseChange::Extend {
            lease_ms: body.lease_ms,
        },
    )
    .await
}

pub(super) async fn release(
    caller: Caller,
    path: PathParams,
    uri: Uri,
    StrictBody(body): StrictBody<GroupReleaseBody>,
) -> HttpResult {
    change_lease(
        &caller,
        &path,
        &uri,
        &body.receipt,
        LeaseChange::Release { leaves: body.leave },
    )
    .await
}

async fn change_lease(
    Caller { ops, context, .. }: &Caller,
    path: &PathParams,
    uri: &Uri,
    receipt: &str,
    change: LeaseChange,
) -> HttpResult {
    StrictQuery::parse(uri.query(), &[])?;
    ops.consumers
        .change_lease(context, &group_id(&path.group)?, receipt, change)
        .await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}
