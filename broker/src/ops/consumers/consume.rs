//! Starts a poll or a stream at the consumer's coordinator.
//!
//! The coordinator encodes the records, because a position may advance only over records that are
//! in the response. A broker that forwards a poll passes these bytes on as they arrive.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use trimaran_api::headers;
use trimaran_api::rpc::{CallError, Response};
use trimaran_metadata::MetadataVersion;
use trimaran_transport::{Body, Peer};
use trimaran_types::limits::{LONG_POLL_MS_MAX, READ_BYTES_MAX};
use trimaran_types::{KafkaError, LeaderEpoch, TopicName};

use super::access::require_read;
use super::poll::ConsumerPoll;
use super::stream::RecordStream;
use super::{ConsumerName, LocalConsumer, RecordFormat};
use crate::coordinators::groups::CoordinatorHandle;
use crate::coordinators::groups::http_consumers::requests::{PlanRead, StartNewPoll};
use crate::ops::forwarding::{RESPONSE_TIMEOUT, RemoteCoordinator, STREAM_TIMEOUT, may_forward};
use crate::ops::records::json::{EmbeddedFormat, JsonEncoder};
use crate::ops::security::Access;
use crate::ops::{App, OpError, OpResult, Ops, RequestContext};
use crate::response_body::budgeted_body;

/// A client that closes its write half this soon after its request still waits for the response, as
/// `nc -N` does. One that closes it later has given up. TCP cannot distinguish the two.
const HALF_CLOSE_WINDOW: Duration = Duration::from_millis(100);
/// How long a poll with a used number waits for its connection to close. It covers one
/// retransmission of the last packet.
const REPEATED_POLL_DELAY: Duration = Duration::from_millis(500);

/// A request for a consumer's next records.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Consume {
    pub(crate) name: ConsumerName,
    /// The only topic that the consumer may read. A consumer without a subscription is subscribed
    /// to it first, and the records of a poll omit their topic, timestamp and headers.
    pub(crate) single_topic: Option<TopicName>,
    pub(crate) mode: ConsumeMode,
}

/// How the client receives records.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ConsumeMode {
    /// In one response. A poll acknowledges the records of the previous poll.
    Poll(PollOptions),
    /// As they arrive. Only a commit acknowledges them.
    Stream,
}

/// The parameters of one poll.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PollOptions {
    /// The client's number for this poll. A poll that repeats the previous number receives the same
    /// records again.
    pub(crate) number: Option<u64>,
    /// How long to wait for records, in milliseconds. It overrides the consumer's setting.
    pub(crate) timeout_ms: Option<u64>,
    /// How long to wait if the consumer has no such setting either, in milliseconds.
    pub(crate) default_timeout_ms: u64,
    /// Soft limit on the size of the response, in bytes.
    pub(crate) bytes_max: Option<u64>,
    /// The formats that the client can read.
    pub(crate) accepted_formats: Vec<RecordFormat>,
}

/// The result of [`Ops::consume`].
#[derive(Debug)]
pub(crate) enum ConsumeOutcome {
    /// The records of a poll. The positions have advanced over them.
    Records {
        format: RecordFormat,
        /// A JSON array, which is empty if no record arrived in time.
        json: Body,
        /// The size of `json` in bytes.
        length: u64,
    },
    Stream(RecordStream),
    Rejected(ConsumeRejection),
}

/// The reason why a request does not fit its consumer.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) enum ConsumeRejection {
    /// The consumer has this format, which the client does not accept.
    FormatNotAccepted(RecordFormat),
    /// The consumer reads something other than the single topic.
    OtherSubscription,
}

impl Consume {
    /// The last segment of the operation's inter-node path.
    pub(crate) const NAME: &'static str = "consume";

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        require_read(access, &self.name.group, &self.single_topic)
    }
}

