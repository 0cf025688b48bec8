//! The accept loop, which enforces the connection limits and drains connections on shutdown.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use trimaran_limits::Limit;

use crate::connection::Connection;
use crate::{AddressLimits, Limits, Listener};

/// Delay after a failed `accept` (for example, no free file descriptors), to avoid a busy loop.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Minimum interval between warnings about rejected connections, because rejected clients retry
/// immediately.
const REJECTION_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Connection callbacks. `on_accept` runs a connection until it closes or, on cancellation, until
/// the current request finishes. `reject` handles a connection that exceeds a limit.
pub(crate) struct ConnectionHandlers<T> {
    pub(crate) on_accept: T,
    pub(crate) reject: fn(Connection),
}

/// Accepts connections until `Limits::linger` after `stop` is cancelled, then drains them for at
/// most [`Limits::drain_timeout`].
pub(crate) async fn accept<T, F>(
    listener: Listener,
    handlers: ConnectionHandlers<T>,
    limits: &Limits,
    stop: CancellationToken,
) where
    T: Fn(Connection, CancellationToken) -> F,
    F: Future<Output = ()> + Send + 'static,
{
    let mut open = OpenConnections {
        permits: Arc::new(Semaphore::new(Semaphore::MAX_PERMITS)),
        reserve: Arc::new(Semaphore::new(
            limits.reserve.map_or(0, |reserve| reserve.connections),
        )),
        connections_max: limits.connections_max,
        dynamic_limit: limits.dynamic_connection_limit.clone(),
        is_reserve_for_nodes: limits.reserve.is_some_and(|reserve| reserve.is_for_nodes),
        per_address: limits.per_address.clone(),
        connections: TaskTracker::new(),
        close: CancellationToken::new(),
        handlers,
        rejected_count: RejectionCounter::default(),
    };
    let length = limits.linger;
    let linger = async move {
        stop.cancelled().await;
        tokio::time::sleep(length).await;
    };
    tokio::pin!(linger);
    let mut pace = limits.accept_rate.map(AcceptPace::new);
    loop {
        let next = async {
            if let Some(pace) = &mut pace {
                pace.wait_for_turn().await;
            }
            listener.accept().await
        };
        let accepted = tokio::select! {
            () = &mut linger => break,
            accepted = next => accepted,
        };
        match accepted {
            Ok(stream) => open.admit(stream),
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
    // Serve the connections already in the backlog. The operating system rejects later ones.
    while let Some(Ok(stream)) = listener.accept().now_or_never() {
        open.admit(stream);
    }
    drop(listener);
    open.drain(limits.drain_timeout).await;
}

/// Counts a further stream of a connection like another connection. Returns `None` if that exceeds a limit.
pub(crate) fn acquire_for_stream(
    permits: &Arc<Semaphore>,
    limits: &Limits,
    peer: &crate::Peer,
) -> Option<impl Send + use<>> {
    let address_permit = match &limits.per_address {
        Some(per_address) => Some(per_address.acquire(peer.address()?.ip())?),
        None => None,
    };
    let dynamic_limit = limits.dynamic_connection_limit.as_ref();
    let connections_max = dynamic_limit.map_or(limits.connections_max, |limit| *limit.borrow());
    let permit = Arc::clone(permits).try_acquire_owned().ok()?;
    if Semaphore::MAX_PERMITS - permits.available_permits() > connections_max {
        let port = peer.local_address().map_or(0, |address| address.port());
        Limit::Connections.report(format_args!(
            "the HTTP/2 streams of the listener on port {port} have reached max.connections, which is {connections_max}"
        ));
        return None;
    }
    Some((permit, address_permit))
}

/// Spreads new connections over time. A burst of one second's worth needs no wait.
struct AcceptPace {
    interval: Duration,
    /// The time at which the connections so far would all have had their turn.
    busy_until: tokio::time::Instant,
}

impl AcceptPace {
    const BURST: Duration = Duration::from_secs(1);

    fn new(rate: NonZeroU32) -> Self {
        Self {
            interval: Self::BURST / rate.get(),
            busy_until: tokio::time::Instant::now(),
        }
    }

    async fn wait_for_turn(&mut self) {
        let now = tokio::time::Instant::now();
        self.busy_until = self.busy_until.max(now) + self.interval;
        let wait = (self.busy_until - now).saturating_sub(Self::BURST);
        if !wait.is_zero() {
            tokio::time::sleep(wait).await;
        }
    }
}

/// The open connections.
struct OpenConnections<T> {
    /// Counts the connections outside the reserve, and the further streams of those that use HTTP/2.
    permits: Arc<Semaphore>,
    reserve: Arc<Semaphore>,
    connections_max: usize,
    dynamic_limit: Option<watch::Receiver<usize>>,
    is_reserve_for_nodes: bool,
    per_address: Option<Arc<AddressLimits>>,
    connections: TaskTracker,
    /// Signals connections to close after their current response.
    close: CancellationToken,
    handlers: ConnectionHandlers<T>,
    rejected_count: RejectionCounter,
}

/// Counts rejected connections in order to rate-limit the warning.
#[derive(Debug, Default)]
struct RejectionCounter {
    /// Rejections since the last warning.
    count: u64,
    logged_at: Option<Instant>,
}

impl RejectionCounter {
    /// Records a rejection. Returns the accumulated count if a warning is due.
    fn record(&mut self, now: Instant) -> Option<u64> {
        self.count += 1;
        let is_due = |logged_at: Instant| now.duration_since(logged_at) >= REJECTION_LOG_INTERVAL;
        if !self.logged_at.is_none_or(is_due) {
            return None;
        }
        self.logged_at = Some(now);
        Some(std::mem::take(&mut self.count))
    }
}

impl<T, F> OpenConnections<T>
where
    T: Fn(Connection, CancellationToken) -> F,
    F: Future<Output = ()> + Send + 'static,
{
    fn admit(&mut self, mut stream: Connection) {
        stream.set_listener_permits(&self.permits);
        let ip = stream.peer_address().ip();
        let address_permit = match self.per_address.as_ref().map(|limits| limits.acquire(ip)) {
            Some(None) => return (self.handlers.reject)(stream),
            permit => permit.flatten(),
        };
        let Some(permit) = self.acquire(&stream) else {
            return (self.handlers.reject)(stream);
        };
        let connection = (self.handlers.on_accept)(stream, self.close.clone());
        self.connections.spawn(async move {
            connection.await;
            drop((permit, address_permit));
        });
    }

    /// Returns a permit for the connection, from the reserve if it exceeds a limit.
    fn acquire(&mut self, stream: &Connection) -> Option<OwnedSemaphorePermit> {
        let lacks_descriptors = stream.has_reserved_descriptor();
        if let Some(limit) = &self.dynamic_limit {
            self.connections_max = *limit.borrow();
        }
        let open_count = Semaphore::MAX_PERMITS - self.permits.available_permits();
        if !lacks_descriptors && open_count < self.connections_max {
            return Arc::clone(&self.permits).try_acquire_owned().ok();
        }
        let port = stream
            .peer()
            .local_address()
            .map_or(0, |address| address.port());
        let (limit, cause) = if lacks_descriptors {
            (Limit::OpenFiles, "the limit on open files".to_owned())
        } else {
            (
                Limit::Connections,
                format!("max.connections, which is {}", self.connections_max),
            )
        };
        limit.report(format_args!(
            "the listener on port {port} has reached {cause}"
        ));
        if let Some(rejected_count) = self.rejected_count.record(Instant::now()) {
            // Recurring warnings with this module's target would degrade health a second time.
            tracing::warn!(
                target: "trimaran_transport::limits",
                rejected_count,
                open = self.connections.len(),
                port,
                "rejected connections: the listener has reached {cause}"
            );
        }
        if lacks_descriptors && !self.is_reserve_for_nodes {
            return None;
        }
        stream.mark_reserved();
        Arc::clone(&self.reserve).try_acquire_owned().ok()
    }

    async fn drain(self, drain_timeout: Duration) {
        self.close.cancel();
        self.connections.close();
        let drained = tokio::time::timeout(drain_timeout, self.connections.wait());
        if drained.await.is_err() {
            tracing::debug!(
                open = self.connections.len(),
                "connections did not finish in time"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejection_warnings_are_rate_limited() {
        let (mut rejections, start) = (RejectionCounter::default(), Instant::now());
        let logged = [0, 1, 59, 60, 61].map(|seconds| {
            let now = start + Duration::from_secs(seconds);
            rejections.record(now)
        });
        assert_eq!(logged, [Some(1), None, None, Some(3), None]);
    }

    #[tokio::test(start_paused = true)]
    async fn connections_beyond_a_burst_are_accepted_at_the_rate() {
        let start = tokio::time::Instant::now();
        let mut pace = AcceptPace::new(NonZeroU32::new(10).unwrap());
        for (connections, seconds) in [(10, 0), (20, 2)] {
            for _ in 0..connections {
                pace.wait_for_turn().await;
            }
            assert_eq!(start.elapsed().as_secs(), seconds);
        }
    }
}
