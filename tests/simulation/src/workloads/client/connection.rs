//! Connections to brokers, and the exchange of Kafka requests and responses on them.

use std::io;
use std::time::Duration;

use bytes::{BufMut as _, Bytes};
use rand::RngExt as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::time::{sleep, timeout};
use trimaran_kafka_wire::{ApiRequest, RequestHeader, decode_response, encode_request};

use super::{CallError, CallResult, Client, REQUEST_TIMEOUT};
use crate::runtime::network::{self, Stream};

/// The longest time between two pipelined requests.
const GAP_MAX_MS: u64 = 1_000;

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
    /// Sends `requests` with `gap` between them, and then adds each response to `responses` as it arrives.
    async fn exchange<R: ApiRequest>(
        &mut self,
        version: i16,
        requests: &[R],
        gap: Duration,
        responses: &mut Vec<CallResult<R::Response>>,
    ) -> io::Result<()> {
        let first_id = self.next_correlation_id;
        let mut frames: Vec<u8> = Vec::new();
        for request in requests {
            if !frames.is_empty() && !gap.is_zero() {
                self.write(&std::mem::take(&mut frames)).await?;
                sleep(gap).await;
            }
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
        self.write(&frames).await?;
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

    async fn write(&mut self, frames: &[u8]) -> io::Result<()> {
        self.stream.write_all(frames).await?;
        self.stream.flush().await
    }
}

impl Client {
    /// Sends `requests` without waiting for responses, and returns one result for each. If a response
    /// is still missing `limit` after the last request was due, the client abandons the connection.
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
        // A gap lets a fault start or end between two requests, so that only some of them fail.
        let gaps = requests.len().saturating_sub(1) as u32;
        let gap = if gaps > 0 && self.one_in(2) {
            Duration::from_millis(self.rng.random_range(1..=GAP_MAX_MS))
        } else {
            Duration::ZERO
        };
        let exchange = connection.exchange(version, requests, gap, &mut responses);
        let exchanged = timeout(limit + gaps * gap, exchange).await;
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
