//! The dialer's side of the handshake, which verifies that it has reached the intended node.

use std::io::{self, ErrorKind};
use std::sync::Arc;

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection};
use tokio::net::TcpStream;
use trimaran_certificates::{CertificateInfo, NodeName, NodeRole};

use super::failure::to_io_error;
use super::{HANDSHAKE_RECORD, Tls, TlsSession};

/// The first byte of a TLS alert.
const ALERT_RECORD: u8 = 0x15;

/// How a node secures its connections to other nodes.
#[derive(Debug, Clone)]
pub(crate) struct NodeTls {
    pub(crate) tls: Tls,
    /// The role that the other node must have, unless a request names the node.
    pub(crate) role: NodeRole,
}

impl NodeTls {
    /// Runs the handshake on `socket`. Returns `None` if the other side does not speak TLS and
    /// plaintext is allowed, in which case the caller needs a new connection.
    ///
    /// # Errors
    /// Fails if the handshake fails, or the certificate is not that of `target` or of the role.
    pub(crate) async fn connect(
        &self,
        socket: &mut TcpStream,
        host: &str,
        target: Option<NodeName>,
    ) -> io::Result<Option<TlsSession>> {
        let Some(mut session) = handshake(self.tls.client_config(), socket, host).await? else {
            if self.tls.allows_plaintext() {
                return Ok(None);
            }
            return Err(io::Error::new(
                ErrorKind::InvalidData,
                "the peer closed the connection or responded in plaintext; if it has no \
                 certificate yet, give it one, or set ssl.allow.plaintext = true on this node",
            ));
        };
        if let Err(cause) = self.check_identity(session.peer_certificate()?, host, target) {
            session.close(socket);
            return Err(io::Error::new(ErrorKind::PermissionDenied, cause));
        }
        Ok(Some(session))
    }

    fn check_identity(
        &self,
        certificate: Option<CertificateInfo>,
        host: &str,
        target: Option<NodeName>,
    ) -> Result<(), String> {
        let certificate = certificate.ok_or("the peer presented no certificate")?;
        if let Some(trust) = self.tls.trust() {
            let subject = &certificate.subject;
            // Brokers replicate through an address of their own, which a shared certificate may not name.
            let is_node = self.tls.has_subject(subject) || trust.is_super_user(subject);
            if is_node || trust.skips_host_check || certificate.names_host(host) {
                return Ok(());
            }
            return Err(format!(
                "the peer's certificate, for {subject:?}, does not name {host}; add that host to it, \
                 add its principal to super.users, or set ssl.endpoint.identification.algorithm to \
                 the empty value"
            ));
        }
        let expected = match target {
            Some(target) if certificate.nodes.contains(&target) => return Ok(()),
            None if certificate.has_role(self.role) => return Ok(()),
            Some(target) => target.to_string(),
            None => format!("a {}", self.role),
        };
        Err(format!(
            "expected {expected}, but the peer's certificate belongs to {}; check the address \
             and the peer's keystore",
            certificate.holder()
        ))
    }
}

/// Runs the handshake with the server `host`. Returns `None` if the server responds to the
/// ClientHello with anything but TLS, or closes the connection without a response.
pub(crate) async fn handshake(
    config: Arc<ClientConfig>,
    socket: &mut TcpStream,
    host: &str,
) -> io::Result<Option<TlsSession>> {
    let name = match ServerName::try_from(host.trim_matches(['[', ']'])) {
        Ok(name) => name.to_owned(),
        Err(_) => ServerName::from(socket.peer_addr()?.ip()),
    };
    let mut session = TlsSession::new(ClientConnection::new(config, name).map_err(to_io_error)?);
    let mut first = [0];
    let response = async {
        std::future::poll_fn(|cx| session.poll_flush(cx, socket)).await?;
        socket.peek(&mut first).await
    };
    match response.await.map_err(|error| (error.kind(), error)) {
        Ok(1) if matches!(first, [HANDSHAKE_RECORD | ALERT_RECORD]) => {}
        Ok(_) | Err((ErrorKind::ConnectionReset | ErrorKind::BrokenPipe, _)) => return Ok(None),
        Err((_, error)) => return Err(error),
    }
    if let Err(error) = session.handshake(socket).await {
        session.close(socket);
        return Err(error);
    }
    Ok(Some(session))
}
