//! Creates consumer instances (`POST /consumers/{group}`) and deletes them.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;

use axum::http::HeaderMap;
use axum::response::IntoResponse as _;
use serde::Deserialize;
use serde::de::IgnoredAny;
use trimaran_api::ApiError;
use trimaran_api::limits::Limit;
use trimaran_api::replica::Isolation;
use trimaran_api::rest::{CreateConsumerBody, CreatedConsumer, EmbeddedFormat};
use trimaran_broker_ops::consumers::{
    ConsumerSettings, CreateConsumer, OffsetReset, generate_instance_name,
};
use trimaran_broker_rest_common::Caller;
use trimaran_broker_rest_common::HttpResult;
use trimaran_broker_rest_common::params::{PathParams, encode_path_segment};

use super::request::{self, ConsumerPath, RawBody, json, no_content, parse};
use crate::RestCompat;

/// The response header that lists the settings which have no effect, and the most names in it.
const IGNORED_SETTINGS: &str = "ignored-settings";
const IGNORED_NAMES_MAX: usize = 16;
/// Upper limit of `fetch.min.bytes`, as in Confluent's REST Proxy.
const FETCH_BYTES_MAX: i64 = 10_000_000;
/// Maximum length of a consumer's path. The path and its subresources must fit into a request head.
const PATH_BYTES_MAX: usize = 32 * 1024;
/// The allowed range of a consumer's idle timeout, in milliseconds.
const INSTANCE_TIMEOUT_MS: std::ops::RangeInclusive<i64> = 1_000..=86_400_000;
/// The largest body that may carry extra settings. Parsing them takes many times the body's size in memory.
const EXTRA_SETTINGS_BODY_BYTES_MAX: usize = 128 * 1024;

/// A consumer creation body with extra Kafka consumer settings, as Karapace's clients send it.
#[derive(Debug, Default, Deserialize)]
struct BodyWithExtraSettings {
    #[serde(flatten)]
    known: CreateConsumerBody,
    #[serde(flatten)]
    extra: BTreeMap<String, IgnoredAny>,
}

/// Creates a consumer without a subscription.
pub(crate) async fn create(
    caller: Caller,
    path: PathParams,
    headers: HeaderMap,
    RawBody(body): RawBody,
) -> HttpResult {
    let expected = RestCompat::from_headers(&headers)?.behaviour();
    let (body, ignored) = if expected.accepts_extra_consumer_settings {
        parse_with_extra_settings(&body)?
    } else {
        (parse(&body)?, Vec::new())
    };
    let timeout = caller.ops.consumers.default_consumer_timeout();
    let settings = parse_settings(
        &body,
        i64::try_from(timeout.as_millis()).unwrap_or(i64::MAX),
        expected.offset_reset,
    )?;
    let (group, instance) = (&path.group, body.id.or(body.name));
    // Any generated name stands in for the coordinator's, because only its length matters here.
    let checked_instance = instance.clone().unwrap_or_else(generate_instance_name);
    let name = request::consumer_name(group, &checked_instance)?;
    instance_path(group, &checked_instance)?;
    let request = CreateConsumer {
        group: name.group,
        instance,
        settings,
    };
    let instance = caller
        .ops
        .consumers
        .create_consumer(&caller.context, request)
        .await?;
    let response = json(&CreatedConsumer {
        base_uri: caller.url(&instance_path(group, &instance)?),
        instance_id: instance,
    })?;
    let ignored = (!ignored.is_empty()).then(|| ignored.join(", "));
    if let Some(settings) = &ignored {
        tracing::info!(group, settings, "ignored settings of a new HTTP consumer");
    }
    Ok((ignored.map(|names| [(IGNORED_SETTINGS, names)]), response).into_response())
}

