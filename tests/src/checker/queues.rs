//! P-QUEUE: every record is accepted or dead-lettered, and has at most one valid lease.
//!
//! Delivery counts order the deliveries of a record, because responses can arrive in any order. No
//! check expects a lease or a delay to end, so pauses, failovers and wall clocks cannot fail one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use trimaran_types::{Offset, PartitionIndex};

use super::Check;
use super::log::Logs;
use super::record::Content;
use super::report::Report;
use crate::history::{Acknowledgement, Delivery, Disposition, History, Outcome};

/// How much earlier a lease may expire. A coordinator reads its clock once for a round of requests.
const EXPIRY_TOLERANCE: Duration = Duration::from_millis(100);

/// The operations on each record, by group, topic, partition and offset.
type Records<'a> = BTreeMap<(&'a str, &'a str, PartitionIndex, Offset), Record<'a>>;

/// For each holder, when its last successful request was sent. A share session can end at any later
/// time, without the client's knowledge.
type LastRequests = BTreeMap<u32, Duration>;

/// The operations of one group on one record.
#[derive(Default)]
struct Record<'a> {
    /// Sorted by delivery count.
    deliveries: Vec<&'a Delivery>,
    /// Those that may have been applied, sorted by invocation.
    acknowledgements: Vec<&'a Acknowledgement>,
}

pub(super) fn check(history: &History, logs: &Logs<'_>, report: &mut Report) {
    let (records, last_requests) = (split(history), last_requests(history));
    undrained(history, report);
    lost(history, &records, report);
    wrong_values(history, logs, report);
    for ((group, topic, partition, offset), record) in &records {
        let subject = format!("{group} at offset {offset} of {topic}-{partition}");
        record.delivered_after_finish(&subject, report);
        record.repeated_counts(&subject, report);
        record.overlapping_leases(&subject, &last_requests, report);
        record.stale_acknowledgements(&subject, &last_requests, report);
    }
}

fn split(history: &History) -> Records<'_> {
    let mut records = Records::new();
    for it in &history.deliveries {
        let key = (
            it.group.as_str(),
            it.topic.as_str(),
            it.partition,
            it.offset,
        );
        records.entry(key).or_default().deliveries.push(it);
    }
    for it in &history.acknowledgements {
        if !matches!(it.outcome, Outcome::Rejected(_)) {
            let key = (
                it.group.as_str(),
                it.topic.as_str(),
                it.partition,
                it.offset,
            );
            records.entry(key).or_default().acknowledgements.push(it);
        }
    }
    for record in records.values_mut() {
        record.deliveries.sort_by_key(|it| it.delivery_count);
        record.acknowledgements.sort_by_key(|it| it.invoked);
    }
    records
}

fn last_requests(history: &History) -> LastRequests {
    let receives = history.deliveries.iter().map(|it| (it.holder, it.invoked));
    let acknowledgements = history.acknowledgements.iter();
    let confirmed = acknowledgements.filter(|it| it.outcome == Outcome::Acked);
    let mut last = LastRequests::new();
    for (holder, invoked) in receives.chain(confirmed.map(|it| (it.holder, it.invoked))) {
        let time = last.entry(holder).or_default();
        *time = invoked.max(*time);
    }
    last
}

fn undrained(history: &History, report: &mut Report) {
    let deliveries = history.deliveries.iter();
    let mut queues: BTreeSet<_> = deliveries.map(|it| (&it.group, &it.topic)).collect();
    for queue in &history.drained_queues {
        queues.remove(&(&queue.group, &queue.topic));
    }
    for (group, topic) in queues {
        let evidence = format_args!("the queue was not drained");
        report.add(
            Check::Unproven,
            format!("{group} in {topic}"),
            evidence,
            &[],
        );
    }
}

/// A dead letter needs no observed delivery, because all responses with its record may have been lost.
fn lost(history: &History, records: &Records<'_>, report: &mut Report) {
    for queue in &history.drained_queues {
        let (group, topic) = (queue.group.as_str(), queue.topic.as_str());
        let dead_letters: BTreeSet<_> = queue.dead_letters.iter().collect();
        for attempt in history.attempts.iter().filter(|it| it.topic == topic) {
            let Some(offset) = attempt.acked_offset() else {
                continue;
            };
            let record = records.get(&(group, topic, attempt.partition, offset));
            let mut acknowledgements = record.into_iter().flat_map(|it| &it.acknowledgements);
            if !acknowledgements.any(|it| it.disposition == Disposition::Accept)
                && !dead_letters.contains(&attempt.value)
            {
                report.add(
                    Check::LostQueueRecord,
                    format_args!(
                        "{group} at offset {offset} of {topic}-{}",
                        attempt.partition
                    ),
                    format_args!(
                        "value {} is neither accepted nor a dead letter",
                        attempt.value
                    ),
                    &[&attempt, &record.and_then(|it| it.deliveries.last())],
                );
            }
        }
    }
}

