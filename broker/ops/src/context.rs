//! [`RequestContext`]: who is calling an operation, from where, and until when.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use trimaran_security::Principal;
use trimaran_security::tokens::{TokenGrant, TokenId};
use trimaran_transport::Peer;

/// The listener through which a client's request entered the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClientListener {
    /// The listener for the Kafka protocol.
    Kafka,
    /// The listener for the REST API.
    Http,
}

/// The caller of an operation. A front end creates one for each request.
#[derive(Debug, Clone)]
pub struct RequestContext {
    /// The identity of the caller.
    pub principal: Principal,
    /// The name that the client gives itself. It is not verified.
    pub client_id: Option<Arc<str>>,
    /// The client's address, or `None` for a request without a connection.
    pub peer_address: Option<SocketAddr>,
    /// The kind of listener that the client connected to.
    pub listener: ClientListener,
    /// The name of that listener, or `None` if the request came through no client listener.
    pub listener_name: Option<Arc<str>>,
    /// When the operation must stop waiting for its result. Long polls and group joins wait as long
    /// as their requests specify instead.
    pub deadline: Instant,
    /// The connection that waits for the result. Long polls end when it closes.
    pub connection: Peer,
    /// Whether the caller understands a rejection by `controller_mutation_rate`. Older Kafka clients are
    /// served, and wait afterwards.
    pub is_quota_strict: bool,
    /// The scoped token that limits the caller. The front end admits its holder only to the operations that check it.
    pub token: Option<Arc<TokenScope>>,
    /// Whether the caller has logged in with a delegation token. It is not forwarded to other brokers.
    pub uses_delegation_token: bool,
    /// Whether an HTTP caller has logged in with an identity provider's token. It is not forwarded either.
    pub uses_provider_token: bool,
}

/// A token that a caller has presented.
#[derive(Debug)]
pub struct TokenScope {
    pub id: TokenId,
    pub grant: Arc<TokenGrant>,
}

impl RequestContext {
    /// Creates the context of a request that has just arrived on `connection`.
    pub fn new(listener: ClientListener, connection: Peer, timeout: Duration) -> Self {
        Self {
            principal: Principal::anonymous(),
            client_id: None,
            peer_address: connection.address(),
            listener,
            listener_name: None,
            deadline: Instant::now() + timeout,
            connection,
            is_quota_strict: true,
            token: None,
            uses_delegation_token: false,
            uses_provider_token: false,
        }
    }

    /// Creates the context of work that the broker does for itself. No ACL applies to it.
    pub fn internal(timeout: Duration) -> Self {
        Self {
            principal: Principal::internal(),
            ..Self::new(ClientListener::Http, Peer::default(), timeout)
        }
    }

    /// Returns the name of the client's listener, which is empty if there is none.
    pub fn listener_name(&self) -> &str {
        self.listener_name.as_deref().unwrap_or_default()
    }

    /// Returns the only key that the caller's token allows, if it has one.
    pub(crate) fn fixed_key(&self) -> Option<&str> {
        self.token.as_ref()?.grant.key.as_deref()
    }

    /// Returns the time until the deadline.
    pub fn remaining(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// Returns the deadline for a request that has its own timeout. It can only shorten the wait.
    pub(crate) fn deadline_within(&self, timeout: Duration) -> Instant {
        let requested = Instant::now().checked_add(timeout);
        requested.map_or(self.deadline, |requested| requested.min(self.deadline))
    }

    /// Returns the form in which this context travels to another broker.
    pub fn to_forwarded(&self) -> ForwardedContext {
        ForwardedContext {
            principal: self.principal.clone(),
            client_id: self.client_id.clone(),
            peer_address: self.peer_address,
            listener: self.listener,
            listener_name: self.listener_name.clone(),
            remaining_ms: u32::try_from(self.remaining().as_millis()).unwrap_or(u32::MAX),
        }
    }
}

/// A [`RequestContext`] on its way to another broker. It holds the remaining time instead of the
/// deadline, because the brokers' clocks differ.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForwardedContext {
    principal: Principal,
    client_id: Option<Arc<str>>,
    peer_address: Option<SocketAddr>,
    listener: ClientListener,
    listener_name: Option<Arc<str>>,
    remaining_ms: u32,
}

impl ForwardedContext {
    /// Restores the client's context on the broker that received it over `connection`.
    pub fn into_context(self, connection: Peer) -> RequestContext {
        RequestContext {
            principal: self.principal,
            client_id: self.client_id,
            peer_address: self.peer_address,
            listener: self.listener,
            listener_name: self.listener_name,
            deadline: Instant::now() + Duration::from_millis(self.remaining_ms.into()),
            connection,
            is_quota_strict: true,
            token: None,
            uses_delegation_token: false,
            uses_provider_token: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use trimaran_api::body::{from_msgpack, to_msgpack};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn forwarded_context_keeps_the_client_and_the_remaining_time() {
        let timeout = Duration::from_secs(30);
        let mut context = RequestContext::new(ClientListener::Http, Peer::default(), timeout);
        context.client_id = Some("billing".into());
        context.peer_address = Some("192.0.2.7:4711".parse().unwrap());
        tokio::time::advance(Duration::from_secs(10)).await;
        let bytes = to_msgpack(&context.to_forwarded()).unwrap();
        let forwarded: ForwardedContext = from_msgpack(&bytes).unwrap();
        let restored = forwarded.into_context(Peer::default());
        assert_eq!(restored.client_id, context.client_id);
        assert_eq!(restored.peer_address, context.peer_address);
        assert_eq!(restored.remaining(), Duration::from_secs(20));
    }

    #[tokio::test(start_paused = true)]
    async fn request_timeout_can_only_shorten_the_deadline() {
        let limit = Duration::from_secs(30);
        let context = RequestContext::new(ClientListener::Kafka, Peer::default(), limit);
        let second = Duration::from_secs(1);
        assert_eq!(context.deadline_within(second), Instant::now() + second);
        assert_eq!(context.deadline_within(Duration::MAX), context.deadline);
    }
}
