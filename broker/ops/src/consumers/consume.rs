//! Starts a poll or a stream at the consumer's coordinator.
//!
//! The coordinator encodes the records, because a position may advance only over records that are
//! in the response. A broker that forwards a poll passes these bytes on as they arrive.

use std::num::NonZeroUsize;
use std::time::Duration;

use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use trimaran_api::headers;
use trimaran_api::replica::Isolation;
use trimaran_api::rest::EmbeddedFormat;
use trimaran_api::rpc::{CallError, Response};
use trimaran_broker_cluster::response_body::budgeted_body;
use trimaran_broker_coordinators::groups::http_consumers::requests::{
    GetSettings, PlanRead, Update,
};
use trimaran_broker_coordinators::groups::{CoordinationError, CoordinatorHandle, ReadPlan};
use trimaran_coordinator::{DeliveryId, ReadAttempt, ReadKind};
use trimaran_metadata::MetadataVersion;
use trimaran_transport::Body;
use trimaran_types::limits::{LONG_POLL_MS_MAX, READ_BYTES_MAX};
use trimaran_types::{KafkaError, LeaderEpoch, TopicName};

use super::access::require_read;
use super::poll::{ConsumerPoll, consumer_encoder};
use super::stream::RecordStream;
use super::verdicts::VerdictGuard;
use super::{ConsumerName, ConsumerOps, LocalConsumer, StreamEvent};
use crate::forwarding::{RESPONSE_TIMEOUT, RemoteCoordinator, STREAM_TIMEOUT, may_forward};
use crate::records::ReadOptions;
use crate::records::json::JsonEncoder;
use crate::security::Access;
use crate::{OpError, OpResult, RequestContext};

/// A request for a consumer's next records.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Consume {
    pub name: ConsumerName,
    /// The only topic that the consumer may read. A consumer without a subscription is subscribed
    /// to it first, and the records of a poll omit their topic, timestamp and headers.
    pub single_topic: Option<TopicName>,
    pub mode: ConsumeMode,
    /// The last record that the client has of its previous stream. It acknowledges the records up to there.
    #[serde(default)]
    pub last_event: Option<StreamEvent>,
    /// The isolation level that the client expects the consumer to have.
    #[serde(default)]
    pub isolation: Option<Isolation>,
    /// Set by a broker that forwards the request and reports the verdict. Earlier releases do neither.
    #[serde(default)]
    pub attempt: Option<ReadAttempt>,
}

/// How the client receives records.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ConsumeMode {
    /// In one response. A poll acknowledges the records of the previous poll.
    Poll(PollOptions),
    /// As they arrive. Only a commit acknowledges them.
    Stream,
}

/// The parameters of one poll.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PollOptions {
    /// The client's number for this poll. A poll that repeats the previous number receives the same
    /// records again.
    pub number: Option<u64>,
    /// The token of the last response that the client has. It takes precedence over `number`.
    #[serde(skip)]
    pub token: Option<DeliveryId>,
    /// How long to wait for records, in milliseconds. It overrides the consumer's setting.
    pub timeout_ms: Option<u64>,
    /// How long to wait if the consumer has no such setting either, in milliseconds.
    pub default_timeout_ms: u64,
    /// Soft limit on the size of the response, in bytes.
    pub bytes_max: Option<u64>,
    /// The maximum number of records. It overrides the consumer's setting.
    #[serde(default)]
    pub records_max: Option<NonZeroUsize>,
    /// The formats that the client can read.
    pub accepted_formats: Vec<EmbeddedFormat>,
}

/// The result of [`ConsumerOps::consume`].
#[derive(Debug)]
pub enum ConsumeOutcome {
    /// The records of a poll.
    Records {
        format: EmbeddedFormat,
        /// A JSON array, which is empty if no record arrived in time.
        json: Body,
        /// The size of `json` in bytes.
        length: u64,
        /// `None` if the coordinator runs an earlier release.
        token: Option<DeliveryId>,
    },
    Stream {
        records: RecordStream,
        /// The id of the first delivery; `None` if the coordinator runs an earlier release.
        token: Option<DeliveryId>,
    },
    Rejected(ConsumeRejection),
}

