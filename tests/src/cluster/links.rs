//! [`Links`]: TCP relays that let a test partition the network between nodes.
//!
//! Each node advertises a relay in front of its inter-node listener. The relay identifies the
//! connecting node from the process that owns the socket, so it can block individual pairs. As on a
//! real network, a cut link reports no error: connections stay open and data arrives once the link
//! heals.

use std::collections::BTreeSet;
use std::net::{SocketAddr, TcpListener as StdListener};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, watch};

use super::NodeName;

/// Pairs of partitioned nodes, with the smaller name first.
type Cuts = BTreeSet<(NodeName, NodeName)>;

/// Finding the owner of a connection scans `/proc`. Unbounded scans would starve the nodes, whose timeouts then
/// cause more connections.
static OWNER_LOOKUPS: Semaphore = Semaphore::const_new(2);

/// Cached contents of `/proc/net/tcp`, and the time at which the read started. Reading is slow when
/// there are many sockets, so one read serves all connections accepted before it.
static SOCKETS: Mutex<Option<(Instant, String)>> = Mutex::new(None);

/// The relays of a cluster.
#[derive(Debug)]
pub(super) struct Links {
    cuts: Arc<watch::Sender<Cuts>>,
    /// Directory of the nodes' configuration files, which identify their processes.
    configs: PathBuf,
}

impl Links {
    pub(super) fn new(root: &Path) -> Self {
        Self {
            cuts: Arc::new(watch::Sender::new(Cuts::new())),
            configs: root.join("config"),
        }
    }

    /// Starts a relay to `node`, which listens at `target`, and returns the relay's address. The
    /// relay runs until the runtime shuts down.
    pub(super) fn relay_to(&self, node: NodeName, target: String) -> Result<String> {
        let listener = StdListener::bind("127.0.0.1:0").context("cannot bind a relay port")?;
        listener.set_nonblocking(true)?;
        let listener = TcpListener::from_std(listener)?;
        let address = listener.local_addr()?;
        let (cuts, configs) = (Arc::clone(&self.cuts), self.configs.clone());
        tokio::spawn(async move {
            while let Ok((stream, peer)) = listener.accept().await {
                let (cuts, configs, target) = (cuts.subscribe(), configs.clone(), target.clone());
                tokio::spawn(async move {
                    let accepted = Instant::now();
                    let permit = OWNER_LOOKUPS.acquire().await;
                    let find = move || owner_of(peer, address, accepted, &configs);
                    let from = tokio::task::spawn_blocking(find).await;
                    drop(permit);
                    // Drop connections from an unidentified process, because its link may be cut.
                    let Some(from) = from.ok().flatten() else {
                        return;
                    };
                    let ends = ordered_pair(from, node);
                    let link = Link { ends, cuts };
                    // Both ends detect a broken connection by themselves.
                    let _ = relay(stream, &target, link).await;
                });
            }
        });
        Ok(address.to_string())
    }

    fn set_cut(&self, nodes: &[NodeName], others: &[NodeName], is_cut: bool) {
        self.cuts.send_modify(|cuts| {
            for node in nodes {
                for other in others {
                    let pair = ordered_pair(*node, *other);
                    if is_cut {
                        cuts.insert(pair);
                    } else {
                        cuts.remove(&pair);
                    }
                }
            }
        });
    }

    /// Partitions `nodes` from `others` in both directions.
    pub(super) fn cut(&self, nodes: &[NodeName], others: &[NodeName]) {
        self.set_cut(nodes, others, true);
    }

    /// Heals the partition between `nodes` and `others`.
    pub(super) fn heal(&self, nodes: &[NodeName], others: &[NodeName]) {
        self.set_cut(nodes, others, false);
    }
}

fn ordered_pair(one: NodeName, other: NodeName) -> (NodeName, NodeName) {
    (one.min(other), one.max(other))
}

/// The two nodes of a relayed connection, and the current cuts.
#[derive(Debug, Clone)]
struct Link {
    ends: (NodeName, NodeName),
    cuts: watch::Receiver<Cuts>,
}

impl Link {
    /// Waits until the link is not cut.
    async fn wait_until_connected(&mut self) -> Result<()> {
        let ends = self.ends;
        self.cuts.wait_for(|cuts| !cuts.contains(&ends)).await?;
        Ok(())
    }
}

async fn relay(stream: TcpStream, target: &str, mut link: Link) -> Result<()> {
    link.wait_until_connected().await?;
    let upstream = TcpStream::connect(target).await?;
    stream.set_nodelay(true)?;
    upstream.set_nodelay(true)?;
    let ((client_reader, client_writer), (upstream_reader, upstream_writer)) =
        (stream.into_split(), upstream.into_split());
    let to_upstream = forward(client_reader, upstream_writer, link.clone());
    let to_client = forward(upstream_reader, client_writer, link);
    // An error closes both directions, but a half-closed connection can still carry a response.
    tokio::try_join!(to_upstream, to_client)?;
    Ok(())
}

