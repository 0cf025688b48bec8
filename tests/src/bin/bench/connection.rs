//! [`Connection`]: a minimal HTTP client, so that the benchmark measures the server.
//!
//! It sends pre-encoded requests one at a time on a keep-alive connection, and only parses
//! responses with a content length.

use anyhow::{Context as _, Result, ensure};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

/// A keep-alive HTTP connection.
#[derive(Debug)]
pub(crate) struct Connection {
    stream: TcpStream,
    buffer: Vec<u8>,
}

impl Connection {
    pub(crate) async fn open(address: &str) -> Result<Self> {
        let stream = TcpStream::connect(address)
            .await
            .context("cannot connect")?;
        stream.set_nodelay(true)?;
        let buffer = Vec::with_capacity(64 * 1024);
        Ok(Self { stream, buffer })
    }

    /// Sends `request`, and fails if the response or any record in it reports a server error.
    pub(crate) async fn exchange(&mut self, request: &[u8]) -> Result<()> {
        self.call(request).await?;
        let succeeded = find(&self.buffer, b"\"error_code\":5").is_none();
        ensure!(succeeded, "{}", self.response_start());
        Ok(())
    }

    /// Sends `request`, and checks the status of the response.
    async fn call(&mut self, request: &[u8]) -> Result<()> {
        self.stream.write_all(request).await?;
        self.buffer.clear();
        let (head_end, length) = loop {
            let count = self.stream.read_buf(&mut self.buffer).await?;
            ensure!(count > 0, "the connection was closed");
            if let Some(head_end) = find(&self.buffer, b"\r\n\r\n") {
                break (head_end + 4, content_length(&self.buffer[..head_end])?);
            }
        };
        while self.buffer.len() < head_end + length {
            let count = self.stream.read_buf(&mut self.buffer).await?;
            ensure!(count > 0, "the connection was closed during a response");
        }
        let succeeded = self.buffer.starts_with(b"HTTP/1.1 20");
        ensure!(succeeded, "{}", self.response_start());
        Ok(())
    }

    fn response_start(&self) -> String {
        String::from_utf8_lossy(&self.buffer[..self.buffer.len().min(600)]).into_owned()
    }
}

fn content_length(head: &[u8]) -> Result<usize> {
    let head = std::str::from_utf8(head)?.to_ascii_lowercase();
    if head.starts_with("http/1.1 204") {
        return Ok(0);
    }
    let line = head
        .lines()
        .find_map(|line| line.strip_prefix("content-length:"));
    Ok(line
        .with_context(|| format!("response has no content length: {head}"))?
        .trim()
        .parse()?)
}

fn find(bytes: &[u8], needle: &[u8]) -> Option<usize> {
    bytes
        .windows(needle.len())
        .position(|window| window == needle)
}
