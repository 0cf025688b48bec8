//! [`Login`]: SASL between nodes, before the first request of a connection.
//!
//! Each message is an HTTP request with the headers of RFC 7804. Nodes with passwords use SCRAM-SHA-256
//! whichever mechanism the configuration names, so no password is sent, and both nodes prove that they
//! have it. Nodes with keytabs use GSSAPI, with mutual authentication.
//! Kafka's tools log in to a controller as the same users, with [`Login::authenticate`].

use std::collections::HashMap;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::OnceLock;
use std::time::Duration;

use axum::response::{IntoResponse as _, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderMap, StatusCode, header};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use trimaran_certificates::NodeRole;
use trimaran_kerberos::{KerberosError, SaslServer, ServerStep};
use trimaran_security::sasl::{PlainMessage, SaslMechanism, quoted};
use trimaran_security::scram::{ClientFirst, CredentialError, ScramError, ScramExchange};
use trimaran_security::scram_login::ScramLogin;
use trimaran_security::users::{ITERATIONS_DEFAULT, ScramCredential, ScramMechanism, UserSet};
use trimaran_security::{NodeTrust, Secret, secrets_equal};

use crate::kerberos::KerberosLogin;
use crate::{Peer, RejectionObserver, Stream};

/// The path of both requests of an exchange.
pub(crate) const LOGIN_PATH: &str = "/v1/node-login";

const MECHANISM: ScramMechanism = ScramMechanism::Sha256;
const PASSWORD_MECHANISMS: [SaslMechanism; 3] = [
    SaslMechanism::Plain,
    SaslMechanism::Scram(ScramMechanism::Sha256),
    SaslMechanism::Scram(ScramMechanism::Sha512),
];
const AUTHENTICATION_INFO: &str = "authentication-info";
/// The header of a rejection that has the role of the node.
const ROLE: &str = "x-trimaran-role";
const NO_LOGIN: &str = "the peer accepts no login with this mechanism; check \
                        listener.security.protocol.map and the JAAS entries on both nodes";
/// The longest response head that the dialer reads.
const HEAD_BYTES_MAX: usize = 8 * 1024;
/// The delay before a rejection, which slows down the guessing of passwords.
const FAILURE_DELAY: Duration = Duration::from_millis(100);

/// The credentials with which a node logs in, and those that it accepts.
#[derive(Debug)]
pub struct Login {
    role: NodeRole,
    /// The node's own user, followed by those of other nodes.
    passwords: Vec<(String, Secret)>,
    /// The index in `passwords` to use for each broker that has rejected the first. Kafka's controllers
    /// never connect to brokers, so a broker need not know their user, whereas they know the broker's.
    broker_users: Mutex<HashMap<String, usize>>,
    node_users: UserSet,
    decoy_key: Secret,
    /// If this is set, there are no passwords.
    kerberos: Option<KerberosLogin>,
}

/// The server's message in response to one of the client's.
#[derive(Debug)]
pub enum LoginStep {
    /// The client must respond to this message.
    Challenge(Vec<u8>),
    /// The client has logged in.
    Complete(Vec<u8>),
}

/// The progress of the login on one accepted connection.
#[derive(Default)]
struct ConnectionLogin {
    exchange: Mutex<Option<(String, ScramExchange)>>,
    kerberos: Mutex<SaslServer>,
    user: OnceLock<String>,
}

/// Returns the user as which the client has logged in.
pub(crate) fn logged_in_user(peer: &Peer) -> Option<&str> {
    let user = peer.attachment::<ConnectionLogin>()?.user.get();
    user.map(String::as_str)
}

impl Login {
    /// Returns `None` if the nodes do not log in. It takes milliseconds for each user.
    pub(crate) fn new(trust: &NodeTrust, role: NodeRole) -> Option<Self> {
        if !trust.logs_in() {
            return None;
        }
        let mut node_users = UserSet::default();
        let mechanisms = match role {
            NodeRole::Controller => &ScramMechanism::ALL[..],
            NodeRole::Broker => &[MECHANISM],
        };
        for (name, password) in trust.node_users() {
            for &mechanism in mechanisms {
                let (password, salt) = (password.expose().as_bytes(), random_bytes().to_vec());
                let credential =
                    ScramCredential::from_password(mechanism, password, salt, ITERATIONS_DEFAULT);
                node_users.insert(name, mechanism, credential);
            }
        }
        let passwords = trust.node_users();
        let mut passwords: Vec<_> = passwords
            .map(|(name, it)| (name.to_owned(), it.clone()))
            .collect();
        passwords.reverse();
        Some(Self {
            role,
            passwords,
            broker_users: Mutex::default(),
            node_users,
            decoy_key: Secret::new(nonce()),
            kerberos: KerberosLogin::new(trust),
        })
    }

