//! Parses and validates the parameters of a request: those in its path and its query string, and
//! the `Idempotency-Key` header, which makes a produce request safe to retry.

use std::num::NonZeroUsize;

use axum::extract::{FromRequestParts, Query, RawPathParams};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue};
use serde::de::DeserializeOwned;
use trimaran_api::ApiError;
use trimaran_api::headers::{IDEMPOTENCY_KEY, IDEMPOTENT_REPLAYED};
use trimaran_broker_ops::Ops;
use trimaran_broker_ops::groups::GroupId;
use trimaran_types::{ClientInstanceId, KafkaError, PartitionIndex, TopicName};

use super::HttpError;

/// Parses a topic name from a path.
///
/// # Errors
/// Returns 40002 for an illegal topic name, which Kafka also rejects as invalid.
pub fn topic_name(text: &str) -> Result<TopicName, ApiError> {
    TopicName::new(text)
        .map_err(|invalid| ApiError::kafka(KafkaError::InvalidTopicException, invalid.to_string()))
}

/// Parses a partition index from a path.
///
/// # Errors
/// Returns 40402 for a negative number, and 404 for anything else that is not a partition index.
pub fn partition_index(text: &str) -> Result<PartitionIndex, ApiError> {
    text.parse().map(PartitionIndex).map_err(|_| {
        if text.parse::<i32>().is_ok() {
            return ApiError::new(40402, format!("there is no partition {text}"));
        }
        let truncated: String = text.chars().take(64).collect();
        ApiError::new(404, format!("'{truncated}' is not a partition number"))
    })
}

/// Rejects any cluster id other than this cluster's.
pub fn check_cluster(ops: &Ops, text: &str) -> Result<(), ApiError> {
    if text == ops.metadata.cluster_id().to_string() {
        return Ok(());
    }
    let truncated: String = text.chars().take(64).collect();
    Err(ApiError::new(
        404,
        format!("Cluster {truncated} cannot be found."),
    ))
}

/// Rejects invalid path parameters before the request is forwarded or handled.
pub fn validate_path(ops: &Ops, params: &RawPathParams) -> Result<(), ApiError> {
    for (name, text) in params {
        match name {
            "cluster" => check_cluster(ops, text)?,
            "topic" => drop(topic_name(text)?),
            "partition" => drop(partition_index(text)?),
            _ => {}
        }
    }
    Ok(())
}

/// The decoded path parameters. A field is empty if the route has no parameter of its name.
///
/// This custom extractor exists so that a parameter that is not UTF-8 gets an error in this API's
/// format.
#[derive(Debug, Default)]
pub struct PathParams {
    pub cluster: String,
    pub broker: String,
    pub topic: String,
    pub partition: String,
    pub group: String,
    /// An HTTP consumer.
    pub instance: String,
    /// A member of a group.
    pub consumer: String,
    pub user: String,
    pub subject: String,
    pub version: String,
    /// The id of a schema or a token.
    pub id: String,
    pub guid: String,
    /// The name of a setting or a mirror.
    pub name: String,
    /// The segments that `{*path}` matches.
    pub remainder: String,
}

impl<S: Send + Sync> FromRequestParts<S> for PathParams {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Self::Rejection> {
        let unreadable = |_| ApiError::new(400, "the path is not valid UTF-8 once decoded");
        let params = RawPathParams::from_request_parts(parts, state)
            .await
            .map_err(unreadable)?;
        let mut path = Self::default();
        for (name, value) in &params {
            let field = match name {
                "cluster" => &mut path.cluster,
                "broker" => &mut path.broker,
                "topic" => &mut path.topic,
                "partition" => &mut path.partition,
                "group" => &mut path.group,
                "instance" => &mut path.instance,
                "consumer" => &mut path.consumer,
                "user" => &mut path.user,
                "subject" | "context" => &mut path.subject,
                "version" => &mut path.version,
                "id" | "token_id" => &mut path.id,
                "guid" => &mut path.guid,
                "name" | "mirror" => &mut path.name,
                "path" => &mut path.remainder,
                _ => {
                    return Err(ApiError::new(500, format!("unknown path parameter {name}")).into());
                }
            };
            value.clone_into(field);
        }
        Ok(path)
    }
}

/// The decoded query parameters, looked up by name.
///
/// An invalid number is rejected with status 400 and error code 40002, as in other REST proxies.
/// Unknown parameters are ignored. A name also matches in another case and with other separators, so that
/// `maxBytes`, `max-bytes` and `max.bytes` are all `max_bytes`.
#[derive(Debug, Default)]
pub struct QueryArgs(Vec<(String, String)>);

