//! A worker that uses the share group protocol of KIP-932.
//!
//! Each member has one share session for one partition, and is replaced when that session fails. A
//! delayed request can therefore never reach a later session.

use std::time::Duration;

use anyhow::{Context as _, Result};
use rand::RngExt as _;
use trimaran_kafka_wire::share::share_acknowledge::{
    AcknowledgementBatch, RequestPartition, RequestTopic, ShareAcknowledgeRequest,
};
use trimaran_kafka_wire::share::share_fetch::{ResponsePartition, ShareFetchRequest};
use trimaran_kafka_wire::share::share_group_heartbeat::{
    ShareGroupHeartbeatRequest, TopicPartitions,
};
use trimaran_tests::history::{Delivery, Disposition};
use trimaran_types::{KafkaError, Offset};

use super::{
    GROUP, PAUSE_MS, RECEIVES_PER_WORKER, RECORDS_MAX, WAIT_MS, draw_disposition,
    record_acknowledgement, work_slowly,
};
use crate::workloads::client::{
    CallError, CallResult, Client, Coordinator, Partition, REQUEST_TIMEOUT, check, decode, tolerate,
};
use crate::workloads::topics::{INPUT_TOPIC, random_partition};

/// The version of `ShareFetch` and `ShareAcknowledge` that can renew leases.
const VERSION: i16 = 2;
const JOIN_EPOCH: i32 = 0;
/// The epoch that leaves a group or closes a session.
const FINAL_EPOCH: i32 = -1;
/// The average number of fetches after which a member closes its session.
const FETCHES_PER_SESSION: u32 = 12;

#[derive(Debug)]
struct Member {
    /// The member's id, and the holder of its session in the history.
    id: u32,
    member_epoch: i32,
    assignment: Option<TopicPartitions>,
    partition: Partition,
    leader: String,
    session_epoch: i32,
    /// The acknowledgements that the next request carries, in offset order.
    pending: Vec<(Delivery, Disposition)>,
}

/// Runs one member after another until the workloads stop.
pub(crate) async fn work(mut client: Client) -> Result<()> {
    while client.pause(PAUSE_MS).await {
        let result = Box::pin(run_member(&mut client)).await;
        tolerate(result).context("a Kafka worker")?;
        client.invalidate(INPUT_TOPIC);
        client.close_kafka();
    }
    Ok(())
}

async fn run_member(client: &mut Client) -> CallResult<()> {
    let partition = random_partition(client, INPUT_TOPIC);
    let mut member = Member {
        id: client.next_id(),
        member_epoch: JOIN_EPOCH,
        assignment: None,
        leader: client.leader(&partition).await?.address,
        partition,
        session_epoch: 0,
        pending: Vec::new(),
    };
    loop {
        tolerate(Box::pin(member.heartbeat(client)).await)?;
        let deliveries = Box::pin(member.fetch(client)).await?;
        if !deliveries.is_empty() && client.one_in(RECEIVES_PER_WORKER) {
            return Ok(());
        }
        Box::pin(member.process(client, deliveries)).await?;
        if !client.pause(PAUSE_MS).await || client.one_in(FETCHES_PER_SESSION) {
            break;
        }
    }
    (member.session_epoch, member.member_epoch) = (FINAL_EPOCH, FINAL_EPOCH);
    Box::pin(member.acknowledge(client)).await?;
    Box::pin(member.heartbeat(client)).await
}

