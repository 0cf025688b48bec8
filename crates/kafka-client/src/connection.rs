//! [`Connection`]: a connection to one broker, with one request in flight.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep_until, timeout};
use trimaran_kafka_wire::connection::api_versions::{ApiVersion, ApiVersionsRequest};
use trimaran_kafka_wire::{
    ApiKey, ApiRequest, Frame, RequestHeader, decode_response, encode_request,
};

use crate::{ClientConfig, ClientError, Endpoint, check, tls};

/// The first version of `ApiVersions` that names the client. Kafka has had it since 2.4.
const API_VERSIONS_VERSION: i16 = 3;
/// The size of the largest response. The first bytes of a TLS alert or of HTTP exceed it.
const RESPONSE_BYTES_MAX: u32 = 256 * 1024 * 1024;
/// The most memory that is reserved for a response before it has arrived.
const RESERVED_BYTES_MAX: u32 = 20 * 1024 * 1024;
/// The part of a session's lifetime after which the client logs in again, as Java's does.
const RENEWAL_FRACTION: f64 = 0.85;

trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

/// An authenticated connection. After an error or a cancelled request, the caller must drop it.
pub struct Connection {
    config: Arc<ClientConfig>,
    endpoint: Endpoint,
    stream: Box<dyn Stream>,
    versions: Vec<ApiVersion>,
    correlation_id: i32,
    renew_login_at: Option<Instant>,
    throttled_until: Option<Instant>,
}

impl Connection {
    /// Connects, asks for the broker's versions, and logs in.
    ///
    /// # Errors
    /// Fails if the broker is unreachable, or if the TLS handshake or the login fails.
    pub async fn open(config: Arc<ClientConfig>, endpoint: Endpoint) -> Result<Self, ClientError> {
        let stream = timeout(config.connect_timeout, connect(&config, &endpoint)).await;
        let stream = stream.map_err(|_| timed_out(&endpoint, config.connect_timeout))??;
        let mut connection = Self {
            config,
            endpoint,
            stream,
            versions: vec![ApiVersion {
                api_key: ApiKey::ApiVersions.code(),
                min_version: API_VERSIONS_VERSION,
                max_version: API_VERSIONS_VERSION,
            }],
            correlation_id: 0,
            renew_login_at: None,
            throttled_until: None,
        };
        let request = ApiVersionsRequest {
            client_software_name: connection.config.software_name.to_owned(),
            client_software_version: env!("CARGO_PKG_VERSION").to_owned(),
            ..Default::default()
        };
        let response = connection.exchange(&request).await?;
        check(response.error_code, &None)?;
        connection.versions = response.api_keys;
        connection.log_in().await?;
        Ok(connection)
    }

    /// Returns the APIs of the broker, with their versions.
    pub fn api_versions(&self) -> &[ApiVersion] {
        &self.versions
    }

    /// Returns the highest version of `api` that both sides support.
    pub fn version(&self, api: ApiKey) -> Option<i16> {
        let broker = self.versions.iter().find(|it| it.api_key == api.code())?;
        let version = broker.max_version.min(*api.versions().end());
        (version >= broker.min_version.max(*api.versions().start())).then_some(version)
    }

    /// Sends a request in [`Self::version`], which omits the fields of other versions. It first waits
    /// for the throttle time of the previous response (KIP-219), and renews an expiring login.
    ///
    /// # Errors
    /// Fails if no valid response arrives within the request timeout. The caller checks its error codes.
    pub async fn send<R: ApiRequest>(&mut self, request: &R) -> Result<R::Response, ClientError> {
        self.prepare().await?;
        self.exchange(request).await
    }

    async fn prepare(&mut self) -> Result<(), ClientError> {
        if let Some(end) = self.throttled_until.take() {
            sleep_until(end).await;
        }
        if self.renew_login_at.is_some_and(|it| it <= Instant::now()) {
            self.log_in().await?;
        }
        Ok(())
    }

