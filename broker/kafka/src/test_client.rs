//! A Kafka client for tests, and the requests that several of them send. The client uses the
//! `kafka-protocol` crate, so that the broker is tested against an independent codec.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    FetchRequest, ProduceRequest, RequestHeader, ResponseHeader, SaslAuthenticateRequest,
    SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse, TopicName,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;
use trimaran_broker_ops::security::ListenerSecurity;
use trimaran_broker_ops::security::authentication::AuthenticationConfig;
use trimaran_kafka_wire as wire;
use trimaran_records::{BatchBuilder, RecordBatch, TimestampType};
use trimaran_security::SecurityProtocol;
use trimaran_security::sasl::SaslMechanism;
use trimaran_test_broker::TestBroker;
use trimaran_test_replicas::uuid;
use trimaran_transport::{Limits, bind};
use trimaran_types::{KafkaError, Timestamp};

use super::apis::find_api;

/// A connection to an in-memory test broker.
pub(super) struct Client {
    pub(super) broker: Arc<TestBroker>,
    pub(super) stream: TcpStream,
    stop: Arc<tokio_util::sync::DropGuard>,
}

impl Client {
    pub(super) async fn connected() -> Self {
        Self::with_broker(TestBroker::serving().await).await
    }

    pub(super) async fn impatient() -> Self {
        Self::with_broker(TestBroker::impatient().await).await
    }

    pub(super) async fn with_broker(broker: TestBroker) -> Self {
        let listener = bind("127.0.0.1:0", false).await.unwrap();
        let address = listener.local_addr().unwrap();
        let stop = CancellationToken::new();
        let app = Arc::clone(&broker.app);
        let security = Arc::clone(&broker.kafka_listener);
        tokio::spawn(super::serve(
            listener,
            app,
            security,
            Limits::default(),
            stop.clone(),
        ));
        Self {
            broker: Arc::new(broker),
            stream: TcpStream::connect(address).await.unwrap(),
            stop: Arc::new(stop.drop_guard()),
        }
    }

    /// Connects through a SASL listener, and logs in as a new user.
    pub(super) async fn logged_in(broker: TestBroker, user: &str) -> Self {
        let config = AuthenticationConfig {
            sasl_mechanisms: vec![SaslMechanism::Plain],
            ..AuthenticationConfig::default()
        };
        let protocol = SecurityProtocol::SaslPlaintext;
        broker.add_user(user, "secret");
        let listener = ListenerSecurity::new(protocol.name(), protocol, config);
        let mut client = Self::with_broker(broker.with_listener(listener)).await;
        assert_eq!(client.handshake(1, "PLAIN").await.error_code, 0);
        let response = client.authenticate(&format!("\0{user}\0secret")).await;
        assert_eq!(response.error_code, 0);
        client
    }

    pub(super) async fn handshake(
        &mut self,
        version: i16,
        mechanism: &str,
    ) -> SaslHandshakeResponse {
        let request = SaslHandshakeRequest::default().with_mechanism(text(mechanism));
        self.call(version, &request).await
    }

    pub(super) async fn authenticate(&mut self, message: &str) -> SaslAuthenticateResponse {
        let request = SaslAuthenticateRequest::default().with_auth_bytes(message.to_owned().into());
        self.call(2, &request).await
    }

    /// Opens a second connection to the same broker.
    pub(super) async fn connect_again(&self) -> Self {
        let address = self.stream.peer_addr().unwrap();
        Self {
            broker: Arc::clone(&self.broker),
            stream: TcpStream::connect(address).await.unwrap(),
            stop: Arc::clone(&self.stop),
        }
    }

