//! Tests that the network model behaves like TCP.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::task::{Poll, Waker};
use std::time::Duration;

use tokio::io::ReadBuf;

use super::tcp::{Network, SocketId};

const CLIENT: usize = 0;
const SERVER: usize = 1;
const PORT: u16 = 9092;

/// A client and a listening server, with buffers of 4 bytes and a client timeout of 8 s.
struct Fixture {
    network: Network,
    now: Duration,
}

impl Fixture {
    fn new() -> Self {
        let mut network = Network::default();
        network.buffer_bytes = 4;
        network.add_host("client");
        network.add_host("server");
        network.bind(SERVER, PORT).unwrap();
        let now = Duration::ZERO;
        Self { network, now }
    }

    fn run(&mut self, seconds: u64) {
        for _ in 0..seconds * 10 {
            self.now += Duration::from_millis(100);
            self.network.advance(self.now);
        }
    }

    fn dial(&mut self, port: u16) -> SocketId {
        let address = SocketAddr::new(self.network.lookup("server").unwrap(), port);
        let timeout = Duration::from_secs(8);
        let socket = self.network.connect(CLIENT, address, timeout).unwrap();
        self.run(1);
        socket
    }

    fn connection_state(&mut self, socket: SocketId) -> Poll<Result<(), ErrorKind>> {
        let state = self.network.poll_connect(socket, Waker::noop());
        state.map_err(|error| error.kind())
    }

    /// Returns the client's and the server's socket of a new connection.
    fn connect(&mut self) -> (SocketId, SocketId) {
        let client = self.dial(PORT);
        let Poll::Ready(server) = self.network.poll_accept(SERVER, PORT, Waker::noop()) else {
            panic!("the server has no connection to accept");
        };
        (client, server)
    }

    fn write(&mut self, socket: SocketId, text: &str) -> Poll<usize> {
        let written = self
            .network
            .poll_write(socket, Waker::noop(), text.as_bytes());
        self.run(1);
        written.map(Result::unwrap)
    }

    fn read(&mut self, socket: SocketId) -> Poll<Result<String, ErrorKind>> {
        let mut bytes = [0; 16];
        let mut buffer = ReadBuf::new(&mut bytes);
        let read = self.network.poll_read(socket, Waker::noop(), &mut buffer);
        read.map_err(|error| error.kind())
            .map_ok(|()| String::from_utf8(buffer.filled().to_vec()).unwrap())
    }
}

fn text(text: &str) -> Poll<Result<String, ErrorKind>> {
    Poll::Ready(Ok(text.to_owned()))
}

#[test]
fn one_way_partition_delays_only_that_direction() {
    let mut fixture = Fixture::new();
    let (client, server) = fixture.connect();
    fixture.network.block(CLIENT, SERVER);
    assert_eq!(fixture.write(client, "ab"), Poll::Ready(2));
    assert_eq!(fixture.write(server, "cd"), Poll::Ready(2));
    assert_eq!(fixture.read(server), Poll::Pending);
    assert_eq!(fixture.read(client), text("cd"));
    fixture.network.unblock(CLIENT, SERVER);
    fixture.run(1);
    assert_eq!(fixture.read(server), text("ab"));
}

#[test]
fn closed_port_refuses_only_when_it_is_reachable() {
    let mut fixture = Fixture::new();
    fixture.network.block(SERVER, CLIENT);
    let client = fixture.dial(PORT + 1);
    fixture.run(30);
    assert_eq!(fixture.connection_state(client), Poll::Pending);
    fixture.network.unblock(SERVER, CLIENT);
    fixture.run(1);
    let refused = Poll::Ready(Err(ErrorKind::ConnectionRefused));
    assert_eq!(fixture.connection_state(client), refused);
}

#[test]
fn long_partition_times_out_the_client_and_then_resets_the_server() {
    let mut fixture = Fixture::new();
    let (client, server) = fixture.connect();
    fixture.network.block(SERVER, CLIENT);
    fixture.run(10);
    assert_eq!(fixture.read(client), Poll::Ready(Err(ErrorKind::TimedOut)));
    assert_eq!(fixture.read(server), Poll::Pending);
    fixture.network.unblock(SERVER, CLIENT);
    fixture.run(2);
    let reset = Poll::Ready(Err(ErrorKind::ConnectionReset));
    assert_eq!(fixture.read(server), reset);
}

#[test]
fn process_crash_resets_after_the_written_data() {
    let mut fixture = Fixture::new();
    let (client, server) = fixture.connect();
    assert_eq!(fixture.write(server, "ab"), Poll::Ready(2));
    fixture.network.reset_host(SERVER);
    fixture.run(1);
    assert_eq!(fixture.read(client), text("ab"));
    let reset = Poll::Ready(Err(ErrorKind::ConnectionReset));
    assert_eq!(fixture.read(client), reset);
}

#[test]
fn power_cut_is_silent_until_the_restart() {
    let mut fixture = Fixture::new();
    let (client, server) = fixture.connect();
    fixture.network.power_off(SERVER);
    fixture.network.close(server);
    fixture.run(3);
    assert_eq!(fixture.read(client), Poll::Pending);
    fixture.network.power_on(SERVER);
    fixture.run(2);
    let reset = Poll::Ready(Err(ErrorKind::ConnectionReset));
    assert_eq!(fixture.read(client), reset);
}

#[test]
fn writer_waits_while_both_buffers_are_full() {
    let mut fixture = Fixture::new();
    let (client, server) = fixture.connect();
    assert_eq!(fixture.write(client, "abcdefghi"), Poll::Ready(4));
    assert_eq!(fixture.write(client, "efghi"), Poll::Ready(4));
    assert_eq!(fixture.write(client, "i"), Poll::Pending);
    assert_eq!(fixture.read(server), text("abcd"));
    fixture.run(1);
    assert_eq!(fixture.write(client, "i"), Poll::Ready(1));
}

#[test]
fn closed_socket_still_delivers_its_data_after_a_partition() {
    let mut fixture = Fixture::new();
    let (client, server) = fixture.connect();
    fixture.network.block(CLIENT, SERVER);
    assert_eq!(fixture.write(client, "ab"), Poll::Ready(2));
    fixture.network.close(client);
    fixture.run(3);
    fixture.network.unblock(CLIENT, SERVER);
    fixture.run(1);
    assert_eq!(fixture.read(server), text("ab"));
    assert_eq!(fixture.read(server), text(""));
}
