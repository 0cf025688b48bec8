//! [`Proxy`]: a reverse proxy that drops responses, retries at other brokers, and sends requests again much later.
//!
//! It reads every response to its end, so no broker can tell which of them reach the client.

use rand::RngExt as _;
use trimaran_tests::client::JsonResponse;

use super::{CallError, CallResult, Client};

const HEADERS: &str = "accept: application/vnd.kafka.json.v2+json\r\n";

/// The proxy in front of one client.
pub(crate) struct Proxy {
    /// Sends the delayed copies, at the same time as the client's later requests.
    upstream: Client,
    delayed: Vec<(&'static str, String)>,
}

impl Proxy {
    /// Creates a proxy on the host of `client`.
    pub(crate) fn new(client: &Client) -> Self {
        Self {
            upstream: Client::new(&client.shared, None),
            delayed: Vec::new(),
        }
    }

    /// Passes on a request without a body, and returns the response to one of its copies with its `Consumer-Token`.
    pub(crate) async fn send(
        &mut self,
        client: &mut Client,
        method: &'static str,
        path: &str,
    ) -> CallResult<(JsonResponse, Option<String>)> {
        if client.one_in(6) {
            self.delayed.push((method, path.to_owned()));
        }
        let index = client.rng.random_range(0..8);
        let delayed = (index < self.delayed.len()).then(|| self.delayed.swap_remove(index));
        let send_delayed = async {
            if let Some((method, path)) = delayed {
                self.upstream.close_http();
                let _ = self.upstream.http(method, &path, HEADERS, None).await;
            }
        };
        let send = async {
            let mut result = client.http_with_token(method, path, HEADERS, None).await;
            if client.one_in(if result.is_ok() { 8 } else { 2 }) {
                client.close_http();
                result = client.http_with_token(method, path, HEADERS, None).await;
            }
            match result {
                Ok(_) if client.one_in(12) => Err(CallError::NoResponse(
                    "the proxy dropped the response".to_owned(),
                )),
                // Another copy may still have an effect.
                Err(CallError::Unavailable(cause)) => Err(CallError::NoResponse(cause)),
                result => result,
            }
        };
        futures_util::future::join(Box::pin(send_delayed), Box::pin(send))
            .await
            .1
    }
}
