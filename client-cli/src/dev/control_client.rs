//! The client of a running development cluster's control socket.

use std::path::Path;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use trimaran_api::describe_json_error;

use super::control::{LINE_BYTES_MAX, RESPONSE_TIMEOUT, Request, Response, open_socket};
use super::node_view::NodeView;
use crate::failure::{Failure, Result};

/// Sends a control request to the cluster in `directory`.
pub(super) async fn send_request(directory: &Path, request: Request) -> Result<Vec<NodeView>> {
    let stream = connect(directory).map_err(|error| {
        Failure::failed(format!(
            "no development cluster is running in {} ({error})",
            directory.display()
        ))
        .try_next(format!("trimaran dev --data {}", directory.display()))
    })?;
    let lost = |error: std::io::Error| {
        Failure::failed(format!("the cluster closed the connection: {error}"))
    };
    let response = tokio::time::timeout(RESPONSE_TIMEOUT, exchange(stream, request));
    let line = response
        .await
        .map_err(|_| Failure::failed("the cluster did not respond in time"))?
        .map_err(lost)?;
    match serde_json::from_str(&line) {
        Ok(Response::Nodes(nodes)) => Ok(nodes),
        Ok(Response::Rejected(reason)) => Err(Failure::failed(reason).try_next(format!(
            "trimaran dev status --data {}",
            directory.display()
        ))),
        Err(error) => Err(Failure::failed(format!(
            "invalid control response: {}",
            describe_json_error(&error)
        ))),
    }
}

fn connect(directory: &Path) -> std::io::Result<UnixStream> {
    let stream = open_socket(directory, std::os::unix::net::UnixStream::connect)?;
    stream.set_nonblocking(true)?;
    UnixStream::from_std(stream)
}

async fn exchange(mut stream: UnixStream, request: Request) -> std::io::Result<String> {
    let mut bytes = serde_json::to_vec(&request)?;
    bytes.push(b'\n');
    stream.write_all(&bytes).await?;
    let mut line = String::new();
    stream
        .take(LINE_BYTES_MAX)
        .read_to_string(&mut line)
        .await?;
    Ok(line)
}
