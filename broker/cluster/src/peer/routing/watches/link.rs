//! The task that keeps the bounds of one leader's partitions current. This broker's own partitions use the
//! same protocol, over a pipe in memory.

use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use trimaran_api::paths;
use trimaran_api::replica::read_stream::{ReportCause, WATCH_PROTOCOL, WatchReport};
use trimaran_api::replica::{OffsetsQuery, ReadBounds};
use trimaran_data_plane::replicas::Replicas;
use trimaran_types::{Backoff, BrokerId, TopicIdPartition};

use super::table::{Endpoint, WatchTable};
use crate::peer::PeerClient;
use crate::peer::message_stream::MessageStream;
use crate::peer::routing::read_stream::is_unknown_route;
use crate::peer::routing::remote::{Callee, Remote};
use crate::peer::server::serve_watches;
use crate::peer::stream::MessageError;

/// The delays between attempts to connect.
const RECONNECT_BACKOFF: Backoff = Backoff::from_millis(10, 500);
/// How long the leader may take to respond. It needs no disk for that.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// An idle link sends a request after this time, to detect a connection that has silently failed.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The capacity of the pipe to this broker's own partitions, in bytes.
const PIPE_BYTES: usize = 64 * 1024;
/// The pause between two rounds of queries to a leader whose release has no watch streams.
const LEGACY_INTERVAL: Duration = Duration::from_millis(200);
/// The number of concurrent queries to such a leader.
const LEGACY_CONCURRENCY: usize = 8;

/// What a link needs to reach its leader and the table.
#[derive(Debug, Clone)]
pub(super) struct Connections {
    pub(super) local_id: BrokerId,
    pub(super) local: Arc<Replicas>,
    pub(super) peers: PeerClient,
    pub(super) remote: Remote,
    pub(super) table: Weak<Mutex<WatchTable>>,
}

impl Connections {
    /// Runs a link until `stop` is cancelled. `wake` signals that the table may have a request for it.
    pub(super) fn start_link(
        &self,
        endpoint: Endpoint,
        wake: Arc<Notify>,
        stop: CancellationToken,
    ) {
        let task = LinkTask {
            connections: self.clone(),
            endpoint,
            wake,
            stop: stop.clone(),
        };
        tokio::spawn(stop.run_until_cancelled_owned(task.run()));
    }
}

struct LinkTask {
    connections: Connections,
    endpoint: Endpoint,
    wake: Arc<Notify>,
    stop: CancellationToken,
}

impl LinkTask {
    async fn run(self) {
        let mut backoff = RECONNECT_BACKOFF;
        loop {
            let cause = self.connect_and_follow(&mut backoff).await;
            tracing::debug!(leader = %self.endpoint.leader, cause, "watch stream closed");
            self.with_table(WatchTable::mark_down);
            sleep(backoff.next_delay()).await;
        }
    }

    /// Runs one connection, and returns the reason why it ended.
    async fn connect_and_follow(&self, backoff: &mut Backoff) -> String {
        let Connections { local, peers, .. } = &self.connections;
        let Endpoint {
            leader, address, ..
        } = &self.endpoint;
        let Err(error) = if *leader == self.connections.local_id {
            let (near, far) = tokio::io::duplex(PIPE_BYTES);
            tokio::select! {
                biased;
                result = self.follow(MessageStream::new(near), backoff) => result,
                cause = serve_watches(far, Arc::clone(local)) => return cause,
            }
        } else {
            match peers
                .open_stream(*leader, address, paths::WATCH_STREAM, WATCH_PROTOCOL)
                .await
            {
                Ok(stream) => self.follow(MessageStream::new(stream), backoff).await,
                Err(error) if is_unknown_route(&error) => self.poll_offsets().await,
                Err(error) => return error.to_string(),
            }
        };
        error.to_string()
    }

    /// Sends one request at a time, so that the readers who arrive meanwhile share the next one.
    async fn follow(
        &self,
        mut stream: MessageStream<impl AsyncRead + AsyncWrite>,
        backoff: &mut Backoff,
    ) -> Result<Infallible, MessageError> {
        self.with_table(WatchTable::restart_link);
        let mut in_flight: Option<u64> = None;
        let mut due_at = Instant::now() + CHECK_INTERVAL;
        loop {
            if in_flight.is_none()
                && let Some((request, refresh)) =
                    self.with_table(WatchTable::take_request).flatten()
            {
                stream.send(&request)?;
                in_flight = Some(refresh);
                due_at = Instant::now() + RESPONSE_TIMEOUT;
            }
            tokio::select! {
                biased;
                report = stream.receive::<WatchReport>() => {
                    let report = report?;
                    let refreshed = in_flight.take_if(|_| report.cause == ReportCause::Request);
                    self.publish(report, refreshed);
                    if refreshed.is_some() {
                        due_at = Instant::now() + CHECK_INTERVAL;
                        backoff.reset();
                    }
                }
                () = self.wake.notified(), if in_flight.is_none() => {}
                () = sleep_until(due_at) => {
                    if in_flight.is_some() {
                        return Err(io::Error::from(io::ErrorKind::TimedOut).into());
                    }
                    due_at = Instant::now() + CHECK_INTERVAL;
                    self.with_table(WatchTable::request_refresh);
                }
            }
        }
    }

    /// Queries each partition in rounds, which serves a leader of an earlier release until it restarts.
    async fn poll_offsets(&self) -> Result<Infallible, MessageError> {
        loop {
            let request = self.with_table(WatchTable::take_request).flatten();
            let partitions = self.with_table(|table, leader| table.partitions_of(leader));
            let queries = stream::iter(partitions.unwrap_or_default())
                .map(|id| async move { (id, self.query_bounds(id).await) });
            let report = WatchReport {
                cause: ReportCause::Request,
                bounds: queries.buffer_unordered(LEGACY_CONCURRENCY).collect().await,
                pushed: Vec::new(),
            };
            self.publish(report, request.map(|(_, refresh)| refresh));
            let _ = tokio::time::timeout(LEGACY_INTERVAL, self.wake.notified()).await;
        }
    }

    async fn query_bounds(&self, partition: TopicIdPartition) -> Option<ReadBounds> {
        let callee = Callee {
            broker_id: self.endpoint.leader,
            broker_epoch: Some(self.endpoint.broker_epoch),
            address: self.endpoint.address.clone(),
            partition,
        };
        // This form of the query needs no proof of leadership, and neither does a read.
        let query = OffsetsQuery {
            timestamp: None,
            log_start_only: true,
        };
        let remote = &self.connections.remote;
        let offsets = remote
            .offsets(&callee, query, RESPONSE_TIMEOUT)
            .await
            .ok()?;
        Some(offsets.bounds())
    }

    fn publish(&self, report: WatchReport, refreshed: Option<u64>) {
        self.with_table(|table, leader| {
            table.apply_report(leader, report);
            if let Some(refreshed) = refreshed {
                table.finish_refresh(leader, refreshed);
            }
        });
    }

    /// Calls `action` with the table and the leader, unless another link has replaced this one.
    fn with_table<T>(&self, action: impl FnOnce(&mut WatchTable, BrokerId) -> T) -> Option<T> {
        let table = self.connections.table.upgrade()?;
        let mut table = table.lock();
        (!self.stop.is_cancelled()).then(|| action(&mut table, self.endpoint.leader))
    }
}
