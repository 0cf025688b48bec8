//! The listener and the connector on a simulated network. These tests have their own binary, because
//! the network is installed for the whole process.

use std::collections::BTreeMap;
use std::future::pending;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::Once;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::routing::get;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, TryStreamExt as _};
use http::Request;
use parking_lot::Mutex;
use tokio::io::{
    AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream, ReadBuf,
};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use trimaran_transport::{
    Body, ClientStream, Connector, Limits, Peer, SimulatedListener, SimulatedNetwork,
    SimulatedStream, Stream, bind, install_network, lookup_ips, serve, serve_streams,
};

const TIMEOUT: Duration = Duration::from_secs(10);
const SERVER: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));
const CLIENT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(127, 0, 0, 3)), 50_000);
/// Connections to this port get no response.
const SILENT_PORT: u16 = 9_000;

/// The backlog of each listener.
static BACKLOGS: Mutex<BTreeMap<SocketAddr, mpsc::UnboundedSender<Pipe>>> =
    Mutex::new(BTreeMap::new());

struct PipeNetwork;

struct PipeListener {
    address: SocketAddr,
    backlog: tokio::sync::Mutex<mpsc::UnboundedReceiver<Pipe>>,
}

/// A stream with its local address and its peer's.
struct Pipe(DuplexStream, SocketAddr, SocketAddr);

impl SimulatedNetwork for PipeNetwork {
    fn lookup(&self, host: &str) -> io::Result<IpAddr> {
        (host == "server")
            .then_some(SERVER)
            .ok_or_else(|| ErrorKind::NotFound.into())
    }

    fn bind(
        &self,
        address: SocketAddr,
    ) -> BoxFuture<'static, io::Result<Box<dyn SimulatedListener>>> {
        let (sender, backlog) = mpsc::unbounded_channel();
        BACKLOGS.lock().insert(address, sender);
        let backlog = tokio::sync::Mutex::new(backlog);
        let listener: Box<dyn SimulatedListener> = Box::new(PipeListener { address, backlog });
        std::future::ready(Ok(listener)).boxed()
    }

    fn connect(
        &self,
        address: SocketAddr,
    ) -> BoxFuture<'static, io::Result<Box<dyn SimulatedStream>>> {
        if address.port() == SILENT_PORT {
            return pending().boxed();
        }
        let (near, far) = tokio::io::duplex(1_024);
        let backlog = BACKLOGS.lock().get(&address).cloned();
        let queued = backlog.and_then(|it| it.send(Pipe(far, address, CLIENT)).ok());
        let stream: Box<dyn SimulatedStream> = Box::new(Pipe(near, CLIENT, address));
        let refused = || io::Error::from(ErrorKind::ConnectionRefused);
        std::future::ready(queued.map(|()| stream).ok_or_else(refused)).boxed()
    }
}

impl SimulatedListener for PipeListener {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.address)
    }

    fn accept(&self) -> BoxFuture<'_, io::Result<Box<dyn SimulatedStream>>> {
        Box::pin(async move {
            let pipe = self.backlog.lock().await.recv().await;
            let pipe = pipe.ok_or_else(|| io::Error::from(ErrorKind::NotConnected))?;
            Ok(Box::new(pipe) as Box<dyn SimulatedStream>)
        })
    }
}

impl SimulatedStream for Pipe {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.1)
    }

    fn peer_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.2)
    }
}

impl AsyncRead for Pipe {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Pipe {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

/// Installs the network, and returns a connector.
fn install() -> Connector {
    static INSTALL: Once = Once::new();
    INSTALL.call_once(|| install_network(&PipeNetwork));
    Connector::new(TIMEOUT)
}

/// Returns both ends of a new connection to a listener at `address`.
async fn connected(address: &str) -> (Stream, ClientStream) {
    let connector = install();
    let listener = bind(address, false).await.expect("the port is free");
    let (sender, mut accepted) = mpsc::unbounded_channel();
    let on_accept = move |stream: ClientStream, _: CancellationToken| {
        sender.send(stream).expect("the test is waiting");
        std::future::ready(())
    };
    let stop = CancellationToken::new();
    tokio::spawn(serve_streams(listener, Limits::default(), stop, on_accept));
    let client = connector.probe(address).await.expect("the port is open");
    (client, accepted.recv().await.expect("the listener runs"))
}

#[tokio::test(start_paused = true)]
async fn http_request_reaches_a_listener_by_name() {
    let connector = install();
    let listener = bind("server:9001", false).await.unwrap();
    let addresses = |peer: Peer| async move {
        format!(
            "{} {}",
            peer.address().unwrap(),
            peer.local_address().unwrap()
        )
    };
    let routes: Router = Router::new().route("/", get(addresses));
    let stop = CancellationToken::new();
    tokio::spawn(serve(listener, routes, Limits::default(), stop));
    let sending = connector.send("server:9001", Request::new(Body::empty()), Some(TIMEOUT));
    let body = sending.await.unwrap().into_body();
    let chunks: Vec<Bytes> = body.try_collect().await.unwrap();
    assert_eq!(chunks.concat(), b"127.0.0.3:50000 127.0.0.2:9001");
    assert_eq!(lookup_ips("server").await.unwrap(), [SERVER]);
}

#[tokio::test(start_paused = true)]
async fn probe_distinguishes_a_refusal_from_silence_and_from_an_unknown_name() {
    let connector = install();
    for (address, kind) in [
        ("127.0.0.2:9002", ErrorKind::ConnectionRefused),
        ("server:9000", ErrorKind::TimedOut),
        ("localhost:9002", ErrorKind::NotFound),
    ] {
        assert_eq!(connector.probe(address).await.unwrap_err().kind(), kind);
    }
}

#[tokio::test(start_paused = true)]
async fn pipelined_data_is_not_lost_and_only_a_close_cancels_work() {
    let (mut client, mut server) = connected("server:9003").await;
    let peer = server.peer();
    client.write_all(b"next").await.unwrap();
    assert_eq!(peer.while_open(tokio::time::sleep(TIMEOUT)).await, Some(()));
    let mut received = [0; 4];
    server.read_exact(&mut received).await.unwrap();
    assert_eq!(&received, b"next");
    client.shutdown().await.unwrap();
    assert_eq!(peer.while_open(tokio::time::sleep(TIMEOUT)).await, None);
}

#[tokio::test(start_paused = true)]
async fn close_wakes_every_waiting_task_and_ends_the_stream() {
    let (mut client, mut server) = connected("server:9004").await;
    let (peer, watched) = (server.peer(), server.peer());
    let working = tokio::spawn(async move { watched.while_open(pending::<()>()).await });
    let reading = tokio::spawn(async move {
        let read = server.read(&mut [0]).await.unwrap();
        (read, server.write(b"late").await.unwrap_err().kind())
    });
    // The paused clock advances only once both tasks are waiting.
    tokio::time::sleep(TIMEOUT).await;
    peer.close();
    let both = tokio::time::timeout(TIMEOUT, async { tokio::join!(working, reading) });
    let (worked, read) = both.await.unwrap();
    assert_eq!(worked.unwrap(), None);
    assert_eq!(read.unwrap(), (0, ErrorKind::BrokenPipe));
    assert_eq!(client.read(&mut [0]).await.unwrap(), 0);
}
