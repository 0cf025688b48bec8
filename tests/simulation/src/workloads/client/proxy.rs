//! [`Proxy`]: a reverse proxy that drops responses, retries at other brokers, and sends requests again much later.
//!
//! It reads every response to its end, so no broker can tell which of them reach the client.

use rand::RngExt as _;
use serde_json::Value;
use trimaran_tests::client::JsonResponse;

use super::{CallError, CallResult, Client};

/// A request that the proxy may send several times.
#[derive(Clone)]
struct Request {
    method: &'static str,
    path: String,
    headers: &'static str,
    body: Option<Value>,
}

impl Request {
    async fn send(&self, client: &mut Client) -> CallResult<(JsonResponse, Option<String>)> {
        client
            .http_with_token(self.method, &self.path, self.headers, self.body.as_ref())
            .await
    }
}

/// The proxy in front of one client.
pub(crate) struct Proxy {
    /// Sends the delayed copies, at the same time as the client's later requests.
    upstream: Client,
    delayed: Vec<Request>,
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
        let headers = "accept: application/vnd.kafka.json.v2+json\r\n";
        self.pass_on(
            client,
            Request {
                method,
                path: path.to_owned(),
                headers,
                body: None,
            },
        )
        .await
    }

    /// Passes on a JSON request, and returns the response to one of its copies.
    pub(crate) async fn post(
        &mut self,
        client: &mut Client,
        path: &str,
        body: &Value,
    ) -> CallResult<JsonResponse> {
        let headers = "content-type: application/json\r\n";
        let request = Request {
            method: "POST",
            path: path.to_owned(),
            headers,
            body: Some(body.clone()),
        };
        let (response, _) = self.pass_on(client, request).await?;
        Ok(response)
    }

    async fn pass_on(
        &mut self,
        client: &mut Client,
        request: Request,
    ) -> CallResult<(JsonResponse, Option<String>)> {
        if client.one_in(6) {
            self.delayed.push(request.clone());
        }
        let index = client.rng.random_range(0..8);
        let delayed = (index < self.delayed.len()).then(|| self.delayed.swap_remove(index));
        let send_delayed = async {
            if let Some(delayed) = delayed {
                self.upstream.close_http();
                let _ = delayed.send(&mut self.upstream).await;
            }
        };
        let send = async {
            let mut result = request.send(client).await;
            if client.one_in(if result.is_ok() { 8 } else { 2 }) {
                client.close_http();
                result = request.send(client).await;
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
