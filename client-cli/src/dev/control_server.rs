//! Serves the control socket of a running development cluster.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::Arc;

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::Semaphore;
use trimaran_api::describe_json_error;

use super::control::{
    LINE_BYTES_MAX, RESPONSE_TIMEOUT, Request, Response, open_socket, socket_path,
};
use super::event::ActionResult;
use super::supervisor::SupervisorHandle;
use crate::failure::{Failure, Result};

/// Maximum number of concurrent connections.
const CONNECTIONS_MAX: usize = 16;

/// Opens the socket in `directory` and serves it until the runtime shuts down.
///
/// The caller holds the directory lock, so an existing socket is left over from a dead process.
pub(super) fn spawn(directory: &Path, nodes: SupervisorHandle) -> Result {
    let path = socket_path(directory);
    let failed = |error: std::io::Error| {
        Failure::failed(format!(
            "cannot open the control socket {}: {error}",
            path.display()
        ))
        .try_next("another directory: --data DIR")
    };
    match std::fs::remove_file(&path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(failed(error)),
        _ => {}
    }
    let listener = open_socket(directory, UnixListener::bind).map_err(failed)?;
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).map_err(failed)?;
    tokio::spawn(async move {
        let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        loop {
            let Ok(permit) = Arc::clone(&permits).acquire_owned().await else {
                return;
            };
            match listener.accept().await {
                Ok((stream, _)) => {
                    let nodes = nodes.clone();
                    tokio::spawn(async move {
                        // Errors are ignored, because a disconnected client needs no response.
                        let _ = tokio::time::timeout(
                            RESPONSE_TIMEOUT,
                            handle_connection(stream, nodes),
                        )
                        .await;
                        drop(permit);
                    });
                }
                Err(_) => tokio::time::sleep(std::time::Duration::from_millis(50)).await,
            }
        }
    });
    Ok(())
}

async fn handle_connection(stream: UnixStream, nodes: SupervisorHandle) -> std::io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut line = String::new();
    (&mut stream)
        .take(LINE_BYTES_MAX)
        .read_line(&mut line)
        .await?;
    let response = match serde_json::from_str::<Request>(&line) {
        Ok(request) => handle_request(request, &nodes).await,
        Err(error) => Response::Rejected(format!(
            "invalid control request: {}",
            describe_json_error(&error)
        )),
    };
    let mut bytes = serde_json::to_vec(&response)?;
    bytes.push(b'\n');
    stream.write_all(&bytes).await?;
    stream.shutdown().await
}

async fn handle_request(request: Request, nodes: &SupervisorHandle) -> Response {
    let to_response = |result: ActionResult| match result {
        Ok(view) => Response::Nodes(vec![view]),
        Err(reason) => Response::Rejected(reason),
    };
    match request {
        Request::Kill { node } => to_response(nodes.kill(node).await),
        Request::Stop { node } => to_response(nodes.stop(node).await),
        Request::Start { node } => to_response(nodes.start(node).await),
        Request::AddBroker => to_response(nodes.add_broker().await),
        Request::Status => Response::Nodes(nodes.views()),
    }
}
