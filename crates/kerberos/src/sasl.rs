//! [`SaslServer`] and [`SaslClient`]: the exchange of RFC 4752, without a security layer.
//!
//! 1. The client sends its ticket.
//! 2. If the client has asked for mutual authentication, the server proves that it could decrypt the
//!    ticket, and the client responds with an empty message.
//! 3. The server offers its security layers, and the client selects one, both under the session key.

use std::ffi::CString;
use std::fmt;

use crate::gss::{Context, Credential, Name, Usage, c_string, default_realm, destroy_cache};
use crate::{ErrorKind, KerberosError};

/// The bit for "no security layer", followed by a maximum message size of zero. Kafka protects
/// connections with TLS instead.
const NO_SECURITY_LAYER: [u8; 4] = [1, 0, 0, 0];

/// A principal, and the file with its keys. Every login reads the file again.
#[derive(Debug, Clone, Copy)]
pub struct Keytab<'a> {
    /// The path of the file.
    pub path: &'a str,
    /// A name such as `kafka/host@REALM`. Without a realm, it is in the default realm.
    pub principal: &'a str,
}

impl Keytab<'_> {
    /// Checks that the file has a key for the principal. Only the KDC knows whether the key is current.
    ///
    /// # Errors
    /// Fails if the library is missing, or the file is unreadable or has no such key.
    pub fn check(self) -> Result<(), KerberosError> {
        self.acceptor().map(drop)
    }

    fn acceptor(self) -> Result<Credential, KerberosError> {
        let name = Name::principal(self.principal)?;
        let unusable = |cause: &dyn fmt::Display| {
            let detail = format!("{} in {}: {cause}", self.principal, self.path);
            KerberosError::new(ErrorKind::UnusableKeytab, detail)
        };
        std::fs::File::open(self.path).map_err(|error| unusable(&error))?;
        Credential::acquire(&name, Usage::Accept, &[(c"keytab", &self.location()?)])
            .map_err(|error| unusable(&error.detail()))
    }

    /// The explicit type keeps a colon in the path from selecting another.
    fn location(self) -> Result<CString, KerberosError> {
        c_string(format!("FILE:{}", self.path))
    }

    /// Each server has a cache of its own, so that discarding a ticket does not affect the others.
    fn cache_name(self, host: Option<&str>) -> Result<CString, KerberosError> {
        let host = host.unwrap_or_default();
        c_string(format!("MEMORY:{} {} {host}", self.path, self.principal))
    }

    /// Discards the tickets for `host`, so that the next [`SaslClient`] obtains new ones from the KDC.
    pub fn discard_tickets(self, host: Option<&str>) {
        if let Ok(name) = self.cache_name(host) {
            destroy_cache(&name);
        }
    }
}

/// A client that has logged in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Client {
    /// The full name, such as `alice@EXAMPLE.COM`.
    pub principal: String,
    /// The server's `default_realm` in krb5.conf, which the rule `DEFAULT` needs.
    pub default_realm: Option<String>,
}

/// The server's reaction to a valid message.
#[derive(Debug)]
pub enum ServerStep {
    /// Send these bytes, and pass the client's response to the returned server.
    Challenge(SaslServer, Vec<u8>),
    /// The client has logged in. The mechanism has no final message.
    Complete(Client),
}

/// The server's side of one login.
#[derive(Default)]
pub struct SaslServer(Option<Accepted>);

/// The state after the client's ticket has been verified.
struct Accepted {
    context: Context,
    principal: String,
    has_offered_layers: bool,
}

impl SaslServer {
    /// Returns the principal in the client's ticket, once that has been verified.
    pub fn principal(&self) -> Option<&str> {
        self.0.as_ref().map(|accepted| &*accepted.principal)
    }

    /// Processes the client's next message.
    ///
    /// # Errors
    /// Fails if the keytab is unusable, or the message is not valid.
    pub fn step(self, keytab: Keytab<'_>, message: &[u8]) -> Result<ServerStep, KerberosError> {
        match self.0 {
            // The library would answer an empty token with an offer of SPNEGO.
            None if message.is_empty() => Err(malformed("the first message is empty")),
            None => {
                let (context, principal, proof) = Context::accept(&keytab.acceptor()?, message)?;
                let accepted = Accepted {
                    context,
                    principal,
                    has_offered_layers: false,
                };
                match proof.is_empty() {
                    true => accepted.offer_layers(),
                    false => Ok(ServerStep::Challenge(Self(Some(accepted)), proof)),
                }
            }
            Some(accepted) if accepted.has_offered_layers => accepted.finish(message),
            Some(accepted) if message.is_empty() => accepted.offer_layers(),
            Some(_) => Err(malformed(
                "the response to the server's token must be empty",
            )),
        }
    }
}

