//! Tests of TLS listeners and their connections, with tokio-rustls as the client.

use std::collections::BTreeMap;
use std::future::pending;
use std::io::IoSlice;
use std::sync::Arc;
use std::time::Duration;

use rustls::version::{TLS12, TLS13};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::client::TlsStream;

use super::fixture::{LONG, Pki, Server, V1_KEYSTORE, days};
use crate::{AddressLimits, ClientAuth, ClientStream, Limits, Tls};

/// Sends `GET /`, and returns the whole response. A TLS stream fails without close_notify.
async fn get(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> std::io::Result<String> {
    let request = b"GET / HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";
    stream.write_all(request).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response)
}

async fn https_server(pki: &Pki, client_auth: ClientAuth) -> Server {
    let mut settings = pki.settings("broker-1");
    settings.client_auth = client_auth;
    Server::http(Some(Tls::load(&settings).unwrap())).await
}

fn tls_limits(pki: &Pki) -> Limits {
    Limits {
        tls: Some(pki.node("broker-1", false)),
        ..Limits::default()
    }
}

async fn connected() -> (Server, TlsStream<TcpStream>, ClientStream) {
    let pki = Pki::new();
    let (server, mut streams) = Server::streams(tls_limits(&pki)).await;
    let client = pki.connect(server.address, None, &TLS13).await.unwrap();
    (server, client, streams.recv().await.unwrap())
}

#[tokio::test]
async fn handlers_see_the_certificate_only_if_it_was_requested() {
    let pki = Pki::new();
    let alice = pki.client_keystore(days(-1, 1));
    for (client_auth, keystore, caller) in [
        (ClientAuth::None, Some(&*alice), "anonymous"),
        (ClientAuth::Requested, None, "anonymous"),
        (ClientAuth::Requested, Some(&*alice), "CN=alice"),
        (ClientAuth::Required, Some(&*alice), "CN=alice"),
    ] {
        let server = https_server(&pki, client_auth).await;
        for version in [&TLS12, &TLS13] {
            let stream = pki.connect(server.address, keystore, version).await;
            let response = get(stream.unwrap()).await.unwrap();
            assert!(response.ends_with(caller), "{client_auth:?}: {response}");
        }
    }
}

#[tokio::test]
async fn invalid_client_certificates_are_rejected_with_their_cause() {
    let pki = Pki::new();
    let mut server = https_server(&pki, ClientAuth::Required).await;
    let authority = format!("{}{}", pki.0.key_pem(), pki.0.certificate_pem());
    for (keystore, cause) in [
        (None, "presented no certificate"),
        (Some(pki.client_keystore(days(-2, -1))), "expired at 2"),
        (Some(pki.client_keystore(days(1, 2))), "not valid before 2"),
        (
            Some(Pki::new().client_keystore(days(-1, 1))),
            "not issued by a CA in the truststore",
        ),
        (Some(V1_KEYSTORE.to_owned()), "self-signed"),
        (Some(authority), "purpose"),
    ] {
        for version in [&TLS12, &TLS13] {
            let connecting = pki.connect(server.address, keystore.as_deref(), version);
            let error = async { get(connecting.await?).await }.await.unwrap_err();
            assert!(error.to_string().contains("alert"), "{cause}: {error}");
            server.assert_rejected(cause).await;
        }
    }
}

#[tokio::test]
async fn client_that_distrusts_the_server_or_lacks_its_version_is_reported() {
    let pki = Pki::new();
    let mut settings = pki.settings("broker-1");
    settings.versions = vec![&TLS13];
    let mut server = Server::http(Some(Tls::load(&settings).unwrap())).await;
    let distrusting = Pki::new().connect(server.address, None, &TLS13).await;
    distrusting.unwrap_err();
    server.assert_rejected("does not trust this node's").await;
    pki.connect(server.address, None, &TLS12).await.unwrap_err();
    server.assert_rejected("ssl.enabled.protocols").await;
}