    /// Returns the mechanisms that [`Self::authenticate`] accepts.
    pub const fn mechanisms(&self) -> &'static [SaslMechanism] {
        match self.kerberos {
            Some(_) => &[SaslMechanism::Gssapi],
            None => &PASSWORD_MECHANISMS,
        }
    }

    const fn node_mechanism(&self) -> SaslMechanism {
        match self.kerberos {
            Some(_) => SaslMechanism::Gssapi,
            None => SaslMechanism::Scram(MECHANISM),
        }
    }

    /// Logs in on a new connection to `address`.
    ///
    /// # Errors
    /// Fails if the other node rejects the credentials, or does not prove its own.
    pub(crate) async fn log_in(&self, stream: &mut Stream, address: &str) -> io::Result<()> {
        if let Some(kerberos) = &self.kerberos {
            return log_in_with_ticket(kerberos, stream, address).await;
        }
        let mechanism = self.node_mechanism();
        let decode = |value: &str| decode(mechanism, value);
        let index = self.broker_users.lock().get(address).copied().unwrap_or(0);
        let (user, password) = &self.passwords[index];
        let login = ScramLogin::new(MECHANISM, user, nonce());
        let head = exchange(stream, mechanism, login.first_message().as_bytes()).await?;
        let challenge = field(&head, header::WWW_AUTHENTICATE.as_str()).and_then(decode);
        let challenge = challenge.ok_or_else(|| denied(NO_LOGIN))?;
        let response = login.respond(&challenge, password);
        let (proof, signature) = response.map_err(|error| denied(&error.to_string()))?;
        let head = exchange(stream, mechanism, proof.as_bytes()).await?;
        if field(&head, ROLE) == Some(&NodeRole::Broker.to_string()) {
            let next = (index + 1) % self.passwords.len();
            self.broker_users.lock().insert(address.to_owned(), next);
        }
        match field(&head, AUTHENTICATION_INFO).and_then(decode) {
            Some(message) if signature.matches(&message) => Ok(()),
            Some(_) => Err(denied("the peer does not have this node's password")),
            None => Err(denied(&format!(
                "the peer rejected the login as {user:?}; it needs the same password for that \
                 user, and the user as its own or in super.users"
            ))),
        }
    }

    /// Responds to one request of an exchange. A failure ends the connection.
    pub(crate) async fn respond(
        &self,
        peer: &Peer,
        headers: &HeaderMap,
        observer: Option<&RejectionObserver>,
    ) -> Response {
        let message = headers.get(header::AUTHORIZATION);
        let mechanism = self.node_mechanism();
        let message = message.and_then(|it| decode(mechanism, it.to_str().ok()?));
        let message = message.unwrap_or_default();
        let notify = |address, cause: &str| {
            observer.inspect(|it| it.notify(address, cause));
        };
        match self.authenticate(peer, mechanism, &message, notify).await {
            Some(LoginStep::Challenge(challenge)) => {
                let headers = [(header::WWW_AUTHENTICATE, encode(mechanism, &challenge))];
                (StatusCode::UNAUTHORIZED, headers).into_response()
            }
            Some(LoginStep::Complete(signature)) => {
                let headers = [(AUTHENTICATION_INFO, encode(mechanism, &signature))];
                (StatusCode::NO_CONTENT, headers).into_response()
            }
            None => {
                let close = [(header::CONNECTION, "close")];
                let role = [(ROLE, self.role.to_string())];
                (StatusCode::UNAUTHORIZED, close, role).into_response()
            }
        }
    }

    /// Processes one message of a login. After the last one, `peer` is logged in.
    ///
    /// A failure is logged, passed to `on_rejected`, and returned as `None` after a delay. The caller
    /// must then close the connection.
    pub async fn authenticate(
        &self,
        peer: &Peer,
        mechanism: SaslMechanism,
        message: &[u8],
        on_rejected: impl FnOnce(SocketAddr, &str),
    ) -> Option<LoginStep> {
        let cause = match self.advance(peer, mechanism, message).await {
            Ok(step) => return Some(step),
            Err(cause) => cause,
        };
        if let Some(address) = peer.address() {
            let ip = address.ip().to_canonical();
            tracing::warn!(address = %ip, cause, "rejected the login of a node");
            on_rejected(address, &cause);
        }
        tokio::time::sleep(FAILURE_DELAY).await;
        None
    }

    async fn advance(
        &self,
        peer: &Peer,
        mechanism: SaslMechanism,
        message: &[u8],
    ) -> Result<LoginStep, String> {
        let state = peer.attachment::<ConnectionLogin>();
        let state = state.ok_or("the request has no connection")?;
        let mechanism = match mechanism {
            SaslMechanism::Scram(mechanism) => mechanism,
            SaslMechanism::Plain => {
                let user = self.verify_plain(message)?;
                state.user.get_or_init(|| user);
                return Ok(LoginStep::Complete(Vec::new()));
            }
            SaslMechanism::OAuthBearer => return Err("nodes accept no tokens".to_owned()),
            SaslMechanism::Gssapi => return self.verify_ticket(state, message).await,
        };
        let mut pending = state.exchange.lock();
        if let Some((user, exchange)) = pending.take() {
            let describe = |error: ScramError| format!("cannot admit {user:?} as a node: {error}");
            let signature = exchange.finish(message, &self.node_users);
            let signature = signature.map_err(describe)?;
            state.user.get_or_init(|| user);
            return Ok(LoginStep::Complete(signature.into_bytes()));
        }
        let first = ClientFirst::parse(message).map_err(|error| error.to_string())?;
        let (user, decoy_key) = (first.user().to_owned(), self.decoy_key.expose().as_bytes());
        let exchange =
            ScramExchange::start(mechanism, first, &self.node_users, &nonce(), decoy_key);
        let challenge = exchange.challenge().into();
        *pending = Some((user, exchange));
        Ok(LoginStep::Challenge(challenge))
    }

    async fn verify_ticket(
        &self,
        state: &ConnectionLogin,
        message: &[u8],
    ) -> Result<LoginStep, String> {
        let kerberos = self.kerberos.as_ref().ok_or("the node has no keytab")?;
        let server = std::mem::take(&mut *state.kerberos.lock());
        match kerberos.step(server, message).await? {
            ServerStep::Challenge(server, challenge) => {
                *state.kerberos.lock() = server;
                Ok(LoginStep::Challenge(challenge))
            }
            ServerStep::Complete(client) => {
                let user = kerberos.admit(&client)?;
                state.user.get_or_init(|| user);
                Ok(LoginStep::Complete(Vec::new()))
            }
        }
    }

    /// Returns the user of a PLAIN message that has the right password.
    fn verify_plain(&self, message: &[u8]) -> Result<String, String> {
        let PlainMessage { user, password } =
            PlainMessage::parse(message).map_err(|error| error.to_string())?;
        let stored = self.passwords.iter().find(|(name, _)| *name == user);
        // The comparison also runs for an unknown user, so that it takes the same time.
        let expected = stored.map_or(&self.decoy_key, |(_, password)| password);
        let is_equal = secrets_equal(expected.expose().as_bytes(), password.expose().as_bytes());
        let cause = match stored {
            Some(_) if is_equal => return Ok(user),
            Some(_) => CredentialError::WrongPassword,
            None => CredentialError::UnknownUser,
        };
        Err(format!("cannot admit {} as a node: {cause}", quoted(&user)))
    }
}

