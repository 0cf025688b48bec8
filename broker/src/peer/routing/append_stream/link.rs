//! [`Link`]: the append stream to one leader, and the task that owns its connection.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::BytesMut;
use reqwest::Client;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use trimaran_api::client::CallError;
use trimaran_api::paths;
use trimaran_api::replica::append_stream::PROTOCOL;
use trimaran_types::{BrokerId, ClusterId};

use super::pending::{Pending, unsent};
use super::{Callee, Outgoing};
use crate::peer::node_stream::{StreamTarget, open, reserve_input};

/// The capacity of the append queue. When it is full, callers wait until their deadline.
const QUEUE_CAPACITY: usize = 1_024;
/// The maximum number of in-flight appends. Further appends stay queued.
const PENDING_MAX: usize = 4_096;
/// The task stops dequeuing appends while this many bytes are waiting to be written.
const OUTPUT_BYTES_MAX: usize = 1024 * 1024;
/// The size of the read buffer, which can hold many responses.
const INPUT_BYTES: usize = 32 * 1024;

/// The append stream to one leader. It closes with its connection, and the next append opens a new
/// one.
#[derive(Debug, Clone)]
pub(super) struct Link {
    pub(super) appends: mpsc::Sender<Outgoing>,
    last_activity: Arc<LastActivity>,
    cancellation: CancellationToken,
}

/// The time at which data was last received from the leader.
#[derive(Debug)]
struct LastActivity {
    created_at: Instant,
    /// Microseconds from `created_at` to the last read (at least 1), or 0 if no data has been
    /// received.
    last_read_us: AtomicU64,
}

impl LastActivity {
    fn record_read(&self) {
        let elapsed_us = u64::try_from(self.created_at.elapsed().as_micros()).unwrap_or(u64::MAX);
        self.last_read_us
            .store(elapsed_us.max(1), Ordering::Relaxed);
    }

    fn is_idle_since(&self, since: Instant) -> bool {
        let since = since.saturating_duration_since(self.created_at).as_micros();
        let last_read = self.last_read_us.load(Ordering::Relaxed);
        last_read == 0 || u128::from(last_read) < since
    }
}

impl Link {
    /// Starts opening a stream. Appends can be queued immediately.
    pub(super) fn start(http: Client, cluster_id: ClusterId, callee: &Callee) -> Self {
        let (sender, appends) = mpsc::channel(QUEUE_CAPACITY);
        let last_activity = Arc::new(LastActivity {
            created_at: Instant::now(),
            last_read_us: AtomicU64::new(0),
        });
        let cancellation = CancellationToken::new();
        let task = ConnectionTask {
            http,
            cluster_id,
            leader: callee.broker_id,
            address: callee.address.clone(),
            last_activity: Arc::clone(&last_activity),
            cancellation: cancellation.clone(),
        };
        tokio::spawn(task.run(appends));
        Self {
            appends: sender,
            last_activity,
            cancellation,
        }
    }

    /// Closes the stream if the leader has sent no data after `since`. The connection is presumed
    /// dead, and further appends on it would also time out.
    pub(super) fn close_if_idle_since(&self, since: Instant) {
        if self.last_activity.is_idle_since(since) {
            self.cancellation.cancel();
        }
    }
}

struct ConnectionTask {
    http: Client,
    cluster_id: ClusterId,
    leader: BrokerId,
    address: String,
    last_activity: Arc<LastActivity>,
    cancellation: CancellationToken,
}

impl ConnectionTask {
    async fn run(self, mut appends: mpsc::Receiver<Outgoing>) {
        let address = self.address.as_str();
        let opening = StreamTarget {
            cluster_id: self.cluster_id,
            broker_id: self.leader,
            address,
            path: paths::APPEND_STREAM,
            protocol: PROTOCOL,
        };
        let error = match open(&self.http, opening).await {
            Ok(stream) => {
                let mut pending = Pending::default();
                let cause = self.run_stream(stream, &mut appends, &mut pending).await;
                tracing::debug!(leader = %self.leader, address, cause, "append stream closed");
                appends.close();
                pending.fail_all(address, &cause);
                unsent(address, &cause)
            }
            Err(error) => {
                tracing::debug!(leader = %self.leader, address, %error, "failed to open append stream");
                appends.close();
                error
            }
        };
        while let Some(outgoing) = appends.recv().await {
            // A rejection by the leader applies to every queued append. Any other error means that
            // they were never sent.
            let append_error = match &error {
                CallError::Refused(api_error) => CallError::Refused(api_error.clone()),
                other => unsent(address, other),
            };
            let _ = outgoing.reply.send(Err(append_error));
        }
    }

    /// Sends appends and dispatches responses until the connection ends, then returns the reason.
    async fn run_stream(
        &self,
        stream: impl tokio::io::AsyncRead + tokio::io::AsyncWrite,
        appends: &mut mpsc::Receiver<Outgoing>,
        pending: &mut Pending,
    ) -> String {
        let (mut reader, mut writer) = tokio::io::split(stream);
        let (mut input, mut output) = (BytesMut::new(), BytesMut::new());
        let mut dequeued = Vec::new();
        loop {
            reserve_input(&mut input, INPUT_BYTES);
            let has_capacity = pending.len() < PENDING_MAX && output.len() < OUTPUT_BYTES_MAX;
            tokio::select! {
                read = reader.read_buf(&mut input) => match read {
                    Ok(0) => return "the leader closed the stream".to_owned(),
                    Ok(_) => {
                        self.last_activity.record_read();
                        if let Err(error) = pending.dispatch_responses(&mut input) {
                            return error.to_string();
                        }
                    }
                    Err(error) => return error.to_string(),
                },
                written = writer.write_buf(&mut output), if !output.is_empty() => match written {
                    Ok(0) => return "the leader stopped accepting data".to_owned(),
                    Ok(_) => {}
                    Err(error) => return error.to_string(),
                },
                count = appends.recv_many(&mut dequeued, QUEUE_CAPACITY), if has_capacity => {
                    if count == 0 {
                        return "the stream is no longer in use".to_owned();
                    }
                    for outgoing in dequeued.drain(..) {
                        pending.encode_append(outgoing, &self.address, &mut output);
                    }
                }
                () = self.cancellation.cancelled() => return "the leader is not responding".to_owned(),
            }
        }
    }
}