#[tokio::test]
async fn only_the_configured_cipher_suites_are_used_in_the_servers_order() {
    let pki = Pki::new();
    let mut settings = pki.settings("broker-1");
    let names = "TLS_CHACHA20_POLY1305_SHA256,TLS_AES_256_GCM_SHA384";
    settings.cipher_suites = Some(super::cipher_suites::select(names, &[&TLS13]).unwrap());
    let mut server = Server::http(Some(Tls::load(&settings).unwrap())).await;
    let stream = pki.connect(server.address, None, &TLS13).await.unwrap();
    let suite = stream.get_ref().1.negotiated_cipher_suite().unwrap();
    assert_eq!(format!("{suite:?}"), "TLS13_CHACHA20_POLY1305_SHA256");
    pki.connect(server.address, None, &TLS12).await.unwrap_err();
    server.assert_rejected("ssl.cipher.suites").await;
}

#[tokio::test]
async fn plaintext_http_client_is_told_to_use_https() {
    let mut server = https_server(&Pki::new(), ClientAuth::None).await;
    let stream = TcpStream::connect(server.address).await.unwrap();
    let response = get(stream).await.unwrap();
    assert!(response.starts_with("HTTP/1.1 400"), "{response}");
    assert!(response.contains("use https://"), "{response}");
    server.assert_rejected("plaintext to a TLS listener").await;
}

#[tokio::test]
async fn plaintext_kafka_client_is_closed_without_a_byte() {
    let (mut server, mut streams) = Server::streams(tls_limits(&Pki::new())).await;
    let mut client = TcpStream::connect(server.address).await.unwrap();
    client.write_all(&[0, 0, 0, 10, 0, 18]).await.unwrap();
    assert!(!matches!(client.read(&mut [0]).await, Ok(1)));
    server.assert_rejected("plaintext to a TLS listener").await;
    assert!(streams.try_recv().is_err());
}

#[tokio::test]
async fn tls_at_a_plaintext_listener_is_reported() {
    let mut server = Server::http(None).await;
    let connected = Pki::new().connect(server.address, None, &TLS13).await;
    connected.unwrap_err();
    server.assert_rejected("TLS at a plaintext listener").await;
}

#[tokio::test]
async fn migrating_listener_serves_both_on_one_port() {
    let pki = Pki::new();
    let server = Server::http(Some(pki.node("broker-1", true))).await;
    let plaintext = TcpStream::connect(server.address).await.unwrap();
    assert!(get(plaintext).await.unwrap().ends_with("plaintext"));
    let tls = pki.connect(server.address, None, &TLS13).await.unwrap();
    assert!(get(tls).await.unwrap().ends_with("anonymous"));
}

#[tokio::test]
async fn stalled_handshake_delays_no_other_client() {
    let pki = Pki::new();
    let limits = Limits {
        handshake_timeout: LONG * 10,
        ..tls_limits(&pki)
    };
    let (server, _streams) = Server::streams(limits).await;
    let mut stalled = TcpStream::connect(server.address).await.unwrap();
    stalled.write_all(&[0x16, 3]).await.unwrap();
    let other = timeout(LONG, pki.connect(server.address, None, &TLS13));
    other.await.unwrap().unwrap();
}

#[tokio::test]
async fn stalled_handshake_is_reported_but_a_probe_is_not() {
    let limits = Limits {
        handshake_timeout: Duration::from_millis(200),
        ..tls_limits(&Pki::new())
    };
    let (mut server, _streams) = Server::streams(limits).await;
    drop(TcpStream::connect(server.address).await.unwrap());
    let mut silent = TcpStream::connect(server.address).await.unwrap();
    assert_eq!(silent.read(&mut [0]).await.unwrap(), 0);
    assert!(server.rejections.try_recv().is_err());
    let mut stalled = TcpStream::connect(server.address).await.unwrap();
    stalled.write_all(&[0x16, 3]).await.unwrap();
    server.assert_rejected("did not complete").await;
}

