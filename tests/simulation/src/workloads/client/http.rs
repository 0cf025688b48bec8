//! HTTP/1.1 requests with JSON bodies, on one connection that is kept alive.

use std::io;

use serde_json::Value;
use tokio::io::{
    AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader,
};
use tokio::time::timeout;
use trimaran_tests::client::JsonResponse;
use trimaran_tests::history::ObservedRecord;
use trimaran_types::{KafkaError, Offset};

use super::connection::connect;
use super::fetch::{READ_BYTES, READ_WAIT_MS, observe_json};
use super::{CallError, CallResult, Client, Position, REQUEST_TIMEOUT};
use crate::runtime::network::Stream;

/// A connection to a broker's HTTP listener, without a request in flight.
pub(super) struct Connection {
    address: String,
    stream: BufReader<Stream>,
}

impl Client {
    /// Sends a request, and returns the response if its status is 2xx. `headers` are complete lines.
    /// Consecutive requests go to the same broker until one fails or the client pauses.
    pub(crate) async fn http(
        &mut self,
        method: &str,
        path: &str,
        headers: &str,
        body: Option<&Value>,
    ) -> CallResult<JsonResponse> {
        Ok(self.http_with_token(method, path, headers, body).await?.0)
    }

    /// Like [`Self::http`], and also returns the response's `Consumer-Token`.
    pub(crate) async fn http_with_token(
        &mut self,
        method: &str,
        path: &str,
        headers: &str,
        body: Option<&Value>,
    ) -> CallResult<(JsonResponse, Option<String>)> {
        self.count_requests(1);
        let Connection {
            address,
            mut stream,
        } = match self.http.take() {
            Some(connection) => connection,
            None => {
                let address = self.random_broker().http.clone();
                let stream = connect(&address).await?;
                Connection { address, stream }
            }
        };
        let body = body.map(Value::to_string).unwrap_or_default();
        let request = format!(
            "{method} {path} HTTP/1.1\r\nhost: {address}\r\n{headers}content-length: {}\r\n\r\n{body}",
            body.len()
        );
        let exchange = async {
            stream.write_all(request.as_bytes()).await?;
            stream.flush().await?;
            read_response(&mut stream).await
        };
        let exchanged = timeout(REQUEST_TIMEOUT, exchange).await;
        let (response, is_reusable, token) = exchanged
            .unwrap_or_else(|elapsed| Err(elapsed.into()))
            .map_err(|error| CallError::NoResponse(format!("{address}: {error}")))?;
        if is_reusable && response.status < 500 {
            self.http = Some(Connection { address, stream });
        }
        if response.is_success() {
            Ok((response, token))
        } else {
            Err(CallError::Http(response))
        }
    }

    /// Makes the next request choose a broker again, as a load balancer may.
    pub(crate) fn close_http(&mut self) {
        self.http = None;
    }

    /// Sends a `GET` request and returns the body of the response.
    pub(crate) async fn get(&mut self, path: &str) -> CallResult<Value> {
        Ok(self.http("GET", path, "", None).await?.body)
    }

    /// Sends a `POST` request and returns the body of the response.
    pub(crate) async fn post(&mut self, path: &str, body: &Value) -> CallResult<Value> {
        let headers = "content-type: application/json\r\n";
        Ok(self.http("POST", path, headers, Some(body)).await?.body)
    }

    /// Requests records in the JSON format, and returns each with the index of its partition.
    pub(crate) async fn get_records(
        &mut self,
        path: &str,
    ) -> CallResult<Vec<(u32, ObservedRecord)>> {
        let headers = "accept: application/vnd.kafka.json.v2+json\r\n";
        let response = match self.http("GET", path, headers, None).await {
            Err(CallError::Http(response))
                if response.body["kafka_error"] == KafkaError::OffsetOutOfRange.name() =>
            {
                return Err(CallError::Kafka(KafkaError::OffsetOutOfRange));
            }
            result => result?,
        };
        parse_records(&response)
    }

