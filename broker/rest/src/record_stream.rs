//! [`StreamFormat`]: the framing of an open-ended response that delivers records as they arrive.

use std::io;

use axum::extract::Request;
use axum::http::{HeaderMap, Uri};
use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, stream};
use serde::Deserialize;
use serde_json::value::RawValue;
use trimaran_api::{ApiError, accepted_media_types};
use trimaran_broker_ops::consumers::{DeliveryId, RecordStream, StreamEvent, StreamItem};
use trimaran_broker_ops::records::follow::escape_line_separators;
use trimaran_broker_rest_common::params::QueryArgs;
use trimaran_types::{Offset, PartitionIndex, TopicName, TopicPartition};

/// The response header that tells nginx to pass on each chunk as it arrives.
pub(super) const UNBUFFERED: (&str, &str) = ("x-accel-buffering", "no");

/// How the items of a record stream are delimited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StreamFormat {
    /// One JSON value per line. An empty line is a keep-alive.
    Lines,
    /// Server-sent events, named `record`, `ping` and `error`.
    Events,
}

/// The fields of an encoded record that go into its event id.
#[derive(Debug, Deserialize)]
struct RecordPlace<'a> {
    topic: &'a str,
    partition: u32,
    offset: i64,
}

/// Parses the id of the last event that the client has received. Browsers send it as a header when they
/// reconnect, and can only pass it as a parameter when they first connect.
pub(super) fn last_event(
    query: &QueryArgs,
    headers: &HeaderMap,
) -> Result<Option<StreamEvent>, ApiError> {
    let in_header = headers
        .get("last-event-id")
        .map(|value| value.to_str().unwrap_or("?"));
    let text = in_header
        .filter(|text| !text.is_empty())
        .or(query.text("last_event_id"));
    let parse = |text: &str| {
        let [delivery, topic, partition, offset] =
            text.splitn(4, ':').collect::<Vec<_>>().try_into().ok()?;
        Some(StreamEvent {
            delivery: delivery.parse().ok()?,
            partition: TopicPartition {
                topic: TopicName::new(topic).ok()?,
                partition: PartitionIndex(partition.parse().ok()?),
            },
            offset: Offset(offset.parse().ok()?),
        })
    };
    let invalid = || {
        ApiError::new(
            400,
            "invalid Last-Event-ID: expected the id of an event of this consumer's stream",
        )
    };
    text.map(|text| parse(text).ok_or_else(invalid)).transpose()
}

impl StreamFormat {
    /// Returns the stream format that the request prefers, if its path supports streaming.
    pub(super) fn from_request(request: &Request) -> Option<Self> {
        is_streamable(request.uri())
            .then(|| Self::from_accept(request.headers()))
            .flatten()
    }

    /// Returns the client's most preferred media type, if that is a stream format.
    pub(super) fn from_accept(headers: &HeaderMap) -> Option<Self> {
        accepted_media_types(headers)?
            .first()
            .and_then(|preferred| {
                [Self::Lines, Self::Events]
                    .into_iter()
                    .find(|format| format.content_type() == preferred)
            })
    }

