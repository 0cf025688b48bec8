//! [`KafkaConnection`]: a Kafka protocol client built on the independent `kafka-protocol` crate.

use std::fmt::Debug;
use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bytes::{Buf as _, Bytes, BytesMut};
use kafka_protocol::messages::{
    ApiKey, FindCoordinatorRequest, MetadataRequest, RequestHeader, ResponseHeader,
    SaslAuthenticateRequest, SaslHandshakeRequest,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use trimaran_kafka_wire::{ApiRequest, decode_response, encode_request};

use super::Login;

/// Maximum wait for a response, including a JoinGroup that waits for a rebalance.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);

/// A connection with or without TLS.
trait Stream: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin> Stream for T {}

/// A connection to one broker.
#[derive(Debug)]
pub struct KafkaConnection {
    stream: Box<dyn Stream>,
    correlation_id: i32,
}

impl KafkaConnection {
    /// Connects to `address`.
    pub async fn open(address: &str) -> Result<Self> {
        let stream = TcpStream::connect(address).await;
        Ok(Self {
            stream: Box::new(stream.with_context(|| format!("cannot connect to {address}"))?),
            correlation_id: 0,
        })
    }

    /// Connects to `address` from the local address `source`.
    pub async fn open_from(source: Ipv4Addr, address: &str) -> Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.bind((source, 0).into())?;
        Ok(Self {
            stream: Box::new(socket.connect(address.parse()?).await?),
            correlation_id: 0,
        })
    }

    /// Connects to `address` with TLS, and presents the certificate if `login` is one.
    pub async fn open_tls(address: &str, ca_pem: &str, login: &Login) -> Result<Self> {
        Ok(Self {
            stream: Box::new(login.connect_tls(address, ca_pem).await?),
            correlation_id: 0,
        })
    }

    /// Logs in with SASL, if `login` is a password or a token.
    pub async fn log_in(&mut self, login: &Login) -> Result<()> {
        let Some((mechanism, message)) = login.sasl_message() else {
            return Ok(());
        };
        let handshake = SaslHandshakeRequest::default().with_mechanism(mechanism.into());
        let code = self.call(1, &handshake).await?.error_code;
        ensure!(code == 0, "the SASL handshake failed with error {code}");
        let request = |bytes: Bytes| SaslAuthenticateRequest::default().with_auth_bytes(bytes);
        let mut response = self.call(2, &request(message.into())).await?;
        // OAUTHBEARER reports a failure as a challenge, which the client acknowledges.
        if response.error_code == 0 && !response.auth_bytes.is_empty() {
            response = self.call(2, &request("\x01".into())).await?;
        }
        let (code, message) = (response.error_code, response.error_message);
        ensure!(code == 0, "the login failed with error {code}: {message:?}");
        Ok(())
    }

    /// Waits until the broker closes the connection.
    pub async fn wait_for_close(&mut self) -> Result<()> {
        let read = tokio::time::timeout(RESPONSE_TIMEOUT, self.stream.read_u8()).await;
        ensure!(
            read.context("the connection is still open")?.is_err(),
            "the broker sent data"
        );
        Ok(())
    }

    /// Connects to the first reachable address in the comma-separated list `servers`.
    pub async fn open_any(servers: &str) -> Result<Self> {
        for address in servers.split(',') {
            if let Ok(connection) = Self::open(address).await {
                return Ok(connection);
            }
        }
        anyhow::bail!("cannot connect to any of {servers}")
    }

    /// Connects to the coordinator of `group` and also returns its broker id.
    pub async fn to_coordinator(servers: &str, group: &str) -> Result<(u32, Self)> {
        Self::to_coordinator_of(0, servers, group).await
    }

    /// Connects to the coordinator of a transactional id and also returns its broker id.
    pub async fn to_transaction_coordinator(servers: &str, id: &str) -> Result<(u32, Self)> {
        Self::to_coordinator_of(1, servers, id).await
    }

    async fn to_coordinator_of(kind: i8, servers: &str, key: &str) -> Result<(u32, Self)> {
        let key = StrBytes::from_string(key.to_owned());
        let request = FindCoordinatorRequest::default()
            .with_key(key)
            .with_key_type(kind);
        let coordinator = Self::open_any(servers).await?.call(3, &request).await?;
        ensure!(
            coordinator.error_code == 0,
            "no coordinator: {coordinator:?}"
        );
        let address = format!("{}:{}", coordinator.host.as_str(), coordinator.port);
        let broker = u32::try_from(coordinator.node_id.0)?;
        Ok((broker, Self::open(&address).await?))
    }

    /// Connects to the leader of a partition and also returns its broker id.
    pub async fn to_leader(servers: &str, topic: &str, partition: i32) -> Result<(u32, Self)> {
        let request = MetadataRequest::default().with_topics(None);
        let metadata = Self::open_any(servers).await?.call(9, &request).await?;
        let is_topic = |name: &str| name == topic;
        let mut topics = metadata.topics.iter();
        let topic_metadata = topics.find(|it| it.name.as_ref().is_some_and(|name| is_topic(name)));
        let mut partitions = topic_metadata.context("no such topic")?.partitions.iter();
        let partition_metadata = partitions.find(|it| it.partition_index == partition);
        let leader = partition_metadata.context("no such partition")?.leader_id;
        let mut brokers = metadata.brokers.iter();
        let broker = brokers.find(|it| it.node_id == leader);
        let broker = broker.context("the partition has no leader")?;
        let address = format!("{}:{}", broker.host.as_str(), broker.port);
        Ok((u32::try_from(leader.0)?, Self::open(&address).await?))
    }

    /// Sends `request` at `version` and decodes the whole response.
    pub async fn call<R: Request>(&mut self, version: i16, request: &R) -> Result<R::Response> {
        let response = tokio::time::timeout(RESPONSE_TIMEOUT, self.exchange(version, request));
        response
            .await
            .with_context(|| format!("no response to {:?}", ApiKey::try_from(R::KEY)))?
    }

    /// Sends a request that the `kafka-protocol` crate lacks, with Trimaran's own codec.
    pub async fn call_with_own_codec<R: ApiRequest>(
        &mut self,
        version: i16,
        request: &R,
    ) -> Result<R::Response> {
        self.correlation_id += 1;
        let header = trimaran_kafka_wire::RequestHeader {
            api_key: R::KEY,
            api_version: version,
            correlation_id: self.correlation_id,
            client_id: Some("scenario".into()),
        };
        let mut frame = encode_request(&header, request);
        let frame = frame.copy_to_bytes(frame.remaining());
        let response = tokio::time::timeout(RESPONSE_TIMEOUT, self.exchange_frames(&frame)).await;
        let response = response.with_context(|| format!("no response to {}", R::KEY))??;
        Ok(decode_response::<R>(response, version)?.1)
    }

    /// Sends a request with its length, and returns the response without its length.
    async fn exchange_frames(&mut self, request: &[u8]) -> Result<Bytes> {
        self.stream.write_all(request).await?;
        self.stream.flush().await?;
        let mut frame = vec![0; self.stream.read_u32().await? as usize];
        self.stream.read_exact(&mut frame).await?;
        Ok(frame.into())
    }

    async fn exchange<R: Request>(&mut self, version: i16, request: &R) -> Result<R::Response> {
        self.correlation_id += 1;
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(self.correlation_id)
            .with_client_id(Some(StrBytes::from_static_str("scenario")));
        let mut encoded = BytesMut::new();
        header.encode(&mut encoded, R::header_version(version))?;
        request.encode(&mut encoded, version)?;
        let length = u32::try_from(encoded.len())?.to_be_bytes();
        // Use a single write, because Nagle's algorithm would delay a second one.
        let mut frame = self.exchange_frames(&[&length, &*encoded].concat()).await?;
        let header = ResponseHeader::decode(&mut frame, R::Response::header_version(version))?;
        ensure!(header.correlation_id == self.correlation_id, "{header:?}");
        let response = R::Response::decode(&mut frame, version)?;
        ensure!(
            frame.is_empty(),
            "{} trailing bytes after the response",
            frame.len()
        );
        Ok(response)
    }
}
