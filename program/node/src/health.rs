//! The readiness of the roles, and the Unix socket that reports it to `trimaran-server health`.
//!
//! A container's health check cannot use `/readyz`: it knows neither the port nor the protocol, which
//! depend on the configuration. The server writes one line to each connection and reads nothing.
//! A second socket beside the first answers `trimaran-server --can-stop` in the same way.

use std::io::{self, Read as _};
use std::os::unix::fs::FileTypeExt as _;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::net::UnixListener;

/// The environment variable that names the socket.
pub const HEALTH_SOCKET_VARIABLE: &str = "TRIMARAN_HEALTH_SOCKET";

const READY: &str = "ready";
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after a failed `accept`, which would otherwise be retried in a busy loop.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// The question that a socket answers.
#[derive(Debug, Clone, Copy)]
pub(crate) enum SocketKind {
    Health,
    CanStop,
}

impl SocketKind {
    pub(crate) fn path(self, health_socket: &Path) -> PathBuf {
        let mut path = health_socket.as_os_str().to_owned();
        if matches!(self, Self::CanStop) {
            path.push(".stop");
        }
        path.into()
    }
}

/// The readiness probes of the roles that this process runs.
#[derive(Clone)]
pub(crate) struct Probes {
    pub(crate) controller: Option<trimaran_controller::ReadinessProbe>,
    pub(crate) broker: Option<trimaran_broker::server::ReadinessProbe>,
}

impl Probes {
    /// Returns the reasons why the node is not ready. The list is empty if it is ready.
    pub(crate) fn reasons(&self) -> Vec<String> {
        // The broker serves while its controller waits for an operator.
        let controller = self
            .controller
            .iter()
            .filter(|it| !it.awaits_replacement())
            .flat_map(|it| it.reasons());
        let broker = self.broker.iter().flat_map(|it| it.reasons());
        let controller = controller.map(|reason| format!("controller: {reason}"));
        let broker = broker.map(|reason| format!("broker: {reason}"));
        controller.chain(broker).collect()
    }

    /// Returns the reasons why the node should not stop now. The probe of either role covers both, but passes
    /// while its own role has not started.
    async fn stop_reasons(&self) -> Vec<String> {
        let controller = self.controller.as_ref();
        if let Some(controller) = controller.filter(|probe| !probe.awaits_replacement()) {
            let reasons = controller.stop_reasons().await;
            if !reasons.is_empty() {
                return reasons;
            }
        }
        match &self.broker {
            Some(broker) => broker.stop_reasons().await,
            None => Vec::new(),
        }
    }
}

/// Binds the socket, replacing one that an earlier process left behind.
pub(crate) fn bind(path: &Path) -> io::Result<UnixListener> {
    let is_socket = std::fs::symlink_metadata(path).is_ok_and(|it| it.file_type().is_socket());
    if is_socket && UnixStream::connect(path).is_err() {
        std::fs::remove_file(path)?;
    }
    UnixListener::bind(path)
}

/// Answers every connection with the result of the probe that `kind` selects.
pub(crate) async fn serve(listener: UnixListener, probes: Probes, kind: SocketKind) {
    loop {
        let Ok((mut stream, _)) = listener.accept().await else {
            tokio::time::sleep(ACCEPT_BACKOFF).await;
            continue;
        };
        let reasons = match kind {
            SocketKind::Health => probes.reasons(),
            SocketKind::CanStop => probes.stop_reasons().await,
        };
        let response = match reasons.is_empty() {
            true => READY.to_owned(),
            false => reasons.join("; "),
        };
        // The response fits into the socket's buffer. A write fails only if the caller has gone.
        let _ = stream.write_all(response.as_bytes()).await;
    }
}

/// Asks the server that listens at `socket` whether it is ready.
///
/// # Errors
/// Returns the reasons why it is not ready, or why it did not respond.
pub fn query_health(socket: &Path) -> Result<(), String> {
    let query = || {
        let mut stream = UnixStream::connect(socket)?;
        stream.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        io::Result::Ok(response)
    };
    match query() {
        Ok(response) if response == READY => Ok(()),
        Ok(reasons) => Err(reasons),
        Err(error) => Err(format!(
            "no server responds at {}: {error}",
            socket.display()
        )),
    }
}

/// Asks the server whose health socket is `socket` whether it can stop now.
///
/// # Errors
/// Returns the reasons why it should wait, or why it did not respond.
pub fn query_can_stop(socket: &Path) -> Result<(), String> {
    query_health(&SocketKind::CanStop.path(socket))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_an_abandoned_socket_is_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("health");
        let first = bind(&path).unwrap();
        assert_eq!(bind(&path).unwrap_err().kind(), io::ErrorKind::AddrInUse);
        drop(first);
        bind(&path).unwrap();

        let file = directory.path().join("file");
        std::fs::write(&file, "data").unwrap();
        bind(&file).unwrap_err();
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "data");
    }

    #[tokio::test]
    async fn a_starting_broker_is_reported_with_its_reason() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("health");
        assert!(
            query_health(&path)
                .unwrap_err()
                .starts_with("no server responds")
        );
        let probes = Probes {
            controller: None,
            broker: Some(trimaran_broker::server::ReadinessProbe::default()),
        };
        tokio::spawn(serve(bind(&path).unwrap(), probes, SocketKind::Health));
        let response = tokio::task::spawn_blocking(move || query_health(&path));
        let reasons = response.await.unwrap().unwrap_err();
        assert_eq!(
            reasons,
            "broker: the broker has not caught up with the metadata log yet"
        );
    }
}