/// Parses a body that may carry further Kafka consumer settings. Karapace ignores all of them except
/// `topic.metadata.refresh.interval.ms`, which any value satisfies here because consumers see metadata changes
/// at once. A field that does not look like a setting, such as a misspelled `format`, is still rejected.
/// It also returns the names of the ignored settings, in a form that a header can hold.
fn parse_with_extra_settings(body: &[u8]) -> Result<(CreateConsumerBody, Vec<String>), ApiError> {
    if body.len() > EXTRA_SETTINGS_BODY_BYTES_MAX {
        return Ok((parse(body)?, Vec::new()));
    }
    let BodyWithExtraSettings { known, extra } = parse(body)?;
    if let Some(field) = extra.keys().find(|field| !field.contains(['.', '_'])) {
        return Err(ApiError::new(422, format!("Unrecognized field: {field}")));
    }
    let ignored = extra
        .keys()
        .filter(|name| *name != "topic.metadata.refresh.interval.ms");
    let names = ignored
        .take(IGNORED_NAMES_MAX)
        .map(|name| encode_path_segment(&format!("{name:.64}")));
    Ok((known, names.collect()))
}

/// Returns the path of a consumer. Rejects names whose path no client could request.
fn instance_path(group: &str, instance: &str) -> Result<String, ApiError> {
    if [group, instance]
        .iter()
        .any(|segment| matches!(*segment, "." | ".."))
    {
        let message = "a consumer or group cannot be named '.' or '..', because clients remove these \
             segments from a path";
        return Err(ApiError::new(422, message));
    }
    let path = format!(
        "/consumers/{}/instances/{}",
        encode_path_segment(group),
        encode_path_segment(instance)
    );
    if path.len() > PATH_BYTES_MAX {
        let message = format!(
            "the consumer's path would have {} bytes, the limit is {PATH_BYTES_MAX}: choose shorter names",
            path.len()
        );
        return Err(ApiError::new(422, message).with_limit(Limit::ValueSize));
    }
    Ok(path)
}

/// Deletes a consumer. Its partitions are reassigned to the other members.
pub(crate) async fn delete(caller: Caller, ConsumerPath(name): ConsumerPath) -> HttpResult {
    caller
        .ops
        .consumers
        .delete_consumer(&caller.context, name)
        .await?;
    Ok(no_content())
}

/// Creates error 42204 for an invalid setting, worded like Confluent's REST Proxy.
fn invalid_setting(name: &str, value: &str, expected: &str) -> ApiError {
    let truncated: String = value.chars().take(64).collect();
    let message =
        format!("Invalid consumer configuration: {name} = '{truncated}', expected {expected}");
    ApiError::new(42204, message)
}

fn parse_settings(
    body: &CreateConsumerBody,
    instance_timeout_ms: i64,
    reset: OffsetReset,
) -> Result<ConsumerSettings, ApiError> {
    let format = parse_format("format", body.format.as_deref().unwrap_or("binary"))?;
    let key_format = body.key_format.as_deref();
    let key_format = key_format.map(|name| parse_format("key.format", name));
    let reset = match body.offset_reset.as_deref() {
        None => reset,
        Some("earliest" | "smallest") => OffsetReset::Earliest,
        Some("latest" | "largest") => OffsetReset::Latest,
        Some(other) => {
            return Err(invalid_setting(
                "auto.offset.reset",
                other,
                "earliest or latest",
            ));
        }
    };
    let auto_commit = match body.auto_commit.as_deref().unwrap_or("true").trim() {
        flag if flag.eq_ignore_ascii_case("true") => true,
        flag if flag.eq_ignore_ascii_case("false") => false,
        other => {
            return Err(invalid_setting(
                "auto.commit.enable",
                other,
                "true or false",
            ));
        }
    };
    let fetch_min_bytes = parse_fetch_min_bytes(body)?;
    let request_timeout_ms = non_negative("consumer.request.timeout.ms", body.request_timeout_ms)?;
    let isolation = match &body.isolation_level {
        None => Isolation::default(),
        Some(level) => level.parse().map_err(|_| {
            let expected = "read_committed or read_uncommitted";
            invalid_setting("isolation.level", level, expected)
        })?,
    };
    let instance_timeout_ms = body.instance_timeout_ms.unwrap_or(instance_timeout_ms);
    if !INSTANCE_TIMEOUT_MS.contains(&instance_timeout_ms) {
        let name = "consumer.instance.timeout.ms";
        let expected = "a number from 1000 to 86400000";
        return Err(invalid_setting(
            name,
            &instance_timeout_ms.to_string(),
            expected,
        ));
    }
    Ok(ConsumerSettings {
        format,
        key_format: key_format.transpose()?,
        poll_records_max: parse_poll_records_max(body)?,
        hand_over_timeout_ms: non_negative("max.poll.interval.ms", body.hand_over_timeout_ms)?,
        reset,
        auto_commit,
        fetch_min_bytes,
        request_timeout_ms,
        instance_timeout_ms: instance_timeout_ms.unsigned_abs(),
        isolation,
    })
}

