//! [`Links`]: the network between nodes, which a test can cut for some of them.
//!
//! Each node's listener for others stands behind a relay of its own, whose address the others are told. A
//! relay finds out who connects by the owner of the other end's socket, so that the same listener can be out
//! of reach for one node and not for the next. What is cut is silent, as with a real network: connections stay
//! open, and what was sent arrives when the link is mended.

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

/// Pairs of nodes that do not hear each other, the lesser name first.
type Cuts = BTreeSet<(NodeName, NodeName)>;

/// Finding the owner of a connection scans `/proc`. Unbounded scans would starve the nodes, whose timeouts then
/// cause more connections.
static OWNER_LOOKUPS: Semaphore = Semaphore::const_new(2);

/// The system's list of sockets, and when reading it began. A read is slow when many sockets exist, so one read
/// serves all connections that were accepted before it.
static SOCKETS: Mutex<Option<(Instant, String)>> = Mutex::new(None);

/// The relays of a cluster.
#[derive(Debug)]
pub(super) struct Links {
    cuts: Arc<watch::Sender<Cuts>>,
    /// Configuration files of the cluster's nodes lie here; by them their processes are told apart.
    configs: PathBuf,
}

impl Links {
    pub(super) fn new(root: &Path) -> Self {
        Self {
            cuts: Arc::new(watch::Sender::new(Cuts::new())),
            configs: root.join("config"),
        }
    }

    /// Relays to `node`, which listens at `target`, until the runtime ends; returns the relay's address.
    pub(super) fn relay_to(&self, node: NodeName, target: String) -> Result<String> {
        let listener = StdListener::bind("127.0.0.1:0").context("no port for a relay")?;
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
                    // Who has gone already is not let through: what it has sent may be for a link that is cut.
                    let Some(from) = from.ok().flatten() else {
                        return;
                    };
                    let ends = in_order(from, node);
                    let link = Link { ends, cuts };
                    // A node that is gone, or a broken connection: both ends see it by their own.
                    let _ = relay(stream, &target, link).await;
                });
            }
        });
        Ok(address.to_string())
    }

    fn change(&self, nodes: &[NodeName], others: &[NodeName], is_cut: bool) {
        self.cuts.send_modify(|cuts| {
            for node in nodes {
                for other in others {
                    let pair = in_order(*node, *other);
                    if is_cut {
                        cuts.insert(pair);
                    } else {
                        cuts.remove(&pair);
                    }
                }
            }
        });
    }

    /// From now on none of `nodes` hears any of `others`, and the other way round.
    pub(super) fn cut(&self, nodes: &[NodeName], others: &[NodeName]) {
        self.change(nodes, others, true);
    }

    /// They hear each other again.
    pub(super) fn mend(&self, nodes: &[NodeName], others: &[NodeName]) {
        self.change(nodes, others, false);
    }
}

fn in_order(one: NodeName, other: NodeName) -> (NodeName, NodeName) {
    (one.min(other), one.max(other))
}

/// One connection: whose it is, and what is cut.
#[derive(Debug, Clone)]
struct Link {
    ends: (NodeName, NodeName),
    cuts: watch::Receiver<Cuts>,
}

impl Link {
    /// Waits until the link is whole.
    async fn whole(&mut self) -> Result<()> {
        let ends = self.ends;
        self.cuts.wait_for(|cuts| !cuts.contains(&ends)).await?;
        Ok(())
    }
}

async fn relay(stream: TcpStream, target: &str, mut link: Link) -> Result<()> {
    link.whole().await?;
    let onward = TcpStream::connect(target).await?;
    stream.set_nodelay(true)?;
    onward.set_nodelay(true)?;
    let ((from_near, to_near), (from_far, to_far)) = (stream.into_split(), onward.into_split());
    let there = pass_on(from_near, to_far, link.clone());
    let back = pass_on(from_far, to_near, link);
    // A connection that fails on one side is over on both; one that is closed may still answer.
    tokio::try_join!(there, back)?;
    Ok(())
}

async fn pass_on(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, mut link: Link) -> Result<()> {
    let mut buffer = vec![0; 64 * 1024];
    loop {
        let count = from.read(&mut buffer).await;
        link.whole().await?;
        match count? {
            0 => return Ok(to.shutdown().await?),
            count => to.write_all(&buffer[..count]).await?,
        }
    }
}

/// Looks again for a while: the system's list of sockets may lack one while others come and go.
fn patiently<T>(look: impl Fn() -> Option<T>) -> Option<T> {
    (0..3).find_map(|_| {
        let found = look();
        if found.is_none() {
            std::thread::sleep(Duration::from_millis(10));
        }
        found
    })
}

/// The node of this cluster whose process has connected from `peer` to `relay`.
fn owner_of(
    peer: SocketAddr,
    relay: SocketAddr,
    accepted: Instant,
    configs: &Path,
) -> Option<NodeName> {
    // A socket that its process has closed is still listed, with inode 0.
    let inode = inode_of(peer, relay, accepted)
        .or_else(|| patiently(|| inode_of(peer, relay, Instant::now())))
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

/// Which node a process is, by the configuration file that it was started with.
fn node_of(process: &Path, configs: &Path) -> Option<NodeName> {
    let line = std::fs::read(process.join("cmdline")).ok()?;
    let line = String::from_utf8(line).ok()?;
    let config = line
        .split('\0')
        .map(Path::new)
        .find(|it| it.starts_with(configs))?;
    config.file_stem()?.to_str()?.parse().ok()
}

/// The inode of the TCP socket from `own` to `other`. One end alone does not tell: connections to different places
/// share ports, also with those that are closed.
fn inode_of(own: SocketAddr, other: SocketAddr, since: Instant) -> Option<String> {
    let ends = format!(" {} {} ", as_listed(own)?, as_listed(other)?);
    let mut cached = SOCKETS.lock();
    if cached.as_ref().is_none_or(|(read_at, _)| *read_at < since) {
        let read_at = Instant::now();
        *cached = Some((read_at, std::fs::read_to_string("/proc/net/tcp").ok()?));
    }
    let (_, fields) = cached.as_ref()?.1.split_once(&ends)?;
    fields.split_whitespace().nth(6).map(str::to_owned)
}

/// An address as the system's list of sockets spells it.
fn as_listed(address: SocketAddr) -> Option<String> {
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
    async fn what_is_sent_over_a_cut_link_arrives_when_it_is_mended() {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = server.local_addr().unwrap().to_string();
        let ends = (NodeName::Controller(1), NodeName::Broker(1));
        let cuts = watch::Sender::new(Cuts::from([ends]));
        let link = Link {
            ends,
            cuts: cuts.subscribe(),
        };
        let near = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(near.local_addr().unwrap())
            .await
            .unwrap();
        let (accepted, _) = near.accept().await.unwrap();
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
    fn sockets_that_share_a_port_are_told_apart() {
        let listener = StdListener::bind("127.0.0.1:0").unwrap();
        let shared = listener.local_addr().unwrap();
        let _clients = [(); 2].map(|()| StdStream::connect(shared).unwrap());
        for (socket, other) in &[(); 2].map(|()| listener.accept().unwrap()) {
            let inode = patiently(|| inode_of(shared, *other, Instant::now())).unwrap();
            let link = std::fs::read_link(format!("/proc/self/fd/{}", socket.as_raw_fd()));
            assert_eq!(link.unwrap(), Path::new(&format!("socket:[{inode}]")));
        }
    }
}
