//! Verdicts: the broker that holds a client's connection tells the coordinator whether it wrote a response.
//!
//! A verdict that is late or lost causes a redelivery, and never a skip.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use serde::{Deserialize, Serialize};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use trimaran_broker_coordinators::groups::CoordinatorHandle;
use trimaran_broker_coordinators::groups::http_consumers::requests::{GetPendingVerdict, Update};
use trimaran_coordinator::DeliveryVerdict;
use trimaran_transport::{Body, Peer};

use super::access::require_read;
use super::{
    ConsumerName, ConsumerOps, DeliveryId, GroupId, LocalConsumer, RecordStream, StreamItem,
};
use crate::forwarding::GroupOperation;
use crate::security::Access;
use crate::{OpResult, RequestContext};

/// How long a consumer's requests together wait for the verdict on the previous response.
const VERDICT_TIMEOUT: Duration = Duration::from_secs(3);

/// A verdict on its way to the coordinator.
#[derive(Debug, Serialize, Deserialize)]
pub struct JudgeDelivery {
    name: ConsumerName,
    id: DeliveryId,
    verdict: DeliveryVerdict,
}

impl GroupOperation for JudgeDelivery {
    const NAME: &'static str = "judge-delivery";
    const IS_ALWAYS_FORWARDED: bool = true;
    type Subject = ConsumerOps;
    type Output = ();

    fn group(&self) -> &GroupId {
        &self.name.group
    }

    fn authorize(&self, access: &Access<'_>) -> OpResult<()> {
        require_read(access, &self.name.group, [])
    }

    async fn run(
        &self,
        ops: &ConsumerOps,
        context: &RequestContext,
        coordinator: &CoordinatorHandle,
    ) -> OpResult<()> {
        let consumer = LocalConsumer::new(ops, context, coordinator, &self.name);
        Ok(consumer.send(Update::Judge(self.id, self.verdict)).await?)
    }
}

/// The duty to report on a delivery. Dropping it reports that the response was lost.
pub(super) struct VerdictGuard {
    pub(super) ops: ConsumerOps,
    pub(super) name: ConsumerName,
    pub(super) client: Peer,
    /// `None` if nothing is left to report.
    pub(super) id: Option<DeliveryId>,
}

impl VerdictGuard {
    /// Returns a body that reports once its `length` bytes are written.
    pub(super) fn watch_body(self, body: Body, length: u64) -> Body {
        Body::new(WatchedBody {
            body,
            bytes_left: length,
            guard: self,
        })
    }

    /// Returns a stream that reports on each item with records. It breaks if a report fails, because the
    /// coordinator sends no more then.
    pub(super) fn watch_stream(self, records: RecordStream) -> RecordStream {
        let state = (self, records.items, None::<JoinHandle<OpResult<()>>>);
        let items = stream::try_unfold(state, |(mut guard, mut items, mut report)| async move {
            if let Some(report) = report.take() {
                report
                    .await?
                    .map_err(|error| io::Error::other(error.message))?;
            }
            let item = items.try_next().await?;
            if matches!(item, Some(StreamItem::Records(_))) {
                let next = guard.id.map(DeliveryId::next);
                report = guard.report(guard.client.flushed());
                guard.id = next;
            }
            Ok(item.map(|item| (item, (guard, items, report))))
        });
        RecordStream {
            items: items.boxed(),
        }
    }

    fn report(
        &mut self,
        is_written: impl Future<Output = bool> + Send + 'static,
    ) -> Option<JoinHandle<OpResult<()>>> {
        let (id, ops, name) = (self.id.take()?, self.ops.clone(), self.name.clone());
        Some(
            tokio::runtime::Handle::try_current()
                .ok()?
                .spawn(async move {
                    let verdict = if is_written.await {
                        DeliveryVerdict::Written
                    } else {
                        DeliveryVerdict::Lost
                    };
                    let context = RequestContext::internal(ops.request_timeout);
                    ops.forwarder
                        .run_at_coordinator(&ops, &context, &JudgeDelivery { name, id, verdict })
                        .await
                }),
        )
    }
}

impl Drop for VerdictGuard {
    fn drop(&mut self) {
        self.report(std::future::ready(false));
    }
}

struct WatchedBody {
    body: Body,
    bytes_left: u64,
    guard: VerdictGuard,
}

impl HttpBody for WatchedBody {
    type Data = Bytes;
    type Error = <Body as HttpBody>::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let Self {
            body,
            bytes_left,
            guard,
        } = self.get_mut();
        Pin::new(body).poll_frame(cx).map_ok(|frame| {
            *bytes_left = bytes_left.saturating_sub(frame.data_ref().map_or(0, Bytes::len) as u64);
            if *bytes_left == 0 {
                guard.report(guard.client.flushed());
            }
            frame
        })
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.bytes_left)
    }
}

impl LocalConsumer<'_> {
    /// Waits until the consumer's latest response has a verdict, and declares it overdue if none arrives.
    pub(super) async fn await_verdict(self) -> OpResult<()> {
        let mut awaited = None;
        while let Some((id, waited, mut changes)) = self.send(GetPendingVerdict).await?
            && *awaited.get_or_insert(id) == id
        {
            if timeout(VERDICT_TIMEOUT.saturating_sub(waited), changes.changed())
                .await
                .is_err()
            {
                self.send(Update::Judge(id, DeliveryVerdict::Overdue))
                    .await?;
            }
        }
        Ok(())
    }
}