/// The reason why a request does not fit its consumer.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub enum ConsumeRejection {
    /// The consumer has this format, which the client does not accept.
    FormatNotAccepted(EmbeddedFormat),
    /// The consumer reads something other than the single topic.
    OtherSubscription,
}

impl Consume {
    /// The last segment of the operation's inter-node path.
    pub const NAME: &'static str = "consume";

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        require_read(access, &self.name.group, &self.single_topic)
    }

    const fn kind(&self) -> ReadKind {
        match self.mode {
            ConsumeMode::Poll(PollOptions {
                token: Some(token), ..
            }) => ReadKind::Token(token),
            ConsumeMode::Poll(PollOptions {
                number: Some(number),
                ..
            }) => ReadKind::Numbered(number),
            ConsumeMode::Poll(_) => ReadKind::Plain,
            ConsumeMode::Stream => ReadKind::Stream,
        }
    }
}

impl ConsumerOps {
    /// Polls a consumer, or opens a stream of its records.
    ///
    /// It needs Read on each of the consumer's topics for as long as it waits or streams. A denied
    /// poll neither acknowledges nor advances a position.
    ///
    /// # Errors
    /// Fails if the consumer or the single topic does not exist, the consumer has no subscription,
    /// or its next record cannot be encoded.
    pub fn consume<'a>(
        &'a self,
        context: &'a RequestContext,
        request: Consume,
    ) -> BoxFuture<'a, OpResult<ConsumeOutcome>> {
        Box::pin(async move {
            self.forwarder.reject_unidentified_relay()?;
            request.authorize(&self.authorizer.access(context))?;
            // Dropping a forwarded request cancels it at the coordinator too.
            let read = Box::pin(self.consume_at_coordinator(context, &request));
            if !context.connection.has_closed()
                && let Some(result) = context.connection.while_open(read).await
            {
                return result;
            }
            // The client has given up, or has only closed its write half. Without a token, nothing shows which.
            let ConsumeMode::Poll(options @ PollOptions { token: Some(_), .. }) = &request.mode
            else {
                let message = "the client closed its connection during the poll; keep it open until the response arrives, or poll with ?token=";
                return Err(OpError::new(KafkaError::NetworkException, message));
            };
            let mode = ConsumeMode::Poll(PollOptions {
                timeout_ms: Some(0),
                ..options.clone()
            });
            Box::pin(self.consume_at_coordinator(
                context,
                &Consume {
                    mode,
                    ..request.clone()
                },
            ))
            .await
        })
    }

    async fn consume_at_coordinator(
        &self,
        context: &RequestContext,
        request: &Consume,
    ) -> OpResult<ConsumeOutcome> {
        let run_locally =
            |coordinator| Box::pin(self.read_and_report(context, coordinator, request));
        if !may_forward(context) {
            return run_locally(self.forwarder.local_coordinator(&request.name.group)?).await;
        }
        let number = rand::random();
        let forward = |coordinator: RemoteCoordinator| async move {
            let (attempt, guard) = self.new_attempt(context, request);
            let mut forwarded = Consume {
                attempt: Some(attempt),
                ..request.clone()
            };
            let mut timeout = STREAM_TIMEOUT;
            if let ConsumeMode::Poll(options) = &mut forwarded.mode {
                // A coordinator of an earlier release recognises a retry only by its number, and may be unable
                // to parse the formats with a schema.
                options.number.get_or_insert(number);
                if self
                    .metadata
                    .with_image(|image| image.metadata_version() < MetadataVersion::V5)
                {
                    options
                        .accepted_formats
                        .retain(|format| !format.uses_schemas());
                }
                timeout = RESPONSE_TIMEOUT;
            }
            let forwarded = coordinator
                .request(Consume::NAME, context, &forwarded)
                .timeout(timeout);
            let outcome = decode_outcome(
                self,
                context,
                self.forwarder.forward(coordinator, forwarded).await?,
            )
            .await?;
            Ok(watch_outcome(guard, outcome))
        };
        self.forwarder
            .retry_at_coordinator(request.name.group.as_str(), None, run_locally, forward)
            .await
    }

    fn new_attempt(
        &self,
        context: &RequestContext,
        request: &Consume,
    ) -> (ReadAttempt, VerdictGuard) {
        let (id, kind) = (DeliveryId(rand::random()), request.kind());
        let guard = VerdictGuard {
            ops: self.clone(),
            name: request.name.clone(),
            client: context.connection.clone(),
            id: kind.needs_verdict().then_some(id),
        };
        (ReadAttempt { id, kind }, guard)
    }

    async fn read_and_report(
        &self,
        context: &RequestContext,
        coordinator: CoordinatorHandle,
        request: &Consume,
    ) -> OpResult<ConsumeOutcome> {
        let consumer = LocalConsumer::new(self, context, &coordinator, &request.name);
        if let Some(attempt) = request.attempt {
            return start_read(consumer, request, attempt).await;
        }
        let (attempt, guard) = self.new_attempt(context, request);
        watch_outcome(guard, start_read(consumer, request, attempt).await)
    }

    /// Runs an [`ConsumerOps::consume`] that another broker has forwarded, once and only on this broker.
    ///
    /// # Errors
    /// Also fails with `NOT_COORDINATOR`.
    pub fn consume_locally<'a>(
        &'a self,
        context: &'a RequestContext,
        request: &'a Consume,
        leader_epoch: Option<LeaderEpoch>,
    ) -> BoxFuture<'a, OpResult<ConsumeOutcome>> {
        Box::pin(async move {
            self.authorizer
                .recheck_access(context, |access| request.authorize(access))?;
            let coordinator = self
                .forwarder
                .addressed_coordinator(&request.name.group, leader_epoch)?;
            Box::pin(self.read_and_report(context, coordinator, request)).await
        })
    }
}

