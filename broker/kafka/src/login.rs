//! The login at the start of a connection, and its renewal on the same connection (KIP-368).
//!
//! On a SASL listener a client may send one successful `ApiVersions`, and must then send
//! `SaslHandshake`. After version 1 of the handshake, the mechanism's messages travel in
//! `SaslAuthenticate`. After version 0 they have only a length prefix, and a failure just closes the
//! connection. On other listeners the client is the owner of its certificate, or anonymous.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::Instant;
use trimaran_api::limits::Limit;
use trimaran_broker_ops::ByteShare;
use trimaran_broker_ops::security::authentication::{
    CERTIFICATE_MECHANISM, Login, LoginClient, LoginError, NO_MECHANISM, SaslExchange, SaslStep,
    UserConnection,
};
use trimaran_kafka_wire::connection::api_versions::{ApiVersionsRequest, ApiVersionsResponse};
use trimaran_kafka_wire::connection::sasl_authenticate::{
    SaslAuthenticateRequest, SaslAuthenticateResponse,
};
use trimaran_kafka_wire::connection::sasl_handshake::{
    SaslHandshakeRequest, SaslHandshakeResponse,
};
use trimaran_kafka_wire::topics::metadata::{MetadataRequest, MetadataResponse, ResponseTopic};
use trimaran_kafka_wire::{
    ApiKey, ApiRequest, DecodeError, ErrorCode, ResponseHeader, encode_response,
};
use trimaran_security::Principal;
use trimaran_security::sasl::{INVALID_TOKEN_CHALLENGE, SaslMechanism, quoted};
use trimaran_transport::ClientStream;
use trimaran_types::KafkaError;

use super::frame_reader::{FrameError, FrameReader};
use super::request::{EncodedRequest, ParsedRequest, parse};
use super::response::Response;
use super::{Context, api_versions};

/// How long a whole login may take.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a connection stays open after the response to a failed login, unless the client closes it
/// or sends more. kafka-python discards a response that it reads together with the end of the stream.
const FAILURE_LINGER: Duration = Duration::from_secs(1);
/// The shortest interval between two renewals of a session, as in Kafka.
const RENEWAL_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// The state of a connection whose client has logged in, or need not.
#[derive(Debug, Default)]
pub(super) struct Session {
    /// The client's identity, which no renewal changes.
    pub(super) principal: Principal,
    /// `None` if the session never expires. Such a session cannot be renewed.
    expiry: Option<Expiry>,
    renewed_at: Option<Instant>,
    /// Closes the connection if the user or the delegation token is deleted.
    user_connection: Option<UserConnection>,
}

#[derive(Debug, Clone, Copy)]
struct Expiry {
    time: Instant,
    /// The mechanism that a renewal must use.
    mechanism: SaslMechanism,
}

impl Session {
    /// Identifies the client of a new connection. Returns `None` if the connection must close.
    pub(super) async fn start(
        stream: &mut ClientStream,
        inbox: &mut FrameReader,
        context: &Context,
    ) -> Option<Self> {
        let listener = &context.listener;
        if listener.is_exempt(&context.peer) {
            return Some(Self::default());
        }
        if !listener.protocol.uses_sasl() {
            return Self::from_certificate(context).await;
        }
        let (login, expiry) = SaslLogin::new(stream, inbox, context).run(None).await?;
        let mut session = Self {
            principal: login.principal.clone(),
            ..Self::default()
        };
        session.apply_login(context, &login, expiry);
        Some(session)
    }

    /// Binds the session to the credential of its first login or of a renewal, which may use another one.
    fn apply_login(&mut self, context: &Context, login: &Login, expiry: Option<Expiry>) {
        self.expiry = expiry;
        self.user_connection =
            context
                .listener
                .close_on_deletion(&context.app.logins, login, &context.peer);
        context
            .uses_delegation_token
            .store(login.uses_delegation_token(), Ordering::Relaxed);
    }

    async fn from_certificate(context: &Context) -> Option<Self> {
        let Some(certificate) = context.peer.certificate() else {
            return Some(Self::default());
        };
        let listener = &context.listener;
        let login = listener.verify_certificate(&certificate.subject);
        let client = LoginClient {
            address: Some(context.address),
            ..LoginClient::default()
        };
        let result = login.as_ref().map(|login| &login.principal);
        listener.record_login(&context.app.logins, CERTIFICATE_MECHANISM, client, result);
        let Ok(principal) = result else {
            tokio::time::sleep(listener.config.failure_delay).await;
            return None;
        };
        Some(Self {
            principal: principal.clone(),
            ..Self::default()
        })
    }