    pub(super) async fn send<R: Request>(&mut self, version: i16, request: &R) {
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(700 + i32::from(version))
            .with_client_id(Some(StrBytes::from_static_str("a test")));
        let mut bytes = BytesMut::new();
        header
            .encode(&mut bytes, R::header_version(version))
            .unwrap();
        // The library lacks version 11 of ListOffsets, which has the fields of version 10.
        let encoding = version.min(R::VERSIONS.max);
        request.encode(&mut bytes, encoding).unwrap();
        let length = u32::try_from(bytes.len()).unwrap().to_be_bytes();
        // Write the frame in one call, because Nagle's algorithm would delay a second write.
        let frame = [&length, &*bytes].concat();
        self.stream.write_all(&frame).await.unwrap();
    }

    pub(super) async fn read_frame(&mut self) -> Bytes {
        let length = self.stream.read_u32().await.unwrap();
        let mut bytes = vec![0; length as usize];
        self.stream.read_exact(&mut bytes).await.unwrap();
        bytes.into()
    }

    pub(super) async fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        self.send(version, request).await;
        let mut response_frame = self.read_frame().await;
        let header_version = R::Response::header_version(version);
        let header = ResponseHeader::decode(&mut response_frame, header_version).unwrap();
        assert_eq!(header.correlation_id, 700 + i32::from(version));
        let response = R::Response::decode(&mut response_frame, version).unwrap();
        assert!(
            response_frame.is_empty(),
            "key {} version {version}",
            R::KEY
        );
        response
    }

    /// Sends a request with the broker's own codec, for versions that `kafka-protocol` does not know.
    pub(super) async fn call_declared<R: wire::ApiRequest>(
        &mut self,
        version: i16,
        request: &R,
    ) -> R::Response {
        let header = wire::RequestHeader {
            api_key: R::KEY,
            api_version: version,
            correlation_id: 700 + i32::from(version),
            client_id: Some("a test".into()),
        };
        let mut frame = wire::encode_request(&header, request);
        self.stream.write_all_buf(&mut frame).await.unwrap();
        let decoded = wire::decode_response::<R>(self.read_frame().await, version);
        let (response_header, response) = decoded.unwrap();
        assert_eq!(response_header, header.response_header());
        response
    }
}

/// The error of a request that needs a controller, since the test broker has none.
pub(super) const NO_CONTROLLER: KafkaError = KafkaError::RequestTimedOut;

/// Returns the versions that the broker serves and `kafka-protocol` knows.
pub(super) fn versions<R: Request>() -> std::ops::RangeInclusive<i16> {
    let served = &find_api(R::KEY).unwrap().versions;
    *served.start()..=R::VERSIONS.max.min(*served.end())
}

pub(super) fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

pub(super) fn name(name: &str) -> TopicName {
    text(name).into()
}

pub(super) fn batch(values: &[&str]) -> RecordBatch {
    let mut builder = BatchBuilder::new(TimestampType::CreateTime);
    for value in values {
        let key = Some(&b"k"[..]);
        let value = Some(value.as_bytes());
        builder.push(Timestamp(5), key, value, &[]).unwrap();
    }
    builder.build().unwrap()
}

pub(super) fn produce(version: i16, index: i32, records: Bytes, acks: i16) -> ProduceRequest {
    let data = PartitionProduceData::default()
        .with_index(index)
        .with_records(Some(records));
    let topic = TopicProduceData::default().with_partition_data(vec![data]);
    let topic = match version {
        13.. => topic.with_topic_id(uuid(1)),
        _ => topic.with_name(name("t")),
    };
    ProduceRequest::default()
        .with_acks(acks)
        .with_timeout_ms(5_000)
        .with_topic_data(vec![topic])
}

pub(super) fn fetch(version: i16, offset: i64) -> FetchRequest {
    let fetch_partition = FetchPartition::default()
        .with_fetch_offset(offset)
        .with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default().with_partitions(vec![fetch_partition]);
    let topic = match version {
        13.. => topic.with_topic_id(uuid(1)),
        _ => topic.with_topic(name("t")),
    };
    FetchRequest::default()
        .with_min_bytes(1)
        .with_max_bytes(1 << 20)
        .with_topics(vec![topic])
}
