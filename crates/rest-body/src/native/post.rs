//! [`PostOptions`]: how the query and the headers of a request turn its body into records.

use std::borrow::Cow;
use std::ops::Range;

use http::{HeaderMap, HeaderName, header};
use serde::Deserialize;
use serde_json::value::RawValue;
use trimaran_api::limits::Limit;
use trimaran_api::rest::native::FieldFormat;
use trimaran_api::{ApiError, describe_json_error};
use trimaran_security::tokens::hide_tokens;
use trimaran_types::limits::{RECORD_HEADERS_MAX, REQUEST_BODY_BYTES_MAX};
use trimaran_types::{Offset, PartitionIndex};

use super::envelope::{
    PostedRecord, check_count, check_timestamp_unit, parse_envelope, parse_object, split_items,
};
use super::invalid;
use super::query::{StrictQuery, percent_decode};
use crate::json_scalar::malformed;
use crate::{Draft, DraftHeader, RecordError};

const PARAMETERS: &[&str] = &[
    "key",
    "partition",
    "timestamp",
    "header",
    "keep_headers",
    "idempotency_header",
    "tombstone",
    "format",
    "expected_offset",
    "expected_cursor",
    "return",
    "batch",
];
const CREDENTIAL_HEADERS: [HeaderName; 3] = [
    header::AUTHORIZATION,
    header::PROXY_AUTHORIZATION,
    header::COOKIE,
];
/// Ignoring one of these would make a write unconditional.
pub const CONDITION_HEADERS: [&str; 4] = [
    "if-match",
    "if-none-match",
    "expected-offset",
    "x-expected-offset",
];
const LINE_MEDIA_TYPES: [&str; 5] = [
    "application/x-ndjson",
    "application/ndjson",
    "application/jsonl",
    "application/jsonlines",
    "application/x-jsonlines",
];
const CLOUD_EVENT: &str = "application/cloudevents+json";
const CLOUD_EVENT_BATCH: &str = "application/cloudevents-batch+json";

/// The values of the parameter `batch`.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Batch {
    None,
    Lines,
    Records,
}

/// The values of the parameter `return`, which are those of the preference in RFC 7240.
#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "snake_case")]
enum Return {
    Minimal,
    Representation,
}

/// How a body is divided into items.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Framing {
    Whole,
    Lines,
    Array,
}

/// What an item is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ItemKind {
    Value,
    Tombstone,
    Envelope,
    CloudEvent,
}

/// The attributes of a CloudEvent that decide where and whether it is stored.
#[derive(Deserialize)]
struct EventIdentity {
    source: String,
    id: String,
    partitionkey: Option<String>,
}

/// Everything of a request that affects its records, except the body.
#[derive(Debug, Clone)]
pub struct PostOptions {
    framing: Framing,
    kind: ItemKind,
    /// The key, the partition, the timestamp and the headers of every record.
    common: Draft<'static>,
    encodes_values: bool,
    /// Whether the media type promises that each line is JSON.
    has_json_lines: bool,
    idempotency_key: Option<Vec<u8>>,
    /// The source and the id of an event in `ce-` headers.
    event_identity: Option<Vec<u8>>,
    /// With `idempotency_header`, the headers of `common` that do not come from the request's headers. The
    /// sender of a webhook signs each attempt again, so a retry repeats only these.
    repeated_headers: Option<Range<usize>>,
    /// The offset that the first record must get.
    pub expected_offset: Option<Offset>,
    /// The text of a cursor that must be at the end of the records' partition.
    pub expected_cursor: Option<String>,
    /// Whether a successful response has no body.
    pub is_response_minimal: bool,
}

/// The records of a request.
#[derive(Debug)]
pub struct PostedBody<'a> {
    /// The records, in order.
    pub records: Vec<PostedRecord<'a>>,
    /// What all attempts at the request have in common, if anything identifies it.
    pub idempotency_key: Option<Vec<u8>>,
    /// The source and the id of each record, if they are CloudEvents and the request has no key of its own.
    pub event_identities: Vec<Vec<u8>>,
}

