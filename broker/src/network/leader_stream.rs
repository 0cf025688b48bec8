//! A follower's stream of fetches, at the follower.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use futures_util::future::{BoxFuture, FutureExt as _};
use reqwest::{Client, StatusCode, Upgraded};
use tokio::io::AsyncWriteExt as _;
use trimaran_api::client::CallError;
use trimaran_api::paths;
use trimaran_api::replica::fetch_stream::{HURRY, PROTOCOL, put_question, take_answer};
use trimaran_api::replica::{
    FetchPartition, FetchQuestion, REPLICA_FETCH_PROTOCOL, ReplicaFetchRequest,
    ReplicaFetchResponse,
};
use trimaran_data_plane::network::{FetchStream, NoAnswer};
use trimaran_data_plane::transfer_progress::TransferProgress;
use trimaran_types::limits::{BATCH_BYTES_MAX, REPLICA_FETCH_BYTES_MAX};
use trimaran_types::{BrokerId, ClusterId, TopicIdPartition};

use super::no_answer;
use crate::node_stream::{
    MessageError, Opening, open, read_frame_with_progress, read_message, reserve_input,
    write_message,
};

/// Largest response that a follower accepts, in bytes. The leader's two read budgets, for disk and for memory, can
/// each be exceeded by one batch.
const ANSWER_BYTES_MAX: usize = 64 * 1024 * 1024 + 2 * BATCH_BYTES_MAX;
/// Room for answers that is kept from one to the next.
const INPUT_BYTES: usize = 64 * 1024;
/// A leader of the first release cannot be hurried, and holds an answer no longer.
const FIRST_WAIT_MS_MAX: u64 = 50;

/// Opens a stream to the leader at `address`.
pub(super) async fn connect(
    http: &Client,
    cluster_id: ClusterId,
    leader: BrokerId,
    address: &str,
) -> Result<Box<dyn FetchStream>, CallError> {
    let opening = |protocol| Opening {
        cluster_id,
        broker_id: leader,
        address,
        path: paths::REPLICA_FETCH,
        protocol,
    };
    match open(http, opening(PROTOCOL)).await {
        Ok(stream) => Ok(Box::new(LeaderStream {
            stream,
            input: BytesMut::new(),
            output: BytesMut::new(),
            progress: TransferProgress::default(),
        })),
        // A broker of the first release.
        Err(CallError::Refused(refusal)) if refusal.status == StatusCode::UPGRADE_REQUIRED => {
            Ok(Box::new(FirstStream {
                stream: open(http, opening(REPLICA_FETCH_PROTOCOL)).await?,
                input: BytesMut::new(),
                output: Vec::new(),
                asked: BTreeMap::new(),
            }))
        }
        Err(error) => Err(error),
    }
}

/// A connection to a leader that was upgraded to a stream of fetches.
struct LeaderStream {
    stream: Upgraded,
    input: BytesMut,
    output: BytesMut,
    progress: TransferProgress,
}

impl std::fmt::Debug for LeaderStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("LeaderStream")
    }
}

impl LeaderStream {
    async fn exchange(
        &mut self,
        question: &FetchQuestion,
        hurry: BoxFuture<'_, ()>,
    ) -> Result<ReplicaFetchResponse, MessageError> {
        self.output.clear();
        put_question(question, &mut self.output);
        self.stream.write_all(&self.output).await?;
        reserve_input(&mut self.input, INPUT_BYTES);
        let early = tokio::select! {
            answer = self.read_response() => Some(answer?),
            () = hurry => None,
        };
        let answer = match early {
            Some(answer) => answer,
            None => {
                self.stream.write_all(&HURRY).await?;
                self.read_response().await?
            }
        };
        // Otherwise the buffer's unused tail would keep the memory of a large batch allocated while the stream is idle.
        if answer.len() > 2 * REPLICA_FETCH_BYTES_MAX {
            self.input = BytesMut::from(&self.input[..]);
        }
        Ok(take_answer(answer)?)
    }

    async fn read_response(&mut self) -> Result<Bytes, MessageError> {
        let (stream, input, progress) = (&mut self.stream, &mut self.input, &self.progress);
        read_frame_with_progress(stream, input, ANSWER_BYTES_MAX, || progress.advance()).await
    }
}

impl FetchStream for LeaderStream {
    fn report_progress_to(&mut self, progress: &TransferProgress) {
        self.progress = progress.clone();
    }

    fn ask<'a>(
        &'a mut self,
        question: &'a FetchQuestion,
        hurry: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, Result<ReplicaFetchResponse, NoAnswer>> {
        let asked = self.exchange(question, hurry);
        asked.map(|asked| asked.map_err(no_answer)).boxed()
    }
}

/// The same to a leader of the first release, which has to be told everything each time.
struct FirstStream {
    stream: Upgraded,
    input: BytesMut,
    output: Vec<u8>,
    asked: BTreeMap<TopicIdPartition, FetchPartition>,
}

impl std::fmt::Debug for FirstStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("FirstStream")
    }
}

impl FirstStream {
    /// The question with all that was asked before.
    fn whole(&mut self, question: &FetchQuestion) -> ReplicaFetchRequest {
        let changed = question.changed.iter().cloned();
        self.asked.extend(changed.map(|it| (it.partition, it)));
        for partition in &question.gone {
            self.asked.remove(partition);
        }
        let mut partitions: Vec<FetchPartition> = self.asked.values().cloned().collect();
        let first = partitions.partition_point(|asked| Some(asked.partition) < question.first);
        partitions.rotate_left(first);
        ReplicaFetchRequest {
            replica_id: question.replica_id,
            broker_epoch: question.broker_epoch,
            wait_ms: question.wait_ms.min(FIRST_WAIT_MS_MAX),
            bytes_max: question.bytes_max,
            partitions,
        }
    }
}

impl FetchStream for FirstStream {
    fn ask<'a>(
        &'a mut self,
        question: &'a FetchQuestion,
        _hurry: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, Result<ReplicaFetchResponse, NoAnswer>> {
        let request = self.whole(question);
        async move {
            write_message(&mut self.stream, &mut self.output, &request).await?;
            reserve_input(&mut self.input, INPUT_BYTES);
            read_message(&mut self.stream, &mut self.input, ANSWER_BYTES_MAX).await
        }
        .map(|asked: Result<_, MessageError>| asked.map_err(no_answer))
        .boxed()
    }
}
