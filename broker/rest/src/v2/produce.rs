//! `POST /topics/{topic}` and `POST /topics/{topic}/partitions/{partition}`.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::IntoResponse;
use trimaran_api::replica::RequiredAcks;
use trimaran_api::rest::EmbeddedFormat;
use trimaran_api::{ApiError, headers};
use trimaran_broker_ops::App;
use trimaran_broker_ops::records::produce::{
    Draft, ProduceRecords, ProduceRecordsError, RecordDecoder, RecordResult, RequestKey,
    are_all_duplicates,
};
use trimaran_broker_rest_common::error::{produce_error, schema_error};
use trimaran_broker_rest_common::params::{
    PathParams, QueryArgs, idempotency_key, partition_index, replayed_header, topic_name,
};
use trimaran_broker_rest_common::request_body;
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_rest_body::DataKind;
use trimaran_rest_body::v2::{ParsedBody, parse_records, parse_schema_records};
use trimaran_types::schemas::SchemaType;
use trimaran_types::{KafkaError, PartitionIndex, TopicName};

use super::produce_response;
use crate::RestCompat;
use crate::content_type::{V2, request_format};

/// The REST Proxy's error code for a schema that cannot be found or registered.
const SCHEMA_LOOKUP_FAILED: u32 = 40801;

/// Produces each record to its explicit partition, the partition of its key, or otherwise the
/// sticky partition.
pub(crate) async fn produce_to_topic(
    State(app): State<Arc<App>>,
    path: PathParams,
    request: Request,
) -> HttpResult {
    let (head, body) = request.into_parts();
    produce(&app, &path.topic, None, &head, body).await
}

/// Produces all records to the partition in the path.
pub(crate) async fn produce_to_partition(
    State(app): State<Arc<App>>,
    path: PathParams,
    request: Request,
) -> HttpResult {
    let (head, body) = request.into_parts();
    produce(&app, &path.topic, Some(&path.partition), &head, body).await
}

/// Produces the records in `body` to a topic, or to one of its partitions. Both are given as raw
/// path parameters.
///
/// This function identifies the caller itself, so that the router and the fast path cannot differ.
pub(crate) async fn produce(
    app: &App,
    topic: &str,
    partition: Option<&str>,
    head: &Parts,
    body: Body,
) -> HttpResult {
    let mut caller = Caller::without_links(head, app)?;
    let params = QueryArgs::parse(head)
        .and_then(|query| parse_params(topic, partition.or(query.partition()), &head.headers));
    let params = match params {
        Ok(params) => params,
        Err(error) => {
            request_body::discard(body);
            return Err(error.into());
        }
    };
    let body = caller.read_produce_body(app, &params.name, &head.headers, body);
    let (body, share) = body.await?.into_parts();
    caller
        .ops
        .records
        .restart_produce_timeout(&mut caller.context);
    let request = ProduceRecords {
        topic: params.name,
        acks: params.acks,
        key: params.key.map(|key| RequestKey::new(key, &body)),
        body,
        decoder: BodyDecoder {
            format: params.format,
            partition: params.partition,
        },
    };
    let results = caller
        .ops
        .records
        .produce_records(&caller.context, request)
        .await;
    // The share is held until the last batch is acknowledged, because the batches use about as
    // much memory as the body did.
    drop(share);
    let (results, schema_ids) = results.map_err(|error| match error {
        ProduceRecordsError::Operation(error) => produce_error(error),
        ProduceRecordsError::Body(error) => error,
        ProduceRecordsError::Schema(error) => schema_error(error, SCHEMA_LOOKUP_FAILED),
        ProduceRecordsError::Record { index, error } => error.to_api_error(Some(index)),
    })?;
    let replayed = replayed_header(are_all_duplicates(&results));
    let is_written = |it: &Option<RecordResult>| it.as_ref().is_some_and(|it| it.result.is_ok());
    let status = if results.iter().all(is_written) {
        StatusCode::OK
    } else {
        params.compat.behaviour().partial_failure_status
    };
    let response_json = produce_response::encode(results, schema_ids)?;
    let content_type = [(CONTENT_TYPE, HeaderValue::from_static(V2))];
    Ok((status, content_type, replayed, response_json).into_response())
}

/// Parses the records of a v2 body.
struct BodyDecoder {
    format: EmbeddedFormat,
    /// The partition in the path or the query, if there is one.
    partition: Option<PartitionIndex>,
}

impl RecordDecoder for BodyDecoder {
    type Error = ApiError;

    fn uses_schemas(&self) -> bool {
        self.format.uses_schemas()
    }

    fn decode<'a>(&self, body: &'a [u8]) -> Result<ParsedBody<'a>, ApiError> {
        let without_schemas = |kind| {
            parse_records(body, kind).map(|drafts| ParsedBody {
                drafts,
                ..ParsedBody::default()
            })
        };
        let mut parsed = match self.format {
            EmbeddedFormat::Json => without_schemas(DataKind::Json),
            EmbeddedFormat::Binary => without_schemas(DataKind::Binary),
            EmbeddedFormat::Text => without_schemas(DataKind::String),
            EmbeddedFormat::Avro => parse_schema_records(body, SchemaType::Avro),
            EmbeddedFormat::JsonSchema => parse_schema_records(body, SchemaType::Json),
            EmbeddedFormat::Protobuf => parse_schema_records(body, SchemaType::Protobuf),
        }?;
        apply_path_partition(&mut parsed.drafts, self.partition)?;
        Ok(parsed)
    }
}

/// The parameters of a produce request that come from its path and headers.
struct ProduceParams<'a> {
    name: TopicName,
    partition: Option<PartitionIndex>,
    format: EmbeddedFormat,
    acks: RequiredAcks,
    key: Option<&'a [u8]>,
    compat: RestCompat,
}

fn parse_params<'a>(
    topic: &str,
    partition: Option<&str>,
    headers: &'a HeaderMap,
) -> Result<ProduceParams<'a>, ApiError> {
    Ok(ProduceParams {
        name: topic_name(topic)?,
        partition: partition.map(partition_index).transpose()?,
        format: request_format(headers)?,
        acks: required_acks(headers)?,
        key: idempotency_key(headers)?,
        compat: RestCompat::from_headers(headers)?,
    })
}

/// Assigns every record to the partition in the path or the query, if there is one. A record that names a
/// different partition is an error.
fn apply_path_partition(
    drafts: &mut [Draft<'_>],
    partition: Option<PartitionIndex>,
) -> Result<(), ApiError> {
    let Some(partition) = partition else {
        return Ok(());
    };
    for (index, draft) in drafts.iter_mut().enumerate() {
        match draft.partition {
            Some(other) if other != partition => {
                let message = format!(
                    "record {index} names partition {other}, but the path names partition \
                         {partition}"
                );
                return Err(ApiError::new(422, message));
            }
            _ => draft.partition = Some(partition),
        }
    }
    Ok(())
}

/// Parses the `kafka-acks` header, which defaults to `all`.
pub(crate) fn required_acks(headers: &HeaderMap) -> Result<RequiredAcks, ApiError> {
    let Some(value) = headers.get(headers::KAFKA_ACKS) else {
        return Ok(RequiredAcks::All);
    };
    let text = value.to_str().unwrap_or("unreadable").trim();
    text.parse().map_err(|cause: String| {
        let cause: String = cause.chars().take(200).collect();
        ApiError::kafka(KafkaError::InvalidRequiredAcks, cause)
    })
}
