//! [`Network`]: a model of TCP between hosts, which are identified by their machine's index.
//!
//! A socket keeps its packets in order until they can be delivered, which stands for
//! retransmission. A blocked link therefore delays data, and never loses part of a stream.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::task::{Poll, Waker};
use std::time::Duration;

use bytes::{Buf as _, BytesMut};
use rustc_hash::FxHashMap;
use tokio::io::ReadBuf;

use crate::runtime::{random, trace};

/// The time after which an accepted connection, or a client's, fails if its peer is unreachable.
pub(super) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);
/// The time after which Linux gives up on a connection attempt.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(127);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
const FIRST_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 1);
const FIRST_EPHEMERAL_PORT: u16 = 32_768;

/// The two sockets of a connection have ids that differ only in the lowest bit.
pub(super) type SocketId = u64;

/// What one host has sent to another.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Traffic {
    pub(crate) connection_attempts: u64,
    pub(crate) writes: u64,
    pub(crate) bytes: u64,
}

/// One direction between two hosts.
#[derive(Debug, Default)]
struct Link {
    /// The number of faults that block the link.
    blocks: u32,
    extra_latency: Duration,
    traffic: Traffic,
}

#[derive(Debug, PartialEq, Eq, Hash)]
enum Packet {
    Syn,
    SynAck,
    Data(Vec<u8>),
    Fin,
    Reset,
}

/// One end of a connection, as a host and a port.
type Endpoint = (usize, u16);

#[derive(Debug, Default)]
struct Socket {
    local: Endpoint,
    remote: Endpoint,
    timeout: Duration,
    last_contact: Duration,
    /// Undelivered packets, each with the earliest time of its delivery.
    outgoing: VecDeque<(Duration, Packet)>,
    outgoing_bytes: usize,
    received: BytesMut,
    is_established: bool,
    has_sent_fin: bool,
    has_received_fin: bool,
    /// Whether the application has closed the socket. It remains until its packets are delivered.
    is_closed: bool,
    /// Whether the socket is in [`Network::sending`].
    is_sending: bool,
    error: Option<ErrorKind>,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl Socket {
    fn wake_reader(&mut self) {
        self.reader.take().into_iter().for_each(Waker::wake);
    }

    fn wake_writer(&mut self) {
        self.writer.take().into_iter().for_each(Waker::wake);
    }

    fn fail(&mut self, error: ErrorKind) {
        self.error.get_or_insert(error);
        self.outgoing.clear();
        self.outgoing_bytes = 0;
        self.wake_reader();
        self.wake_writer();
    }
}

#[derive(Debug, Default)]
struct Backlog {
    sockets: VecDeque<SocketId>,
    acceptor: Option<Waker>,
}

/// All hosts, links, listeners and sockets.
#[derive(Debug, Default)]
pub(crate) struct Network {
    /// The size of every socket's send buffer and receive buffer.
    pub(crate) buffer_bytes: usize,
    /// The longest delay of a packet on a healthy link.
    pub(crate) latency_max: Duration,
    now: Duration,
    next_keepalive: Duration,
    next_socket: SocketId,
    hosts: BTreeMap<String, usize>,
    powered_off: BTreeSet<usize>,
    /// The links by the sending and the receiving host.
    links: Vec<Vec<Link>>,
    listeners: BTreeMap<Endpoint, Backlog>,
    sockets: FxHashMap<SocketId, Socket>,
    /// The sockets that may have outgoing packets.
    sending: Vec<SocketId>,
}

fn ip_of(host: usize) -> IpAddr {
    Ipv4Addr::from_bits(FIRST_ADDRESS.to_bits() + host as u32).into()
}

/// Hosts, faults and statistics.
impl Network {
    pub(crate) fn add_host(&mut self, name: &str) -> usize {
        let host = self.hosts.len();
        self.hosts.insert(name.to_owned(), host);
        self.links.push(Vec::new());
        for links in &mut self.links {
            links.resize_with(host + 1, Link::default);
        }
        host
    }

    pub(super) fn lookup(&self, name: &str) -> io::Result<IpAddr> {
        let host = self.hosts.get(name).copied();
        let unknown = || io::Error::new(ErrorKind::NotFound, format!("unknown host {name}"));
        host.map(ip_of).ok_or_else(unknown)
    }

