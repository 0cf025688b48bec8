//! [`exchange`]: sends raw bytes to a listener, to test requests that no HTTP client would send.

use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::response::parse_body;

/// Maximum wait for the response. A listener that hangs on bad input fails the test.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Maximum response size.
const RESPONSE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The first response on a connection.
#[derive(Debug, Clone, PartialEq)]
pub struct RawResponse {
    /// The status, or `None` if the listener closed the connection without responding.
    pub status: Option<u16>,
    /// The body, parsed as JSON if possible.
    pub body: Value,
}

/// Sends `pieces` in order and reads until the response is complete or the connection closes.
///
/// Write errors are ignored, because the listener may already have responded and closed.
pub async fn exchange(address: &str, pieces: &[&[u8]]) -> Result<RawResponse> {
    let work = async {
        let stream = TcpStream::connect(address)
            .await
            .context("cannot connect")?;
        let (mut input, mut output) = stream.into_split();
        let send = async {
            for piece in pieces {
                if output.write_all(piece).await.is_err() {
                    return;
                }
            }
            // Keep the connection open, so that the listener must respond to the bytes it has.
            std::future::pending::<()>().await;
        };
        // Pin one read future, so that `select!` cannot discard bytes already read.
        let response = read_response(&mut input);
        tokio::pin!(response);
        tokio::select! {
            result = &mut response => result,
            () = send => response.await,
        }
    };
    tokio::time::timeout(TIMEOUT, work)
        .await
        .context("timed out waiting for a response")?
}

/// Sends `pieces` and closes the connection without reading a response.
pub async fn hang_up_after(address: &str, pieces: &[&[u8]]) -> Result<()> {
    let mut stream = TcpStream::connect(address)
        .await
        .context("cannot connect")?;
    for piece in pieces {
        stream.write_all(piece).await.context("cannot send")?;
    }
    Ok(())
}

async fn read_response(input: &mut (impl tokio::io::AsyncRead + Unpin)) -> Result<RawResponse> {
    let mut bytes = Vec::new();
    let mut piece = vec![0; 64 * 1024];
    loop {
        if let Some(response) = parse(&bytes, false)? {
            return Ok(response);
        }
        if bytes.len() > RESPONSE_BYTES_MAX {
            bail!("the response is longer than {RESPONSE_BYTES_MAX} bytes");
        }
        // Treat a connection reset as end of stream.
        let count = input.read(&mut piece).await.unwrap_or(0);
        if count == 0 {
            let ended = parse(&bytes, true)?;
            return Ok(ended.unwrap_or(RawResponse {
                status: None,
                body: Value::Null,
            }));
        }
        bytes.extend_from_slice(&piece[..count]);
    }
}

/// Parses a response from `bytes`, or returns `None` if it is incomplete. `ended` marks the end of
/// the stream.
fn parse(bytes: &[u8], ended: bool) -> Result<Option<RawResponse>> {
    let Some(head_end) = find(bytes, b"\r\n\r\n") else {
        return Ok(None);
    };
    let head = String::from_utf8_lossy(&bytes[..head_end]).to_lowercase();
    let status: u16 = head
        .split_whitespace()
        .nth(1)
        .and_then(|status| status.parse().ok())
        .with_context(|| format!("no status in {head:?}"))?;
    let rest = &bytes[head_end + 4..];
    let length = head
        .lines()
        .find_map(|line| line.strip_prefix("content-length:"))
        .and_then(|length| length.trim().parse::<usize>().ok());
    let body = match length {
        Some(length) => rest.get(..length),
        None if head.contains("transfer-encoding: chunked") => match find(rest, b"\r\n0\r\n\r\n") {
            // Handles a single chunk, which is enough for error responses.
            Some(end) => find(rest, b"\r\n").and_then(|start| rest.get(start + 2..end)),
            None => None,
        },
        None => None,
    };
    match body {
        Some(body) => Ok(Some(RawResponse {
            status: Some(status),
            body: parse_body(body),
        })),
        None if ended => Ok(Some(RawResponse {
            status: Some(status),
            body: parse_body(rest),
        })),
        None => Ok(None),
    }
}

fn find(bytes: &[u8], needle: &[u8]) -> Option<usize> {
    bytes
        .windows(needle.len())
        .position(|window| window == needle)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn responses_end_by_length_chunk_or_close() {
        let by_length = b"HTTP/1.1 400 Bad\r\nContent-Length: 8\r\n\r\n{\"a\": 1}";
        let expected = RawResponse {
            status: Some(400),
            body: json!({ "a": 1 }),
        };
        assert_eq!(parse(by_length, false).unwrap(), Some(expected.clone()));
        assert_eq!(parse(&by_length[..45], false).unwrap(), None);
        let by_chunk =
            b"HTTP/1.1 400 Bad\r\nTransfer-Encoding: chunked\r\n\r\n8\r\n{\"a\": 1}\r\n0\r\n\r\n";
        assert_eq!(parse(by_chunk, false).unwrap(), Some(expected));
        let by_close = b"HTTP/1.1 431 Large\r\n\r\n";
        assert_eq!(parse(by_close, false).unwrap(), None);
        assert_eq!(parse(by_close, true).unwrap().unwrap().status, Some(431));
    }
}
