//! [`Login`]: SCRAM between nodes, before the first request of a connection.
//!
//! The exchange is two HTTP requests with the headers of RFC 7804. It uses SCRAM-SHA-256 whichever
//! mechanism the configuration names, so no password is sent, and both nodes prove that they have it.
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
use trimaran_security::sasl::{PlainMessage, SaslMechanism, quoted};
use trimaran_security::scram::{ClientFirst, CredentialError, ScramError, ScramExchange};
use trimaran_security::scram_login::ScramLogin;
use trimaran_security::users::{ITERATIONS_DEFAULT, ScramCredential, ScramMechanism, UserSet};
use trimaran_security::{NodeTrust, Secret, secrets_equal};

use crate::{Peer, RejectionObserver, Stream};

/// The path of both requests of an exchange.
pub(crate) const LOGIN_PATH: &str = "/v1/node-login";

const MECHANISM: ScramMechanism = ScramMechanism::Sha256;
const SCHEME: &str = "SCRAM-SHA-256 data=";
const AUTHENTICATION_INFO: &str = "authentication-info";
/// The header of a rejection that has the role of the node.
const ROLE: &str = "x-trimaran-role";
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
}

/// The server's message in response to one of the client's.
#[derive(Debug)]
pub enum LoginStep {
    /// The client must respond to this message.
    Challenge(String),
    /// The client has logged in.
    Complete(String),
}

/// The progress of the login on one accepted connection.
#[derive(Default)]
struct ConnectionLogin {
    exchange: Mutex<Option<(String, ScramExchange)>>,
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
        trust.login.as_ref()?;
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
        })
    }

    /// Logs in on a new connection to `address`.
    ///
    /// # Errors
    /// Fails if the other node rejects the password, or does not prove that it has it.
    pub(crate) async fn log_in(&self, stream: &mut Stream, address: &str) -> io::Result<()> {
        let denied = |cause: &str| io::Error::new(ErrorKind::PermissionDenied, cause);
        let index = self.broker_users.lock().get(address).copied().unwrap_or(0);
        let (user, password) = &self.passwords[index];
        let login = ScramLogin::new(MECHANISM, user, nonce());
        let head = exchange(stream, &login.first_message()).await?;
        let challenge = field(&head, header::WWW_AUTHENTICATE.as_str()).and_then(decode);
        let challenge = challenge.ok_or_else(|| {
            denied("the peer accepts no login; check listener.security.protocol.map on both nodes")
        })?;
        let response = login.respond(&challenge, password);
        let (proof, signature) = response.map_err(|error| denied(&error.to_string()))?;
        let head = exchange(stream, &proof).await?;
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
        let message = message.and_then(|it| decode(it.to_str().ok()?));
        let (mechanism, message) = (SaslMechanism::Scram(MECHANISM), message.unwrap_or_default());
        let notify = |address, cause: &str| {
            observer.inspect(|it| it.notify(address, cause));
        };
        match self.authenticate(peer, mechanism, &message, notify).await {
            Some(LoginStep::Challenge(challenge)) => {
                let headers = [(header::WWW_AUTHENTICATE, encode(&challenge))];
                (StatusCode::UNAUTHORIZED, headers).into_response()
            }
            Some(LoginStep::Complete(signature)) => {
                let headers = [(AUTHENTICATION_INFO, encode(&signature))];
                (StatusCode::NO_CONTENT, headers).into_response()
            }
            None => {
                let close = [(header::CONNECTION, "close")];
                let role = [(ROLE, self.role.to_string())];
                (StatusCode::UNAUTHORIZED, close, role).into_response()
            }
        }
    }

    /// Processes one message of a login with PLAIN or SCRAM. After the last one, `peer` is logged in.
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
        let cause = match self.advance(peer, mechanism, message) {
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

    fn advance(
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
                return Ok(LoginStep::Complete(String::new()));
            }
            SaslMechanism::OAuthBearer => return Err("nodes accept no tokens".to_owned()),
        };
        let mut pending = state.exchange.lock();
        if let Some((user, exchange)) = pending.take() {
            let describe = |error: ScramError| format!("cannot admit {user:?} as a node: {error}");
            let signature = exchange.finish(message, &self.node_users);
            let signature = signature.map_err(describe)?;
            state.user.get_or_init(|| user);
            return Ok(LoginStep::Complete(signature));
        }
        let first = ClientFirst::parse(message).map_err(|error| error.to_string())?;
        let (user, decoy_key) = (first.user().to_owned(), self.decoy_key.expose().as_bytes());
        let exchange =
            ScramExchange::start(mechanism, first, &self.node_users, &nonce(), decoy_key);
        let challenge = exchange.challenge().to_owned();
        *pending = Some((user, exchange));
        Ok(LoginStep::Challenge(challenge))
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

/// Sends `message`, and returns the head of the response. A response that continues the exchange has no
/// body, so the connection can then carry the next request.
async fn exchange(stream: &mut Stream, message: &str) -> io::Result<String> {
    let request = format!(
        "GET {LOGIN_PATH} HTTP/1.1\r\nhost: localhost\r\nauthorization: {}\r\n\r\n",
        encode(message)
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

fn encode(message: &str) -> String {
    format!("{SCHEME}{}", STANDARD.encode(message))
}

fn decode(value: &str) -> Option<Vec<u8>> {
    STANDARD.decode(value.strip_prefix(SCHEME)?).ok()
}

fn nonce() -> String {
    STANDARD.encode(random_bytes())
}

fn random_bytes() -> [u8; 32] {
    rand::random()
}