    /// Holds all packets in one direction until [`Self::unblock`] was called equally often.
    pub(crate) fn block(&mut self, from: usize, to: usize) {
        self.link(from, to).blocks += 1;
    }

    pub(crate) fn unblock(&mut self, from: usize, to: usize) {
        self.link(from, to).blocks -= 1;
    }

    /// Delays each later packet in one direction by up to `latency` more.
    pub(crate) fn set_extra_latency(&mut self, from: usize, to: usize, latency: Duration) {
        self.link(from, to).extra_latency = latency;
    }

    /// Resets the connections of a host, as the death of its process or a firewall does. The peers
    /// still receive what was written before.
    pub(crate) fn reset_host(&mut self, host: usize) {
        for id in self.sockets_of(host) {
            self.abort(id);
        }
    }

    /// Makes a host forget its sockets without notifying their peers, and stop responding.
    pub(crate) fn power_off(&mut self, host: usize) {
        self.powered_off.insert(host);
        self.sockets.retain(|_, socket| socket.local.0 != host);
    }

    pub(crate) fn power_on(&mut self, host: usize) {
        self.powered_off.remove(&host);
    }

    pub(crate) fn traffic(&self, from: usize, to: usize) -> Traffic {
        self.links[from][to].traffic
    }

    /// Returns the sockets that the host's process has not closed.
    pub(crate) fn sockets_of(&self, host: usize) -> Vec<SocketId> {
        let sockets = self.sockets.iter();
        let open = sockets.filter(|(_, socket)| socket.local.0 == host && !socket.is_closed);
        open.map(|(id, _)| *id).collect()
    }

    fn link(&mut self, from: usize, to: usize) -> &mut Link {
        &mut self.links[from][to]
    }

    fn is_reachable(&self, from: usize, to: usize) -> bool {
        !self.powered_off.contains(&to) && self.links[from][to].blocks == 0
    }
}

/// The calls of an application.
impl Network {
    pub(super) fn bind(&mut self, host: usize, port: u16) -> io::Result<()> {
        if self.listeners.contains_key(&(host, port)) {
            return Err(ErrorKind::AddrInUse.into());
        }
        self.listeners.insert((host, port), Backlog::default());
        Ok(())
    }

    pub(super) fn unbind(&mut self, host: usize, port: u16) {
        let backlog = self.listeners.remove(&(host, port)).unwrap_or_default();
        for id in backlog.sockets {
            self.abort(id);
            self.close(id);
        }
    }

    pub(super) fn poll_accept(&mut self, host: usize, port: u16, waker: &Waker) -> Poll<SocketId> {
        let Some(backlog) = self.listeners.get_mut(&(host, port)) else {
            return Poll::Pending;
        };
        backlog.acceptor = Some(waker.clone());
        let socket = backlog.sockets.pop_front();
        socket.map_or(Poll::Pending, Poll::Ready)
    }

    /// Starts a connection attempt. `timeout` applies once the connection is established.
    pub(super) fn connect(
        &mut self,
        host: usize,
        address: SocketAddr,
        timeout: Duration,
    ) -> io::Result<SocketId> {
        let remote_host = (0..self.hosts.len())
            .find(|host| ip_of(*host) == address.ip())
            .ok_or(ErrorKind::HostUnreachable)?;
        let id = self.next_socket;
        self.next_socket += 2;
        let socket = Socket {
            local: (host, FIRST_EPHEMERAL_PORT | (id / 2) as u16),
            remote: (remote_host, address.port()),
            timeout,
            last_contact: self.now,
            ..Socket::default()
        };
        self.sockets.insert(id, socket);
        self.link(host, remote_host).traffic.connection_attempts += 1;
        self.send(id, Packet::Syn);
        Ok(id)
    }

    pub(super) fn poll_connect(&mut self, id: SocketId, waker: &Waker) -> Poll<io::Result<()>> {
        let socket = self.socket(id)?;
        if socket.is_established {
            return Poll::Ready(Ok(()));
        }
        if let Some(error) = socket.error {
            return Poll::Ready(Err(error.into()));
        }
        socket.writer = Some(waker.clone());
        Poll::Pending
    }

    /// Returns the local and the remote address.
    pub(super) fn addresses(&mut self, id: SocketId) -> io::Result<(SocketAddr, SocketAddr)> {
        let socket = self.socket(id)?;
        let address = |(host, port): Endpoint| SocketAddr::new(ip_of(host), port);
        Ok((address(socket.local), address(socket.remote)))
    }

