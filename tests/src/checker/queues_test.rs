//! Tests the checks of queues.

use trimaran_types::Offset;

use super::Check;
use super::checker_test::{
    P, TOPIC, acked, assert_anomalies, assert_legal, at, final_read, rejection, timeout, value,
};
use crate::history::Disposition::{Accept, Extend, Reject, Release};
use crate::history::Outcome::Acked;
use crate::history::{Acknowledgement, Delivery, Disposition, DrainedQueue, History, Outcome};

const GROUP: &str = "workers";

/// Returns a delivery that takes one second and has a lease of ten. Its count is also its holder.
fn delivery(count: u16, invoked: u64) -> Delivery {
    Delivery {
        group: GROUP.to_owned(),
        topic: TOPIC.to_owned(),
        partition: P,
        offset: Offset::ZERO,
        value: Some(value(0)),
        holder: count.into(),
        in_session: false,
        delivery_count: count,
        lease: at(10),
        invoked: at(invoked),
        completed: at(invoked + 1),
    }
}

fn session_delivery(count: u16, invoked: u64) -> Delivery {
    Delivery {
        in_session: true,
        ..delivery(count, invoked)
    }
}

/// Returns an acknowledgement that takes one second.
fn ack(holder: u32, disposition: Disposition, invoked: u64, outcome: Outcome) -> Acknowledgement {
    Acknowledgement {
        group: GROUP.to_owned(),
        topic: TOPIC.to_owned(),
        partition: P,
        offset: Offset::ZERO,
        holder,
        disposition,
        invoked: at(invoked),
        completed: at(invoked + 1),
        outcome,
    }
}

/// Returns the history of a queue with one record, whose dead letter is stored twice.
fn queue(deliveries: &[Delivery], acknowledgements: &[Acknowledgement]) -> History {
    History {
        attempts: vec![acked(0, 0)],
        final_reads: vec![final_read(&[0])],
        deliveries: deliveries.to_vec(),
        acknowledgements: acknowledgements.to_vec(),
        drained_queues: vec![DrainedQueue {
            group: GROUP.to_owned(),
            topic: TOPIC.to_owned(),
            dead_letters: vec![value(0), value(0)],
        }],
        ..History::default()
    }
}

fn without_dead_letters(mut history: History) -> History {
    history.drained_queues[0].dead_letters.clear();
    history
}

#[test]
fn expiry_extension_release_and_a_lost_delivery_are_legal() {
    let deliveries = [delivery(1, 10), delivery(2, 20), delivery(4, 37)];
    let acknowledgements = [
        ack(1, Accept, 22, timeout()),
        ack(2, Extend(at(20)), 25, Acked),
        ack(2, Release, 35, timeout()),
        ack(4, Accept, 39, Acked),
    ];
    assert_legal(&without_dead_letters(queue(&deliveries, &acknowledgements)));
}

#[test]
fn record_must_be_possibly_accepted_or_a_dead_letter() {
    assert_legal(&queue(&[], &[]));
    let history = |it| without_dead_letters(queue(&[delivery(1, 10)], &[it]));
    assert_legal(&history(ack(1, Accept, 12, timeout())));
    for it in [ack(1, Accept, 12, rejection()), ack(1, Reject, 12, Acked)] {
        assert_anomalies(&history(it), &[Check::LostQueueRecord]);
    }
    let never_delivered = without_dead_letters(queue(&[], &[]));
    assert_anomalies(&never_delivered, &[Check::LostQueueRecord]);
}

#[test]
fn queue_that_was_not_drained_proves_nothing() {
    let mut history = queue(&[delivery(1, 10)], &[]);
    history.drained_queues.clear();
    assert_anomalies(&history, &[Check::Unproven]);
}

#[test]
fn delivery_must_have_the_value_at_its_offset() {
    let mut history = queue(&[delivery(1, 10)], &[]);
    history.deliveries[0].value = Some(value(7));
    assert_anomalies(&history, &[Check::TwoValues]);
}