impl PostOptions {
    /// Parses a request, whose `Idempotency-Key` the caller has parsed.
    ///
    /// # Errors
    /// Returns 400 for an unknown, invalid or contradictory parameter.
    pub fn parse(
        query: Option<&str>,
        headers: &HeaderMap,
        idempotency_key: Option<&[u8]>,
    ) -> Result<Self, ApiError> {
        let query = StrictQuery::parse(query, PARAMETERS)?;
        if let Some(name) = CONDITION_HEADERS
            .into_iter()
            .find(|name| headers.contains_key(*name))
        {
            return Err(invalid(format!(
                "the header '{name}' is not supported; use the parameter expected_cursor"
            )));
        }
        let (framing, kind) = body_layout(&query, headers)?;
        let encodes_values = match query.choice("format")? {
            None => false,
            Some(FieldFormat::Schema) => true,
            Some(_) => {
                return Err(invalid(
                    "a body is stored unchanged, so the only 'format' is schema",
                ));
            }
        };
        let mut options = Self {
            framing,
            kind,
            common: Draft {
                partition: query
                    .number("partition", 0..=u32::MAX.into())?
                    .map(|index| PartitionIndex(index as u32)),
                key: query.text("key")?.map(|key| key.as_bytes().to_vec().into()),
                timestamp: query.time("timestamp")?,
                ..Draft::default()
            },
            encodes_values,
            has_json_lines: framing == Framing::Lines && has_line_media_type(headers),
            idempotency_key: idempotency_key.map(<[u8]>::to_vec),
            event_identity: None,
            repeated_headers: None,
            expected_offset: query.offset("expected_offset")?,
            expected_cursor: query
                .text("expected_cursor")?
                .map(|text| text.trim().to_owned()),
            is_response_minimal: query.choice("return")?.map_or_else(
                || prefers_minimal(headers),
                |choice: Return| choice == Return::Minimal,
            ),
        };
        if options.expected_offset.is_some() && options.expected_cursor.is_some() {
            return Err(invalid(
                "give either 'expected_cursor' or 'expected_offset'",
            ));
        }
        options.add_headers(&query, headers)?;
        if framing == Framing::Whole {
            options.add_event_headers(headers)?;
        }
        Ok(options)
    }

    /// Checks a query without the request that it will be part of.
    ///
    /// # Errors
    /// Returns 400 for an unknown parameter.
    pub fn check_parameter_names(query: Option<&str>) -> Result<(), ApiError> {
        StrictQuery::parse(query, PARAMETERS).map(drop)
    }

    /// Returns whether the body has a list of records.
    pub fn is_batch(&self) -> bool {
        self.framing != Framing::Whole
    }

    /// Returns whether the body is parsed as text, and so must be converted to UTF-8 first.
    pub fn needs_text(&self) -> bool {
        self.is_batch() || self.encodes_values
    }

    /// Returns whether the write has a condition.
    pub const fn is_conditional(&self) -> bool {
        self.expected_offset.is_some() || self.expected_cursor.is_some()
    }