    pub(super) fn poll_read(
        &mut self,
        id: SocketId,
        waker: &Waker,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let socket = self.socket(id)?;
        if !socket.received.is_empty() || socket.has_received_fin {
            let length = socket.received.len().min(buffer.remaining());
            buffer.put_slice(&socket.received[..length]);
            socket.received.advance(length);
            return Poll::Ready(Ok(()));
        }
        if let Some(error) = socket.error {
            return Poll::Ready(Err(error.into()));
        }
        socket.reader = Some(waker.clone());
        Poll::Pending
    }

    pub(super) fn poll_write(
        &mut self,
        id: SocketId,
        waker: &Waker,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let buffer_bytes = self.buffer_bytes;
        let socket = self.socket(id)?;
        let after_fin = socket.has_sent_fin.then_some(ErrorKind::BrokenPipe);
        if let Some(error) = socket.error.or(after_fin) {
            return Poll::Ready(Err(error.into()));
        }
        if socket.outgoing_bytes >= buffer_bytes {
            socket.writer = Some(waker.clone());
            return Poll::Pending;
        }
        let length = bytes.len().min(buffer_bytes - socket.outgoing_bytes);
        socket.outgoing_bytes += length;
        let (from, to) = (socket.local.0, socket.remote.0);
        let traffic = &mut self.link(from, to).traffic;
        traffic.writes += 1;
        traffic.bytes += length as u64;
        self.send(id, Packet::Data(bytes[..length].to_vec()));
        Poll::Ready(Ok(length))
    }

    /// Ends the outgoing half of a connection.
    pub(super) fn shut_down(&mut self, id: SocketId) {
        if let Ok(socket) = self.socket(id)
            && socket.error.is_none()
            && !socket.has_sent_fin
        {
            socket.has_sent_fin = true;
            self.send(id, Packet::Fin);
        }
    }

    pub(super) fn close(&mut self, id: SocketId) {
        let Ok(socket) = self.socket(id) else { return };
        socket.is_closed = true;
        if !socket.is_established {
            socket.fail(ErrorKind::ConnectionAborted);
        } else if socket.received.is_empty() {
            self.shut_down(id);
        } else {
            // Linux resets a connection that is closed with unread data.
            self.abort(id);
        }
        self.schedule(id);
    }

    fn socket(&mut self, id: SocketId) -> io::Result<&mut Socket> {
        let socket = self.sockets.get_mut(&id);
        socket.ok_or_else(|| ErrorKind::NotConnected.into())
    }

    /// Fails a socket, and sends a reset after its undelivered packets.
    fn abort(&mut self, id: SocketId) {
        if let Ok(socket) = self.socket(id)
            && socket.error.is_none()
        {
            socket.error = Some(ErrorKind::ConnectionReset);
            socket.wake_reader();
            socket.wake_writer();
            self.send(id, Packet::Reset);
        }
    }

    fn send(&mut self, id: SocketId, packet: Packet) {
        let Some(socket) = self.sockets.get_mut(&id) else {
            return;
        };
        let extra_latency = self.links[socket.local.0][socket.remote.0].extra_latency;
        let latency = random::duration(Duration::ZERO, self.latency_max + extra_latency);
        socket.outgoing.push_back((self.now + latency, packet));
        self.schedule(id);
    }

    /// Makes the next tick deliver the socket's packets, or remove the socket if it is closed.
    fn schedule(&mut self, id: SocketId) {
        if let Some(socket) = self.sockets.get_mut(&id)
            && !std::mem::replace(&mut socket.is_sending, true)
        {
            self.sending.push(id);
        }
    }
}

/// The work of the operating systems.
impl Network {
    /// Delivers the packets that are due at `now`, and fails the connections that have timed out.
    pub(crate) fn advance(&mut self, now: Duration) {
        self.now = now;
        if now >= self.next_keepalive {
            self.next_keepalive = now + KEEPALIVE_INTERVAL;
            for id in self.sockets.keys().copied().collect::<Vec<_>>() {
                self.probe_peer(id);
            }
        }
        for id in std::mem::take(&mut self.sending) {
            while let Some((from, to, packet)) = self.take_deliverable(id) {
                trace((id, &packet));
                self.receive(id ^ 1, from, to, packet);
            }
            match self.sockets.get_mut(&id) {
                Some(socket) if !socket.outgoing.is_empty() => self.sending.push(id),
                Some(socket) if socket.is_closed => {
                    self.sockets.remove(&id);
                }
                Some(socket) => socket.is_sending = false,
                None => {}
            }
        }
    }