async fn forward(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, mut link: Link) -> Result<()> {
    let mut buffer = vec![0; 64 * 1024];
    loop {
        let count = from.read(&mut buffer).await;
        link.wait_until_connected().await?;
        match count? {
            0 => return Ok(to.shutdown().await?),
            count => to.write_all(&buffer[..count]).await?,
        }
    }
}

/// Retries `lookup`, because `/proc/net/tcp` can omit a socket while others open and close.
fn with_retries<T>(lookup: impl Fn() -> Option<T>) -> Option<T> {
    (0..3).find_map(|_| {
        let result = lookup();
        if result.is_none() {
            std::thread::sleep(Duration::from_millis(10));
        }
        result
    })
}

/// Returns the node whose process connected from `peer` to `relay`.
fn owner_of(
    peer: SocketAddr,
    relay: SocketAddr,
    accepted: Instant,
    configs: &Path,
) -> Option<NodeName> {
    // A socket that its process has closed is still listed, with inode 0.
    let inode = inode_of(peer, relay, accepted)
        .or_else(|| with_retries(|| inode_of(peer, relay, Instant::now())))
        .filter(|inode| inode != "0")?;
    let socket = format!("socket:[{inode}]");
    let processes = std::fs::read_dir("/proc").ok()?.flatten();
    processes.into_iter().find_map(|process| {
        let name = node_of(&process.path(), configs)?;
        let files = std::fs::read_dir(process.path().join("fd")).ok()?;
        let links = files
            .flatten()
            .filter_map(|file| file.path().read_link().ok());
        links
            .into_iter()
            .any(|link| link.as_os_str() == socket.as_str())
            .then_some(name)
    })
}

/// Identifies the node that a process runs from the configuration file on its command line.
fn node_of(process: &Path, configs: &Path) -> Option<NodeName> {
    let line = std::fs::read(process.join("cmdline")).ok()?;
    let line = String::from_utf8(line).ok()?;
    let config = line
        .split('\0')
        .map(Path::new)
        .find(|it| it.starts_with(configs))?;
    config.file_stem()?.to_str()?.parse().ok()
}

/// Returns the inode of the TCP socket from `own` to `other`. Both addresses are needed because
/// connections can share a local port.
fn inode_of(own: SocketAddr, other: SocketAddr, since: Instant) -> Option<String> {
    let ends = format!(
        " {} {} ",
        format_proc_address(own)?,
        format_proc_address(other)?
    );
    let mut cached = SOCKETS.lock();
    if cached.as_ref().is_none_or(|(read_at, _)| *read_at < since) {
        let read_at = Instant::now();
        *cached = Some((read_at, std::fs::read_to_string("/proc/net/tcp").ok()?));
    }
    let (_, fields) = cached.as_ref()?.1.split_once(&ends)?;
    fields.split_whitespace().nth(6).map(str::to_owned)
}

/// Formats an address as it appears in `/proc/net/tcp`.
fn format_proc_address(address: SocketAddr) -> Option<String> {
    let SocketAddr::V4(address) = address else {
        return None;
    };
    let ip = u32::from_ne_bytes(address.ip().octets());
    Some(format!("{ip:08X}:{:04X}", address.port()))
}

#[cfg(test)]
mod tests {
    use std::net::TcpStream as StdStream;
    use std::os::fd::AsRawFd as _;

    use super::*;

    #[tokio::test]
    async fn cut_link_delivers_data_after_healing() {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = server.local_addr().unwrap().to_string();
        let ends = (NodeName::Controller(1), NodeName::Broker(1));
        let cuts = watch::Sender::new(Cuts::from([ends]));
        let link = Link {
            ends,
            cuts: cuts.subscribe(),
        };
        let relay_listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(relay_listener.local_addr().unwrap())
            .await
            .unwrap();
        let (accepted, _) = relay_listener.accept().await.unwrap();
        tokio::spawn(async move { relay(accepted, &address, link).await });
        client.write_all(b"late").await.unwrap();
        let wait = std::time::Duration::from_millis(50);
        let early = tokio::time::timeout(wait, server.accept()).await;
        assert!(early.is_err(), "the link is cut");
        cuts.send_replace(Cuts::new());
        let (mut received, _) = server.accept().await.unwrap();
        let mut bytes = [0; 4];
        received.read_exact(&mut bytes).await.unwrap();
        assert_eq!(&bytes, b"late");
    }

    #[test]
    fn distinguishes_sockets_that_share_a_port() {
        let listener = StdListener::bind("127.0.0.1:0").unwrap();
        let shared = listener.local_addr().unwrap();
        let _clients = [(); 2].map(|()| StdStream::connect(shared).unwrap());
        for (socket, other) in &[(); 2].map(|()| listener.accept().unwrap()) {
            let inode = with_retries(|| inode_of(shared, *other, Instant::now())).unwrap();
            let link = std::fs::read_link(format!("/proc/self/fd/{}", socket.as_raw_fd()));
            assert_eq!(link.unwrap(), Path::new(&format!("socket:[{inode}]")));
        }
    }
}
