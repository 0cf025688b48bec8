//! [`is_refused`]: detects that a peer process has died by probing its port.
//!
//! A dying process closes its sockets one by one, so its listener may still accept a connection
//! after another connection has broken. Such a connection closes almost immediately, whereas one
//! that stays open shows that the process is alive.

use std::io;
use std::time::Duration;

use tokio::io::AsyncReadExt as _;
use tokio::time::{sleep, timeout};
use trimaran_api::rpc::Connector;

/// The maximum number of probes of a peer that accepts connections and then closes them.
const PROBES_MAX: u32 = 30;
/// The maximum number of probes that get no response.
const NO_RESPONSES_MAX: usize = 3;
const PROBE_TIMEOUT: Duration = Duration::from_millis(50);
/// The initial delay is short: a killed process exits within milliseconds of its first broken
/// connection, and its partitions are unavailable meanwhile.
const PROBE_DELAY_MIN: Duration = Duration::from_millis(1);
const PROBE_DELAY_MAX: Duration = Duration::from_millis(10);
/// A connection that stays open this long was accepted by a live process.
const LISTEN_TIMEOUT: Duration = Duration::from_millis(50);

/// The outcome of one probe.
enum ProbeResult {
    Refused,
    Alive,
    /// The connection was closed: the peer is exiting or accepts no more connections.
    Closed,
    NoResponse,
}

/// Returns whether `host:port` refuses connections. Only a refusal proves that no process is
/// listening; a connection that stays open or a timeout returns false.
pub(crate) async fn is_refused(connector: &Connector, address: &str) -> bool {
    let mut no_responses = 0;
    for probes in 1..=PROBES_MAX {
        match probe(connector, address).await {
            ProbeResult::Refused => return true,
            ProbeResult::Alive => return false,
            ProbeResult::Closed => {}
            ProbeResult::NoResponse => {
                no_responses += 1;
                if no_responses == NO_RESPONSES_MAX {
                    return false;
                }
            }
        }
        sleep((PROBE_DELAY_MIN * probes / 2).clamp(PROBE_DELAY_MIN, PROBE_DELAY_MAX)).await;
    }
    false
}

async fn probe(connector: &Connector, address: &str) -> ProbeResult {
    let mut stream = match timeout(PROBE_TIMEOUT, connector.probe(address)).await {
        Ok(Ok(stream)) => stream,
        Ok(Err(error)) => {
            return match error.kind() {
                io::ErrorKind::ConnectionRefused => ProbeResult::Refused,
                io::ErrorKind::ConnectionReset | io::ErrorKind::ConnectionAborted => {
                    ProbeResult::Closed
                }
                _ => ProbeResult::NoResponse,
            };
        }
        Err(_) => return ProbeResult::NoResponse,
    };
    let mut byte = [0_u8; 1];
    match timeout(LISTEN_TIMEOUT, stream.read(&mut byte)).await {
        // Peers do not send first, but one that does is alive.
        Err(_) | Ok(Ok(1..)) => ProbeResult::Alive,
        Ok(Ok(0) | Err(_)) => ProbeResult::Closed,
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    fn connector() -> Connector {
        Connector::new(Duration::from_secs(1))
    }

    #[tokio::test]
    async fn only_a_closed_port_counts_as_refused() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        assert!(!is_refused(&connector(), &address).await);
        drop(listener);
        assert!(is_refused(&connector(), &address).await);
        assert!(!is_refused(&connector(), "no such host:1").await);
    }

    #[tokio::test]
    async fn closing_listener_is_probed_until_it_refuses() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let dying = tokio::spawn(async move {
            // Accept and close two connections, then close the listener.
            for _ in 0..2 {
                drop(listener.accept().await.unwrap());
            }
        });
        assert!(is_refused(&connector(), &address).await);
        dying.await.unwrap();
    }

    #[tokio::test]
    async fn listener_that_closes_every_connection_is_not_refused() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let full = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                drop(stream);
            }
        });
        assert!(!is_refused(&connector(), &address).await);
        full.abort();
    }
}
