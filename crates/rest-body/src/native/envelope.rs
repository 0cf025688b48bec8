//! Parses records that a JSON object describes: those of batches and of transactions.

use std::borrow::Cow;
use std::fmt;

use serde::de::{Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use trimaran_api::limits::Limit;
use trimaran_api::rest::native::{FieldFormat, TransactionConsumer};
use trimaran_api::{ApiError, describe_json_error};
use trimaran_types::limits::{RECORD_HEADERS_MAX, REQUEST_RECORDS_MAX};
use trimaran_types::{Timestamp, TopicName};

use super::invalid;
use crate::bounded_list::BoundedList;
use crate::json_error::invalid_json;
use crate::json_scalar::{self, decode_base64, malformed, string, string_bytes};
use crate::{Draft, DraftHeader, RecordError};

/// The timestamp with which a read returns a record that has none.
const NO_TIMESTAMP: &str = "-1";

/// A record of a request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PostedRecord<'a> {
    /// The record.
    pub draft: Draft<'a>,
    /// Whether the key is JSON that the topic's schema must encode.
    pub encodes_key: bool,
    /// Whether the value is.
    pub encodes_value: bool,
    /// Whether the record is passed on as a read returned it, so that nothing in it is a mistake of the sender.
    pub was_read: bool,
}

/// The body of a transaction.
#[derive(Debug)]
pub struct PostedTransaction<'a> {
    /// The records with their topics.
    pub records: Vec<(TopicName, PostedRecord<'a>)>,
    /// The receipt to acknowledge.
    pub acknowledge: Option<String>,
    /// The poll to commit.
    pub consumer: Option<TransactionConsumer>,
}

type RawList<'a> = BoundedList<&'a RawValue, REQUEST_RECORDS_MAX>;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct BatchBody<'a> {
    #[serde(borrow)]
    records: RawList<'a>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TransactionBody<'a> {
    #[serde(borrow)]
    records: Option<RawList<'a>>,
    acknowledge: Option<String>,
    consumer: Option<TransactionConsumer>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Envelope<'a> {
    topic: Option<TopicName>,
    #[serde(borrow)]
    key: Option<&'a RawValue>,
    key_format: Option<FieldFormat>,
    /// It is required, so that an omission cannot delete a key.
    #[serde(borrow)]
    value: &'a RawValue,
    format: Option<FieldFormat>,
    #[serde(borrow)]
    headers: Option<Headers<'a>>,
    #[serde(borrow)]
    partition: Option<&'a RawValue>,
    #[serde(borrow)]
    timestamp: Option<&'a RawValue>,
    /// With an offset, the record is passed on as it was read, and `partition` is where it came from.
    offset: Option<u64>,
    /// What a queue has added to such a record.
    delivery_count: Option<IgnoredAny>,
    receipt: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Header<'a> {
    name: String,
    #[serde(borrow)]
    value: Option<&'a RawValue>,
    format: Option<FieldFormat>,
}

/// An object of names and values, or a list of [`Header`]s. Both keep their order and their repetitions.
struct Headers<'a>(Vec<Header<'a>>);

impl<'de: 'a, 'a> Deserialize<'de> for Headers<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(HeadersVisitor)
    }
}

struct HeadersVisitor;

impl<'de> Visitor<'de> for HeadersVisitor {
    type Value = Headers<'de>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            formatter,
            "an object or a list of at most {RECORD_HEADERS_MAX} headers"
        )
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Headers<'de>, A::Error> {
        let mut headers = Vec::new();
        while let Some((name, value)) = map.next_entry()? {
            headers.push(Header {
                name,
                value,
                format: None,
            });
            if headers.len() > RECORD_HEADERS_MAX {
                return Err(A::Error::invalid_length(headers.len(), &self));
            }
        }
        Ok(Headers(headers))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Headers<'de>, A::Error> {
        let mut headers = Vec::new();
        while let Some(header) = list.next_element()? {
            headers.push(header);
            if headers.len() > RECORD_HEADERS_MAX {
                return Err(A::Error::invalid_length(headers.len(), &self));
            }
        }
        Ok(Headers(headers))
    }
}

/// Parses the body of a transaction.
///
/// # Errors
/// Returns a client error that names the first invalid record.
pub fn parse_transaction(body: &[u8]) -> Result<PostedTransaction<'_>, ApiError> {
    let body: TransactionBody<'_> = parse_object(body).map_err(|error| invalid_json(&error))?;
    let mut records = Vec::new();
    for (index, item) in items_of(body.records.unwrap_or_default())?
        .into_iter()
        .enumerate()
    {
        let parsed = parse_envelope(item).and_then(|(topic, record)| {
            Ok((
                topic.ok_or_else(|| malformed("topic", "it is missing"))?,
                record,
            ))
        });
        records.push(parsed.map_err(|error| error.to_api_error(Some(index)))?);
    }
    match (&body.acknowledge, &body.consumer) {
        (None, None) if records.is_empty() => {
            return Err(invalid("the transaction has neither records nor a receipt"));
        }
        (Some(_), Some(_)) => return Err(invalid("give either `acknowledge` or `consumer`")),
        _ => {}
    }
    Ok(PostedTransaction {
        records,
        acknowledge: body.acknowledge,
        consumer: body.consumer,
    })
}