    /// Returns whether a request for this API starts a renewal, which is possible after the expiry too.
    pub(super) fn is_renewed_by(&self, api: ApiKey) -> bool {
        api == ApiKey::SaslHandshake
            && self.expiry.is_some()
            && (self.renewed_at).is_none_or(|time| time.elapsed() >= RENEWAL_INTERVAL_MIN)
    }

    /// Returns whether a request may proceed. After the expiry only a renewal may; any other request
    /// is logged, and the caller must close the connection.
    pub(super) fn admits(
        &self,
        request: &Result<ParsedRequest, DecodeError>,
        address: SocketAddr,
    ) -> bool {
        if self
            .expiry
            .is_none_or(|expiry| Instant::now() < expiry.time)
            || matches!(request, Ok(ParsedRequest::Supported(api, _)) if self.is_renewed_by(api.key))
        {
            return true;
        }
        tracing::warn!(
            %address,
            principal = %quoted(self.principal.as_str()),
            "closed the connection of a Kafka client whose session has expired: the client must \
             reconnect, or support re-authentication (KIP-368)"
        );
        false
    }

    /// Repeats the login, starting with `handshake`. Returns whether the connection stays open.
    pub(super) async fn renew(
        &mut self,
        stream: &mut ClientStream,
        inbox: &mut FrameReader,
        context: &Context,
        handshake: EncodedRequest,
    ) -> bool {
        self.renewed_at = Some(Instant::now());
        let mut login = SaslLogin::new(stream, inbox, context);
        login.previous = (self.expiry).map(|expiry| (expiry.mechanism, self.principal.clone()));
        let Some((login, expiry)) = login.run(Some(handshake)).await else {
            return false;
        };
        self.apply_login(context, &login, expiry);
        true
    }
}

/// The reason why a SASL login ends without a session.
#[derive(Debug)]
enum Failure {
    /// The client has disconnected, or the broker does not accept requests.
    Abandoned,
    /// The login has failed. The client gets this response, if there is one, after the delay.
    Rejected(LoginError, Option<Box<Response>>),
}

impl Failure {
    /// Creates a failure that closes the connection without a response.
    fn invalid(cause: impl Into<String>) -> Self {
        Self::Rejected(LoginError::Invalid(cause.into()), None)
    }
}

impl From<DecodeError> for Failure {
    fn from(error: DecodeError) -> Self {
        Self::invalid(format!("malformed request during the login: {error}"))
    }
}

impl From<FrameError> for Failure {
    fn from(error: FrameError) -> Self {
        if let Some(limit) = error.limit() {
            limit.report(&error);
        }
        match error {
            FrameError::Closed | FrameError::Io(_) => Self::Abandoned,
            error => Self::invalid(error.to_string()),
        }
    }
}

/// One SASL login or renewal.
struct SaslLogin<'a> {
    stream: &'a mut ClientStream,
    inbox: &'a mut FrameReader,
    context: &'a Context,
    /// The mechanism and the principal of the session that is being renewed.
    previous: Option<(SaslMechanism, Principal)>,
    /// The memory of the latest request.
    share: Option<ByteShare>,
    client_id: Option<Arc<str>>,
    /// Set by a successful handshake.
    exchange: Option<SaslExchange>,
    /// Whether the result has been reported to the logs.
    is_recorded: bool,
}

impl<'a> SaslLogin<'a> {
    const fn new(
        stream: &'a mut ClientStream,
        inbox: &'a mut FrameReader,
        context: &'a Context,
    ) -> Self {
        Self {
            stream,
            inbox,
            context,
            previous: None,
            share: None,
            client_id: None,
            exchange: None,
            is_recorded: false,
        }
    }

