//! Serves a watch stream, which reports where the logs that this broker leads begin and end.
//!
//! An idle partition costs one pending future. The work for a request is proportional to the number of
//! partitions that have changed.
//!
//! A partition at whose end a reader waits is reported together with its new records, within two credits. The
//! partition's credit ends the pushes soon after its readers have left, and the stream's bounds the unsent bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use futures_util::future::{AbortHandle, Abortable, BoxFuture, abortable};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::coop::unconstrained;
use tokio::time::{Instant, sleep_until};
use trimaran_api::replica::read_stream::{
    PushedRecords, ReportCause, WATCH_PROTOCOL, WatchReport, WatchRequest,
};
use trimaran_api::replica::{Isolation, ReadBounds, ReadQuery};
use trimaran_data_plane::partition::last_batch;
use trimaran_data_plane::replicas::Replicas;
use trimaran_types::{Offset, TopicIdPartition};

use super::PeerServer;
use super::error::PeerResult;
use crate::peer::message_stream::MessageStream;
use crate::peer::stream::{MessageError, accept};

/// How often the partitions that this broker does not serve yet are checked.
const LEADERSHIP_INTERVAL: Duration = Duration::from_millis(50);
/// A stream without a request for this long is closed. Its sender checks it much more often.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// The bytes that may be pushed of a partition that a request has named, and of all partitions after any request.
const PARTITION_CREDIT_BYTES: usize = 256 * 1024;
const STREAM_CREDIT_BYTES: usize = 1024 * 1024;
/// The least that a push costs of these credits.
const PUSH_COST_BYTES_MIN: usize = 2 * 1024;
/// More bytes at once would delay the reports of other partitions, so the reader must request them.
const PUSH_BYTES_MAX: usize = 64 * 1024;

type Changes = Vec<(TopicIdPartition, Option<ReadBounds>)>;

pub(super) async fn open(State(server): State<Arc<PeerServer>>, request: Request) -> PeerResult {
    let local = Arc::clone(&server.broker()?.partitions);
    let serve = |stream| serve_watches(stream, local);
    Ok(accept(request, WATCH_PROTOCOL, &server.streams, serve)?)
}

/// Serves one stream until it ends, and returns the reason.
pub(in crate::peer) async fn serve_watches(
    stream: impl AsyncRead + AsyncWrite,
    local: Arc<Replicas>,
) -> String {
    let session = WatchSession {
        local,
        watched: BTreeMap::new(),
        changes: FuturesUnordered::new(),
        paused: BTreeSet::new(),
        unserved: BTreeSet::new(),
        credits: BTreeMap::new(),
        stream_credit: 0,
    };
    let Err(error) = session.run(MessageStream::new(stream)).await;
    error.to_string()
}

/// The partitions that one stream watches. Each has a future in `changes`, or is in one of the sets.
struct WatchSession {
    local: Arc<Replicas>,
    watched: BTreeMap<TopicIdPartition, WatchedPartition>,
    changes: FuturesUnordered<Abortable<BoxFuture<'static, TopicIdPartition>>>,
    /// The partitions that have changed since the last request.
    paused: BTreeSet<TopicIdPartition>,
    /// The partitions that this broker does not serve as their leader.
    unserved: BTreeSet<TopicIdPartition>,
    /// The remaining credit of each partition that is pushed, in bytes.
    credits: BTreeMap<TopicIdPartition, usize>,
    stream_credit: usize,
}

struct WatchedPartition {
    reported: Option<ReadBounds>,
    change: Option<AbortHandle>,
}

impl WatchSession {
    async fn run(
        mut self,
        mut stream: MessageStream<impl AsyncRead + AsyncWrite>,
    ) -> Result<Infallible, MessageError> {
        let mut requested_at = Instant::now();
        let mut checked_at = requested_at;
        loop {
            let mut pushed = Vec::new();
            let (cause, bounds) = tokio::select! {
                biased;
                request = stream.receive() => {
                    requested_at = Instant::now();
                    (ReportCause::Request, self.respond(request?))
                }
                Some(first) = self.changes.next() => (ReportCause::Change, self.push_or_pause(first.ok(), &mut pushed)),
                () = sleep_until(checked_at + LEADERSHIP_INTERVAL), if !self.unserved.is_empty() => {
                    checked_at = Instant::now();
                    let unserved = std::mem::take(&mut self.unserved);
                    (ReportCause::Leadership, self.resume(unserved))
                }
                () = sleep_until(requested_at + IDLE_TIMEOUT) => {
                    return Err(io::Error::from(io::ErrorKind::TimedOut).into());
                }
            };
            if cause == ReportCause::Request || !bounds.is_empty() || !pushed.is_empty() {
                stream.send(&WatchReport {
                    cause,
                    bounds,
                    pushed,
                })?;
            }
        }
    }

