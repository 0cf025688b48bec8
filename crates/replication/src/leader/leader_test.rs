//! Table-driven tests that check the leader's actions for sequences of events.

mod back_pressure_test;
mod epochs_test;
mod isr_test;
mod log_start_test;
mod purge_model_test;
mod purge_test;
mod stragglers_test;

use trimaran_types::{
    BrokerEpoch, BrokerId, KafkaError, LeaderEpoch, MonotonicTime, Offset, PartitionEpoch,
};

use super::*;
use crate::{Durability, ReplicaBroker};

const EPOCH: LeaderEpoch = LeaderEpoch(5);
const LAG_MS: u64 = 10_000;

fn at(ms: u64) -> MonotonicTime {
    MonotonicTime(ms)
}

fn ids(ids: &[u32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

fn committed(isr: &[u32], partition_epoch: i32) -> CommittedState {
    CommittedState {
        replicas: ids(&[1, 2, 3]),
        removing_replicas: Vec::new(),
        isr: ids(isr),
        eligible: Vec::new(),
        leader_epoch: EPOCH,
        partition_epoch: PartitionEpoch(partition_epoch),
    }
}

fn peers() -> ReplicaBrokers {
    let peer = |id: u32| ReplicaBroker {
        bypass: None,
        broker_epoch: BrokerEpoch(u64::from(id) * 100),
        active: true,
    };
    [1, 2, 3]
        .into_iter()
        .map(|id| (BrokerId(id), peer(id)))
        .collect()
}

const SYNCED: LeaderSettings = LeaderSettings {
    min_isr: 2,
    durability: Durability::Synced,
    lag_time_max_ms: LAG_MS,
    lag_bytes_max: 1_000,
};

fn start_with(isr: &[u32], settings: LeaderSettings, log_end: i64) -> Leader {
    let positions = LogPositions {
        log_start: Offset(0),
        flushed_end: Offset(log_end),
        log_end: Offset(log_end),
    };
    let start = LeaderStart {
        local_id: BrokerId(1),
        committed: committed(isr, 7),
        settings,
        peers: peers(),
        positions,
        high_watermark: Offset(0),
    };
    Leader::start(at(0), start).0
}

fn fetch(replica: u32, log_end: i64, flushed_end: i64) -> FollowerFetch {
    FollowerFetch {
        replica: BrokerId(replica),
        broker_epoch: BrokerEpoch(u64::from(replica) * 100),
        leader_epoch: EPOCH,
        fetch_offset: Offset(log_end),
        flushed_end: Offset(flushed_end),
        last_fetched_epoch: None,
        log_start: Offset(0),
    }
}

/// An input to the leader. `Fetch` also asserts that the decision is `Read`.
#[derive(Debug, Clone)]
enum Event {
    /// Appends one record at the offset, with a deadline (`acks=all`) or without (`acks=1`).
    Append(i64, Option<u64>),
    Flushed(i64),
    Fetch(u32, i64, i64),
    IsrResult(i32, IsrResponse),
    State(CommittedState),
    Settings(LeaderSettings),
    Peers(ReplicaBrokers),
    Tick,
}

fn apply(leader: &mut Leader, now: u64, event: Event) -> Vec<Action> {
    let now = at(now);
    let mut actions = Vec::new();
    match event {
        Event::Append(offset, deadline) => {
            assert_eq!(leader.admit(deadline.is_some()), Ok(()));
            let appended = Appended {
                waiter: WaiterId(u64::try_from(offset).unwrap()),
                deadline: deadline.map(at),
                base_offset: Offset(offset),
                end: Offset(offset + 1),
                bytes: 100,
            };
            leader.on_append(now, appended, &mut actions);
        }
        Event::Flushed(end) => leader.on_flush(now, Offset(end), &mut actions),
        Event::Fetch(replica, log_end, flushed_end) => {
            let fetch = fetch(replica, log_end, flushed_end);
            let response = leader.on_fetch(now, &fetch, |_| None, &mut actions);
            let before = leader.positions().log_end;
            assert_eq!(
                response,
                FetchDecision::Read {
                    from: Offset(log_end),
                    before
                }
            );
        }
        Event::IsrResult(base, response) => {
            leader.on_isr_response(now, PartitionEpoch(base), response, &mut actions);
        }
        Event::State(state) => leader.on_state_committed(now, state, &mut actions),
        Event::Settings(settings) => leader.on_settings_changed(now, settings, &mut actions),
        Event::Peers(peers) => leader.on_peers_changed(now, peers, &mut actions),
        Event::Tick => leader.tick(now, &mut actions),
    }
    actions
}

fn run(leader: &mut Leader, table: Vec<(u64, Event, Vec<Action>)>) {
    for (step, (now, event, expected)) in table.into_iter().enumerate() {
        let text = format!("step {step} at {now}: {event:?}");
        assert_eq!(apply(leader, now, event), expected, "{text}");
        assert_eq!(leader.validate(), Ok(()), "{text}");
    }
}

fn advance(to: i64) -> Action {
    Action::AdvanceHighWatermark { to: Offset(to) }
}

fn ack(offset: i64) -> Action {
    let waiter = WaiterId(u64::try_from(offset).unwrap());
    Action::Acknowledge {
        waiter,
        base_offset: Offset(offset),
    }
}

fn reject(offset: i64, error: KafkaError) -> Action {
    let waiter = WaiterId(u64::try_from(offset).unwrap());
    Action::Reject {
        waiter,
        error,
        outcome: Outcome::Unknown,
    }
}

fn propose(base: i32, members: &[(u32, Option<u64>)], change: IsrChange) -> Action {
    let member = |(broker, epoch): &(u32, Option<u64>)| ProposedMember {
        broker: BrokerId(*broker),
        broker_epoch: epoch.map(BrokerEpoch),
    };
    Action::ProposeIsr(IsrProposal {
        leader_epoch: EPOCH,
        partition_epoch: PartitionEpoch(base),
        members: members.iter().map(member).collect(),
        change,
    })
}

#[test]
fn a_record_is_acknowledged_when_it_is_synced_on_the_whole_isr() {
    let mut leader = start_with(&[1, 2, 3], SYNCED, 0);
    run(
        &mut leader,
        vec![
            (1, Event::Append(0, Some(1_000)), vec![]),
            (2, Event::Fetch(2, 0, 0), vec![]),
            (2, Event::Fetch(3, 0, 0), vec![]),
            // Both followers have the record only in memory, which is not enough.
            (3, Event::Fetch(2, 1, 0), vec![]),
            (3, Event::Fetch(3, 1, 0), vec![]),
            (4, Event::Fetch(2, 1, 1), vec![]),
            (4, Event::Fetch(3, 1, 1), vec![]),
            // This row fails if the leader acknowledges before its own fsync.
            (5, Event::Flushed(1), vec![advance(1), ack(0)]),
            (6, Event::Flushed(1), vec![]),
        ],
    );
}

#[test]
fn written_durability_counts_log_ends() {
    let settings = LeaderSettings {
        durability: Durability::Written,
        ..SYNCED
    };
    let mut leader = start_with(&[1, 2, 3], settings, 0);
    run(
        &mut leader,
        vec![
            (1, Event::Append(0, Some(1_000)), vec![]),
            (2, Event::Fetch(2, 1, 0), vec![]),
            (2, Event::Fetch(3, 1, 0), vec![advance(1), ack(0)]),
        ],
    );
}

#[test]
fn isr_member_that_does_not_fetch_blocks_the_high_watermark() {
    // Fails if the high watermark is computed from the leader's position alone.
    let mut leader = start_with(&[1, 2, 3], SYNCED, 0);
    run(
        &mut leader,
        vec![
            (1, Event::Append(0, Some(100)), vec![]),
            (1, Event::Append(1, None), vec![ack(1)]),
            (2, Event::Flushed(2), vec![]),
            (3, Event::Fetch(2, 2, 2), vec![]),
            (99, Event::Tick, vec![]),
            (
                100,
                Event::Tick,
                vec![reject(0, KafkaError::RequestTimedOut)],
            ),
            (101, Event::Fetch(3, 1, 1), vec![advance(1)]),
            (102, Event::Fetch(3, 2, 2), vec![advance(2)]),
        ],
    );
}

#[test]
fn minimum_isr_is_checked_at_append_and_holds_the_high_watermark() {
    let mut leader = start_with(&[1, 2], SYNCED, 0);
    run(
        &mut leader,
        vec![
            (1, Event::Append(0, Some(500)), vec![]),
            (2, Event::Flushed(1), vec![]),
            // The controllers fence broker 2, leaving only the leader in sync. This row fails if
            // the minimum ISR is checked only on append.
            (3, Event::State(committed(&[1], 8)), vec![]),
        ],
    );
    assert_eq!(leader.admit(true), Err(KafkaError::NotEnoughReplicas));
    assert_eq!(leader.admit(false), Ok(()));
    run(
        &mut leader,
        vec![
            (4, Event::Append(1, None), vec![ack(1)]),
            (5, Event::Flushed(2), vec![]),
            (499, Event::Tick, vec![]),
            (
                500,
                Event::Tick,
                vec![reject(0, KafkaError::NotEnoughReplicasAfterAppend)],
            ),
            // Lowering the minimum ISR lets the high watermark advance.
            (
                501,
                Event::Settings(LeaderSettings {
                    min_isr: 1,
                    ..SYNCED
                }),
                vec![advance(2)],
            ),
        ],
    );
}

#[test]
fn sole_isr_member_acknowledges_after_its_own_flush() {
    let settings = LeaderSettings {
        min_isr: 1,
        ..SYNCED
    };
    let mut leader = start_with(&[1], settings, 4);
    assert_eq!(leader.high_watermark(), Offset(4));
    run(
        &mut leader,
        vec![
            (1, Event::Append(4, Some(100)), vec![]),
            (2, Event::Flushed(5), vec![advance(5), ack(4)]),
        ],
    );
}

#[test]
fn fetch_from_a_divergent_log_returns_the_diverging_epoch() {
    let history = |epoch: LeaderEpoch| match epoch.0 {
        i32::MIN..=2 => Some((epoch, Offset(0))),
        3 | 4 => Some((LeaderEpoch(3), Offset(6))),
        5 => Some((LeaderEpoch(5), Offset(10))),
        _ => None,
    };
    let diverging = |epoch, end| FetchDecision::Diverging {
        epoch: LeaderEpoch(epoch),
        end: Offset(end),
    };
    let read = |from| FetchDecision::Read {
        from: Offset(from),
        before: Offset(10),
    };
    let rejected = FetchDecision::Rejected;
    let mut leader = start_with(&[1, 2, 3], SYNCED, 10);
    for (current, offset, last, expected) in [
        (4, 0, None, rejected(KafkaError::FencedLeaderEpoch)),
        (6, 0, None, rejected(KafkaError::UnknownLeaderEpoch)),
        (5, 6, Some(3), read(6)),
        (5, 5, Some(3), read(5)),
        (5, 10, Some(5), read(10)),
        (5, 0, None, read(0)),
        (5, 7, Some(3), diverging(3, 6)),
        (5, 6, Some(4), diverging(3, 6)),
        (5, 8, Some(4), diverging(3, 6)),
        (5, 11, Some(5), diverging(5, 10)),
        (5, 11, None, rejected(KafkaError::OffsetOutOfRange)),
        (5, 6, Some(6), rejected(KafkaError::UnknownLeaderEpoch)),
        (5, 1, Some(1), diverging(1, 0)),
    ] {
        let fetch = FollowerFetch {
            leader_epoch: LeaderEpoch(current),
            last_fetched_epoch: last.map(LeaderEpoch),
            ..fetch(2, offset, 0)
        };
        let before = leader.followers.clone();
        let mut actions = Vec::new();
        let response = leader.on_fetch(at(1), &fetch, history, &mut actions);
        assert_eq!((response, actions), (expected, vec![]), "{fetch:?}");
        if !matches!(expected, FetchDecision::Read { .. }) {
            assert_eq!(
                leader.followers, before,
                "the position of a rejected fetch was recorded: {fetch:?}"
            );
        }
    }
}

#[test]
fn initial_high_watermark_is_capped_at_the_flushed_end() {
    let positions = LogPositions {
        log_start: Offset(0),
        flushed_end: Offset(3),
        log_end: Offset(8),
    };
    let start = |high_watermark| LeaderStart {
        local_id: BrokerId(1),
        committed: committed(&[1, 2], 7),
        settings: SYNCED,
        peers: peers(),
        positions,
        high_watermark: Offset(high_watermark),
    };
    for (initial, expected) in [(0, 0), (2, 2), (5, 3), (90, 3)] {
        let (leader, actions) = Leader::start(at(0), start(initial));
        assert_eq!(
            (leader.high_watermark(), actions),
            (Offset(expected), vec![])
        );
        assert_eq!(leader.epoch_start(), Offset(8));
    }
}