    /// Returns the media type of this format.
    pub(super) const fn content_type(self) -> &'static str {
        match self {
            Self::Lines => "application/x-ndjson",
            Self::Events => "text/event-stream",
        }
    }

    /// Returns the media type with its charset, without which Python's requests decodes events as Latin-1.
    pub(super) const fn content_type_with_charset(self) -> &'static str {
        match self {
            Self::Lines => "application/x-ndjson; charset=utf-8",
            Self::Events => "text/event-stream; charset=utf-8",
        }
    }

    /// Encodes a consumer's stream as the chunks of a response, which ends after the first error. Events
    /// have ids if `delivery`, the id of the first item with records, is known.
    pub(super) fn encode_stream(
        self,
        records: RecordStream,
        delivery: Option<DeliveryId>,
    ) -> impl Stream<Item = io::Result<Bytes>> + Send {
        stream::unfold(
            Some((records.into_items(), delivery)),
            move |state| async move {
                let (mut items, mut delivery) = state?;
                let encoded = match items.next().await? {
                    Ok(StreamItem::Records(array)) => {
                        let encoded = self.encode_records(&array, delivery);
                        delivery = delivery.map(DeliveryId::next);
                        encoded.map(Bytes::from)
                    }
                    Ok(StreamItem::KeepAlive) => Ok(Bytes::from_static(self.ping())),
                    Ok(StreamItem::Error(error)) => Err(error.into()),
                    Err(broken) => return Some((Err(broken), None)),
                };
                Some(match encoded {
                    Ok(chunk) => (Ok(chunk), Some((items, delivery))),
                    Err(error) => (Ok(self.encode_error(&error).into()), None),
                })
            },
        )
    }

    /// Encodes each element of a JSON array as a separate stream item.
    fn encode_records(
        self,
        array: &[u8],
        delivery: Option<DeliveryId>,
    ) -> Result<Vec<u8>, ApiError> {
        let invalid = |error| {
            ApiError::new(
                500,
                format!("the encoded records are not valid JSON: {error}"),
            )
        };
        let records: Vec<&RawValue> = serde_json::from_slice(array).map_err(invalid)?;
        let mut out = Vec::with_capacity(array.len() + records.len() * 24);
        for record in records {
            let mut id = None;
            if let Some(delivery) = delivery.filter(|_| self == Self::Events) {
                let RecordPlace {
                    topic,
                    partition,
                    offset,
                } = serde_json::from_str(record.get()).map_err(invalid)?;
                id = Some(format!("{delivery}:{topic}:{partition}:{offset}"));
            }
            self.push(&mut out, "record", record.get(), id.as_deref());
        }
        Ok(out)
    }

    /// Returns the bytes of a keep-alive.
    const fn ping(self) -> &'static [u8] {
        match self {
            Self::Lines => b"\n",
            Self::Events => b"event: ping\ndata: {}\n\n",
        }
    }

    /// Encodes the error that ends the stream.
    fn encode_error(self, error: &ApiError) -> Vec<u8> {
        let text = serde_json::to_string(&error.body).unwrap_or_default();
        let mut out = Vec::new();
        self.push(&mut out, "error", &text, None);
        out
    }

    /// Appends an item on a single line. Replacing line breaks with spaces is safe, because JSON
    /// allows them only between tokens. An event's id comes last, because simple clients expect an event to
    /// start with its name and data.
    fn push(self, out: &mut Vec<u8>, event: &str, json: &str, id: Option<&str>) {
        if self == Self::Events {
            out.extend_from_slice(b"event: ");
            out.extend_from_slice(event.as_bytes());
            out.extend_from_slice(b"\ndata: ");
        }
        let on_one_line = json.bytes().map(|byte| match byte {
            b'\n' | b'\r' => b' ',
            byte => byte,
        });
        let start = out.len();
        out.extend(on_one_line);
        escape_line_separators(out, start);
        if let Some(id) = id {
            out.extend_from_slice(b"\nid: ");
            out.extend_from_slice(id.as_bytes());
        }
        out.extend_from_slice(match self {
            Self::Lines => b"\n",
            Self::Events => b"\n\n",
        });
    }
}

/// Returns whether the path is `…/instances/{instance}/records`, the only resource that can be
/// streamed.
fn is_streamable(uri: &Uri) -> bool {
    let mut parts = uri.path().trim_end_matches('/').rsplit('/');
    parts.next() == Some("records") && parts.nth(1) == Some("instances")
}

#[cfg(test)]
mod tests {
    use axum::body::Body;

    use super::*;

    fn requested_format(path: &str, accept: &str) -> Option<StreamFormat> {
        let request = Request::get(path).header("accept", accept);
        StreamFormat::from_request(&request.body(Body::empty()).unwrap())
    }

    #[test]
    fn stream_is_selected_when_preferred_and_the_path_supports_it() {
        let records = "/consumers/g/instances/i/records";
        let json = "application/vnd.kafka.json.v2+json";
        for (path, accept, expected) in [
            (records, "text/event-stream", Some(StreamFormat::Events)),
            (
                records,
                "application/x-ndjson, */*",
                Some(StreamFormat::Lines),
            ),
            (records, json, None),
            (
                records,
                "application/x-ndjson;q=0.1, application/json",
                None,
            ),
            (
                "/topics/instances/partitions/0/records",
                "text/event-stream",
                None,
            ),
            ("/topics", "text/event-stream", None),
        ] {
            assert_eq!(requested_format(path, accept), expected, "{path} {accept}");
        }
    }

    #[test]
    fn each_item_is_encoded_on_one_line() {
        let array = b"[{\"value\":{\"a\":\r\n1}}, {\"value\":\"x\\ny\"}]";
        let lines = StreamFormat::Lines.encode_records(array, None).unwrap();
        let expected = "{\"value\":{\"a\":  1}}\n{\"value\":\"x\\ny\"}\n";
        assert_eq!(std::str::from_utf8(&lines), Ok(expected));
        let events = StreamFormat::Events.encode_records(b"[1]", None).unwrap();
        assert_eq!(events, b"event: record\ndata: 1\n\n");
        let end = StreamFormat::Events.encode_error(&ApiError::new(40403, "gone"));
        let end = String::from_utf8(end).unwrap();
        assert!(
            end.starts_with("event: error\ndata: {\"error_code\":40403,"),
            "{end}"
        );
    }
}
