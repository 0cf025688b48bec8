//! Certificates, servers and clients for the TLS tests.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use axum::Router;
use axum::routing::get;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore, SupportedProtocolVersion};
use tokio::net::TcpStream;
use tokio::sync::mpsc::{self, UnboundedReceiver};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::sync::{CancellationToken, DropGuard};
use trimaran_certificates::{
    Authority, crypto_provider, read_certificates, read_private_key, valid_for_days,
};

use crate::{ClientStream, Limits, Listener, Peer, RejectionObserver, Tls, TlsSettings};

/// A timeout that expires only if a test is broken.
pub(crate) const LONG: Duration = Duration::from_secs(30);

/// A keystore with a self-signed X.509 v1 certificate.
pub(crate) const V1_KEYSTORE: &str = concat!(
    include_str!("../../../certificates/tests/data/sec1.key"),
    include_str!("../../../certificates/tests/data/v1.pem"),
);

/// Returns a validity period between two distances from now, in days.
pub(crate) fn days(from: i32, until: i32) -> Range<SystemTime> {
    let at = |days: i32| {
        let distance = Duration::from_secs(86_400) * days.unsigned_abs();
        if days < 0 {
            SystemTime::now() - distance
        } else {
            SystemTime::now() + distance
        }
    };
    at(from)..at(until)
}

/// A certificate authority.
pub(crate) struct Pki(pub(crate) Authority);

impl Pki {
    pub(crate) fn new() -> Self {
        Self(Authority::create("test CA", valid_for_days(10)).unwrap())
    }

    pub(crate) fn node_keystore(&self, name: &str, validity: Range<SystemTime>) -> String {
        let hosts = ["127.0.0.1".to_owned()];
        let issued = self
            .0
            .issue_node(&[name.parse().unwrap()], &hosts, validity);
        issued.unwrap().keystore_pem()
    }

    pub(crate) fn client_keystore(&self, validity: Range<SystemTime>) -> String {
        let issued = self.0.issue_client("alice", validity);
        issued.unwrap().keystore_pem()
    }

    pub(crate) fn settings(&self, name: &str) -> TlsSettings {
        let keystore = self.node_keystore(name, valid_for_days(1));
        TlsSettings::from_pem(&keystore, Some(self.0.certificate_pem()))
    }

    pub(crate) fn node(&self, name: &str, allow_plaintext: bool) -> Tls {
        let mut settings = self.settings(name);
        settings.allow_plaintext = allow_plaintext;
        Tls::load_for_node(&settings, name.parse().unwrap()).unwrap()
    }

    /// Connects a client that trusts this authority. It presents `keystore` without checking it.
    pub(crate) async fn connect(
        &self,
        address: SocketAddr,
        keystore: Option<&str>,
        version: &'static SupportedProtocolVersion,
    ) -> std::io::Result<TlsStream<TcpStream>> {
        let socket = TcpStream::connect(address).await?;
        let connector = TlsConnector::from(Arc::new(self.client_config(keystore, version)));
        connector.connect(address.ip().into(), socket).await
    }

    pub(crate) fn client_config(
        &self,
        keystore: Option<&str>,
        version: &'static SupportedProtocolVersion,
    ) -> ClientConfig {
        let provider = crypto_provider();
        let mut roots = RootCertStore::empty();
        let authorities = read_certificates(self.0.certificate_pem().as_bytes());
        roots.add_parsable_certificates(authorities.unwrap());
        let builder = ClientConfig::builder_with_provider(Arc::clone(&provider));
        let builder = builder.with_protocol_versions(&[version]).unwrap();
        let builder = builder.with_root_certificates(roots);
        match keystore.map(str::as_bytes) {
            None => builder.with_no_client_auth(),
            Some(pem) => {
                let key = read_private_key(pem, None).unwrap();
                let key = provider.key_provider.load_private_key(key).unwrap();
                let key = CertifiedKey::new(read_certificates(pem).unwrap(), key);
                builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key)))
            }
        }
    }
}

/// A listener on loopback, which stops when it is dropped.
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    pub(crate) rejections: UnboundedReceiver<String>,
    _stop: DropGuard,
}

impl Server {
    async fn bind(mut limits: Limits) -> (Self, Listener, Limits, CancellationToken) {
        let listener = crate::bind("127.0.0.1:0", false).await.unwrap();
        let (sender, rejections) = mpsc::unbounded_channel();
        limits.on_rejected = Some(RejectionObserver::new(move |_, cause| {
            let _ = sender.send(cause.to_owned());
        }));
        let stop = CancellationToken::new();
        let server = Self {
            address: listener.local_addr().unwrap(),
            rejections,
            _stop: stop.clone().drop_guard(),
        };
        (server, listener, limits, stop)
    }

    /// Serves `GET /`, which returns `plaintext`, `anonymous` or the subject of the caller.
    pub(crate) async fn http(tls: Option<Tls>) -> Self {
        let limits = Limits {
            tls,
            ..Limits::default()
        };
        let caller = async |peer: Peer| match peer.certificate() {
            Some(certificate) => certificate.subject.clone(),
            None if peer.is_tls() => "anonymous".to_owned(),
            None => "plaintext".to_owned(),
        };
        Self::with_router(limits, Router::new().route("/", get(caller))).await
    }

    pub(crate) async fn with_router(limits: Limits, router: Router) -> Self {
        let (server, listener, limits, stop) = Self::bind(limits).await;
        tokio::spawn(crate::serve(listener, router, limits, stop));
        server
    }

    /// Hands each accepted stream to the test.
    pub(crate) async fn streams(limits: Limits) -> (Self, UnboundedReceiver<ClientStream>) {
        let (server, listener, limits, stop) = Self::bind(limits).await;
        let (sender, streams) = mpsc::unbounded_channel();
        let serve = move |stream: ClientStream, close: CancellationToken| {
            sender.send(stream).unwrap();
            close.cancelled_owned()
        };
        tokio::spawn(crate::serve_streams(listener, limits, stop, serve));
        (server, streams)
    }

    /// Waits for the next failed handshake, whose cause must contain `expected`.
    pub(crate) async fn assert_rejected(&mut self, expected: &str) {
        let cause = tokio::time::timeout(LONG, self.rejections.recv()).await;
        let cause = cause.unwrap().unwrap();
        assert!(cause.contains(expected), "{expected}: {cause}");
    }
}