#[tokio::test]
async fn large_transfers_need_no_flush() {
    let (_server, mut client, mut stream) = connected().await;
    // More than the socket buffers hold, so that writes are pending and retried.
    let data: Vec<u8> = (0..251).cycle().take(16 << 20).collect();
    let writing = async {
        let mut pieces: Vec<IoSlice<'_>> = data.chunks(50_001).map(IoSlice::new).collect();
        let mut rest = pieces.as_mut_slice();
        while !rest.is_empty() {
            let written = stream.write_vectored(rest).await.unwrap();
            IoSlice::advance_slices(&mut rest, written);
        }
    };
    let mut received = vec![0; data.len()];
    let reading = timeout(LONG, client.read_exact(&mut received));
    tokio::join!(writing, reading).1.unwrap().unwrap();
    assert!(received == data);
    let writing = async {
        client.write_all(&data).await.unwrap();
        client.shutdown().await.unwrap();
    };
    received.clear();
    let ((), read) = tokio::join!(writing, stream.read_to_end(&mut received));
    assert_eq!(read.unwrap(), data.len());
    assert!(received == data);
}

#[tokio::test]
async fn dropped_stream_sends_close_notify() {
    let (_server, mut client, stream) = connected().await;
    drop(stream);
    assert_eq!(client.read(&mut [0]).await.unwrap(), 0);
}

#[tokio::test]
async fn missing_close_notify_is_a_normal_end() {
    let (_server, client, mut stream) = connected().await;
    drop(client);
    assert_eq!(stream.read(&mut [0]).await.unwrap(), 0);
}

#[tokio::test]
async fn close_sends_close_notify_and_discards_unread_requests() {
    let (_server, mut client, mut stream) = connected().await;
    client.write_all(b"ab").await.unwrap();
    assert_eq!(stream.read_u8().await.unwrap(), b'a');
    stream.peer().close();
    assert_eq!(stream.read(&mut [0]).await.unwrap(), 0);
    assert!(stream.write_all(b"late").await.is_err());
    assert_eq!(client.read(&mut [0]).await.unwrap(), 0);
}

#[tokio::test]
async fn close_wakes_a_pending_read() {
    let (_server, _client, mut stream) = connected().await;
    let (peer, mut byte) = (stream.peer(), [0]);
    let reading = timeout(LONG, stream.read(&mut byte));
    let (read, ()) = tokio::join!(biased; reading, async { peer.close() });
    assert_eq!(read.unwrap().unwrap(), 0);
}

#[tokio::test]
async fn client_close_cancels_work_but_a_pipelined_request_does_not() {
    let (_server, mut client, stream) = connected().await;
    let peer = stream.peer();
    client.write_all(b"GET").await.unwrap();
    let slow = async {
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
    };
    assert_eq!(peer.while_open(slow).await, Some(()));
    client.shutdown().await.unwrap();
    let waiting = timeout(LONG, peer.while_open(pending::<()>()));
    assert_eq!(waiting.await, Ok(None));
}

#[tokio::test]
async fn listeners_share_the_limit_of_an_address() {
    let per_address = AddressLimits::default();
    per_address.set(1, BTreeMap::new());
    let limits = Limits {
        per_address: Some(Arc::new(per_address)),
        ..Limits::default()
    };
    let (first, mut first_streams) = Server::streams(limits.clone()).await;
    let (second, _streams) = Server::streams(limits).await;
    let _admitted = TcpStream::connect(first.address).await.unwrap();
    let _stream = first_streams.recv().await.unwrap();
    let mut rejected = TcpStream::connect(second.address).await.unwrap();
    let read = timeout(LONG, rejected.read(&mut [0])).await;
    assert_eq!(read.unwrap().unwrap(), 0);
}

#[tokio::test]
async fn trusted_version_1_certificate_is_accepted_only_with_its_key() {
    let pki = Pki::new();
    let certificate = &V1_KEYSTORE[V1_KEYSTORE.find("-----BEGIN CERT").unwrap()..];
    let mut settings = crate::TlsSettings::from_pem(
        &pki.node_keystore("broker-1", days(-1, 1)),
        Some(certificate),
    );
    settings.client_auth = ClientAuth::Required;
    let server = Server::http(Some(Tls::load(&settings).unwrap())).await;
    for version in [&TLS12, &TLS13] {
        let request = async |keystore: &str| {
            get(pki.connect(server.address, Some(keystore), version).await?).await
        };
        assert!(request(V1_KEYSTORE).await.unwrap().ends_with("CN=old"));
        request(&(pki.0.key_pem() + certificate)).await.unwrap_err();
    }
}
