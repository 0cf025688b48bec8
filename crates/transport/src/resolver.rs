//! [`Resolver`]: looks up the host names of other nodes for each new connection.
//!
//! The system's resolver blocks a thread, cannot be cancelled, and may take longer than a connect
//! timeout. Attempts to connect therefore share the lookup that is in progress. A slow name server
//! then occupies one thread per name, and a retry can use the result that its predecessor did not
//! wait for. A result is never used again once it has been delivered.

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use hyper_util::client::legacy::connect::dns::Name;
use parking_lot::Mutex;
use tokio::sync::watch;
use tower::Service;

use crate::simulated;

/// How long a result waits for a retry if no caller was left to receive it. This exceeds the delay
/// of every retry loop.
const UNDELIVERED_LIFETIME: Duration = Duration::from_secs(2);

/// Returns the addresses of `host`, which is a name or an IP address without brackets.
///
/// # Errors
/// Fails if the name does not resolve.
pub async fn lookup_ips(host: &str) -> io::Result<Vec<IpAddr>> {
    if let Some(network) = simulated::network() {
        return Ok(vec![simulated::resolve(network, host)?]);
    }
    let addresses = tokio::net::lookup_host((host, 0)).await?;
    Ok(addresses.map(|address| address.ip()).collect())
}

/// The result of a lookup.
#[derive(Debug, Clone)]
struct Resolution {
    finished_at: Instant,
    addresses: Result<Vec<SocketAddr>, String>,
}

/// A lookup, which holds `None` until it has finished.
type Lookup = watch::Receiver<Option<Resolution>>;

/// A blocking function that returns the addresses of a host.
type LookupFn = dyn Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync;

/// Resolves host names. Clones share their lookups.
#[derive(Clone)]
pub(crate) struct Resolver {
    look_up: Arc<LookupFn>,
    /// The lookups whose result has not been delivered, by host name.
    lookups: Arc<Mutex<HashMap<String, Lookup>>>,
}

impl Resolver {
    /// Creates a resolver that uses the operating system's.
    pub(crate) fn system() -> Self {
        Self::new(|host| Ok((host, 0).to_socket_addrs()?.collect()))
    }

    fn new(look_up: impl Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync + 'static) -> Self {
        Self {
            look_up: Arc::new(look_up),
            lookups: Arc::default(),
        }
    }

    async fn resolve(&self, host: &str) -> io::Result<Vec<SocketAddr>> {
        let mut lookup = self.join_or_start(host);
        let finished = lookup.wait_for(Option::is_some).await;
        let resolution = finished.ok().and_then(|it| it.clone());
        self.lookups
            .lock()
            .retain(|_, it| !it.same_channel(&lookup));
        let resolution = resolution.ok_or_else(|| io::Error::other("the lookup was cancelled"))?;
        resolution.addresses.map_err(io::Error::other)
    }

    fn join_or_start(&self, host: &str) -> Lookup {
        let mut lookups = self.lookups.lock();
        lookups.retain(|_, lookup| {
            let resolution = lookup.borrow();
            (resolution.as_ref()).is_none_or(|it| it.finished_at.elapsed() < UNDELIVERED_LIFETIME)
        });
        let start = || {
            let (sender, lookup) = watch::channel(None);
            let (look_up, host) = (Arc::clone(&self.look_up), host.to_owned());
            trimaran_runtime::spawn_blocking(move || {
                let addresses = look_up(&host).map_err(|error| error.to_string());
                sender.send_replace(Some(Resolution {
                    finished_at: Instant::now(),
                    addresses,
                }));
            });
            lookup
        };
        lookups.entry(host.to_owned()).or_insert_with(start).clone()
    }
}

impl std::fmt::Debug for Resolver {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Resolver")
    }
}

/// The form in which hyper's connector calls [`Resolver::resolve`]. It sets the ports itself.
impl Service<Name> for Resolver {
    type Response = std::vec::IntoIter<SocketAddr>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Self::Future {
        let resolver = self.clone();
        Box::pin(async move { Ok(resolver.resolve(name.as_str()).await?.into_iter()) })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn retry_joins_a_slow_lookup_and_the_next_connection_resolves_again() {
        let (results, receiver) = mpsc::channel();
        let receiver = Mutex::new(receiver);
        let resolver = Resolver::new(move |_| receiver.lock().recv().unwrap());
        let address = |last| vec![SocketAddr::from(([127, 0, 0, last], 0))];
        // Three attempts give up. If each had its own lookup, they would take the results below.
        for _ in 0..3 {
            assert!(resolver.resolve("node").now_or_never().is_none());
        }
        let respond = async { results.send(Ok(address(1))).unwrap() };
        let (first, ()) = tokio::join!(biased; resolver.resolve("node"), respond);
        assert_eq!(first.unwrap(), address(1));

        results.send(Err(io::Error::other("no such host"))).unwrap();
        let missing = resolver.resolve("node").await.unwrap_err();
        assert_eq!(missing.to_string(), "no such host");
        results.send(Ok(address(2))).unwrap();
        assert_eq!(resolver.resolve("node").await.unwrap(), address(2));
    }
}