    /// Reads through any broker, records the read, and advances `position`.
    pub(crate) async fn read_over_http(
        &mut self,
        position: &mut Position,
    ) -> CallResult<Vec<ObservedRecord>> {
        let (partition, from) = (&position.partition, position.next);
        let isolation = if position.read_committed {
            "&isolation_level=read_committed"
        } else {
            ""
        };
        let path = format!(
            "/topics/{}/partitions/{}/records?offset={from}&timeout={READ_WAIT_MS}\
             &max_bytes={READ_BYTES}{isolation}",
            partition.topic, partition.index
        );
        let result = self.get_records(&path).await;
        let result: CallResult<Vec<_>> =
            result.map(|records| records.into_iter().map(|(_, record)| record).collect());
        self.record_read(position, from, &result);
        let records = result?;
        position.next = records.last().map_or(from, |last| last.offset.next());
        Ok(records)
    }
}

/// Returns the records of a response, each with the index of its partition.
pub(crate) fn parse_records(response: &JsonResponse) -> CallResult<Vec<(u32, ObservedRecord)>> {
    let parse = |record: &Value| {
        let partition = u32::try_from(record["partition"].as_u64()?).ok()?;
        let offset = Offset(record["offset"].as_i64()?);
        Some((
            partition,
            observe_json(offset, &record["key"], &record["value"]),
        ))
    };
    let records: Option<Vec<_>> = response
        .body
        .as_array()
        .and_then(|it| it.iter().map(parse).collect());
    records.ok_or_else(|| CallError::Invalid(format!("expected records: {response}")))
}

/// Reads one response, and returns it with whether the connection stays open and its `Consumer-Token`.
async fn read_response(
    stream: &mut (impl AsyncBufRead + Unpin),
) -> io::Result<(JsonResponse, bool, Option<String>)> {
    let status_line = read_line(stream).await?;
    let status = status_line.split(' ').nth(1).unwrap_or_default();
    let status = status.parse().map_err(io::Error::other)?;
    let (mut length, mut is_chunked, mut is_reusable) = (0, false, true);
    let mut token = None;
    loop {
        let line = read_line(stream).await?.to_ascii_lowercase();
        match line.split_once(": ") {
            Some(("content-length", value)) => length = value.parse().map_err(io::Error::other)?,
            Some(("transfer-encoding", "chunked")) => is_chunked = true,
            Some(("connection", "close")) => is_reusable = false,
            Some(("consumer-token", value)) => token = Some(value.to_owned()),
            None if line.is_empty() => break,
            _ => {}
        }
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await?;
    while is_chunked {
        let size = usize::from_str_radix(&read_line(stream).await?, 16);
        let (start, size) = (body.len(), size.map_err(io::Error::other)?);
        body.resize(start + size, 0);
        stream.read_exact(&mut body[start..]).await?;
        read_line(stream).await?;
        is_chunked = size > 0;
    }
    let body = if body.is_empty() {
        Value::Null
    } else {
        serde_json::from_slice(&body).unwrap_or_else(|_| String::from_utf8_lossy(&body).into())
    };
    Ok((JsonResponse { status, body }, is_reusable, token))
}

async fn read_line(stream: &mut (impl AsyncBufRead + Unpin)) -> io::Result<String> {
    let mut line = String::new();
    stream.read_line(&mut line).await?;
    let line = line.strip_suffix("\r\n").map(str::to_owned);
    line.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn read_response_ends_at_the_end_of_each_body() {
        let mut stream: &[u8] = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n\
            3\r\n[1,\r\n2\r\n2]\r\n0\r\n\r\n\
            HTTP/1.1 204 No Content\r\n\r\n\
            HTTP/1.1 503 Service Unavailable\r\ncontent-length: 2\r\nconnection: close\r\n\r\n{}\
            HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n[]";
        for (status, body, is_reusable) in [
            (200, json!([1, 2]), true),
            (204, Value::Null, true),
            (503, json!({}), false),
        ] {
            let response = read_response(&mut stream).await.unwrap();
            assert_eq!(response, (JsonResponse { status, body }, is_reusable, None));
        }
        let error = read_response(&mut stream).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
    }
}