    /// Applies the result of a keepalive probe, which needs both directions of the link.
    fn probe_peer(&mut self, id: SocketId) {
        let (now, has_peer) = (self.now, self.sockets.contains_key(&(id ^ 1)));
        let Ok(socket) = self.socket(id) else { return };
        let (local, remote) = (socket.local.0, socket.remote.0);
        let has_contact = self.is_reachable(local, remote) && self.is_reachable(remote, local);
        let Ok(socket) = self.socket(id) else { return };
        let timeout = if socket.is_established {
            socket.timeout
        } else {
            CONNECT_TIMEOUT
        };
        if has_contact {
            socket.last_contact = now;
            if socket.is_established && !has_peer {
                socket.fail(ErrorKind::ConnectionReset);
            }
        } else if now >= socket.last_contact + timeout {
            socket.fail(ErrorKind::TimedOut);
        }
        // A failed socket no longer exists for its peer, even if the application keeps it open.
        if socket.error.is_some() && socket.outgoing.is_empty() && has_contact && has_peer {
            self.send(id, Packet::Reset);
        }
    }

    /// Removes the socket's first packet if it is due, its link is open, and the peer has room.
    fn take_deliverable(&mut self, id: SocketId) -> Option<(Endpoint, Endpoint, Packet)> {
        let socket = self.sockets.get(&id)?;
        let (due, packet) = socket.outgoing.front()?;
        if *due > self.now || !self.is_reachable(socket.local.0, socket.remote.0) {
            return None;
        }
        let is_full = |peer: &Socket| {
            peer.received.len() >= self.buffer_bytes && !peer.is_closed && peer.error.is_none()
        };
        if matches!(packet, Packet::Data(_)) && self.sockets.get(&(id ^ 1)).is_some_and(is_full) {
            return None;
        }
        let socket = self.sockets.get_mut(&id)?;
        let (_, packet) = socket.outgoing.pop_front()?;
        if let Packet::Data(bytes) = &packet {
            socket.outgoing_bytes -= bytes.len();
            socket.wake_writer();
        }
        Some((socket.local, socket.remote, packet))
    }

    fn receive(&mut self, id: SocketId, from: Endpoint, to: Endpoint, packet: Packet) {
        let Some(socket) = self.sockets.get_mut(&id) else {
            self.receive_without_socket(id, from, to, &packet);
            return;
        };
        match packet {
            Packet::Reset if socket.is_established => socket.fail(ErrorKind::ConnectionReset),
            Packet::Reset => socket.fail(ErrorKind::ConnectionRefused),
            _ if socket.error.is_some() => {}
            Packet::Data(_) if socket.is_closed => self.abort(id),
            Packet::Data(bytes) => {
                socket.received.extend_from_slice(&bytes);
                socket.wake_reader();
            }
            Packet::Fin => {
                socket.has_received_fin = true;
                socket.wake_reader();
            }
            Packet::Syn | Packet::SynAck => {
                socket.is_established = true;
                socket.wake_writer();
            }
        }
    }

    /// Accepts a connection if the port has a listener, and otherwise responds with a reset.
    fn receive_without_socket(
        &mut self,
        id: SocketId,
        from: Endpoint,
        to: Endpoint,
        packet: &Packet,
    ) {
        if matches!(packet, Packet::Reset | Packet::Fin) {
            return;
        }
        let socket = Socket {
            local: to,
            remote: from,
            timeout: DEFAULT_TIMEOUT,
            last_contact: self.now,
            is_established: true,
            ..Socket::default()
        };
        self.sockets.insert(id, socket);
        match self.listeners.get_mut(&to) {
            Some(backlog) if *packet == Packet::Syn => {
                backlog.sockets.push_back(id);
                backlog.acceptor.take().into_iter().for_each(Waker::wake);
                self.send(id, Packet::SynAck);
            }
            _ => {
                self.abort(id);
                self.close(id);
            }
        }
    }
}
