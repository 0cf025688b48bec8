//! `POST /v1/topics/{topic}/records` and `POST /v1/transactions`.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode, Uri, header};
use axum::response::IntoResponse as _;
use serde_json::json;
use trimaran_api::replica::RequiredAcks;
use trimaran_api::rest::WriteOutcome;
use trimaran_api::rest::native::{StoredPlace, StoredRecords};
use trimaran_api::{ApiError, with_outcome};
use trimaran_broker_ops::App;
use trimaran_broker_ops::records::produce::{PostOutcome, RecordResult, are_all_duplicates};
use trimaran_broker_rest_common::json::json_line;
use trimaran_broker_rest_common::params::{
    PathParams, bad_request, idempotency_key, replayed_header, topic_name,
};
use trimaran_broker_rest_common::request_body::{self, BufferedBody};
use trimaran_broker_rest_common::{Caller, HttpError, HttpResult};
use trimaran_rest_body::TextDecoder;
use trimaran_rest_body::native::{CONDITION_HEADERS, PostOptions, StrictQuery, is_gzip};
use trimaran_types::limits::REQUEST_BODY_BYTES_MAX;

use crate::v2::required_acks;

/// A body that is drained unless it is read, so that the client receives an early error.
struct UnreadBody(Body);

impl Drop for UnreadBody {
    fn drop(&mut self) {
        request_body::discard(std::mem::take(&mut self.0));
    }
}

impl UnreadBody {
    /// Buffers and decompresses the body, and with `is_text` converts it to UTF-8. The limit applies to each form.
    async fn read(
        mut self,
        app: &App,
        caller: &mut Caller,
        headers: &HeaderMap,
        bytes_max: usize,
        is_text: bool,
    ) -> Result<BufferedBody, ApiError> {
        let is_compressed = is_gzip(headers)?;
        let budget = app.memory.for_bodies(&caller.context.principal);
        let bytes_max = request_body::limit_within(&budget, bytes_max);
        let mut body =
            request_body::read_unchanged(bytes_max, &budget, headers, std::mem::take(&mut self.0))
                .await?;
        if is_compressed {
            let plain =
                caller
                    .ops
                    .records
                    .gunzip_body(&caller.context, body.bytes.clone(), bytes_max);
            body.replace(plain.await?, bytes_max)?;
        }
        if is_text {
            let mut decoder = TextDecoder::from_headers(headers)?;
            decoder.check_unambiguous(&body.bytes)?;
            let text = decoder.push(body.bytes.clone())?;
            let rest = decoder.finish()?;
            body.replace(
                if rest.is_empty() {
                    text
                } else {
                    [text, rest].concat().into()
                },
                bytes_max,
            )?;
        }
        caller
            .ops
            .records
            .restart_produce_timeout(&mut caller.context);
        Ok(body)
    }
}

pub(super) async fn post(
    State(app): State<Arc<App>>,
    path: PathParams,
    request: Request,
) -> HttpResult {
    let (head, body) = request.into_parts();
    post_records(&app, &path.topic, &head, body).await
}

/// Stores the records of a request. It identifies the caller itself, so that the router and the fast path cannot differ.
pub(crate) async fn post_records(app: &App, topic: &str, head: &Parts, body: Body) -> HttpResult {
    let body = UnreadBody(body);
    let headers = &head.headers;
    let mut caller = Caller::without_links(head, app)?;
    let topic = topic_name(topic)?;
    let plain_bytes = match is_gzip(headers) {
        Ok(true) => None,
        Ok(false) => request_body::declared_bytes(headers),
        // RFC 9110, 15.5.16.
        Err(error) => {
            return Ok(([(header::ACCEPT_ENCODING, "gzip")], HttpError(error)).into_response());
        }
    };
    let bytes_max = caller.produce_body_limit(&topic, plain_bytes).await?;
    let options = PostOptions::parse(head.uri.query(), headers, idempotency_key(headers)?)?;
    if required_acks(headers)? != RequiredAcks::All {
        return Err(bad_request(
            "this route always waits for all in-sync replicas; omit kafka-acks".to_owned(),
        )
        .into());
    }
    let is_batch = options.is_batch();
    let is_conditional = options.is_conditional();
    let is_response_minimal = options.is_response_minimal;
    let (body, _share) = body
        .read(app, &mut caller, headers, bytes_max, options.needs_text())
        .await?
        .into_parts();
    let results = caller
        .ops
        .records
        .post_records(&caller.context, &topic, options, body)
        .await;
    let PostOutcome { results, cursor } = results.map_err(|error| {
        let outcome = error.outcome.unwrap_or(WriteOutcome::NothingWritten);
        error.with_outcome(outcome)
    })?;
    let places: Option<Vec<_>> = results
        .iter()
        .map(|result| stored_place(result.as_ref()?))
        .collect();
    let places = places.ok_or_else(|| append_error(&results))?;
    let replayed = replayed_header(are_all_duplicates(&results));
    if is_response_minimal {
        return Ok((
            StatusCode::NO_CONTENT,
            replayed,
            [("preference-applied", "return=minimal")],
        )
            .into_response());
    }
    let single = places.first().filter(|_| !is_batch);
    let stored = StoredRecords {
        partition: single.map(|place| place.partition),
        offset: single.map(|place| place.offset),
        next_offset: places
            .last()
            .filter(|_| is_conditional)
            .map(|place| place.offset.next()),
        records: is_batch.then_some(places),
        cursor,
    };
    Ok((replayed, json_line(&stored)?).into_response())
}

