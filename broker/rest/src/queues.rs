//! `/v1/queues`: workers lease records and acknowledge them by their receipts, and operators inspect,
//! move, redrive and delete queues. The handlers for a queue's settings are in `group_settings`.

use std::time::Duration;

use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse as _;
use trimaran_api::limits::Limit;
use trimaran_api::rest::native::FieldFormat;
use trimaran_api::rest::queues::{
    ExtendBody, LEASE_MS_MAX, LEASE_MS_MIN, QUEUE_RECORDS_MAX, QueueFormat, QueuePosition,
    QueuePurgeBody, QueueSeekBody, ReceiptsBody, ReceiveBody, RecordShape, RedriveBody,
    ReleaseBody,
};
use trimaran_api::{ApiError, paths};
use trimaran_broker_ops::groups::GroupId;
use trimaran_broker_ops::queues::{DELAY_MS_MAX, Disposition, ReceiveFormat, ReceiveJson};
use trimaran_broker_ops::response_body::budgeted_body;
use trimaran_broker_rest_common::DocumentedRoutes;
use trimaran_broker_rest_common::json::json_response;
use trimaran_broker_rest_common::params::group_id;
use trimaran_broker_rest_common::params::{
    PathParams, QueryArgs, bad_request, partition_index, topic_name,
};
use trimaran_broker_rest_common::strict_body::{OptionalStrictBody, StrictBody};
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_transport::routing::{FurtherMethods as _, get, post};
use trimaran_types::limits::LONG_POLL_MS_MAX;

use super::group_settings;

const RECORDS_DEFAULT: u32 = 1;
const BYTES_DEFAULT: u32 = 1024 * 1024;
/// This is below the idle timeouts of common proxies and load balancers.
pub(super) const WAIT_MS_DEFAULT: u32 = 20_000;

/// Returns the routes for queues.
pub(super) fn routes() -> DocumentedRoutes {
    DocumentedRoutes::new()
        .route(paths::QUEUES, get(list))
        .route(paths::QUEUE, get(describe).or_delete(delete))
        .route(paths::QUEUE_RECEIVE, post(receive))
        .route(paths::QUEUE_ACKNOWLEDGE, post(acknowledge))
        .route(paths::QUEUE_EXTEND, post(extend))
        .route(paths::QUEUE_RELEASE, post(release))
        .route(paths::QUEUE_REJECT, post(reject))
        .route(paths::QUEUE_REDRIVE, post(redrive))
        .route(paths::QUEUE_SEEK, post(seek))
        .route(paths::QUEUE_PURGE, post(purge))
        .route(
            paths::QUEUE_SETTINGS,
            get(group_settings::get).or_put(group_settings::update),
        )
}

async fn list(Caller { ops, context, .. }: Caller) -> HttpResult {
    json_response(&ops.queues.list_queues(&context).await?)
}

async fn describe(Caller { ops, context, .. }: Caller, path: PathParams) -> HttpResult {
    let group = group_id(&path.group)?;
    json_response(&ops.queues.describe_queue(&context, &group).await?)
}