impl Accepted {
    fn offer_layers(mut self) -> Result<ServerStep, KerberosError> {
        let offer = self.context.wrap(&NO_SECURITY_LAYER)?;
        self.has_offered_layers = true;
        Ok(ServerStep::Challenge(SaslServer(Some(self)), offer))
    }

    /// As in Kafka, the authorization id after the selection is ignored, so a client always acts as the
    /// principal in its ticket. Some clients send the name of the service there.
    fn finish(mut self, message: &[u8]) -> Result<ServerStep, KerberosError> {
        check_layers(&self.context.unwrap_token(message)?)?;
        Ok(ServerStep::Complete(Client {
            principal: self.principal,
            default_realm: default_realm(),
        }))
    }
}

impl fmt::Debug for SaslServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SaslServer")
            .field(&self.principal())
            .finish()
    }
}

/// The client's side of one login, with mutual authentication.
pub struct SaslClient {
    context: Context,
    credential: Credential,
    server: Name,
}

impl SaslClient {
    /// Starts a login to the principal that has the keytab's service name on `host`, or without a host to
    /// the keytab's own principal. Returns the first message.
    ///
    /// The library keeps the tickets in memory, and replaces them before they expire.
    ///
    /// # Errors
    /// Fails if the KDC issues no ticket.
    pub fn start(keytab: Keytab<'_>, host: Option<&str>) -> Result<(Self, Vec<u8>), KerberosError> {
        keytab.check()?;
        let service = keytab.principal.split(['/', '@']).next();
        let server = match host {
            Some(host) => Name::service(service.unwrap_or_default(), host)?,
            None => Name::principal(keytab.principal)?,
        };
        let (keys, cache) = (keytab.location()?, keytab.cache_name(host)?);
        let store = [(c"client_keytab", &*keys), (c"ccache", &*cache)];
        let own = Name::principal(keytab.principal)?;
        let credential =
            Credential::acquire(&own, Usage::Initiate, &store).map_err(blame_own_key)?;
        let mut context = Context::new()?;
        let (ticket, _) = (context.initiate(&credential, &server, &[])).map_err(blame_own_key)?;
        let client = Self {
            context,
            credential,
            server,
        };
        Ok((client, ticket))
    }

    /// Verifies the server's first message. The caller responds with an empty message.
    ///
    /// # Errors
    /// Fails unless the message proves that the server has the key of its principal.
    pub fn verify_server(&mut self, message: &[u8]) -> Result<(), KerberosError> {
        match (self.context).initiate(&self.credential, &self.server, message)? {
            (_, true) => Ok(()),
            (_, false) => Err(malformed("the server did not prove its identity")),
        }
    }

    /// Returns the response to the server's second message, which ends the exchange.
    ///
    /// # Errors
    /// Fails if the message is not valid, or demands a security layer.
    pub fn select_layer(mut self, message: &[u8]) -> Result<Vec<u8>, KerberosError> {
        check_layers(&self.context.unwrap_token(message)?)?;
        self.context.wrap(&NO_SECURITY_LAYER)
    }
}

/// Before a server is involved, a key can only fail to match the KDC's.
fn blame_own_key(mut error: KerberosError) -> KerberosError {
    if error.kind == ErrorKind::TicketMismatch {
        error.kind = ErrorKind::KeyRejected;
    }
    error
}

fn check_layers(message: &[u8]) -> Result<(), KerberosError> {
    match message {
        [layers, _, _, _, ..] if layers & NO_SECURITY_LAYER[0] != 0 => Ok(()),
        _ => Err(malformed(
            "SASL security layers are not supported; use SASL_SSL to protect the connection",
        )),
    }
}

fn malformed(detail: &str) -> KerberosError {
    KerberosError::new(ErrorKind::Other, detail)
}