    /// Runs the login, from its start or from a handshake that has already been received.
    async fn run(
        mut self,
        handshake: Option<EncodedRequest>,
    ) -> Option<(Arc<Login>, Option<Expiry>)> {
        // The box keeps the state of a login out of every connection's task.
        let steps = Box::pin(self.authenticate(handshake));
        let result = tokio::time::timeout(LOGIN_TIMEOUT, steps).await;
        let timed_out = |_| {
            let seconds = LOGIN_TIMEOUT.as_secs();
            let message = format!("the login did not complete within {seconds} s");
            Limit::LoginTime.report(&message);
            Failure::invalid(message)
        };
        match result.map_err(timed_out).flatten() {
            Ok(completed) => return Some(completed),
            Err(Failure::Abandoned) => {
                tracing::trace!(address = %self.context.address, "connection ended during a login");
            }
            Err(Failure::Rejected(error, response)) => {
                self.report_failure(&error).await;
                if let Some(response) = response
                    && self.send(*response).await.is_ok()
                {
                    self.share = None;
                    // The connection closes whatever the result is.
                    let _ = tokio::time::timeout(FAILURE_LINGER, self.stream.read_u8()).await;
                }
            }
        }
        None
    }

    async fn authenticate(
        &mut self,
        handshake: Option<EncodedRequest>,
    ) -> Result<(Arc<Login>, Option<Expiry>), Failure> {
        let handshake = match handshake {
            Some(handshake) => handshake,
            None => self.read_handshake().await?,
        };
        let has_headers = handshake.header.api_version >= 1;
        let mechanism = self.answer_handshake(handshake).await?;
        loop {
            let (header, message) = self.read_message(has_headers).await?;
            match self.step(mechanism, &message).await {
                Ok(SaslStep::Challenge(challenge)) => {
                    self.send_message(header, challenge, None).await?;
                }
                Ok(SaslStep::Complete(login, last_message)) => {
                    self.record(Ok(&login.principal));
                    let lifetime_max = self.context.listener.config.session_lifetime(mechanism);
                    let lifetime = login.lifetime().into_iter().chain(lifetime_max).min();
                    let time = lifetime.map(|lifetime| Instant::now() + lifetime);
                    // GSSAPI has no final message, so only a request with a header gets a response.
                    if header.is_some() || mechanism != SaslMechanism::Gssapi {
                        self.send_message(header, last_message, lifetime).await?;
                    }
                    return Ok((login, time.map(|time| Expiry { time, mechanism })));
                }
                Err(error) => return Err(self.reject(header, error).await),
            }
        }
    }

    /// Answers `ApiVersions` until the handshake arrives.
    async fn read_handshake(&mut self) -> Result<EncodedRequest, Failure> {
        let mut has_versions = false;
        loop {
            let response = match self.read_request().await? {
                ParsedRequest::Supported(api, request) if api.key == ApiKey::SaslHandshake => {
                    return Ok(request);
                }
                ParsedRequest::Supported(api, request)
                    if api.key == ApiKey::ApiVersions && !has_versions =>
                {
                    let header = request.header.response_header();
                    let request = request.decode::<ApiVersionsRequest>(self.context)?;
                    let response = api_versions::handle(self.context, request).await;
                    has_versions = response.error_code == ErrorCode::NONE;
                    encode::<ApiVersionsRequest>(header, &response)
                }
                ParsedRequest::Unsupported {
                    key,
                    correlation_id,
                    ..
                } if key == ApiKey::ApiVersions.code() && !has_versions => {
                    api_versions::unsupported_version_response(correlation_id)
                }
                request => {
                    return Err(Failure::invalid(format!(
                        "the client sent {} without a SASL login: set its `security.protocol` to \
                         {}, and its `sasl.mechanism` to one of {}",
                        api_name(&request),
                        self.context.listener.protocol,
                        self.mechanism_names().join(", ")
                    )));
                }
            };
            self.send(response).await?;
        }
    }

    /// Responds with the enabled mechanisms, and returns the one that the client has chosen.
    async fn answer_handshake(
        &mut self,
        request: EncodedRequest,
    ) -> Result<SaslMechanism, Failure> {
        self.client_id.clone_from(&request.header.client_id);
        let header = request.header.response_header();
        let name = request
            .decode::<SaslHandshakeRequest>(self.context)?
            .body
            .mechanism;
        let mut enabled = self.context.listener.config.sasl_mechanisms.iter();
        let chosen = enabled.find(|mechanism| mechanism.name() == name).copied();
        let error = chosen
            .is_none()
            .then_some(KafkaError::UnsupportedSaslMechanism);
        let response = SaslHandshakeResponse {
            error_code: error.into(),
            mechanisms: self.mechanism_names(),
        };
        let encoded = encode::<SaslHandshakeRequest>(header, &response);
        let Some(mechanism) = chosen else {
            let cause = format!(
                "the mechanism {} is not in sasl.enabled.mechanisms: set the client's \
                 `sasl.mechanism` to one of {}",
                quoted(&name),
                response.mechanisms.join(", ")
            );
            return Err(Failure::Rejected(
                LoginError::Invalid(cause),
                Some(Box::new(encoded)),
            ));
        };
        self.exchange = Some(SaslExchange::new(mechanism));
        self.send(encoded).await?;
        match self.previous {
            // As in Kafka, the handshake succeeds, and the next request closes the connection.
            Some((previous, _)) if previous != mechanism => {
                self.read_frame().await?;
                Err(Failure::invalid(format!(
                    "a session that was opened with {previous} cannot be renewed with {mechanism}"
                )))
            }
            _ => Ok(mechanism),
        }
    }