async fn delete(Caller { ops, context, .. }: Caller, path: PathParams) -> HttpResult {
    let group = group_id(&path.group)?;
    ops.queues.delete_queue(&context, &group).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

async fn receive(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    query: QueryArgs,
    StrictBody(mut body): StrictBody<ReceiveBody>,
) -> HttpResult {
    fill(&mut body.max_records, query.records_max()?.map(usize::from));
    fill(&mut body.max_bytes, query.number("max_bytes")?);
    fill(&mut body.wait_ms, query.wait_ms()?);
    fill(&mut body.lease_ms, query.number("lease_ms")?);
    body.format = body.format.or(query.choice("format")?);
    body.shape = body.shape.or(query.choice("shape")?);
    body.key_format = body.key_format.or(query.choice("key_format")?);
    let request = to_receive_request(group_id(&path.group)?, body)?;
    let (json, share) = ops.queues.receive_json(&context, request).await?;
    let body = budgeted_body(json.into(), share);
    Ok(([(CONTENT_TYPE, "application/json")], body).into_response())
}

fn to_receive_request(group: GroupId, body: ReceiveBody) -> Result<ReceiveJson, ApiError> {
    check_range("max_records", body.max_records, 1, QUEUE_RECORDS_MAX)?;
    check_range("max_bytes", body.max_bytes, 1, u32::MAX)?;
    check_range("wait_ms", body.wait_ms, 0, LONG_POLL_MS_MAX)?;
    check_range("lease_ms", body.lease_ms, LEASE_MS_MIN, LEASE_MS_MAX)?;
    let format = match (body.shape.unwrap_or_default(), body.key_format) {
        (RecordShape::Queue, None) => ReceiveFormat::Queue(body.format.unwrap_or_default()),
        (RecordShape::Queue, Some(_)) => {
            return Err(bad_request(
                "`key_format` needs the `shape` topic".to_owned(),
            ));
        }
        (RecordShape::Topic, key_format) => ReceiveFormat::Topic {
            key_format,
            format: body.format.map(field_format),
        },
    };
    Ok(ReceiveJson {
        group,
        topic: body.topic,
        records_max: body.max_records.unwrap_or(RECORDS_DEFAULT),
        bytes_max: body.max_bytes.unwrap_or(BYTES_DEFAULT) as usize,
        wait: Duration::from_millis(body.wait_ms.unwrap_or(WAIT_MS_DEFAULT).into()),
        lease_ms: body.lease_ms,
        format,
    })
}

const fn field_format(format: QueueFormat) -> FieldFormat {
    match format {
        QueueFormat::Json => FieldFormat::Json,
        QueueFormat::Text => FieldFormat::Text,
        QueueFormat::Binary => FieldFormat::Binary,
        QueueFormat::Schema => FieldFormat::Schema,
    }
}

async fn acknowledge(
    caller: Caller,
    path: PathParams,
    StrictBody(body): StrictBody<ReceiptsBody>,
) -> HttpResult {
    apply(&caller, &path, &body.receipts, Disposition::Accept).await
}

async fn extend(
    caller: Caller,
    path: PathParams,
    query: QueryArgs,
    StrictBody(ExtendBody {
        receipts,
        mut lease_ms,
    }): StrictBody<ExtendBody>,
) -> HttpResult {
    fill(&mut lease_ms, query.number("lease_ms")?);
    check_range("lease_ms", lease_ms, LEASE_MS_MIN, LEASE_MS_MAX)?;
    apply(&caller, &path, &receipts, Disposition::Renew { lease_ms }).await
}

async fn release(
    caller: Caller,
    path: PathParams,
    query: QueryArgs,
    StrictBody(ReleaseBody {
        receipts,
        mut delay_ms,
    }): StrictBody<ReleaseBody>,
) -> HttpResult {
    fill(&mut delay_ms, query.number("delay_ms")?);
    check_range("delay_ms", delay_ms, 0, DELAY_MS_MAX)?;
    apply(&caller, &path, &receipts, Disposition::Release { delay_ms }).await
}

async fn reject(
    caller: Caller,
    path: PathParams,
    StrictBody(body): StrictBody<ReceiptsBody>,
) -> HttpResult {
    apply(&caller, &path, &body.receipts, Disposition::Reject).await
}

async fn apply(
    Caller { ops, context, .. }: &Caller,
    path: &PathParams,
    receipts: &[String],
    disposition: Disposition,
) -> HttpResult {
    let group = group_id(&path.group)?;
    let applied = ops
        .queues
        .apply_receipts(context, &group, receipts, disposition);
    json_response(&applied.await?)
}

async fn redrive(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    query: QueryArgs,
    OptionalStrictBody(mut body): OptionalStrictBody<RedriveBody>,
) -> HttpResult {
    if query.flag("dry_run")? || query.topic().or(query.partition()).is_some() {
        let message = "a redrive has no dry run, and applies to all topics of the queue; 'max_records' limits it";
        return Err(bad_request(message.to_owned()).into());
    }
    body.trust_headers |= query.flag("trust_headers")?;
    fill(&mut body.max_records, query.records_max()?.map(usize::from));
    let group = group_id(&path.group)?;
    check_range("max_records", body.max_records, 1, QUEUE_RECORDS_MAX)?;

    json_response(&ops.queues.redrive(&context, &group, body).await?)
}

async fn seek(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    query: QueryArgs,
    StrictBody(mut body): StrictBody<QueueSeekBody>,
) -> HttpResult {
    body.dry_run |= query.flag("dry_run")?;
    if body.topic.is_none() {
        body.topic = query.topic().map(topic_name).transpose()?;
    }
    if body.partition.is_none() {
        body.partition = query.partition().map(partition_index).transpose()?;
    }
    json_response(
        &ops.queues
            .seek_queue(&context, &group_id(&path.group)?, body)
            .await?,
    )
}

async fn purge(
    caller: Caller,
    path: PathParams,
    query: QueryArgs,
    OptionalStrictBody(QueuePurgeBody { topic }): OptionalStrictBody<QueuePurgeBody>,
) -> HttpResult {
    let body = QueueSeekBody {
        to: QueuePosition::Latest,
        topic,
        partition: None,
        dry_run: false,
    };
    seek(caller, path, query, StrictBody(body)).await
}

/// Gives a field that the body omits the value of the query parameter of the same meaning.
fn fill(field: &mut Option<u32>, parameter: Option<impl TryInto<u32>>) {
    *field = field.or(parameter.map(|number| number.try_into().unwrap_or(u32::MAX)));
}

/// Rejects the value of an optional field if it is outside `min..=max`.
pub(super) fn check_range(
    field: &str,
    value: Option<u32>,
    min: u32,
    max: impl Into<u64>,
) -> Result<(), ApiError> {
    let max: u64 = max.into();
    match value {
        Some(value) if value < min || u64::from(value) > max => {
            let message = format!("`{field}` is {value}, but must be between {min} and {max}");
            if value >= min {
                Limit::ValueSize.report(&message);
            }
            Err(bad_request(message))
        }
        _ => Ok(()),
    }
}