impl Ops {
    /// Polls a consumer, or opens a stream of its records.
    ///
    /// It needs Read on each of the consumer's topics for as long as it waits or streams. A denied
    /// poll neither acknowledges nor advances a position.
    ///
    /// # Errors
    /// Fails if the consumer or the single topic does not exist, the consumer has no subscription,
    /// or its next record cannot be encoded.
    pub(crate) async fn consume(
        &self,
        context: &RequestContext,
        app: &Arc<App>,
        request: Consume,
    ) -> OpResult<ConsumeOutcome> {
        self.reject_unidentified_relay()?;
        request.authorize(&self.access(context))?;
        // A client that numbers its polls retries them, and a delayed attempt that it has given up
        // arrives together with the end of its connection.
        let may_half_close = !matches!(&request.mode, ConsumeMode::Poll(it) if it.number.is_some());
        let read = self.consume_at_coordinator(context, app, request);
        cancel_on_disconnect(&context.connection, may_half_close, Box::pin(read)).await
    }

    async fn consume_at_coordinator(
        &self,
        context: &RequestContext,
        app: &Arc<App>,
        mut request: Consume,
    ) -> OpResult<ConsumeOutcome> {
        if !may_forward(context) {
            let coordinator = self.local_coordinator(&request.name.group)?;
            return Box::pin(start_read(self, context, app, coordinator, &request)).await;
        }
        let timeout = match &mut request.mode {
            ConsumeMode::Poll(options) => {
                // If the coordinator's response is lost, the retry repeats the number, so that the
                // records are delivered again instead of being acknowledged.
                options.number.get_or_insert_with(rand::random);
                // A coordinator of an earlier release could not parse the request otherwise.
                if self.with_image(|image| image.metadata_version() < MetadataVersion::V5) {
                    (options.accepted_formats).retain(|format| !format.uses_schemas());
                }
                RESPONSE_TIMEOUT
            }
            ConsumeMode::Stream => STREAM_TIMEOUT,
        };
        let request = &request;
        let run_locally =
            |coordinator| Box::pin(start_read(self, context, app, coordinator, request));
        let forward = |coordinator: RemoteCoordinator| async move {
            let forwarded = coordinator
                .request(Consume::NAME, context, request)
                .timeout(timeout);
            decode_outcome(context, app, self.forward(coordinator, forwarded).await?).await
        };
        self.retry_at_coordinator(request.name.group.as_str(), None, run_locally, forward)
            .await
    }

    /// Runs an [`Ops::consume`] that another broker has forwarded, once and only on this broker.
    ///
    /// # Errors
    /// Also fails with `NOT_COORDINATOR`.
    pub(crate) async fn consume_locally(
        &self,
        context: &RequestContext,
        app: &Arc<App>,
        request: &Consume,
        leader_epoch: Option<LeaderEpoch>,
    ) -> OpResult<ConsumeOutcome> {
        self.recheck_access(context, |access| request.authorize(access))?;
        let coordinator = self.addressed_coordinator(&request.name.group, leader_epoch)?;
        Box::pin(start_read(self, context, app, coordinator, request)).await
    }
}

/// Cancels a read whose client has given up, so that no position advances over records that arrive
/// later. Dropping a forwarded request cancels it at the coordinator too.
async fn cancel_on_disconnect(
    client: &Peer,
    may_half_close: bool,
    mut read: impl Future<Output = OpResult<ConsumeOutcome>> + Unpin,
) -> OpResult<ConsumeOutcome> {
    let started = Instant::now();
    let result = client.while_open(&mut read).await;
    match result {
        Some(result) => result,
        None if may_half_close && started.elapsed() < HALF_CLOSE_WINDOW => read.await,
        None => {
            let message = "the client closed its connection during the poll; keep it open until the response arrives";
            Err(OpError::new(KafkaError::NetworkException, message))
        }
    }
}