impl<S: Send + Sync> FromRequestParts<S> for QueryArgs {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, HttpError> {
        Ok(Self::parse(parts)?)
    }
}

impl QueryArgs {
    pub fn parse(head: &Parts) -> Result<Self, ApiError> {
        let Query(args) = Query::try_from_uri(&head.uri)
            .map_err(|error| bad_request(format!("invalid query string: {error}")))?;
        Ok(Self(args))
    }

    /// Returns the parameter's value, if it is present and not empty.
    pub fn text(&self, name: &str) -> Option<&str> {
        let exact = self.0.iter().find(|(key, _)| key == name);
        let (_, value) = exact.or_else(|| self.0.iter().find(|(key, _)| is_spelling(key, name)))?;
        (!value.is_empty()).then_some(value.as_str())
    }

    /// Returns the topic that the query names, in the spelling of any API version.
    pub fn topic(&self) -> Option<&str> {
        self.text_among(&["topic", "topic_name", "topics"])
    }

    /// Returns the partition that the query names, in the spelling of any API version.
    pub fn partition(&self) -> Option<&str> {
        self.text_among(&["partition", "partition_id", "partitions"])
    }

    /// Returns the value of the first of several names of a parameter that is present.
    pub fn text_among(&self, names: &[&str]) -> Option<&str> {
        names.iter().find_map(|name| self.text(name))
    }

    /// Parses the parameter as the name of an enum's variant, if it is present.
    pub fn choice<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, ApiError> {
        let choice = self
            .text(name)
            .map(|text| serde_json::from_value(text.into()));
        choice
            .transpose()
            .map_err(|error| bad_request(format!("invalid value for '{name}': {error}")))
    }

    /// Returns all values of a repeated parameter in their order, including empty ones.
    pub fn all(&self, name: &str) -> Vec<String> {
        let matching = self.0.iter().filter(|(key, _)| is_spelling(key, name));
        matching.map(|(_, value)| value.clone()).collect()
    }

    /// Parses a parameter that is true if it has no value, and false if it is absent.
    pub fn flag(&self, name: &str) -> Result<bool, ApiError> {
        let value = self.all(name).first().map(|text| text.to_ascii_lowercase());
        match value.as_deref() {
            None | Some("false" | "0") => Ok(false),
            Some("" | "true" | "1") => Ok(true),
            Some(_) => Err(bad_request(format!(
                "invalid value for '{name}': expected true or false"
            ))),
        }
    }

    /// Returns the id in the parameter `instance`, if there is one.
    pub fn client_instance(&self) -> Result<Option<ClientInstanceId>, ApiError> {
        let id = self.text("instance").map(str::parse).transpose();
        id.map_err(|error| bad_request(format!("'instance' is not a client instance id: {error}")))
    }

    /// Parses how long a read may wait for records, in milliseconds.
    pub fn wait_ms(&self) -> Result<Option<u64>, ApiError> {
        self.number_among(&["timeout", "timeout_ms", "wait_ms"])
    }

    /// Parses the maximum number of records of a read.
    pub fn records_max(&self) -> Result<Option<NonZeroUsize>, ApiError> {
        let parse = |count: u64| {
            let limit = NonZeroUsize::new(usize::try_from(count).unwrap_or(usize::MAX));
            let message =
                "invalid value '0' for the number of records: expected a positive integer";
            limit.ok_or_else(|| bad_request(message.to_owned()))
        };
        let names = ["count", "max_records", "max_poll_records", "limit"];
        self.number_among(&names)?.map(parse).transpose()
    }

    /// Parses the first of several names of a parameter that is present, like [`Self::number`].
    fn number_among(&self, names: &[&str]) -> Result<Option<u64>, ApiError> {
        let present = names.iter().find(|name| self.text(name).is_some());
        present.map_or(Ok(None), |name| self.number(name))
    }

    /// Parses the parameter as a non-negative integer, if it is present.
    pub fn number(&self, name: &str) -> Result<Option<u64>, ApiError> {
        let Some(text) = self.text(name) else {
            return Ok(None);
        };
        text.parse().map(Some).map_err(|_| {
            let truncated: String = text.chars().take(64).collect();
            bad_request(format!(
                "invalid value '{truncated}' for '{name}': expected a non-negative integer"
            ))
        })
    }
}

/// Returns whether two names differ at most in their case and separators.
fn is_spelling(given: &str, name: &str) -> bool {
    fn letters(text: &str) -> impl Iterator<Item = u8> {
        let bytes = text
            .bytes()
            .filter(|byte| !matches!(byte, b'_' | b'-' | b'.'));
        bytes.map(|byte| byte.to_ascii_lowercase())
    }
    // A name such as `_offset` belongs to a framework or a proxy.
    !given.starts_with('_') && letters(given).eq(letters(name))
}

