//! Connections to brokers, and the exchange of Kafka requests and responses on them.

use std::io;
use std::time::Duration;

use bytes::{BufMut as _, Bytes};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::time::timeout;
use trimaran_kafka_wire::{ApiRequest, RequestHeader, decode_response, encode_request};

use super::{CallError, CallResult, Client, REQUEST_TIMEOUT};
use crate::runtime::network::{self, Stream};

/// A connection for the Kafka protocol, without a request in flight.
pub(super) struct Connection {
    stream: BufReader<Stream>,
    next_correlation_id: i32,
}

/// Connects to `address`, which is `host:port`.
pub(super) async fn connect(address: &str) -> CallResult<BufReader<Stream>> {
    let parsed = address.rsplit_once(':');
    let parsed = parsed.and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)));
    let (host, port) = parsed.ok_or_else(|| CallError::Invalid(format!("address {address}")))?;
    let connected = timeout(REQUEST_TIMEOUT, network::connect(host, port)).await;
    match connected.unwrap_or_else(|elapsed| Err(elapsed.into())) {
        Ok(stream) => Ok(BufReader::new(stream)),
        Err(error) => Err(CallError::Unavailable(format!("{address}: {error}"))),
    }
}

impl Connection {
    /// Sends all `requests` at once, and adds each response to `responses` as it arrives.
    async fn exchange<R: ApiRequest>(
        &mut self,
        version: i16,
        requests: &[R],
        responses: &mut Vec<CallResult<R::Response>>,
    ) -> io::Result<()> {
        let first_id = self.next_correlation_id;
        let mut frames: Vec<u8> = Vec::new();
        for request in requests {
            let header = RequestHeader {
                api_key: R::KEY,
                api_version: version,
                correlation_id: self.next_correlation_id,
                client_id: Some("simulation".into()),
            };
            self.next_correlation_id += 1;
            let frame = encode_request(&header, request);
            frames.put(frame);
        }
        self.stream.write_all(&frames).await?;
        self.stream.flush().await?;
        for id in first_id..self.next_correlation_id {
            let mut frame = vec![0; self.stream.read_u32().await? as usize];
            self.stream.read_exact(&mut frame).await?;
            responses.push(match decode_response::<R>(Bytes::from(frame), version) {
                Ok((header, response)) if header.correlation_id == id => Ok(response),
                Ok((header, _)) => Err(CallError::Invalid(format!("{header:?} instead of {id}"))),
                Err(error) => Err(CallError::Invalid(format!("{:?}: {error}", R::KEY))),
            });
        }
        Ok(())
    }
}

impl Client {
    /// Sends `requests` without waiting between them, and returns one result for each. If a response
    /// is still missing after `limit`, the client abandons the connection.
    pub(super) async fn pipeline<R: ApiRequest>(
        &mut self,
        address: &str,
        version: i16,
        requests: &[R],
        limit: Duration,
    ) -> Vec<CallResult<R::Response>> {
        self.count_requests(requests.len());
        let mut connection = match self.connections.remove(address) {
            Some(connection) => connection,
            None => match connect(address).await {
                Ok(stream) => Connection {
                    stream,
                    next_correlation_id: 0,
                },
                Err(error) => return requests.iter().map(|_| Err(error.clone())).collect(),
            },
        };
        let mut responses = Vec::new();
        let exchange = connection.exchange(version, requests, &mut responses);
        let exchanged = timeout(limit, exchange).await;
        match exchanged.unwrap_or_else(|elapsed| Err(elapsed.into())) {
            Ok(()) => {
                self.connections.insert(address.to_owned(), connection);
            }
            Err(error) => {
                let error = CallError::NoResponse(format!("{address}: {error}"));
                responses.resize_with(requests.len(), || Err(error.clone()));
            }
        }
        responses
    }

    /// Closes all connections for the Kafka protocol, as the death of the process does.
    pub(crate) fn close_kafka(&mut self) {
        self.connections.clear();
    }

    /// Sends one request, and waits up to `limit` for its response.
    pub(crate) async fn call<R: ApiRequest>(
        &mut self,
        address: &str,
        version: i16,
        request: R,
        limit: Duration,
    ) -> CallResult<R::Response> {
        let requests = [request];
        let mut responses = Box::pin(self.pipeline(address, version, &requests, limit)).await;
        responses.remove(0)
    }
}