fn wrong_values(history: &History, logs: &Logs<'_>, report: &mut Report) {
    for delivery in &history.deliveries {
        let Some(log) = logs.get(&(delivery.topic.as_str(), delivery.partition)) else {
            continue;
        };
        let (offset, content) = (delivery.offset, Content::Value(delivery.value));
        let mut known = log.range(offset, offset.next()).iter();
        if let Some(other) = known.find(|it| it.content != content) {
            report.add(
                Check::TwoValues,
                log,
                format_args!(
                    "offset {offset} holds {}, but a worker got {content}",
                    other.content
                ),
                &[&other.first, &delivery],
            );
        }
    }
}

impl Record<'_> {
    fn confirmed(&self) -> impl Iterator<Item = &Acknowledgement> {
        let all = self.acknowledgements.iter().copied();
        all.filter(|it| it.outcome == Outcome::Acked)
    }

    /// Returns whether `delivery` is known to follow the one that `acknowledgement` names. That is never
    /// known for a share session: it may have leased the record again in a lost response, and Kafka's
    /// protocol confirms acknowledgements of records that another holder has finished.
    fn supersedes(&self, delivery: &Delivery, acknowledgement: &Acknowledgement) -> bool {
        self.deliveries.iter().any(|own| {
            own.holder == acknowledgement.holder
                && !own.in_session
                && own.delivery_count < delivery.delivery_count
        })
    }

    /// Returns a time before which the lease of `delivery` has certainly not ended.
    fn valid_until(&self, delivery: &Delivery, last_requests: &LastRequests) -> Duration {
        let own = self.acknowledgements.iter();
        let (mut extensions, mut given_up) = (Vec::new(), Duration::MAX);
        for it in own.filter(|it| it.holder == delivery.holder) {
            match it.disposition {
                Disposition::Extend(lease) => extensions.push((it, lease)),
                _ => given_up = given_up.min(it.invoked),
            }
        }
        if delivery.in_session {
            given_up = given_up.min(last_requests[&delivery.holder]);
        }
        let expiry = |start: Duration, lease: Duration| {
            start.saturating_add(lease).saturating_sub(EXPIRY_TOLERANCE)
        };
        // A delayed copy of any extension may be the last one that the coordinator applies.
        let shortest = extensions.iter().map(|(_, lease)| *lease).min();
        let shortened = extensions
            .iter()
            .map(|(it, lease)| expiry(it.invoked, *lease));
        let mut end = shortened.fold(expiry(delivery.invoked, delivery.lease), Duration::min);
        for (it, _) in extensions {
            let is_same_lease =
                !delivery.in_session || (delivery.completed <= it.invoked && it.completed < end);
            if it.outcome == Outcome::Acked && is_same_lease {
                end = end.max(expiry(it.invoked, shortest.unwrap_or_default()));
            }
        }
        end.min(given_up)
    }

    fn delivered_after_finish(&self, subject: &str, report: &mut Report) {
        for finish in self.confirmed() {
            if !matches!(
                finish.disposition,
                Disposition::Accept | Disposition::Reject
            ) {
                continue;
            }
            // A superseding delivery that came first makes the acknowledgement stale instead.
            let later = self.deliveries.iter().find(|it| {
                it.invoked > finish.completed
                    || (it.completed >= finish.invoked && self.supersedes(it, finish))
            });
            if let Some(later) = later {
                report.add(
                    Check::FinishedRecordDelivered,
                    subject,
                    format_args!("the record was delivered after it was accepted or rejected"),
                    &[&finish, later],
                );
            }
        }
    }

    fn repeated_counts(&self, subject: &str, report: &mut Report) {
        for (first, second) in self.deliveries.iter().zip(self.deliveries.iter().skip(1)) {
            if first.delivery_count == second.delivery_count {
                report.add(
                    Check::RepeatedDeliveryCount,
                    subject,
                    format_args!("two deliveries have the count {}", first.delivery_count),
                    &[first, second],
                );
            }
        }
    }

    fn overlapping_leases(&self, subject: &str, last_requests: &LastRequests, report: &mut Report) {
        for earlier in &self.deliveries {
            let end = self.valid_until(earlier, last_requests);
            let mut all = self.deliveries.iter();
            let later =
                all.find(|it| it.delivery_count > earlier.delivery_count && it.completed < end);
            if let Some(later) = later {
                report.add(
                    Check::OverlappingLeases,
                    subject,
                    format_args!(
                        "the record was delivered during a lease that lasts until {end:?}"
                    ),
                    &[earlier, later],
                );
            }
        }
    }

    fn stale_acknowledgements(
        &self,
        subject: &str,
        last_requests: &LastRequests,
        report: &mut Report,
    ) {
        for acknowledgement in self.confirmed() {
            let other = self.deliveries.iter().find(|it| {
                it.holder != acknowledgement.holder
                    && it.completed < acknowledgement.invoked
                    && (self.supersedes(it, acknowledgement)
                        || acknowledgement.completed < self.valid_until(it, last_requests))
            });
            if let Some(other) = other {
                report.add(
                    Check::StaleAcknowledgement,
                    subject,
                    format_args!("an acknowledgement succeeded after another holder got the lease"),
                    &[other, &acknowledgement],
                );
            }
        }
    }
}
