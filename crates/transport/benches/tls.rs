//! Compares the server's CPU time per message with our TLS session and with tokio-rustls.
//!
//! Run it with `cargo bench -p trimaran-transport --bench tls`. An echo server runs on the main thread,
//! and the same tokio-rustls client on another.

#![expect(clippy::unwrap_used, reason = "a benchmark stops at the first error")]

use std::net::SocketAddr;
use std::sync::Arc;

use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::{TlsAcceptor, TlsConnector};
use tokio_util::sync::CancellationToken;
use trimaran_certificates::{
    Authority, crypto_provider, read_certificates, read_private_key, valid_for_days,
};
use trimaran_transport::{ClientStream, Limits, NodeName, Tls, TlsSettings};

const ROUNDS: usize = 7;

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let authority = Authority::create("benchmark", valid_for_days(1)).unwrap();
    let issued = authority.issue_node(
        &[NodeName::broker(1)],
        &["127.0.0.1".to_owned()],
        valid_for_days(1),
    );
    let keystore = issued.unwrap().keystore_pem();
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(
        read_certificates(authority.certificate_pem().as_bytes()).unwrap(),
    );
    let builder = ClientConfig::builder_with_provider(crypto_provider())
        .with_safe_default_protocol_versions();
    let client = TlsConnector::from(Arc::new(
        builder
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth(),
    ));
    println!("Median CPU time in µs: ours, tokio-rustls, tokio-rustls with a 64 KiB read buffer");
    for (bytes, messages) in [(256, 4_000), (16 << 10, 2_000), (1 << 20, 100)] {
        let servers = [
            start_ours(&keystore, bytes).await,
            // Reads that exceed a buffer bypass it.
            start_library(&keystore, bytes, 1).await,
            start_library(&keystore, bytes, 64 << 10).await,
        ];
        let mut times: [Vec<f64>; 3] = Default::default();
        for _ in 0..ROUNDS {
            for (address, times) in servers.into_iter().zip(&mut times) {
                let (client, start) = (client.clone(), thread_cpu_micros());
                tokio::task::spawn_blocking(move || send(&client, address, bytes, messages))
                    .await
                    .unwrap();
                times.push((thread_cpu_micros() - start) / f64::from(messages));
            }
        }
        let medians = times.map(|mut times| {
            times.sort_by(f64::total_cmp);
            times[ROUNDS / 2]
        });
        println!("{bytes:>8} bytes: {medians:.1?}");
    }
}

fn thread_cpu_micros() -> f64 {
    let statistics = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap();
    statistics
        .split(' ')
        .next()
        .unwrap()
        .parse::<f64>()
        .unwrap()
        / 1_000.0
}

async fn start_ours(keystore: &str, bytes: usize) -> SocketAddr {
    let listener = trimaran_transport::bind("127.0.0.1:0", false)
        .await
        .unwrap();
    let address = listener.local_addr().unwrap();
    let limits = Limits {
        tls: Some(Tls::load(&TlsSettings::from_pem(keystore, None)).unwrap()),
        ..Limits::default()
    };
    let serve = move |stream: ClientStream, _| echo(stream, bytes);
    tokio::spawn(trimaran_transport::serve_streams(
        listener,
        limits,
        CancellationToken::new(),
        serve,
    ));
    address
}

async fn start_library(keystore: &str, bytes: usize, buffer_bytes: usize) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let chain = read_certificates(keystore.as_bytes()).unwrap();
    let key = read_private_key(keystore.as_bytes(), None).unwrap();
    let builder = ServerConfig::builder_with_provider(crypto_provider())
        .with_safe_default_protocol_versions();
    let config = builder
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(chain, key);
    let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            socket.set_nodelay(true).unwrap();
            let socket = BufReader::with_capacity(buffer_bytes, socket);
            echo(acceptor.accept(socket).await.unwrap(), bytes).await;
        }
    });
    address
}

async fn echo(mut stream: impl AsyncRead + AsyncWrite + Unpin, bytes: usize) {
    let mut message = vec![0; bytes];
    while stream.read_exact(&mut message).await.is_ok() {
        stream.write_all(&message).await.unwrap();
        stream.flush().await.unwrap();
    }
}

#[tokio::main(flavor = "current_thread")]
async fn send(client: &TlsConnector, address: SocketAddr, bytes: usize, messages: u32) {
    let socket = TcpStream::connect(address).await.unwrap();
    socket.set_nodelay(true).unwrap();
    let mut stream = client.connect(address.ip().into(), socket).await.unwrap();
    let mut message = vec![0; bytes];
    for _ in 0..messages {
        stream.write_all(&message).await.unwrap();
        stream.flush().await.unwrap();
        stream.read_exact(&mut message).await.unwrap();
    }
}
