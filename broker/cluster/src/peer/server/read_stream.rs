//! Serves the read stream of another broker, which multiplexes its reads and offset queries.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use bytes::Bytes;
use tokio::task::{AbortHandle, JoinSet};
use trimaran_api::ApiError;
use trimaran_api::replica::read_stream::{
    PartitionQuery, QueryResult, READ_PROTOCOL, ReadRequest, ReadResponse,
};
use trimaran_transport::Upgraded;
use trimaran_types::TopicIdPartition;

use super::error::{PeerResult, partition_error};
use super::partitions::{log_history, query_offsets, read_records};
use super::{PeerServer, TIMEOUT_MAX};
use crate::peer::message_stream::MessageStream;
use crate::peer::stream::{MessageError, accept};
use crate::response_body::{budgeted_bytes, reserve_response};

pub(super) async fn open(State(server): State<Arc<PeerServer>>, request: Request) -> PeerResult {
    server.broker()?;
    let permits = Arc::clone(&server.streams);
    let serve = |stream| async move {
        let Err(error) = serve_stream(MessageStream::new(stream), &server).await;
        error.to_string()
    };
    Ok(accept(request, READ_PROTOCOL, &permits, serve)?)
}

/// Runs each query in a task of its own. The queries end with the stream.
async fn serve_stream(
    mut stream: MessageStream<Upgraded>,
    server: &Arc<PeerServer>,
) -> Result<Infallible, MessageError> {
    let mut queries: JoinSet<(ReadResponse, Bytes)> = JoinSet::new();
    let mut running: BTreeMap<u64, AbortHandle> = BTreeMap::new();
    loop {
        tokio::select! {
            biased;
            Some(finished) = queries.join_next() => match finished {
                Ok((response, batches)) => {
                    running.remove(&response.id);
                    stream.send_with_payload(&response, batches)?;
                }
                // The caller retries all of its queries on a new stream.
                Err(error) if error.is_panic() => return Err(std::io::Error::from(error).into()),
                Err(_) => {}
            },
            request = stream.receive() => match request? {
                ReadRequest::Start { id, partition, query, timeout_ms } => {
                    let timeout = Duration::from_millis(timeout_ms).min(TIMEOUT_MAX);
                    let response = respond(Arc::clone(server), id, partition, query, timeout);
                    running.insert(id, queries.spawn(response));
                }
                ReadRequest::Cancel(id) => {
                    if let Some(query) = running.remove(&id) {
                        query.abort();
                    }
                }
            },
        }
    }
}

async fn respond(
    server: Arc<PeerServer>,
    id: u64,
    partition: TopicIdPartition,
    query: PartitionQuery,
    timeout: Duration,
) -> (ReadResponse, Bytes) {
    let finished = tokio::time::timeout(timeout, run_query(&server, partition, query)).await;
    let (result, batches) = match finished {
        Ok(Ok(response)) => response,
        Ok(Err(error)) => (error.into(), Bytes::new()),
        Err(_) => (QueryResult::TimedOut, Bytes::new()),
    };
    (ReadResponse { id, result }, batches)
}

async fn run_query(
    server: &PeerServer,
    partition: TopicIdPartition,
    query: PartitionQuery,
) -> Result<(QueryResult, Bytes), ApiError> {
    let local = &server.broker()?.partitions;
    match query {
        PartitionQuery::Records(query) => {
            let records = read_records(local, partition, query).await;
            let records = records.map_err(|error| partition_error(&error))?;
            let share = reserve_response(&server.response_budget, records.bytes.len())?;
            let result = QueryResult::Records {
                bounds: records.bounds(),
                aborted: records.aborted,
            };
            Ok((result, budgeted_bytes(records.bytes, share)))
        }
        PartitionQuery::Epochs => {
            let history = log_history(local, partition).await;
            let history = history.map_err(|error| partition_error(&error))?;
            Ok((QueryResult::Epochs(history), Bytes::new()))
        }
        PartitionQuery::Offsets(query) => {
            let offsets = query_offsets(local, partition, query).await;
            let offsets = offsets.map_err(|error| partition_error(&error))?;
            Ok((QueryResult::Offsets(offsets), Bytes::new()))
        }
    }
}