async fn start_read(
    ops: &Ops,
    context: &RequestContext,
    app: &Arc<App>,
    coordinator: CoordinatorHandle,
    request: &Consume,
) -> OpResult<ConsumeOutcome> {
    let consumer = LocalConsumer::new(ops, context, &coordinator, &request.name);
    // This precedes the start of the read, which acknowledges the records of the previous poll.
    consumer.recheck_read(&consumer.require_owner().await?)?;
    if let Some(topic) = &request.single_topic
        && !consumer.subscribe_to_single_topic(topic).await?
    {
        return Ok(ConsumeOutcome::Rejected(
            ConsumeRejection::OtherSubscription,
        ));
    }
    let ConsumeMode::Poll(options) = &request.mode else {
        let plan = consumer.send(PlanRead::OpenStream).await?;
        let stream = RecordStream::local(app, consumer, plan);
        return Ok(ConsumeOutcome::Stream(stream));
    };
    let number = options.number;
    let plan = if let Some(plan) = consumer.send(StartNewPoll { number }).await? {
        plan
    } else {
        // This is a retry, or an abandoned attempt that the network has delayed. The coordinator
        // cannot recognise all of the latter, so their closed connections get time to cancel them.
        tokio::time::sleep(REPEATED_POLL_DELAY).await;
        consumer.send(PlanRead::StartPoll { number }).await?
    };
    let format = plan.settings.format;
    if !options.accepted_formats.contains(&format) {
        let rejection = ConsumeRejection::FormatNotAccepted(format);
        return Ok(ConsumeOutcome::Rejected(rejection));
    }
    let wait_ms = options.timeout_ms.or(plan.settings.request_timeout_ms);
    let wait_ms = wait_ms.unwrap_or(options.default_timeout_ms);
    let bytes_max = options.bytes_max.and_then(|it| usize::try_from(it).ok());
    let poll = ConsumerPoll {
        app,
        consumer,
        reader: plan.reader.clone(),
        encoder: JsonEncoder {
            format: embedded_format(format),
            is_v1: request.single_topic.is_some(),
        },
        isolation: plan.settings.isolation,
        bytes_max: bytes_max.map_or(READ_BYTES_MAX, |bytes| bytes.clamp(1, READ_BYTES_MAX)),
        bytes_min: plan.settings.fetch_min_bytes.unwrap_or(1).max(1),
        deadline: Instant::now() + Duration::from_millis(wait_ms.min(LONG_POLL_MS_MAX)),
    };
    let (json, share) = poll.next_records(plan).await?;
    Ok(ConsumeOutcome::Records {
        format,
        length: json.len() as u64,
        json: budgeted_body(json.into(), share),
    })
}

/// Decodes the coordinator's response, but leaves a body that holds records unread.
async fn decode_outcome(
    context: &RequestContext,
    app: &App,
    response: Response,
) -> Result<OpResult<ConsumeOutcome>, CallError> {
    let Some(kind) = response.headers().get(headers::CONSUMED_RECORDS) else {
        let result: OpResult<ConsumeRejection> = response.buffer().await?.msgpack()?;
        return Ok(result.map(ConsumeOutcome::Rejected));
    };
    if kind == RecordStream::NAME {
        let (client, budget) = (
            context.connection.clone(),
            app.response_memory(&context.principal),
        );
        let stream = RecordStream::from_frames(response.into_body(), client, budget);
        return Ok(Ok(ConsumeOutcome::Stream(stream)));
    }
    let format = RecordFormat::ALL.into_iter().find(|it| kind == it.name());
    let Some((format, length)) = format.zip(response.content_length()) else {
        return Err(response.unreadable("the records have an unknown format or no length"));
    };
    Ok(Ok(ConsumeOutcome::Records {
        format,
        json: Body::from_stream(response.into_body()),
        length,
    }))
}

/// Returns the encoding of keys and values for a consumer's format.
pub(super) const fn embedded_format(format: RecordFormat) -> EmbeddedFormat {
    match format {
        RecordFormat::Binary => EmbeddedFormat::Binary,
        RecordFormat::Json => EmbeddedFormat::Json,
        RecordFormat::Text => EmbeddedFormat::Text,
        RecordFormat::Avro | RecordFormat::JsonSchema | RecordFormat::Protobuf => {
            EmbeddedFormat::Schema
        }
    }
}
