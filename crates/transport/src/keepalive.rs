//! Detects dead peers with TCP keepalive.
//!
//! A peer that loses power or connectivity does not close its connection. The header timeout closes
//! idle HTTP connections, but an upgraded stream has no such timeout and would hold its connection
//! slot forever.

use std::io;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;

/// Idle time before the first keepalive probe.
const IDLE_TIME: Duration = Duration::from_secs(30);
/// Interval between probes.
const INTERVAL: Duration = Duration::from_secs(10);
/// Number of unacknowledged probes after which the connection fails: one minute of silence in
/// total.
const PROBE_COUNT: u32 = 3;

/// Enables TCP keepalive on the connection.
///
/// # Errors
/// Fails if the socket option cannot be set. The connection remains usable.
pub(crate) fn enable_keepalive(stream: &TcpStream) -> io::Result<()> {
    let keepalive = TcpKeepalive::new()
        .with_time(IDLE_TIME)
        .with_interval(INTERVAL)
        .with_retries(PROBE_COUNT);
    SockRef::from(stream).set_tcp_keepalive(&keepalive)
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn enable_keepalive_sets_socket_options() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (_peer, accepted) = tokio::join!(TcpStream::connect(address), listener.accept());
        let stream = accepted.unwrap().0;
        assert!(!SockRef::from(&stream).keepalive().unwrap());
        enable_keepalive(&stream).unwrap();
        let socket = SockRef::from(&stream);
        assert!(socket.keepalive().unwrap());
        assert_eq!(socket.tcp_keepalive_time().unwrap(), IDLE_TIME);
        assert_eq!(socket.tcp_keepalive_interval().unwrap(), INTERVAL);
        assert_eq!(socket.tcp_keepalive_retries().unwrap(), PROBE_COUNT);
    }
}