#[test]
fn detects_delivery_after_a_confirmed_accept_or_reject() {
    let deliveries = [session_delivery(1, 10), delivery(2, 30)];
    for disposition in [Accept, Reject] {
        let history = |outcome| queue(&deliveries, &[ack(1, disposition, 12, outcome)]);
        assert_anomalies(&history(Acked), &[Check::FinishedRecordDelivered]);
        assert_legal(&history(timeout()));
    }
}

#[test]
fn higher_count_reveals_a_delivery_that_overlaps_the_accept_of_a_receipt() {
    let history = |first| queue(&[first, delivery(2, 30)], &[ack(1, Accept, 30, Acked)]);
    assert_anomalies(&history(delivery(1, 10)), &[Check::FinishedRecordDelivered]);
    assert_legal(&history(session_delivery(1, 10)));
}

#[test]
fn detects_repeated_delivery_count() {
    let mut history = queue(&[delivery(1, 10), delivery(2, 30)], &[]);
    history.deliveries[1].delivery_count = 1;
    assert_anomalies(&history, &[Check::RepeatedDeliveryCount]);
}

#[test]
fn detects_delivery_during_a_lease_that_nothing_may_have_ended() {
    let deliveries = [delivery(1, 10), delivery(2, 17)];
    assert_anomalies(&queue(&deliveries, &[]), &[Check::OverlappingLeases]);
    for disposition in [Release, Reject, Extend(at(2))] {
        let history = |outcome| queue(&deliveries, &[ack(1, disposition, 12, outcome)]);
        assert_legal(&history(timeout()));
        assert_anomalies(&history(rejection()), &[Check::OverlappingLeases]);
    }
}

#[test]
fn lease_may_have_expired_before_its_delayed_response_arrives() {
    let mut history = queue(&[delivery(1, 10), delivery(2, 20)], &[]);
    history.deliveries[0].completed = at(22);
    assert_legal(&history);
}

#[test]
fn only_a_confirmed_extension_prolongs_a_lease() {
    let deliveries = [delivery(1, 10), delivery(2, 30)];
    let long = |outcome| ack(1, Extend(at(20)), 15, outcome);
    assert_anomalies(
        &queue(&deliveries, &[long(Acked)]),
        &[Check::OverlappingLeases],
    );
    assert_legal(&queue(&deliveries, &[long(timeout())]));
    let delayed_short = ack(1, Extend(at(5)), 12, timeout());
    assert_legal(&queue(&deliveries, &[delayed_short, long(Acked)]));
}

#[test]
fn share_session_may_have_ended_after_its_last_successful_request() {
    let mut history = queue(&[session_delivery(1, 10), delivery(2, 13)], &[]);
    assert_legal(&history);
    history.push(Acknowledgement {
        offset: Offset(1),
        ..ack(1, Accept, 16, Acked)
    });
    assert_anomalies(&history, &[Check::OverlappingLeases]);
}

#[test]
fn detects_receipt_that_is_accepted_after_a_later_delivery() {
    let deliveries = [delivery(1, 10), delivery(2, 30)];
    for disposition in [Accept, Release] {
        let history = queue(&deliveries, &[ack(1, disposition, 50, Acked)]);
        assert_anomalies(&history, &[Check::StaleAcknowledgement]);
    }
}

#[test]
fn acknowledgement_of_a_session_is_stale_only_during_another_lease() {
    let deliveries = [session_delivery(1, 10), delivery(2, 30)];
    let late = ack(1, Accept, 35, Acked);
    let history = queue(&deliveries, std::slice::from_ref(&late));
    assert_anomalies(&history, &[Check::StaleAcknowledgement]);
    assert_legal(&queue(&deliveries, &[ack(2, Accept, 32, Acked), late]));
}

#[test]
fn dispositions_are_read_from_json() {
    let parse = |text| serde_json::from_str::<Disposition>(text).unwrap();
    assert_eq!(parse(r#""accept""#), Accept);
    assert_eq!(parse(r#"{"extend":2000000}"#), Extend(at(2)));
}