async fn log_in_with_ticket(
    kerberos: &KerberosLogin,
    stream: &mut Stream,
    address: &str,
) -> io::Result<()> {
    let mechanism = SaslMechanism::Gssapi;
    let challenge = |head: &str| decode(mechanism, field(head, header::WWW_AUTHENTICATE.as_str())?);
    let invalid = |error: KerberosError| denied(&error.to_string());
    let started = kerberos.start(address).await;
    let (mut client, ticket) = started.map_err(|cause| denied(&cause))?;
    let mut head = exchange(stream, mechanism, &ticket).await?;
    if let Some(proof) = challenge(&head) {
        // The remaining steps only compute, so they need no other thread.
        client.verify_server(&proof).map_err(invalid)?;
        head = exchange(stream, mechanism, &[]).await?;
        if let Some(offer) = challenge(&head) {
            let selection = client.select_layer(&offer).map_err(invalid)?;
            head = exchange(stream, mechanism, &selection).await?;
            if field(&head, AUTHENTICATION_INFO).is_some() {
                return Ok(());
            }
        }
    }
    match field(&head, ROLE) {
        Some(_) => Err(denied(&kerberos.handle_rejection(address).await)),
        None => Err(denied(NO_LOGIN)),
    }
}

fn denied(cause: &str) -> io::Error {
    io::Error::new(ErrorKind::PermissionDenied, cause)
}

/// Sends `message`, and returns the head of the response. A response that continues the exchange has no
/// body, so the connection can then carry the next request.
async fn exchange(
    stream: &mut Stream,
    mechanism: SaslMechanism,
    message: &[u8],
) -> io::Result<String> {
    let request = format!(
        "GET {LOGIN_PATH} HTTP/1.1\r\nhost: localhost\r\nauthorization: {}\r\n\r\n",
        encode(mechanism, message)
    );
    stream.write_all(request.as_bytes()).await?;
    stream.flush().await?;
    let mut head = Vec::new();
    while !head.windows(4).any(|it| it == b"\r\n\r\n") && head.len() < HEAD_BYTES_MAX {
        if stream.read_buf(&mut head).await? == 0 {
            let cause = "the peer closed the connection during the login";
            return Err(io::Error::new(ErrorKind::UnexpectedEof, cause));
        }
    }
    Ok(String::from_utf8_lossy(&head).into_owned())
}

fn field<'a>(head: &'a str, name: &str) -> Option<&'a str> {
    let mut fields = head.lines().filter_map(|line| line.split_once(':'));
    let (_, value) = fields.find(|(field, _)| field.eq_ignore_ascii_case(name))?;
    Some(value.trim())
}

fn encode(mechanism: SaslMechanism, message: &[u8]) -> String {
    format!("{mechanism} data={}", STANDARD.encode(message))
}

fn decode(mechanism: SaslMechanism, value: &str) -> Option<Vec<u8>> {
    let parameter = value.strip_prefix(mechanism.name())?;
    STANDARD.decode(parameter.strip_prefix(" data=")?).ok()
}

fn nonce() -> String {
    STANDARD.encode(random_bytes())
}

fn random_bytes() -> [u8; 32] {
    rand::random()
}