/// Creates an error with status 400 and error code 40002.
pub fn bad_request(message: String) -> ApiError {
    ApiError::new(40002, message)
}

/// Another spelling of the header `Consumer-Token`.
pub const PREFIXED_CONSUMER_TOKEN: &str = "x-consumer-token";
/// The spelling of `Idempotency-Key` that many other APIs use.
const PREFIXED_IDEMPOTENCY_KEY: &str = "x-idempotency-key";
/// Maximum length of a key, in bytes.
const KEY_BYTES_MAX: usize = 255;

/// Returns the request's idempotency key, without the quotes of a structured field.
///
/// # Errors
/// Returns 400 if the key is empty or too long, or if the header is repeated.
pub fn idempotency_key(headers: &HeaderMap) -> Result<Option<&[u8]>, ApiError> {
    let name = match headers.contains_key(IDEMPOTENCY_KEY) {
        true => IDEMPOTENCY_KEY,
        false => PREFIXED_IDEMPOTENCY_KEY,
    };
    let mut values = headers.get_all(name).iter();
    let Some(value) = values.next() else {
        return Ok(None);
    };
    let key = value.as_bytes().trim_ascii();
    let unquoted = key
        .strip_prefix(b"\"")
        .and_then(|key| key.strip_suffix(b"\""));
    let key = unquoted.unwrap_or(key);
    if key.is_empty() || key.len() > KEY_BYTES_MAX || values.next().is_some() {
        let message = format!(
            "the Idempotency-Key header must appear once and have 1 to {KEY_BYTES_MAX} bytes; \
             this one has {}",
            key.len()
        );
        return Err(ApiError::new(400, message));
    }
    Ok(Some(key))
}

/// Returns the header that marks a response as replayed, or `None` if `is_replayed` is false.
pub fn replayed_header(is_replayed: bool) -> Option<[(&'static str, HeaderValue); 1]> {
    is_replayed.then_some([(IDEMPOTENT_REPLAYED, HeaderValue::from_static("true"))])
}

/// Parses a group id from a path.
pub fn group_id(text: &str) -> Result<GroupId, ApiError> {
    GroupId::new(text)
        .map_err(|invalid| ApiError::kafka(KafkaError::InvalidGroupId, invalid.to_string()))
}

/// Percent-encodes a name, which may contain any characters, as a path segment.
pub fn encode_path_segment(name: &str) -> String {
    let mut text = String::with_capacity(name.len());
    for byte in name.bytes() {
        if byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_' | b'~') {
            text.push(char::from(byte));
        } else {
            text.push_str(&format!("%{byte:02X}"));
        }
    }
    text
}

/// Returns the undecoded topic, if the path is that of a topic's records.
pub fn records_topic(path: &str) -> Option<&str> {
    let topic = path
        .strip_prefix("/v1/topics/")?
        .trim_end_matches('/')
        .strip_suffix("/records")?;
    (!topic.is_empty() && !topic.contains('/')).then_some(topic)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_parameters_are_distinguished_from_missing_resources() {
        let illegal = topic_name("a b").unwrap_err();
        assert_eq!(
            (illegal.status.as_u16(), illegal.body.error_code),
            (400, 40002)
        );
        assert_eq!(topic_name("a.b").unwrap().as_str(), "a.b");
        assert_eq!(partition_index("7").unwrap(), PartitionIndex(7));
        for (text, code) in [
            ("-1", 40402),
            ("x", 404),
            ("99999999999999999999", 404),
            ("", 404),
        ] {
            let error = partition_index(text).unwrap_err();
            assert_eq!(error.body.error_code, code, "{text}");
        }
    }

    #[test]
    fn key_is_unquoted_and_validated() {
        let read = |values: &[&str]| {
            let mut headers = HeaderMap::new();
            for value in values {
                headers.append(IDEMPOTENCY_KEY, value.parse().unwrap());
            }
            idempotency_key(&headers).map(|key| key.map(<[u8]>::to_vec))
        };
        let some = |key: &str| Some(key.as_bytes().to_vec());
        assert_eq!(read(&[]).unwrap(), None);
        assert_eq!(read(&["a b"]).unwrap(), some("a b"));
        assert_eq!(read(&[" \"a b\" "]).unwrap(), some("a b"));
        assert_eq!(read(&["\""]).unwrap(), some("\""));
        let long = "x".repeat(256);
        for bad in [&[""][..], &["\"\""], &[&long], &["a", "a"]] {
            assert_eq!(read(bad).unwrap_err().status, 400, "{bad:?}");
        }
        assert!(read(&[&long[1..]]).is_ok());
    }
}