    /// Passes a message to the mechanism, and checks that a renewal keeps the principal.
    async fn step(
        &mut self,
        mechanism: SaslMechanism,
        message: &[u8],
    ) -> Result<SaslStep, LoginError> {
        let Context { listener, app, .. } = self.context;
        let exchange = (self.exchange).get_or_insert_with(|| SaslExchange::new(mechanism));
        let step = exchange.step(listener, &app.logins, message).await?;
        if let (SaslStep::Complete(login, _), Some((_, previous))) = (&step, &self.previous)
            && login.principal != *previous
        {
            return Err(LoginError::Invalid(format!(
                "the session of {} cannot be renewed by {}",
                quoted(previous.as_str()),
                quoted(login.principal.as_str())
            )));
        }
        Ok(step)
    }

    /// Returns the failure for a message that the mechanism has rejected.
    async fn reject(&mut self, mut header: Option<ResponseHeader>, error: LoginError) -> Failure {
        match error {
            // Clients give up after an error response, but retry if the connection just closes.
            LoginError::Overloaded | LoginError::NotReady(_) => header = None,
            LoginError::Kerberos(_) if error.is_kerberos_replay() => header = None,
            // RFC 7628 reports a bad token in a challenge, which the client must acknowledge.
            LoginError::Token(_) | LoginError::KeysUnavailable => {
                self.report_failure(&error).await;
                let challenge = INVALID_TOKEN_CHALLENGE.to_vec();
                let acknowledgement = match self.send_message(header, challenge, None).await {
                    Ok(()) => self.read_message(header.is_some()).await,
                    Err(failure) => Err(failure),
                };
                match acknowledgement {
                    Ok((next_header, _)) => header = next_header,
                    Err(failure) => return failure,
                }
            }
            LoginError::Credential(_) | LoginError::Kerberos(_) | LoginError::Invalid(_) => {}
        }
        let response = SaslAuthenticateResponse {
            error_code: KafkaError::SaslAuthenticationFailed.into(),
            error_message: Some(format!("Authentication failed: {}", error.client_message())),
            ..Default::default()
        };
        let response = header.map(|header| encode::<SaslAuthenticateRequest>(header, &response));
        Failure::Rejected(error, response.map(Box::new))
    }

    /// Records the first failure of this login, and waits for the delay that slows down guessing.
    async fn report_failure(&mut self, error: &LoginError) {
        if !self.is_recorded {
            self.record(Err(error));
            tokio::time::sleep(self.context.listener.config.failure_delay).await;
        }
    }

    fn record(&mut self, result: Result<&Principal, &LoginError>) {
        self.is_recorded = true;
        let exchange = self.exchange.as_ref();
        let mechanism = exchange.map_or(NO_MECHANISM, |exchange| exchange.mechanism().name());
        let client = LoginClient {
            address: Some(self.context.address),
            user: exchange.and_then(SaslExchange::user),
            client_id: self.client_id.as_deref(),
        };
        let Context { listener, app, .. } = self.context;
        listener.record_login(&app.logins, mechanism, client, result);
    }

    fn mechanism_names(&self) -> Vec<String> {
        let enabled = self.context.listener.config.sasl_mechanisms.iter();
        enabled.map(SaslMechanism::to_string).collect()
    }

    async fn read_frame(&mut self) -> Result<Bytes, Failure> {
        let listener = &self.context.listener;
        let share = self.share.insert(listener.login_budget.share());
        let bytes_max = listener.config.sasl_frame_bytes_max;
        let frame = self
            .inbox
            .next_in_login(self.stream, bytes_max, share)
            .await?;
        match self.context.app.readiness.accepts_requests() {
            true => Ok(frame),
            false => Err(Failure::Abandoned),
        }
    }