    /// Returns the bounds of the added partitions, and all changes that are not reported yet.
    fn respond(&mut self, request: WatchRequest) -> Changes {
        for id in request.removed.iter().chain(&request.added) {
            self.forget(*id);
        }
        let mut outdated = self.take_changed();
        outdated.append(&mut self.paused);
        outdated.append(&mut self.unserved);
        outdated.extend(request.added);
        let changes = self.resume(outdated);
        let awaited = request
            .awaited
            .into_iter()
            .filter(|id| self.watched.contains_key(id));
        self.credits
            .extend(awaited.map(|id| (id, PARTITION_CREDIT_BYTES)));
        self.stream_credit = STREAM_CREDIT_BYTES;
        changes
    }

    /// Adds the records of `first` and of the other changed partitions to `pushed`. Returns the bounds of those
    /// that cannot be pushed, and stops watching them.
    fn push_or_pause(
        &mut self,
        first: Option<TopicIdPartition>,
        pushed: &mut Vec<PushedRecords>,
    ) -> Changes {
        let mut changed = self.take_changed();
        changed.extend(first);
        let mut report = Changes::new();
        for id in changed {
            if let Some(records) = self.read_awaited(id) {
                self.watch(id, Some(records.bounds));
                pushed.push(records);
                continue;
            }
            self.credits.remove(&id);
            let reported = self.local.leader_bounds(id);
            let change = None;
            self.watched
                .insert(id, WatchedPartition { reported, change });
            self.paused.insert(id);
            report.push((id, reported));
        }
        report
    }

    /// Reads all records that have become stable since the last report, if they are in memory and within the credits.
    fn read_awaited(&mut self, id: TopicIdPartition) -> Option<PushedRecords> {
        let credit = self.credits.get_mut(&id)?;
        let reported = self.watched.get(&id)?.reported?;
        let query = ReadQuery {
            offset: reported.last_stable,
            bytes_max: PUSH_BYTES_MAX,
            bytes_min: 0,
            wait_ms: 0,
            isolation: Isolation::ReadCommitted,
        };
        let records = unconstrained(self.local.read(id, &query))
            .now_or_never()?
            .ok()?;
        let end = last_batch(&records.bytes).map_or(query.offset, |last| last.next_offset());
        let is_whole = (records.leader_epoch, records.last_stable) == (reported.leader_epoch, end);
        if !is_whole || records.bytes.len() > PUSH_BYTES_MAX {
            return None;
        }
        let cost = records.bytes.len().max(PUSH_COST_BYTES_MIN);
        (*credit, self.stream_credit) = credit
            .checked_sub(cost)
            .zip(self.stream_credit.checked_sub(cost))?;
        Some(PushedRecords {
            partition: id,
            offset: query.offset,
            bounds: records.bounds(),
            aborted: records.aborted,
            batches: records.bytes,
        })
    }

    /// Watches the partitions, and returns those whose bounds differ from the reported ones.
    fn resume(&mut self, partitions: BTreeSet<TopicIdPartition>) -> Changes {
        let mut report = Changes::new();
        for id in partitions {
            let reported = self.local.leader_bounds(id);
            let before = self.watch(id, reported);
            if before.is_none_or(|before| before.reported != reported) {
                report.push((id, reported));
            }
        }
        report
    }

    /// Waits for a partition to differ from the `reported` bounds, and returns its previous state.
    fn watch(
        &mut self,
        id: TopicIdPartition,
        reported: Option<ReadBounds>,
    ) -> Option<WatchedPartition> {
        let change = reported.map(|bounds| {
            let changed = self.local.wait_for_change(id, bounds, Offset::ZERO);
            let (changed, handle) = abortable(changed.map(move |()| id).boxed());
            self.changes.push(changed);
            handle
        });
        if reported.is_none() {
            self.unserved.insert(id);
        }
        self.watched
            .insert(id, WatchedPartition { reported, change })
    }

    /// Removes the futures that have completed, and returns their partitions.
    fn take_changed(&mut self) -> BTreeSet<TopicIdPartition> {
        let mut changed = BTreeSet::new();
        while let Some(Some(result)) = unconstrained(self.changes.next()).now_or_never() {
            changed.extend(result.ok());
        }
        changed
    }

    fn forget(&mut self, id: TopicIdPartition) {
        if let Some(change) = self.watched.remove(&id).and_then(|watched| watched.change) {
            change.abort();
        }
        self.credits.remove(&id);
        self.paused.remove(&id);
        self.unserved.remove(&id);
    }
}