/// Hands the guard to a response that needs a verdict.
fn watch_outcome(
    mut guard: VerdictGuard,
    outcome: OpResult<ConsumeOutcome>,
) -> OpResult<ConsumeOutcome> {
    match outcome {
        Ok(ConsumeOutcome::Records {
            format,
            json,
            length,
            token,
        }) if token.is_some() && token == guard.id => {
            let json = guard.watch_body(json, length);
            Ok(ConsumeOutcome::Records {
                format,
                json,
                length,
                token,
            })
        }
        Ok(ConsumeOutcome::Stream { records, token }) if token == guard.id => {
            let records = guard.watch_stream(records);
            Ok(ConsumeOutcome::Stream { records, token })
        }
        // After a timeout, the delivery may exist although its records are not sent.
        Err(error) if error.is_retriable => Err(error),
        outcome => {
            guard.id = None;
            outcome
        }
    }
}

/// Acknowledges what the request shows the client to have, and plans the read from there.
async fn first_plan(
    consumer: LocalConsumer<'_>,
    request: &Consume,
    attempt: ReadAttempt,
) -> OpResult<ReadPlan> {
    if let Some(isolation) = request.isolation
        && isolation != consumer.send(GetSettings).await?.isolation
    {
        let message =
            "the consumer has another isolation level; set 'isolation.level' when you create it";
        return Err(OpError::new(KafkaError::InvalidRequest, message));
    }
    if let Some(event) = &request.last_event {
        consumer
            .send(Update::AcknowledgeEvent(event.clone()))
            .await?;
    }
    loop {
        let start = match (&request.mode, &request.last_event) {
            (ConsumeMode::Stream, None) => PlanRead::Restart(attempt),
            _ => PlanRead::Start(attempt),
        };
        match consumer.send(start).await {
            Err(CoordinationError::VerdictPending) => consumer.await_verdict().await?,
            result => return Ok(result?),
        }
    }
}