    /// Returns a checksum of what a retry must repeat: the condition, and the records that [`Self::decode`] returned.
    pub fn fingerprint(&self, records: &[PostedRecord<'_>]) -> u32 {
        let mut checksum = 0;
        let mut add = |field: Option<&[u8]>| {
            let length = field.map_or(u64::MAX, |bytes| bytes.len() as u64);
            checksum = crc32c::crc32c_append(checksum, &length.to_be_bytes());
            checksum = crc32c::crc32c_append(checksum, field.unwrap_or_default());
        };
        add(self.expected_cursor.as_deref().map(str::as_bytes));
        add(Some(
            &self
                .expected_offset
                .map_or(-1, |offset| offset.0)
                .to_be_bytes(),
        ));
        let repeated = self
            .repeated_headers
            .clone()
            .unwrap_or(0..self.common.headers.len());
        for PostedRecord {
            draft,
            encodes_key,
            encodes_value,
            ..
        } in records
        {
            let own = &draft.headers[..draft.headers.len() - self.common.headers.len()];
            let numbers = [
                draft.partition.map_or(-1, |partition| partition.0.into()),
                draft.timestamp.map_or(i64::MIN, |time| time.0),
                i64::from(*encodes_key) * 2 + i64::from(*encodes_value),
                (own.len() + repeated.len()).try_into().unwrap_or(i64::MAX),
            ];
            add(Some(numbers.map(i64::to_be_bytes).as_flattened()));
            add(draft.key.as_deref());
            add(draft.value.as_deref());
            for header in own.iter().chain(&self.common.headers[repeated.clone()]) {
                add(Some(header.name.as_bytes()));
                add(header.value.as_deref());
            }
        }
        checksum
    }

    /// Returns the checksum that brokers use below `metadata.version` 12. It omits the headers and the timestamp.
    pub fn body_fingerprint(&self, body: &[u8]) -> u32 {
        let layout = [
            self.framing as u8,
            self.kind as u8,
            self.encodes_values.into(),
            self.common.key.is_some().into(),
        ];
        let key_checksum = crc32c::crc32c(self.common.key.as_deref().unwrap_or_default());
        let condition = self.expected_offset.map_or(-1, |offset| offset.0);
        [
            &layout[..],
            &key_checksum.to_be_bytes(),
            &condition.to_be_bytes(),
            body,
        ]
        .into_iter()
        .fold(0, crc32c::crc32c_append)
    }

    fn add_headers(
        &mut self,
        query: &StrictQuery<'_>,
        headers: &HeaderMap,
    ) -> Result<(), ApiError> {
        let mut kept = Vec::new();
        if !self.needs_text() && self.kind != ItemKind::Tombstone {
            kept.push(header::CONTENT_TYPE);
        } else if self.kind == ItemKind::CloudEvent && !self.encodes_values {
            self.add_header("content-type", CLOUD_EVENT.as_bytes())?;
        }
        for name in query.all("keep_headers").flat_map(|names| names.split(',')) {
            kept.push(header_name(name)?);
        }
        let idempotency_header = query.text("idempotency_header")?;
        if let Some(name) = idempotency_header {
            let name = header_name(name)?;
            let mut values = headers.get_all(&name).iter();
            let (Some(value), None) = (
                values.next().filter(|value| !value.is_empty()),
                values.next(),
            ) else {
                return Err(invalid(format!(
                    "the request must have one header '{:.64}', which is its idempotency key",
                    name.as_str()
                )));
            };
            self.idempotency_key = Some(value.as_bytes().to_vec());
            kept.push(name);
        }
        let mut kept: Vec<_> = headers
            .iter()
            .filter(|(name, _)| kept.contains(name))
            .collect();
        // A proxy or a library may send the headers of a retry in another order.
        kept.sort_by_key(|(name, _)| name.as_str());
        for (name, value) in kept {
            // Browsers and proxies repeat the URL, with its token, in several headers.
            let hidden = str::from_utf8(value.as_bytes()).ok().map(hide_tokens);
            self.add_header(
                name.as_str(),
                hidden.as_deref().map_or(value.as_bytes(), str::as_bytes),
            )?;
        }
        let from_query = self.common.headers.len();
        for assignment in query.all("header") {
            let (name, value) = assignment
                .split_once('=')
                .ok_or_else(|| invalid("invalid value for 'header': expected name=value"))?;
            self.add_header(name, value.as_bytes())?;
        }
        self.repeated_headers = idempotency_header.map(|_| from_query..self.common.headers.len());
        Ok(())
    }

    fn add_header(&mut self, name: &str, value: &[u8]) -> Result<(), ApiError> {
        if self.common.headers.len() == RECORD_HEADERS_MAX {
            return Err(invalid(format!(
                "a record may have at most {RECORD_HEADERS_MAX} headers"
            ))
            .with_limit(Limit::RequestItems));
        }
        self.common.headers.push(DraftHeader {
            name: name.to_owned().into(),
            value: Some(value.to_vec()),
        });
        Ok(())
    }

    /// Maps the binary mode of CloudEvents' HTTP binding to that of its Kafka binding.
    fn add_event_headers(&mut self, headers: &HeaderMap) -> Result<(), ApiError> {
        let attributes = headers
            .iter()
            .filter_map(|(name, value)| Some((name.as_str().strip_prefix("ce-")?, value)));
        let mut attributes: Vec<_> = attributes.collect();
        attributes.sort_by_key(|(attribute, _)| *attribute);
        for (attribute, value) in attributes {
            self.add_header(
                &format!("ce_{attribute}"),
                &decode_attribute(value.as_bytes()),
            )?;
        }
        if self.kind == ItemKind::CloudEvent || !headers.contains_key("ce-specversion") {
            return Ok(());
        }
        let attribute = |name: &str| {
            headers
                .get(name)
                .map(|value| decode_attribute(value.as_bytes()))
        };
        let identity = event_identity(
            &attribute("ce-source").unwrap_or_default(),
            &attribute("ce-id").unwrap_or_default(),
        );
        self.event_identity = Some(identity.map_err(|error| error.to_api_error(None))?);
        if self.common.key.is_none() {
            self.common.key = attribute("ce-partitionkey").map(Cow::Owned);
        }
        Ok(())
    }

    /// Returns the records of the body.
    ///
    /// # Errors
    /// Returns a client error that names the first invalid record.
    pub fn decode<'a>(&'a self, body: &'a [u8]) -> Result<PostedBody<'a>, ApiError> {
        let items = match self.framing {
            Framing::Whole => vec![body],
            Framing::Lines => split_lines(body, self.has_json_lines)?,
            Framing::Array => split_items(body)?,
        };
        let common_bytes =
            self.common.payload_bytes() + size_of_val(self.common.headers.as_slice());
        if common_bytes * items.len() > 2 * REQUEST_BODY_BYTES_MAX {
            return Err(ApiError::new(
                413,
                "the key and the headers in the query are too large to repeat for so many records",
            ));
        }
        let mut identities = Vec::from_iter(self.event_identity.clone());
        let mut records = Vec::with_capacity(items.len());
        for (index, item) in items.into_iter().enumerate() {
            let record = self
                .decode_item(item, &mut identities)
                .and_then(|record| self.complete(record));
            records.push(
                record.map_err(|error| error.to_api_error(self.is_batch().then_some(index)))?,
            );
        }
        if self.idempotency_key.is_some() {
            identities.clear();
        }
        let of_events = (!identities.is_empty()).then(|| identities.concat());
        Ok(PostedBody {
            records,
            idempotency_key: self.idempotency_key.clone().or(of_events),
            event_identities: identities,
        })
    }

    fn decode_item<'a>(
        &self,
        item: &'a [u8],
        identities: &mut Vec<Vec<u8>>,
    ) -> Result<PostedRecord<'a>, RecordError> {
        let mut record = PostedRecord::default();
        match self.kind {
            ItemKind::Value => record.draft.value = Some(item.into()),
            ItemKind::Tombstone if item.is_empty() => {}
            ItemKind::Tombstone => return Err(malformed("the body", "a tombstone has none")),
            ItemKind::Envelope => match parse_envelope(item)? {
                (None, parsed) => record = parsed,
                (Some(_), _) => {
                    return Err(malformed(
                        "topic",
                        "the path names it; a transaction writes to several topics",
                    ));
                }
            },
            ItemKind::CloudEvent => {
                let json = item.strip_prefix("\u{feff}".as_bytes()).unwrap_or(item);
                let event: EventIdentity = parse_object(json)
                    .map_err(|error| malformed("the CloudEvent", describe_json_error(&error)))?;
                identities.push(event_identity(
                    event.source.as_bytes(),
                    event.id.as_bytes(),
                )?);
                let key = event.partitionkey.filter(|_| self.common.key.is_none());
                record.draft.key = key.map(|key| key.into_bytes().into());
                record.draft.value = Some(item.into());
            }
        }
        Ok(record)
    }

    /// Adds what the query and the headers give to every record.
    fn complete<'a>(
        &'a self,
        mut record: PostedRecord<'a>,
    ) -> Result<PostedRecord<'a>, RecordError> {
        let draft = &mut record.draft;
        fill(
            "key",
            &mut draft.key,
            self.common.key.as_deref().map(Cow::Borrowed),
        )?;
        fill("partition", &mut draft.partition, self.common.partition)?;
        fill("timestamp", &mut draft.timestamp, self.common.timestamp)?;
        draft.headers.extend_from_slice(&self.common.headers);
        check_timestamp_unit(draft.timestamp)?;
        draft.check()?;
        record.encodes_value |= self.encodes_values;
        Ok(record)
    }
}

