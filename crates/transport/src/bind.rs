//! Opens listeners. Only loopback addresses are allowed unless the caller permits others.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use tokio::net::{TcpListener, TcpSocket, lookup_host};
use trimaran_config::Deployment;

use crate::{Listener, simulated};

/// Maximum attempts to find an ephemeral port that is free on all of the host's addresses.
const BIND_ATTEMPTS_MAX: usize = 32;

/// How many connections may wait to be accepted, unless `net.core.somaxconn` is lower. Beyond that, the
/// kernel drops packets, which delays clients by seconds when they all reconnect after a failover.
const BACKLOG: u32 = 4096;

/// An error that prevents a listener from being opened.
#[derive(Debug, thiserror::Error)]
pub enum BindError {
    /// The address is not in `host:port` form, or the host does not resolve.
    #[error("'{address}' is not a usable host:port: {cause}")]
    Address {
        /// The configured address.
        address: String,
        /// The reason why the address is unusable.
        cause: String,
    },
    /// The address would be reachable from other machines.
    #[error(
        "refusing to listen on {address}: without TLS and authentication only loopback is safe; \
         configure both, or set allow_insecure = true to accept that anyone who reaches this port \
         owns the data"
    )]
    NotLoopback {
        /// The resolved address.
        address: SocketAddr,
    },
    /// The operating system failed to bind the address.
    #[error("cannot listen on {address}: {cause}{}", advice(.cause))]
    Io {
        /// The resolved address.
        address: SocketAddr,
        /// The operating system's error.
        cause: io::Error,
    },
}

impl BindError {
    /// Returns whether retrying is pointless without operator action. A port in use may be
    /// released, and a missing address may appear later.
    pub fn needs_operator(&self) -> bool {
        match self {
            Self::Address { .. } => false,
            Self::NotLoopback { .. } => true,
            Self::Io { cause, .. } => cause.kind() == ErrorKind::PermissionDenied,
        }
    }
}

fn advice(cause: &io::Error) -> &'static str {
    let is_container = Deployment::detect() != Deployment::Machine;
    match cause.kind() {
        ErrorKind::AddrInUse if is_container => {
            ": another listener of this container, or a process that shares its network, listens \
             there; use another port"
        }
        ErrorKind::AddrNotAvailable if is_container => {
            ": this container does not have that address; listen on 0.0.0.0, and name the host's \
             address only in advertised.listeners"
        }
        ErrorKind::AddrInUse => {
            ": another process listens there ('ss -ltnp' shows which); stop it, or use another \
             port"
        }
        ErrorKind::AddrNotAvailable => {
            ": this machine does not have that address ('ip address' lists those it has)"
        }
        ErrorKind::PermissionDenied => ": ports below 1024 require root; use a higher one",
        _ => "",
    }
}

/// Binds `address` (`host:port`) on every local address of the host. Port 0 selects a free port,
/// and `*` means all interfaces. `allow_open` permits addresses other than loopback: the caller
/// passes true for a secured listener, and must warn if it does so for an insecure one.
///
/// # Errors
/// Fails if the address is invalid, in use, or not loopback while `allow_open` is false.
pub async fn bind(address: &str, allow_open: bool) -> Result<Listener, BindError> {
    let socket_addrs = socket_addrs(address).await?;
    check_exposure(&socket_addrs, allow_open)?;
    if let (Some(network), &[address]) = (simulated::network(), socket_addrs.as_slice()) {
        let bound = network.bind(address).await.map(Listener::simulated);
        return bound.map_err(|cause| BindError::Io { address, cause });
    }
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let is_name = host != "localhost" && host.trim_matches(['[', ']']).parse::<IpAddr>().is_err();
    if is_name && !socket_addrs.iter().any(is_exposed) {
        tracing::warn!(
            address,
            ?socket_addrs,
            "the name is loopback on this machine (check /etc/hosts): other machines cannot \
             connect"
        );
    }
    let mut attempts = 0;
    loop {
        attempts += 1;
        match bind_all(&socket_addrs) {
            Err(BindError::Io { cause, .. })
                if cause.kind() == ErrorKind::AddrInUse
                    && socket_addrs
                        .iter()
                        .all(|socket_addr| socket_addr.port() == 0)
                    && attempts < BIND_ATTEMPTS_MAX => {}
            Ok(sockets) => {
                return Listener::from_sockets(sockets).ok_or_else(|| BindError::Address {
                    address: address.to_owned(),
                    cause: "the host has no address".to_owned(),
                });
            }
            Err(error) => return Err(error),
        }
    }
}

/// Resolves `address` to socket addresses, with the preferred one first. A simulated host has exactly
/// one.
async fn socket_addrs(address: &str) -> Result<Vec<SocketAddr>, BindError> {
    let unusable = |cause: &str| BindError::Address {
        address: address.to_owned(),
        cause: cause.to_owned(),
    };
    let parts = address.rsplit_once(':');
    let parts = parts.and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)));
    let (host, port) = parts.ok_or_else(|| unusable("expected host:port"))?;
    if let Some(network) = simulated::network() {
        let ip = simulated::resolve(network, if host == "*" { "0.0.0.0" } else { host });
        let ip = ip.map_err(|error| unusable(&error.to_string()))?;
        return Ok(vec![SocketAddr::new(ip, port)]);
    }
    let dual_stack_ips: [IpAddr; 2] = match host {
        // Bypass the hosts file, which may list only one of the two addresses.
        "localhost" => [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()],
        "*" => [Ipv6Addr::UNSPECIFIED.into(), Ipv4Addr::UNSPECIFIED.into()],
        _ => {
            let resolved = lookup_host(address).await;
            let resolved = resolved.map_err(|error| unusable(&error.to_string()))?;
            let mut socket_addrs = Vec::new();
            for socket_addr in resolved {
                if !socket_addrs.contains(&socket_addr) {
                    socket_addrs.push(socket_addr);
                }
            }
            return Ok(socket_addrs);
        }
    };
    Ok(dual_stack_ips.map(|ip| SocketAddr::new(ip, port)).to_vec())
}