async fn start_read(
    consumer: LocalConsumer<'_>,
    request: &Consume,
    attempt: ReadAttempt,
) -> OpResult<ConsumeOutcome> {
    // This precedes the start of the read, which acknowledges the records of the previous poll.
    consumer.recheck_read(&consumer.require_owner().await?)?;
    if let Some(topic) = &request.single_topic
        && !consumer.subscribe_to_single_topic(topic).await?
    {
        return Ok(ConsumeOutcome::Rejected(
            ConsumeRejection::OtherSubscription,
        ));
    }
    let plan = first_plan(consumer, request, attempt).await?;
    let ConsumeMode::Poll(options) = &request.mode else {
        let records = RecordStream::local(consumer, attempt, plan);
        return Ok(ConsumeOutcome::Stream {
            records,
            token: Some(attempt.id),
        });
    };
    let format = plan.settings.format;
    if !options.accepted_formats.contains(&format) {
        let rejection = ConsumeRejection::FormatNotAccepted(format);
        return Ok(ConsumeOutcome::Rejected(rejection));
    }
    let wait_ms = options.timeout_ms.or(plan.settings.request_timeout_ms);
    let wait_ms = wait_ms.unwrap_or(options.default_timeout_ms);
    let bytes_max = options.bytes_max.and_then(|it| usize::try_from(it).ok());
    let records_max = options.records_max.or(plan.settings.poll_records_max);
    let poll = ConsumerPoll {
        consumer,
        attempt,
        delivery: attempt.id,
        options: ReadOptions {
            encoder: JsonEncoder {
                is_v1: request.single_topic.is_some(),
                ..consumer_encoder(&plan.settings)
            },
            isolation: plan.settings.isolation,
            bytes_max: bytes_max.map_or(READ_BYTES_MAX, |bytes| bytes.clamp(1, READ_BYTES_MAX)),
            records_max: records_max.map_or(usize::MAX, NonZeroUsize::get),
            bytes_min: plan.settings.fetch_min_bytes.unwrap_or(1).max(1),
            deadline: Instant::now() + Duration::from_millis(wait_ms.min(LONG_POLL_MS_MAX)),
        },
    };
    let (length, json, token) = match poll.next_records(plan).await {
        Ok(it) => (
            it.json.len() as u64,
            budgeted_body(it.json.into(), it.share),
            it.token,
        ),
        // A client may send several plain polls at once, and the latest gets the records. The others wait, so
        // that they do not replace each other in a busy loop.
        Err(error)
            if attempt.kind == ReadKind::Plain
                && error == CoordinationError::ReaderReplaced.into() =>
        {
            tokio::time::sleep_until(poll.options.deadline).await;
            (2, Body::from("[]"), DeliveryId::START)
        }
        Err(error) => return Err(error),
    };
    Ok(ConsumeOutcome::Records {
        format,
        json,
        length,
        token: Some(token),
    })
}

/// Decodes the coordinator's response, but leaves a body that holds records unread.
async fn decode_outcome(
    ops: &ConsumerOps,
    context: &RequestContext,
    response: Response,
) -> Result<OpResult<ConsumeOutcome>, CallError> {
    let Some(kind) = response.headers().get(headers::CONSUMED_RECORDS) else {
        let result: OpResult<ConsumeRejection> = response.buffer().await?.msgpack()?;
        return Ok(result.map(ConsumeOutcome::Rejected));
    };
    let token = response
        .headers()
        .get(headers::CONSUMER_TOKEN)
        .and_then(|it| it.to_str().ok()?.parse().ok());
    if kind == RecordStream::NAME {
        let (client, budget) = (
            context.connection.clone(),
            ops.memory.for_responses(&context.principal),
        );
        let records = RecordStream::from_frames(response.into_body(), client, budget);
        return Ok(Ok(ConsumeOutcome::Stream { records, token }));
    }
    let format = EmbeddedFormat::ALL.into_iter().find(|it| kind == it.name());
    let Some((format, length)) = format.zip(response.content_length()) else {
        return Err(response.unreadable("the records have an unknown format or no length"));
    };
    Ok(Ok(ConsumeOutcome::Records {
        format,
        json: Body::from_stream(response.into_body()),
        length,
        token,
    }))
}
