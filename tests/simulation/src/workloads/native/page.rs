//! [`Page`]: a response to a read by cursor, in any of its three formats.

use serde::Deserialize;
use serde_json::Value;
use trimaran_tests::client::JsonResponse;
use trimaran_types::Offset;

use crate::workloads::client::{CallError, CallResult};
use crate::workloads::queues::http::parse;

/// The format of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    Json,
    Lines,
    Events,
}

impl Format {
    pub(super) const fn media_type(self) -> &'static str {
        match self {
            Self::Json => "application/json",
            Self::Lines => "application/x-ndjson",
            Self::Events => "text/event-stream",
        }
    }
}

/// A record of a response.
#[derive(Debug, Deserialize)]
pub(super) struct Record {
    pub(super) partition: u32,
    pub(super) offset: Offset,
    pub(super) key: Value,
    pub(super) value: Value,
}

/// The records of a response, and the cursor that follows them.
#[derive(Debug, Default, Deserialize)]
pub(super) struct Page {
    pub(super) records: Vec<Record>,
    pub(super) cursor: Option<String>,
    /// Whether no records remain. Streams do not report it.
    pub(super) caught_up: bool,
    #[serde(default)]
    pub(super) unavailable_partitions: Vec<u32>,
    /// The error that ended a stream.
    #[serde(skip)]
    pub(super) error: Option<CallError>,
}

impl Page {
    /// Parses the body of a response with status 200.
    pub(super) fn parse(format: Format, body: Value) -> CallResult<Self> {
        match (format, body) {
            (Format::Json, body) => parse(body),
            (Format::Events, body) => Self::parse_events(&parse::<String>(body)?),
            (Format::Lines, Value::String(text)) => Self::parse_lines(&text),
            // The client has parsed a stream of one line as JSON.
            (Format::Lines, line) => Self::parse_lines(&line.to_string()),
        }
    }

    fn parse_lines(text: &str) -> CallResult<Self> {
        let mut page = Self::default();
        let mut batch = Vec::new();
        for line in text.lines().filter(|line| !line.is_empty()) {
            let line = parse_json(line)?;
            if let Some(cursor) = line["cursor"].as_str() {
                page.cursor = Some(cursor.to_owned());
                page.records.append(&mut batch);
            } else if line["offset"].is_null() {
                page.error = Some(stream_error(line["error"].clone())?);
            } else {
                batch.push(parse(line)?);
            }
        }
        if !batch.is_empty() {
            return Err(CallError::missing("the cursor of its last batch"));
        }
        Ok(page)
    }

    fn parse_events(text: &str) -> CallResult<Self> {
        let mut page = Self::default();
        for event in text.split("\n\n") {
            let field = |name: &str| {
                let value = event.lines().find_map(|line| line.strip_prefix(name));
                value.map(str::trim_start)
            };
            match (field("event:"), field("data:").map(parse_json)) {
                (None, Some(data)) => page.records.append(&mut parse(data?)?),
                (Some("error"), Some(data)) => page.error = Some(stream_error(data?)?),
                _ => {}
            }
            if let Some(cursor) = field("id:") {
                page.cursor = Some(cursor.to_owned());
            }
        }
        Ok(page)
    }
}

fn parse_json(text: &str) -> CallResult<Value> {
    serde_json::from_str(text).map_err(|error| CallError::Invalid(format!("{error}: {text}")))
}

/// Converts the error at the end of a stream. An error code starts with the digits of its status.
fn stream_error(body: Value) -> CallResult<CallError> {
    let code: u16 = parse(body["error_code"].clone())?;
    let status = if code < 1_000 { code } else { code / 100 };
    Ok(CallError::Http(JsonResponse { status, body }))
}
