//! Serves a watch stream, which reports where the logs that this broker leads begin and end.
//!
//! An idle partition costs one pending future. The work for a request is proportional to the number of
//! partitions that have changed.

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
use trimaran_api::replica::ReadBounds;
use trimaran_api::replica::read_stream::{ReportCause, WATCH_PROTOCOL, WatchReport, WatchRequest};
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
            let (cause, bounds) = tokio::select! {
                biased;
                request = stream.receive() => {
                    requested_at = Instant::now();
                    (ReportCause::Request, self.respond(request?))
                }
                Some(first) = self.changes.next() => (ReportCause::Change, self.pause(first.ok())),
                () = sleep_until(checked_at + LEADERSHIP_INTERVAL), if !self.unserved.is_empty() => {
                    checked_at = Instant::now();
                    let unserved = std::mem::take(&mut self.unserved);
                    (ReportCause::Leadership, self.resume(unserved))
                }
                () = sleep_until(requested_at + IDLE_TIMEOUT) => {
                    return Err(io::Error::from(io::ErrorKind::TimedOut).into());
                }
            };
            if cause == ReportCause::Request || !bounds.is_empty() {
                stream.send(&WatchReport { cause, bounds })?;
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
        self.resume(outdated)
    }

    /// Returns the bounds of `first` and of the other changed partitions, and stops watching them.
    fn pause(&mut self, first: Option<TopicIdPartition>) -> Changes {
        let mut changed = self.take_changed();
        changed.extend(first);
        let mut report = Changes::new();
        for id in changed {
            let reported = self.local.leader_bounds(id);
            let change = None;
            self.watched
                .insert(id, WatchedPartition { reported, change });
            self.paused.insert(id);
            report.push((id, reported));
        }
        report
    }

    /// Watches the partitions, and returns those whose bounds differ from the reported ones.
    fn resume(&mut self, partitions: BTreeSet<TopicIdPartition>) -> Changes {
        let mut report = Changes::new();
        for id in partitions {
            let reported = self.local.leader_bounds(id);
            let change = reported.map(|bounds| {
                let changed = self.local.wait_for_change(id, bounds, Offset::ZERO);
                let (changed, handle) = abortable(changed.map(move |()| id).boxed());
                self.changes.push(changed);
                handle
            });
            if reported.is_none() {
                self.unserved.insert(id);
            }
            let before = self
                .watched
                .insert(id, WatchedPartition { reported, change });
            if before.is_none_or(|before| before.reported != reported) {
                report.push((id, reported));
            }
        }
        report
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
        self.paused.remove(&id);
        self.unserved.remove(&id);
    }
}