fn non_negative(setting: &str, value: Option<i64>) -> Result<Option<u64>, ApiError> {
    let parse = |number: i64| {
        let invalid = |_| invalid_setting(setting, &number.to_string(), "a non-negative number");
        u64::try_from(number).map_err(invalid)
    };
    value.map(parse).transpose()
}

fn parse_poll_records_max(body: &CreateConsumerBody) -> Result<Option<NonZeroUsize>, ApiError> {
    let parse = |count: i64| {
        let limit = usize::try_from(count).ok().and_then(NonZeroUsize::new);
        limit.ok_or_else(|| {
            invalid_setting("max.poll.records", &count.to_string(), "a positive number")
        })
    };
    body.poll_records_max.map(parse).transpose()
}

fn parse_format(setting: &str, name: &str) -> Result<EmbeddedFormat, ApiError> {
    let format = EmbeddedFormat::ALL.into_iter().find(|it| it.name() == name);
    let expected = "binary, json, text, avro, jsonschema or protobuf";
    format.ok_or_else(|| invalid_setting(setting, name, expected).with_code(422))
}

fn parse_fetch_min_bytes(body: &CreateConsumerBody) -> Result<Option<u64>, ApiError> {
    let fetch_min_bytes = match body.fetch_min_bytes {
        None => None,
        Some(-1) => Some(u64::MAX),
        Some(bytes @ 0..=FETCH_BYTES_MAX) => Some(bytes.unsigned_abs()),
        Some(bytes) => {
            let expected = format!("-1 or a number from 0 to {FETCH_BYTES_MAX}");
            let mut error = invalid_setting("fetch.min.bytes", &bytes.to_string(), &expected);
            error.body.error_code = 40001;
            return Err(error);
        }
    };
    Ok(fetch_min_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings_from_json(json: &str) -> Result<ConsumerSettings, ApiError> {
        parse_settings(
            &serde_json::from_str(json).unwrap(),
            300_000,
            OffsetReset::Latest,
        )
    }

    #[test]
    fn defaults_match_the_rest_proxy() {
        let settings = settings_from_json("{}").unwrap();
        assert_eq!(settings.format, EmbeddedFormat::Binary);
        assert_eq!(settings.reset, OffsetReset::Latest);
        assert!(settings.auto_commit);
        assert_eq!(settings.instance_timeout_ms, 300_000);
    }

    #[test]
    fn invalid_settings_get_rest_proxy_error_codes() {
        for (json, status, code) in [
            (r#"{"format":"xml"}"#, 422, 422),
            (r#"{"key.format":"xml"}"#, 422, 422),
            (r#"{"max.poll.records":0}"#, 422, 42204),
            (r#"{"auto.offset.reset":"soon"}"#, 422, 42204),
            (r#"{"auto.commit.enable":"perhaps"}"#, 422, 42204),
            (r#"{"isolation.level":"committed"}"#, 422, 42204),
            (r#"{"fetch.min.bytes":-2}"#, 422, 40001),
            (r#"{"fetch.min.bytes":10000001}"#, 422, 40001),
            (r#"{"consumer.request.timeout.ms":-1}"#, 422, 42204),
            (r#"{"consumer.instance.timeout.ms":0}"#, 422, 42204),
        ] {
            let error = settings_from_json(json).unwrap_err();
            let actual = (error.status.as_u16(), error.body.error_code);
            assert_eq!(actual, (status, code), "{json}");
        }
    }

    #[test]
    fn names_are_percent_encoded_in_paths() {
        assert_eq!(encode_path_segment("a-b.c_d~1"), "a-b.c_d~1");
        assert_eq!(encode_path_segment("é/ %"), "%C3%A9%2F%20%25");
    }
}