fn is_exposed(socket_addr: &SocketAddr) -> bool {
    !socket_addr.ip().to_canonical().is_loopback()
}

fn check_exposure(socket_addrs: &[SocketAddr], allow_open: bool) -> Result<(), BindError> {
    match socket_addrs.iter().copied().find(is_exposed) {
        Some(address) if !allow_open => Err(BindError::NotLoopback { address }),
        _ => Ok(()),
    }
}

/// Binds all addresses on the same port. Skips addresses that this machine does not have, provided
/// that at least one can be bound.
fn bind_all(socket_addrs: &[SocketAddr]) -> Result<Vec<TcpListener>, BindError> {
    let mut sockets: Vec<TcpListener> = Vec::with_capacity(socket_addrs.len());
    let mut absent = None;
    let mut port = None;
    for socket_addr in socket_addrs {
        let address = SocketAddr::new(socket_addr.ip(), port.unwrap_or(socket_addr.port()));
        let bind_error = |cause| BindError::Io { address, cause };
        match listen(address) {
            Ok(socket) => {
                port = Some(socket.local_addr().map_err(bind_error)?.port());
                sockets.push(socket);
            }
            Err(cause) if is_absent(&cause) => absent = Some(bind_error(cause)),
            // By default the IPv6 wildcard socket also accepts IPv4 connections.
            Err(cause)
                if cause.kind() == ErrorKind::AddrInUse
                    && !sockets.is_empty()
                    && address.ip().is_unspecified() => {}
            Err(cause) => return Err(bind_error(cause)),
        }
    }
    match absent {
        Some(absent) if sockets.is_empty() => Err(absent),
        _ => Ok(sockets),
    }
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    // Otherwise, the closed connections of a previous process would keep the port in use.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// Returns whether the address or its address family is unavailable on this machine.
fn is_absent(cause: &io::Error) -> bool {
    let no_family = rustix::io::Errno::AFNOSUPPORT.raw_os_error();
    cause.kind() == ErrorKind::AddrNotAvailable || cause.raw_os_error() == Some(no_family)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::net::TcpStream;

    use super::*;

    #[tokio::test]
    async fn non_loopback_address_requires_allow_insecure() {
        assert!(bind("127.0.0.1:0", false).await.is_ok());
        for address in ["0.0.0.0:0", "[::]:0", "*:0", "192.0.2.1:0"] {
            let error = bind(address, false).await.unwrap_err();
            assert!(error.needs_operator());
            let error = error.to_string();
            assert!(error.contains("allow_insecure"), "{error}");
            let socket_addrs = socket_addrs(address).await.unwrap();
            assert!(check_exposure(&socket_addrs, true).is_ok(), "{address}");
        }
        for nonsense in ["nonsense", "h:x", "localhost:70000"] {
            let error = bind(nonsense, false).await.unwrap_err();
            assert!(matches!(error, BindError::Address { .. }), "{nonsense}");
        }
    }

    #[tokio::test]
    async fn port_in_use_error_names_the_address() {
        let first = bind("127.0.0.1:0", false).await.unwrap();
        let address = first.local_addr().unwrap().to_string();
        let error = bind(&address, false).await.unwrap_err();
        assert!(!error.needs_operator());
        let error = error.to_string();
        assert!(error.contains(&address), "{error}");
        assert!(error.contains("another process listens there"), "{error}");
    }

    #[tokio::test]
    async fn burst_of_connections_waits_to_be_accepted() {
        let limit = std::fs::read_to_string("/proc/sys/net/core/somaxconn");
        let limit: usize = limit.map_or(128, |it| it.trim().parse().unwrap());
        let listener = bind("127.0.0.1:0", false).await.unwrap();
        let address = listener.local_addr().unwrap();
        for number in 0..limit.min(500) {
            let connected =
                tokio::time::timeout(Duration::from_secs(30), TcpStream::connect(address));
            assert!(matches!(connected.await, Ok(Ok(_))), "connection {number}");
        }
    }

    #[tokio::test]
    async fn localhost_binds_ipv4_and_ipv6_when_available() {
        let has_ipv6 = std::net::TcpListener::bind("[::1]:0").is_ok();
        let listener = bind("localhost:0", false).await.unwrap();
        let addresses = listener.addresses().unwrap();
        assert_eq!(addresses.len(), if has_ipv6 { 2 } else { 1 });
        assert_eq!(Some(&listener.local_addr().unwrap()), addresses.first());
        for address in addresses {
            assert_eq!(address.port(), listener.local_addr().unwrap().port());
            let (connected, accepted) =
                tokio::join!(TcpStream::connect(address), listener.accept());
            let (connected, accepted) = (connected.unwrap(), accepted.unwrap());
            assert_eq!(connected.local_addr().unwrap(), accepted.peer_address());
        }
    }
}