/// Lists the route's methods. With `WebHook-Request-Origin`, it is the handshake of the CloudEvents webhook
/// specification, and consents if the caller may write to the topic.
pub(super) async fn validate_webhook(
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    uri: Uri,
    headers: HeaderMap,
) -> HttpResult {
    let topic = topic_name(&path.topic)?;
    let methods = [(header::ALLOW, "GET, HEAD, POST, OPTIONS")];
    let Some(origin) = headers.get("webhook-request-origin") else {
        return Ok((StatusCode::NO_CONTENT, methods).into_response());
    };
    ops.records.open_produce_topic(&context, topic).await?;
    PostOptions::check_parameter_names(uri.query())?;
    let consent = [
        ("webhook-allowed-origin", origin.clone()),
        ("webhook-allowed-rate", HeaderValue::from_static("*")),
    ];
    Ok((methods, consent, ()).into_response())
}

fn stored_place(result: &RecordResult) -> Option<StoredPlace> {
    let offset = (*result.result.as_ref().ok()?)?;
    Some(StoredPlace {
        partition: result.partition,
        offset,
    })
}

/// Returns the first error of a request. If the records' outcomes differ, its details list them.
fn append_error(results: &[Option<RecordResult>]) -> ApiError {
    let results = results.iter().flatten();
    let Some(first) = results
        .clone()
        .find_map(|record| record.result.as_ref().err())
    else {
        return ApiError::new(50002, "a record was not sent");
    };
    let mut error = ApiError::from(first.clone());
    if results.clone().all(|record| {
        record
            .result
            .as_ref()
            .is_err_and(|other| other.outcome == first.outcome)
    }) {
        return error;
    }
    let records = results.map(|record| match &record.result {
        Ok(offset) => json!({ "partition": record.partition, "offset": offset }),
        Err(error) => json!({ "partition": record.partition, "outcome": error.outcome }),
    });
    error.body.message = format!(
        "only a part of the batch may be stored; see details.records ({})",
        first.message
    );
    with_outcome(
        error.with_details(json!({ "records": records.collect::<Vec<_>>() })),
        WriteOutcome::Unknown,
    )
}

pub(super) async fn commit_transaction(
    State(app): State<Arc<App>>,
    request: Request,
) -> HttpResult {
    let (head, body) = request.into_parts();
    let body = UnreadBody(body);
    let mut caller = Caller::without_links(&head, &app)?;
    StrictQuery::parse(head.uri.query(), &[])?;
    if let Some(name) = CONDITION_HEADERS
        .into_iter()
        .find(|name| head.headers.contains_key(*name))
    {
        return Err(bad_request(format!(
            "the header '{name}' is not supported, because a transaction has no condition"
        ))
        .into());
    }
    let key = idempotency_key(&head.headers)?;
    let (body, _share) = body
        .read(
            &app,
            &mut caller,
            &head.headers,
            REQUEST_BODY_BYTES_MAX,
            true,
        )
        .await?
        .into_parts();
    let outcome = caller
        .ops
        .http_transactions
        .commit_transaction(&caller.context, key, body)
        .await?;
    Ok((
        replayed_header(outcome.is_replayed),
        json_line(&outcome.to_response())?,
    )
        .into_response())
}