/// Returns the JSON of each item of an array, or of the member `records`.
pub(super) fn split_items(body: &[u8]) -> Result<Vec<&[u8]>, ApiError> {
    let list = match body.trim_ascii_start().first() {
        Some(b'[') => serde_json::from_slice(body),
        _ => serde_json::from_slice(body).map(|body: BatchBody<'_>| body.records),
    };
    items_of(list.map_err(|error| invalid_json(&error))?)
}

fn items_of(list: RawList<'_>) -> Result<Vec<&[u8]>, ApiError> {
    check_count(list.count)?;
    Ok(list
        .items
        .into_iter()
        .map(|item| item.get().as_bytes())
        .collect())
}

pub(super) fn check_count(count: usize) -> Result<(), ApiError> {
    if count <= REQUEST_RECORDS_MAX {
        return Ok(());
    }
    Err(ApiError::new(
        413,
        format!("the request has more than {REQUEST_RECORDS_MAX} records; split it"),
    )
    .with_limit(Limit::RequestItems))
}

/// Parses a struct, which serde would also accept as an array of its fields.
pub(super) fn parse_object<'a, T: Deserialize<'a>>(json: &'a [u8]) -> serde_json::Result<T> {
    if !json.trim_ascii_start().starts_with(b"{") {
        return Err(serde_json::Error::custom("expected a JSON object"));
    }
    serde_json::from_slice(json)
}

/// Parses one record, and its topic if it names one.
pub(super) fn parse_envelope(
    json: &[u8],
) -> Result<(Option<TopicName>, PostedRecord<'_>), RecordError> {
    let envelope: Envelope<'_> = parse_object(json).map_err(|error| {
        RecordError::from_unknown_field(&error)
            .unwrap_or_else(|| malformed("its JSON", describe_json_error(&error)))
    })?;
    let was_read = envelope.offset.is_some();
    if !was_read && (envelope.receipt.is_some() || envelope.delivery_count.is_some()) {
        return Err(malformed(
            "the record",
            "only one that is passed on with its `offset` can have `receipt` or `delivery_count`",
        ));
    }
    if was_read && envelope.key.is_some() && envelope.key_format.is_none() {
        return Err(malformed(
            "the record",
            "it has an `offset`, but its key has no `key_format`; to pass on a queue's records, receive them with \"shape\": \"topic\"",
        ));
    }
    let mut headers = Vec::new();
    for header in envelope.headers.into_iter().flat_map(|headers| headers.0) {
        if header.format == Some(FieldFormat::Schema) {
            return Err(malformed("header", "it cannot have a schema"));
        }
        let value = header
            .value
            .map(|value| decode_field("header", value, header.format.unwrap_or(FieldFormat::Text)));
        headers.push(DraftHeader {
            name: header.name.into(),
            value: value.transpose()?.map(Cow::into_owned),
        });
    }
    let is_tombstone = envelope.value.get() == "null" && envelope.format != Some(FieldFormat::Json);
    let key = envelope
        .key
        .map(|key| decode_field("key", key, envelope.key_format.unwrap_or(FieldFormat::Text)));
    // A read gives a format only to a key that exists.
    let is_json_null = was_read && envelope.key_format == Some(FieldFormat::Json);
    let key = key.or(is_json_null.then_some(Ok(Cow::Borrowed(b"null".as_slice()))));
    let value = (!is_tombstone).then(|| {
        decode_field(
            "value",
            envelope.value,
            envelope.format.unwrap_or(FieldFormat::Json),
        )
    });
    let draft = Draft {
        partition: envelope
            .partition
            .filter(|_| !was_read)
            .map(|raw| json_scalar::partition("partition", raw))
            .transpose()?,
        key: key.transpose()?,
        value: value.transpose()?,
        headers,
        timestamp: envelope
            .timestamp
            .filter(|raw| !was_read || raw.get() != NO_TIMESTAMP)
            .map(json_scalar::timestamp)
            .transpose()?,
    };
    check_timestamp_unit(draft.timestamp.filter(|_| !was_read))?;
    let record = PostedRecord {
        draft,
        encodes_key: envelope.key_format == Some(FieldFormat::Schema),
        encodes_value: envelope.format == Some(FieldFormat::Schema),
        was_read,
    };
    Ok((envelope.topic, record))
}

fn decode_field<'a>(
    what: &'static str,
    raw: &'a RawValue,
    format: FieldFormat,
) -> Result<Cow<'a, [u8]>, RecordError> {
    let json = raw.get().as_bytes();
    match format {
        FieldFormat::Json | FieldFormat::Schema => Ok(json.into()),
        FieldFormat::Text if matches!(json, [b'-' | b'0'..=b'9', ..]) => Ok(json.into()),
        FieldFormat::Text => string_bytes(raw).ok_or_else(|| {
            malformed(
                what,
                "expected a string or a number; other JSON needs the format 'json'",
            )
        }),
        FieldFormat::Binary => string(raw)
            .and_then(|text| decode_base64(&text))
            .map(Cow::Owned)
            .ok_or_else(|| malformed(what, "expected a string in base64")),
    }
}

/// Rejects a time in seconds. As milliseconds it lies in 1970, so retention would delete the record at once.
pub(super) fn check_timestamp_unit(timestamp: Option<Timestamp>) -> Result<(), RecordError> {
    match timestamp {
        Some(Timestamp(1_000_000_000..10_000_000_000)) => Err(malformed(
            "timestamp",
            "it appears to be in seconds; send milliseconds",
        )),
        _ => Ok(()),
    }
}
