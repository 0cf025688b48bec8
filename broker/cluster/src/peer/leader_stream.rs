//! [`LeaderStream`]: the follower's end of a fetch stream, in the newest protocol that the leader speaks.

use std::collections::BTreeMap;

use bytes::BytesMut;
use futures_util::future::{BoxFuture, FutureExt as _};
use http::StatusCode;
use tokio::io::AsyncWriteExt as _;
use tokio::io::{ReadHalf, WriteHalf};
use trimaran_api::body;
use trimaran_api::paths;
use trimaran_api::replica::fetch_stream::{INTERRUPT, PROTOCOL, decode_response, encode_request};
use trimaran_api::replica::fetch_stream::{PIPELINED_PROTOCOL, decode_streamed};
use trimaran_api::replica::{
    FetchPartition, IncrementalFetchRequest, REPLICA_FETCH_PROTOCOL, ReplicaFetchRequest,
};
use trimaran_api::rpc::CallError;
use trimaran_data_plane::network::{FetchStream, RpcError};
use trimaran_data_plane::transfer_progress::TransferProgress;
use trimaran_transport::Upgraded;
use trimaran_types::limits::{BATCH_BYTES_MAX, REPLICA_FETCH_BYTES_MAX};
use trimaran_types::replica::StreamedResponse;
use trimaran_types::{BrokerId, TopicIdPartition};

use super::PeerClient;
use super::stream::encode_message;
use super::stream::{MessageError, read_frame_with_progress, reserve_input};

/// Maximum size of a response that a follower accepts, in bytes. The leader has separate budgets
/// for reads from disk and from memory, and may exceed each by one batch.
const RESPONSE_BYTES_MAX: usize = 64 * 1024 * 1024 + 2 * BATCH_BYTES_MAX;
/// The size of the read buffer, which is reused between responses.
const INPUT_BYTES: usize = 64 * 1024;
/// The maximum wait for a leader running the first release, whose fetches cannot be interrupted.
const LEGACY_WAIT_MS_MAX: u64 = 50;

/// Opens a stream to the leader at `address`.
pub(super) async fn open(
    peers: &PeerClient,
    leader: BrokerId,
    address: &str,
) -> Result<Box<dyn FetchStream>, CallError> {
    let (mut protocol, mut older) = (
        PIPELINED_PROTOCOL,
        [PROTOCOL, REPLICA_FETCH_PROTOCOL].into_iter(),
    );
    let stream = loop {
        match peers
            .open_stream(leader, address, paths::REPLICA_FETCH, protocol)
            .await
        {
            Err(CallError::Refused(error)) if error.status == StatusCode::UPGRADE_REQUIRED => {
                protocol = older.next().ok_or(CallError::Refused(error))?;
            }
            opened => break opened?,
        }
    };
    let (reader, writer) = tokio::io::split(stream);
    Ok(Box::new(LeaderStream {
        protocol,
        reader,
        writer,
        input: BytesMut::new(),
        output: BytesMut::new(),
        progress: TransferProgress::default(),
        requests_sent: 0,
        may_interrupt: false,
        positions: BTreeMap::new(),
    }))
}

struct LeaderStream {
    protocol: &'static str,
    reader: ReadHalf<Upgraded>,
    writer: WriteHalf<Upgraded>,
    input: BytesMut,
    output: BytesMut,
    progress: TransferProgress,
    requests_sent: u64,
    may_interrupt: bool,
    /// All positions, for a leader of the first release, which needs them in every request.
    positions: BTreeMap<TopicIdPartition, FetchPartition>,
}

impl std::fmt::Debug for LeaderStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.protocol)
    }
}

impl LeaderStream {
    /// Writes and reads at once, because the leader reads nothing while it writes a response.
    async fn exchange(&mut self) -> Result<StreamedResponse, MessageError> {
        reserve_input(&mut self.input, INPUT_BYTES);
        let reading = read_frame_with_progress(
            &mut self.reader,
            &mut self.input,
            RESPONSE_BYTES_MAX,
            || self.progress.advance(),
        );
        let frame = tokio::select! {
            biased;
            Err(error) = self.writer.write_all_buf(&mut self.output) => return Err(error.into()),
            frame = reading => frame?,
        };
        // Replace the buffer after a large response. Otherwise its unused tail would keep the large
        // allocation alive while the stream is idle.
        if frame.len() > 2 * REPLICA_FETCH_BYTES_MAX {
            self.input = BytesMut::from(&self.input[..]);
        }
        let response = match self.protocol {
            PIPELINED_PROTOCOL => return Ok(decode_streamed(frame)?),
            PROTOCOL => decode_response(frame)?,
            _ => body::from_msgpack(&frame)?,
        };
        Ok(StreamedResponse {
            requests_applied: self.requests_sent,
            response,
        })
    }

    /// Merges an incremental fetch into the stored positions and returns the full request.
    fn full_request(&mut self, fetch: &IncrementalFetchRequest) -> ReplicaFetchRequest {
        let changed = fetch.changed.iter().cloned();
        self.positions
            .extend(changed.map(|position| (position.partition, position)));
        for partition in &fetch.removed {
            self.positions.remove(partition);
        }
        let mut partitions: Vec<FetchPartition> = self.positions.values().cloned().collect();
        let first =
            partitions.partition_point(|position| Some(position.partition) < fetch.first_partition);
        partitions.rotate_left(first);
        ReplicaFetchRequest {
            replica_id: fetch.replica_id,
            broker_epoch: fetch.broker_epoch,
            wait_ms: fetch.wait_ms.min(LEGACY_WAIT_MS_MAX),
            bytes_max: fetch.bytes_max,
            partitions,
        }
    }
}

impl FetchStream for LeaderStream {
    fn report_progress_to(&mut self, progress: &TransferProgress) {
        self.progress = progress.clone();
    }

    fn is_pipelined(&self) -> bool {
        self.protocol == PIPELINED_PROTOCOL
    }

    fn send(&mut self, request: IncrementalFetchRequest) -> Result<(), RpcError> {
        self.requests_sent += 1;
        self.may_interrupt = self.protocol == PROTOCOL;
        if self.protocol == REPLICA_FETCH_PROTOCOL {
            let mut message = Vec::new();
            encode_message(&mut message, &self.full_request(&request))
                .map_err(|error| RpcError(error.to_string()))?;
            self.output.extend_from_slice(&message);
        } else {
            encode_request(&request, &mut self.output);
        }
        Ok(())
    }

    fn interrupt(&mut self) {
        if std::mem::take(&mut self.may_interrupt) {
            self.output.extend_from_slice(&INTERRUPT);
        }
    }

    fn receive(&mut self) -> BoxFuture<'_, Result<StreamedResponse, RpcError>> {
        self.exchange()
            .map(|result| result.map_err(|error| RpcError(error.to_string())))
            .boxed()
    }
}