    async fn log_in(&mut self) -> Result<(), ClientError> {
        let (config, start) = (Arc::clone(&self.config), Instant::now());
        if let Some(login) = &config.login {
            let lifetime = Box::pin(login.run(self)).await?;
            self.renew_login_at =
                lifetime.and_then(|it| start.checked_add(it.mul_f64(RENEWAL_FRACTION)));
        }
        Ok(())
    }

    pub(crate) async fn exchange<R: ApiRequest>(
        &mut self,
        request: &R,
    ) -> Result<R::Response, ClientError> {
        let header = self.next_header(R::KEY)?;
        let frame = self.round_trip(encode_request(&header, request)).await?;
        let (_, response) = decode_response::<R>(frame, header.api_version)
            .map_err(|error| self.invalid(&error.to_string()))?;
        if let Ok(ms @ 1..) = u64::try_from(R::throttle_time(&response)) {
            self.throttled_until = Some(Instant::now() + Duration::from_millis(ms));
        }
        Ok(response)
    }

    fn next_header(&mut self, api_key: ApiKey) -> Result<RequestHeader, ClientError> {
        self.correlation_id = self.correlation_id.wrapping_add(1);
        Ok(RequestHeader {
            api_key,
            api_version: (self.version(api_key)).ok_or(ClientError::Unsupported(api_key))?,
            correlation_id: self.correlation_id,
            client_id: Some(self.config.client_id.as_str().into()),
        })
    }

    async fn round_trip(&mut self, request: Frame) -> Result<Bytes, ClientError> {
        let limit = self.config.request_timeout;
        let response = timeout(limit, transfer(&mut self.stream, request)).await;
        let response = response.map_err(|_| timed_out(&self.endpoint, limit))?;
        match response.map_err(|error| tls::classify(&self.endpoint, &error))? {
            Some(frame) if frame.starts_with(&self.correlation_id.to_be_bytes()) => Ok(frame),
            Some(_) => Err(self.invalid("it belongs to another request")),
            None => Err(self.invalid("it is not Kafka's; check the port and security.protocol")),
        }
    }

    fn invalid(&self, cause: &str) -> ClientError {
        ClientError::Protocol(self.endpoint.clone(), cause.to_owned())
    }
}

async fn connect(
    config: &ClientConfig,
    endpoint: &Endpoint,
) -> Result<Box<dyn Stream>, ClientError> {
    let failed = |error| tls::classify(endpoint, &error);
    if let Some(stream) = trimaran_transport::connect_simulated(&endpoint.host, endpoint.port).await
    {
        return Ok(Box::new(stream.map_err(failed)?));
    }
    let socket = TcpStream::connect((endpoint.host.as_str(), endpoint.port)).await;
    let socket = socket.map_err(failed)?;
    socket.set_nodelay(true).map_err(failed)?;
    Ok(match &config.tls {
        Some(tls) => Box::new(tls.connect(socket, endpoint).await?),
        None => Box::new(socket),
    })
}

/// Returns the response without its length, or `None` if that is too large.
async fn transfer(stream: &mut Box<dyn Stream>, mut request: Frame) -> io::Result<Option<Bytes>> {
    stream.write_all_buf(&mut request).await?;
    stream.flush().await?;
    let length = stream.read_u32().await?;
    if length > RESPONSE_BYTES_MAX {
        return Ok(None);
    }
    // Beyond that, the buffer grows with the bytes that arrive, whatever length the broker claims.
    let mut frame = Vec::with_capacity(length.min(RESERVED_BYTES_MAX) as usize);
    stream.take(length.into()).read_to_end(&mut frame).await?;
    match frame.len() == length as usize {
        true => Ok(Some(frame.into())),
        false => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}

fn timed_out(endpoint: &Endpoint, limit: Duration) -> ClientError {
    ClientError::Network(endpoint.clone(), format!("timed out after {limit:?}"))
}