    async fn read_request(&mut self) -> Result<ParsedRequest, Failure> {
        let request = parse(self.read_frame().await?)?;
        if let ParsedRequest::Supported(_, request) = &request {
            self.client_id.clone_from(&request.header.client_id);
        }
        Ok(request)
    }

    /// Returns the mechanism's next message, with the header for its response if it has one.
    async fn read_message(
        &mut self,
        has_headers: bool,
    ) -> Result<(Option<ResponseHeader>, Bytes), Failure> {
        if !has_headers {
            return Ok((None, self.read_frame().await?));
        }
        match self.read_request().await? {
            ParsedRequest::Supported(api, request) if api.key == ApiKey::SaslAuthenticate => {
                let header = request.header.response_header();
                let request = request.decode::<SaslAuthenticateRequest>(self.context)?;
                Ok((Some(header), request.body.auth_bytes.0))
            }
            request => {
                let name = api_name(&request);
                let cause = format!("the client sent {name} before its SASL login was complete");
                let response = illegal_state_response(request);
                Err(Failure::Rejected(
                    LoginError::Invalid(cause),
                    response.map(Box::new),
                ))
            }
        }
    }

    /// Sends a message of the mechanism. Only the last one has the session's lifetime.
    async fn send_message(
        &mut self,
        header: Option<ResponseHeader>,
        message: Vec<u8>,
        lifetime: Option<Duration>,
    ) -> Result<(), Failure> {
        let Some(header) = header else {
            let length = u32::try_from(message.len()).expect("the broker's messages are short");
            let frame = [&length.to_be_bytes(), &message[..]].concat();
            let sent = self.stream.write_all(&frame).await;
            return sent.map_err(|_| Failure::Abandoned);
        };
        // A lifetime of zero would mean that the session never expires.
        let lifetime_ms = lifetime.map_or(0, |lifetime| lifetime.as_millis().max(1));
        let response = SaslAuthenticateResponse {
            auth_bytes: message.into(),
            session_lifetime_ms: i64::try_from(lifetime_ms).unwrap_or(i64::MAX),
            ..Default::default()
        };
        self.send(encode::<SaslAuthenticateRequest>(header, &response))
            .await
    }

    async fn send(&mut self, response: Response) -> Result<(), Failure> {
        let sent = response.send(self.stream).await;
        sent.map_err(|_| Failure::Abandoned)
    }
}

fn encode<R: ApiRequest>(header: ResponseHeader, response: &R::Response) -> Response {
    Response::new(encode_response::<R>(header, response), None)
}

fn api_name(request: &ParsedRequest) -> String {
    match request {
        ParsedRequest::Supported(api, _) => format!("the request {}", api.key),
        ParsedRequest::Unsupported { .. } => "an unsupported request".to_owned(),
    }
}

/// Returns `ILLEGAL_SASL_STATE` for the requests with which a client begins a connection. Other
/// requests get no response, so that their bodies are never decoded for an unknown client.
fn illegal_state_response(request: ParsedRequest) -> Option<Response> {
    let ParsedRequest::Supported(api, request) = request else {
        return None;
    };
    let header = request.header.response_header();
    let error_code = KafkaError::IllegalSaslState.into();
    Some(match api.key {
        ApiKey::ApiVersions => {
            let response = ApiVersionsResponse {
                error_code,
                ..Default::default()
            };
            encode::<ApiVersionsRequest>(header, &response)
        }
        ApiKey::SaslHandshake => {
            let response = SaslHandshakeResponse {
                error_code,
                mechanisms: Vec::new(),
            };
            encode::<SaslHandshakeRequest>(header, &response)
        }
        ApiKey::Metadata => {
            let request: MetadataRequest = request.header.decode_body(request.body).ok()?;
            let topics = request
                .topics
                .into_iter()
                .flatten()
                .map(|topic| ResponseTopic {
                    error_code,
                    name: Some(topic.name.unwrap_or_default()),
                    topic_id: topic.topic_id,
                    ..Default::default()
                });
            let response = MetadataResponse {
                topics: topics.collect(),
                error_code,
                ..Default::default()
            };
            encode::<MetadataRequest>(header, &response)
        }
        _ => return None,
    })
}