fn fill<T: PartialEq>(
    what: &'static str,
    own: &mut Option<T>,
    common: Option<T>,
) -> Result<(), RecordError> {
    if own.is_none() {
        *own = common;
    } else if common.is_some() && *own != common {
        return Err(malformed(what, "the query names another"));
    }
    Ok(())
}

fn has_media_type(headers: &HeaderMap, name: &str) -> bool {
    let content_type = headers
        .get(header::CONTENT_TYPE)
        .and_then(|value| value.to_str().ok());
    let essence = content_type.and_then(|text| text.split(';').next());
    essence.is_some_and(|essence| essence.trim().eq_ignore_ascii_case(name))
}

fn has_line_media_type(headers: &HeaderMap) -> bool {
    LINE_MEDIA_TYPES
        .into_iter()
        .any(|name| has_media_type(headers, name))
}

fn prefers_minimal(headers: &HeaderMap) -> bool {
    let values = headers
        .get_all("prefer")
        .iter()
        .filter_map(|value| value.to_str().ok());
    let mut preferences = values.flat_map(|value| value.split([',', ';']));
    preferences.any(|preference| {
        preference
            .replace([' ', '\t', '"'], "")
            .eq_ignore_ascii_case("return=minimal")
    })
}

fn body_layout(
    query: &StrictQuery<'_>,
    headers: &HeaderMap,
) -> Result<(Framing, ItemKind), ApiError> {
    let is_type = |name: &str| has_media_type(headers, name);
    let has_lines = has_line_media_type(headers);
    let is_binary_event = headers.contains_key("ce-specversion");
    let is_tombstone = query.flag("tombstone")?;
    Ok(match query.choice("batch")? {
        None | Some(Batch::None) if is_tombstone => (Framing::Whole, ItemKind::Tombstone),
        _ if is_tombstone => {
            return Err(invalid(
                "in a batch, a tombstone is a record whose value is null",
            ));
        }
        None if is_type(CLOUD_EVENT) => (Framing::Whole, ItemKind::CloudEvent),
        None if is_type(CLOUD_EVENT_BATCH) => (Framing::Array, ItemKind::CloudEvent),
        Some(Batch::Lines | Batch::Records) if is_binary_event => {
            return Err(invalid(
                "a CloudEvent with ce- headers is one record; omit 'batch'",
            ));
        }
        None if has_lines && !is_binary_event => (Framing::Lines, ItemKind::Value),
        None | Some(Batch::None) => (Framing::Whole, ItemKind::Value),
        Some(Batch::Lines) => (Framing::Lines, ItemKind::Value),
        Some(Batch::Records) if has_lines => (Framing::Lines, ItemKind::Envelope),
        Some(Batch::Records) => (Framing::Array, ItemKind::Envelope),
    })
}