impl Member {
    /// Sends a heartbeat. A member that the coordinator has forgotten keeps its session, and rejoins.
    async fn heartbeat(&mut self, client: &mut Client) -> CallResult<()> {
        let request = ShareGroupHeartbeatRequest {
            group_id: GROUP.to_owned(),
            member_id: self.member_id(),
            member_epoch: self.member_epoch,
            rack_id: None,
            subscribed_topic_names: Some(vec![INPUT_TOPIC.to_owned()]),
        };
        let coordinator = Coordinator::Group(GROUP);
        let result = client
            .call_coordinator(coordinator, 1, request, REQUEST_TIMEOUT, |it| it.error_code)
            .await;
        match result {
            Ok(response) => {
                self.member_epoch = response.member_epoch;
                if let Some(mut assignment) = response.assignment {
                    self.assignment = assignment.topic_partitions.pop();
                }
            }
            Err(error) if error.invalidates_membership() => self.member_epoch = JOIN_EPOCH,
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Decides on each record. Half of the time, the next fetch carries the acknowledgements.
    async fn process(&mut self, client: &mut Client, deliveries: Vec<Delivery>) -> CallResult<()> {
        let Some(lease) = deliveries.first().map(|it| it.lease) else {
            return Ok(());
        };
        if client.one_in(5) {
            work_slowly(client, lease).await;
            if client.one_in(2) {
                let renewals = deliveries.iter().cloned();
                self.pending = renewals
                    .map(|it| (it, Disposition::Extend(lease)))
                    .collect();
                self.acknowledge(client).await?;
                work_slowly(client, lease).await;
            }
        }
        for delivery in deliveries {
            let disposition = draw_disposition(client, &delivery);
            self.pending.push((delivery, disposition));
        }
        if client.one_in(2) {
            self.acknowledge(client).await?;
        }
        Ok(())
    }

    /// Sends the pending acknowledgements with a fetch, and records the deliveries.
    async fn fetch(&mut self, client: &mut Client) -> CallResult<Vec<Delivery>> {
        let records_max = i32::from(client.rng.random_range(1..=RECORDS_MAX));
        let request = ShareFetchRequest {
            group_id: Some(GROUP.to_owned()),
            member_id: Some(self.member_id()),
            share_session_epoch: self.session_epoch,
            max_wait_ms: WAIT_MS.into(),
            min_bytes: 1,
            max_records: records_max,
            batch_size: records_max,
            topics: self.request_topics()?,
            ..Default::default()
        };
        let invoked = client.now();
        let response = client.call(&self.leader, VERSION, request, REQUEST_TIMEOUT);
        let result = response.await.and_then(|mut response| {
            check(response.error_code)?;
            let topic = response.responses.pop();
            let entry = topic.and_then(|mut it| it.partitions.pop());
            Ok((entry, response.acquisition_lock_timeout_ms))
        });
        let acknowledged = match &result {
            Ok((Some(entry), _)) => check(entry.acknowledge_error_code),
            // A response may omit a partition that has nothing to report.
            Ok((None, _)) if self.pending.is_empty() => Ok(()),
            Ok((None, _)) => Err(CallError::missing(&self.partition)),
            Err(error) => Err(error.clone()),
        };
        self.complete_request(client, invoked, acknowledged)?;
        let (Some(entry), lease_ms) = result? else {
            return Ok(Vec::new());
        };
        check(entry.error_code)?;
        let lease = Duration::from_millis(lease_ms.unsigned_abs().into());
        self.record_deliveries(client, entry, invoked, lease)
    }

    /// Records a delivery for each acquired offset. The input topic has a record at every offset.
    fn record_deliveries(
        &self,
        client: &Client,
        entry: ResponsePartition,
        invoked: Duration,
        lease: Duration,
    ) -> CallResult<Vec<Delivery>> {
        let mut start = Offset::ZERO;
        let records = decode(entry.records.into_bytes(), Vec::new(), &mut start);
        let records = records.map_err(|error| CallError::Invalid(error.to_string()))?;
        let mut deliveries = Vec::new();
        for range in entry.acquired_records {
            for offset in (range.first_offset..=range.last_offset).map(Offset) {
                let record = records.iter().find(|it| it.offset == offset);
                let record =
                    record.ok_or_else(|| CallError::missing(format!("offset {offset}")))?;
                let delivery = Delivery {
                    group: GROUP.to_owned(),
                    topic: INPUT_TOPIC.to_owned(),
                    partition: self.partition.index,
                    offset,
                    value: record.value,
                    holder: self.id,
                    in_session: true,
                    delivery_count: range.delivery_count.cast_unsigned(),
                    lease,
                    invoked,
                    completed: client.now(),
                };
                client.record(delivery.clone());
                deliveries.push(delivery);
            }
        }
        Ok(deliveries)
    }

    /// Sends the pending acknowledgements by themselves.
    async fn acknowledge(&mut self, client: &mut Client) -> CallResult<()> {
        let request = ShareAcknowledgeRequest {
            group_id: Some(GROUP.to_owned()),
            member_id: Some(self.member_id()),
            share_session_epoch: self.session_epoch,
            is_renew_ack: matches!(self.pending.first(), Some((_, Disposition::Extend(_)))),
            topics: match self.pending.is_empty() {
                true => Vec::new(),
                false => self.request_topics()?,
            },
        };
        let invoked = client.now();
        let response = client.call(&self.leader, VERSION, request, REQUEST_TIMEOUT);
        let result = response.await.and_then(|response| {
            check(response.error_code)?;
            match response
                .responses
                .first()
                .and_then(|it| it.partitions.first())
            {
                Some(entry) => check(entry.error_code),
                None if self.pending.is_empty() => Ok(()),
                None => Err(CallError::missing(&self.partition)),
            }
        });
        self.complete_request(client, invoked, result)
    }

    /// Records the result of the pending acknowledgements. A lease that has ended is no error.
    fn complete_request(
        &mut self,
        client: &Client,
        invoked: Duration,
        result: CallResult<()>,
    ) -> CallResult<()> {
        self.session_epoch += 1;
        for (delivery, disposition) in self.pending.drain(..) {
            record_acknowledgement(
                client,
                &delivery,
                disposition,
                invoked,
                result.as_ref().err(),
            );
        }
        match result {
            Err(CallError::Kafka(KafkaError::InvalidRecordState)) => Ok(()),
            result => result,
        }
    }

    fn member_id(&self) -> String {
        format!("worker-{}", self.id)
    }

    /// Returns the member's partition with the pending acknowledgements.
    fn request_topics(&self) -> CallResult<Vec<RequestTopic>> {
        let unassigned = || CallError::Unavailable("the member has no assignment".to_owned());
        let topic_id = self.assignment.as_ref().ok_or_else(unassigned)?.topic_id;
        let batches = self
            .pending
            .iter()
            .map(|(delivery, disposition)| AcknowledgementBatch {
                first_offset: delivery.offset.0,
                last_offset: delivery.offset.0,
                acknowledge_types: vec![acknowledge_type(*disposition)],
            });
        let partitions = vec![RequestPartition {
            partition_index: self.partition.wire_index(),
            acknowledgement_batches: batches.collect(),
        }];
        Ok(vec![RequestTopic {
            topic_id,
            partitions,
        }])
    }
}

const fn acknowledge_type(disposition: Disposition) -> i8 {
    match disposition {
        Disposition::Accept => 1,
        Disposition::Release => 2,
        Disposition::Reject => 3,
        Disposition::Extend(_) => 4,
    }
}