/// Returns the lines that are not blank. A carriage return alone ends a line only if the body has no line feed.
fn split_lines(body: &[u8], is_json: bool) -> Result<Vec<&[u8]>, ApiError> {
    let separator = if body.contains(&b'\n') { b'\n' } else { b'\r' };
    let mut lines = Vec::new();
    for (number, line) in (1_usize..).zip(body.split(|byte| *byte == separator)) {
        if line.trim_ascii().is_empty() {
            continue;
        }
        check_count(lines.len() + 1)?;
        if is_json && let Err(error) = serde_json::from_slice::<&RawValue>(line) {
            let message = format!(
                "line {number} is not one JSON value (see its column {}), although the content type is NDJSON; \
                 put each value on a line of its own, and send a file with curl's --data-binary instead of -d",
                error.column()
            );
            return Err(invalid(message)
                .with_details(serde_json::json!({ "line": number, "record": lines.len() })));
        }
        lines.push(line.strip_suffix(b"\r").unwrap_or(line));
    }
    Ok(lines)
}

fn header_name(text: &str) -> Result<HeaderName, ApiError> {
    match text.trim().parse() {
        Ok(name) if CREDENTIAL_HEADERS.contains(&name) => Err(invalid(format!(
            "the header '{name}' holds credentials, and is never stored"
        ))),
        Ok(name) => Ok(name),
        Err(_) => Err(invalid(format!("'{text:.24}' is not the name of a header"))),
    }
}

/// Decodes the value of a `ce-` header, which may be a quoted string, and is percent-encoded. Several SDKs do not
/// encode it, so an invalid escape stays as it is.
fn decode_attribute(value: &[u8]) -> Vec<u8> {
    let value = unquote(value).unwrap_or_else(|| value.to_vec());
    let decoded = str::from_utf8(&value)
        .ok()
        .and_then(|text| percent_decode(text, false));
    decoded
        .as_deref()
        .map_or(value.as_slice(), str::as_bytes)
        .to_vec()
}

/// Returns the content of a quoted string (RFC 9110, 5.6.4), or `None` if the value is not exactly one.
fn unquote(value: &[u8]) -> Option<Vec<u8>> {
    let mut bytes = value.strip_prefix(b"\"")?.strip_suffix(b"\"")?.iter();
    let mut content = Vec::with_capacity(value.len());
    while let Some(byte) = bytes.next() {
        content.push(match byte {
            b'"' => return None,
            b'\\' => *bytes.next()?,
            _ => *byte,
        });
    }
    Some(content)
}

/// Returns the identity of an event. It starts with a zero byte, so it differs from every key in a header.
fn event_identity(source: &[u8], id: &[u8]) -> Result<Vec<u8>, RecordError> {
    let mut identity = Vec::new();
    for part in [source, id] {
        if part.is_empty() {
            return Err(malformed("the CloudEvent", "it needs a source and an id"));
        }
        identity.extend((part.len() as u64).to_be_bytes());
        identity.extend(part);
    }
    Ok(identity)
}
