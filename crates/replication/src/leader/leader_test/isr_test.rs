//! Tests ISR expansion and shrinking.

use super::*;

#[test]
fn isr_shrink_takes_effect_only_through_the_metadata_log() {
    let mut leader = start_with(&[1, 2, 3], SYNCED, 0);
    let shrink = || IsrChange::Shrink(ids(&[3]));
    run(
        &mut leader,
        vec![
            (0, Event::Fetch(2, 0, 0), vec![]),
            (0, Event::Fetch(3, 0, 0), vec![]),
            (1, Event::Append(0, Some(60_000)), vec![]),
            (2, Event::Flushed(1), vec![]),
            (3, Event::Fetch(2, 1, 1), vec![]),
            (LAG_MS + 1, Event::Tick, vec![]),
        ],
    );
    // Broker 3 was caught up until the append.
    assert_eq!(leader.next_deadline(at(LAG_MS)), Some(at(LAG_MS + 2)));
    let now = LAG_MS + 2;
    run(
        &mut leader,
        vec![
            // Broker 2's last fetch is old too, but it has all records and stays in the ISR.
            (
                now,
                Event::Tick,
                vec![propose(7, &[(1, Some(100)), (2, Some(200))], shrink())],
            ),
            // This row fails if the high watermark advances before the shrink is committed.
            (now + 1, Event::Tick, vec![]),
            (now + 1, Event::IsrResult(6, IsrResponse::Committed), vec![]),
            // The shrink is committed, but only the metadata log shows which minimum ISR applies.
            (now + 2, Event::IsrResult(7, IsrResponse::Committed), vec![]),
            (
                now + 3,
                Event::State(committed(&[1, 2], 8)),
                vec![advance(1), ack(0)],
            ),
            (now + 3, Event::IsrResult(7, IsrResponse::Committed), vec![]),
        ],
    );
    assert_eq!(leader.isr(), ids(&[1, 2]));
    assert_eq!(leader.partition_epoch(), PartitionEpoch(8));
    assert_eq!(leader.next_deadline(at(now + 3)), None);
}

#[test]
fn reassignment_completes_after_removed_replicas_have_fetched() {
    let leaving = |isr: &[u32], partition_epoch| CommittedState {
        removing_replicas: ids(&[1, 2]),
        ..committed(isr, partition_epoch)
    };
    let end = |base| {
        let members = [(1, Some(100)), (2, Some(200)), (3, Some(300))];
        propose(base, &members, IsrChange::CompleteReassignment)
    };
    let mut leader = start_with(&[1, 2], SYNCED, 0);
    run(
        &mut leader,
        vec![
            (0, Event::State(leaving(&[1, 2], 8)), vec![]),
            // Adding broker 3 would complete the reassignment, but broker 2 has not fetched yet.
            (1, Event::Fetch(3, 0, 0), vec![]),
            (2, Event::State(leaving(&[1, 2, 3], 9)), vec![]),
            (3, Event::Fetch(2, 0, 0), vec![end(9)]),
            (4, Event::Fetch(2, 0, 0), vec![]),
            (5, Event::State(leaving(&[1, 2, 3], 10)), vec![end(10)]),
        ],
    );
}

#[test]
fn first_append_after_idle_period_does_not_shrink_the_isr() {
    let mut leader = start_with(
        &[1, 2],
        LeaderSettings {
            min_isr: 1,
            ..SYNCED
        },
        0,
    );
    let later = 50 * LAG_MS;
    run(
        &mut leader,
        vec![
            (1, Event::Fetch(2, 0, 0), vec![]),
            (1, Event::Fetch(3, 0, 0), vec![expansion(Some(200))]),
            (
                2,
                Event::IsrResult(7, IsrResponse::Failed(KafkaError::IneligibleReplica)),
                vec![],
            ),
            // Broker 2's identical idle fetches do not reach the state machine.
            (later, Event::Append(0, None), vec![ack(0)]),
            (later, Event::Tick, vec![]),
            (later + 1, Event::Append(1, None), vec![ack(1)]),
            (later + LAG_MS, Event::Tick, vec![]),
        ],
    );
    let lag_deadline = later + LAG_MS + 1;
    assert_eq!(leader.next_deadline(at(later)), Some(at(lag_deadline)));
    // If the follower has died, its lag time runs from the first append.
    run(
        &mut leader,
        vec![(
            lag_deadline,
            Event::Tick,
            vec![propose(7, &[(1, Some(100))], IsrChange::Shrink(ids(&[2])))],
        )],
    );
}

#[test]
fn durability_change_on_idle_partition_does_not_shrink_the_isr() {
    let written = LeaderSettings {
        durability: Durability::Written,
        ..SYNCED
    };
    let mut leader = start_with(&[1, 2], written, 0);
    let later = 50 * LAG_MS;
    run(
        &mut leader,
        vec![
            (1, Event::Append(0, Some(60_000)), vec![]),
            (2, Event::Fetch(2, 1, 0), vec![advance(1), ack(0)]),
            // From here on, its identical idle fetches do not reach the state machine.
            (later, Event::Settings(SYNCED), vec![]),
            (later, Event::Tick, vec![]),
            (later + 1, Event::Flushed(1), vec![]),
            (later + LAG_MS, Event::Tick, vec![]),
            (later + LAG_MS, Event::Fetch(2, 1, 1), vec![]),
            (later + LAG_MS + 1, Event::Tick, vec![]),
        ],
    );
}

/// Returns the proposal to add broker 3, with `second` as broker 2's broker epoch.
fn expansion(second: Option<u64>) -> Action {
    propose(
        7,
        &[(1, Some(100)), (2, second), (3, Some(300))],
        IsrChange::Expand(BrokerId(3)),
    )
}

#[test]
fn follower_always_one_fetch_behind_stays_in_the_isr() {
    let mut leader = start_with(
        &[1, 2],
        LeaderSettings {
            min_isr: 1,
            ..SYNCED
        },
        0,
    );
    for step in 1..40_i64 {
        let now = u64::try_from(step).unwrap() * 1_000;
        apply(&mut leader, now, Event::Append(step - 1, None));
        // The follower has only reached the leader's log end offset as of its previous fetch.
        let actions = apply(&mut leader, now, Event::Fetch(2, step - 1, step - 1));
        assert_eq!(actions, vec![], "{step}");
        assert_eq!(apply(&mut leader, now, Event::Tick), vec![], "{step}");
    }
}

#[test]
fn lag_timer_restarts_when_a_follower_joins_the_isr() {
    for response_first in [false, true] {
        let mut leader = start_with(&[1], SYNCED, 0);
        // With `acks=1` the log grows while the high watermark stays put (KIP-966).
        for offset in 0..40 {
            apply(&mut leader, 1, Event::Append(offset, None));
        }
        let now = 5 * LAG_MS;
        let join = propose(
            7,
            &[(1, Some(100)), (2, Some(200))],
            IsrChange::Expand(BrokerId(2)),
        );
        assert_eq!(apply(&mut leader, now, Event::Fetch(2, 0, 0)), vec![join]);
        if response_first {
            apply(
                &mut leader,
                now,
                Event::IsrResult(7, IsrResponse::Committed),
            );
        }
        apply(&mut leader, now, Event::State(committed(&[1, 2], 8)));
        assert_eq!(leader.isr(), ids(&[1, 2]));
        assert_eq!(leader.next_deadline(at(now)), Some(at(now + LAG_MS + 1)));
        apply(&mut leader, now + 1, Event::Fetch(2, 1, 1));
        assert_eq!(apply(&mut leader, now + LAG_MS, Event::Tick), vec![]);
        let shrink = propose(8, &[(1, Some(100))], IsrChange::Shrink(ids(&[2])));
        let later = now + LAG_MS + 1;
        assert_eq!(apply(&mut leader, later, Event::Tick), vec![shrink]);
    }
}

#[test]
fn follower_joins_at_the_high_watermark_and_counts_once_proposed() {
    let mut leader = start_with(&[1, 2], SYNCED, 10);
    run(
        &mut leader,
        vec![
            (1, Event::Fetch(2, 10, 10), vec![advance(10)]),
            // Broker 3 cannot join below the epoch's start offset, or with unflushed records.
            (2, Event::Fetch(3, 4, 4), vec![]),
            (3, Event::Fetch(3, 10, 9), vec![]),
            (4, Event::Append(10, Some(60_000)), vec![]),
            (4, Event::Flushed(11), vec![]),
            (5, Event::Fetch(3, 10, 10), vec![expansion(Some(200))]),
            // One change in flight; the joining replica counts for the high watermark.
            (6, Event::Fetch(3, 10, 10), vec![]),
            (7, Event::Fetch(2, 11, 11), vec![]),
            (8, Event::State(committed(&[1, 2, 3], 8)), vec![]),
            (9, Event::Fetch(3, 11, 11), vec![advance(11), ack(10)]),
        ],
    );
}

#[test]
fn only_an_active_broker_of_the_registered_epoch_joins() {
    let mut leader = start_with(&[1, 2], SYNCED, 0);
    let peers_with = |epoch: u64, active: bool| {
        let mut peers = peers();
        peers.insert(
            BrokerId(3),
            ReplicaBroker {
                bypass: None,
                broker_epoch: BrokerEpoch(epoch),
                active,
            },
        );
        peers
    };
    run(
        &mut leader,
        vec![
            // Fenced (KIP-841).
            (1, Event::Peers(peers_with(300, false)), vec![]),
            (2, Event::Fetch(3, 0, 0), vec![]),
            // Fetches under a registration that the metadata does not show yet (KIP-903).
            (3, Event::Peers(peers_with(299, true)), vec![]),
            (4, Event::Fetch(3, 0, 0), vec![]),
            (5, Event::Peers(peers()), vec![]),
            (6, Event::Fetch(3, 0, 0), vec![expansion(None)]),
        ],
    );
    // Fetches with a stale broker epoch or from a non-replica are rejected.
    let stale = FollowerFetch {
        broker_epoch: BrokerEpoch(299),
        ..fetch(3, 0, 0)
    };
    let non_replica = FollowerFetch {
        replica: BrokerId(9),
        ..fetch(3, 0, 0)
    };
    for (fetch, error) in [
        (stale, KafkaError::StaleBrokerEpoch),
        (non_replica, KafkaError::NotLeaderOrFollower),
    ] {
        let mut actions = Vec::new();
        let decision = leader.on_fetch(at(7), &fetch, |_| None, &mut actions);
        assert_eq!(
            (decision, actions),
            (FetchDecision::Rejected(error), vec![])
        );
    }
}

#[test]
fn failed_proposal_is_reverted_kept_or_resent_by_error_code() {
    let failed = |error| Event::IsrResult(7, IsrResponse::Failed(error));
    let pending = || {
        let mut leader = start_with(&[1, 2], SYNCED, 0);
        run(
            &mut leader,
            vec![(1, Event::Fetch(3, 0, 0), vec![expansion(None)])],
        );
        leader
    };
    // A definitive rejection reverts to the committed ISR and delays the next proposal.
    let mut leader = pending();
    run(
        &mut leader,
        vec![
            (2, failed(KafkaError::IneligibleReplica), vec![]),
            (3, Event::Fetch(3, 0, 0), vec![]),
            (102, Event::Fetch(3, 0, 0), vec![expansion(None)]),
        ],
    );
    // After these errors the leader waits for the metadata log.
    for error in [
        KafkaError::FencedLeaderEpoch,
        KafkaError::InvalidUpdateVersion,
        KafkaError::InvalidRequest,
        KafkaError::UnknownTopicId,
        KafkaError::NewLeaderElected,
    ] {
        let mut leader = pending();
        run(
            &mut leader,
            vec![
                (2, failed(error), vec![]),
                (900, Event::Fetch(3, 0, 0), vec![]),
                (901, Event::State(committed(&[1, 2], 8)), vec![]),
            ],
        );
        assert_eq!(leader.isr_state, IsrState::Committed, "{error}");
    }
    // Any other error leaves the outcome unknown, so the proposal is resent.
    let mut leader = pending();
    run(
        &mut leader,
        vec![(2, failed(KafkaError::NotController), vec![expansion(None)])],
    );
}

#[test]
fn an_isr_counts_only_under_the_settings_that_it_was_committed_under() {
    let min_isr_one = LeaderSettings {
        min_isr: 1,
        ..SYNCED
    };
    let mut leader = start_with(&[1, 2], min_isr_one, 0);
    let shrink = propose(7, &[(1, Some(100))], IsrChange::Shrink(ids(&[2])));
    run(
        &mut leader,
        vec![
            (0, Event::Fetch(2, 0, 0), vec![]),
            (1, Event::Append(0, Some(60_000)), vec![]),
            (2, Event::Flushed(1), vec![]),
            (LAG_MS + 2, Event::Tick, vec![shrink]),
            // The minimum ISR was raised before the shrink, so broker 2 remains an eligible leader
            // although it lacks the record.
            (
                LAG_MS + 3,
                Event::IsrResult(7, IsrResponse::Committed),
                vec![],
            ),
            (LAG_MS + 4, Event::Settings(SYNCED), vec![]),
            (LAG_MS + 4, Event::State(committed(&[1], 8)), vec![]),
        ],
    );
    assert_eq!(leader.high_watermark(), Offset(0));
}

#[test]
fn unresolved_expansion_counts_until_the_partition_epoch_changes() {
    let bump_epoch = || {
        let without = BrokerId(3);
        propose(
            7,
            &[(1, Some(100)), (2, Some(200))],
            IsrChange::BumpEpoch { excluded: without },
        )
    };
    let ineligible = || Event::IsrResult(7, IsrResponse::Failed(KafkaError::IneligibleReplica));
    for was_added in [false, true] {
        let mut leader = start_with(&[1, 2], SYNCED, 0);
        let mut fenced_peers = peers();
        fenced_peers.get_mut(&BrokerId(3)).unwrap().active = false;
        run(
            &mut leader,
            vec![
                (0, Event::Fetch(2, 0, 0), vec![]),
                (0, Event::Fetch(3, 0, 0), vec![expansion(Some(200))]),
                (1, Event::IsrResult(7, IsrResponse::NoResponse), vec![]),
                (2, Event::Peers(fenced_peers), vec![]),
                (3, ineligible(), vec![bump_epoch()]),
                (4, Event::Append(0, Some(60_000)), vec![]),
                (5, Event::Flushed(1), vec![]),
                (6, Event::Fetch(2, 1, 1), vec![]),
                (7, ineligible(), vec![bump_epoch()]),
                (8, Event::IsrResult(7, IsrResponse::Committed), vec![]),
            ],
        );
        if was_added {
            run(
                &mut leader,
                vec![
                    (9, Event::State(committed(&[1, 2, 3], 8)), vec![]),
                    (10, Event::Fetch(3, 1, 1), vec![advance(1), ack(0)]),
                ],
            );
        } else {
            let state = Event::State(committed(&[1, 2], 8));
            run(&mut leader, vec![(9, state, vec![advance(1), ack(0)])]);
        }
    }
}

#[test]
fn an_older_state_is_ignored_and_a_newer_one_ends_a_proposal() {
    let mut leader = start_with(&[1, 2, 3], SYNCED, 0);
    run(
        &mut leader,
        vec![
            (0, Event::State(committed(&[1], 7)), vec![]),
            (0, Event::State(committed(&[1], 6)), vec![]),
        ],
    );
    assert_eq!(leader.isr(), ids(&[1, 2, 3]));
    let other_epoch = CommittedState {
        leader_epoch: LeaderEpoch(6),
        ..committed(&[1], 9)
    };
    run(&mut leader, vec![(1, Event::State(other_epoch), vec![])]);
    assert_eq!(leader.isr(), ids(&[1, 2, 3]));
}

#[test]
fn reregistration_resets_follower_progress() {
    let mut leader = start_with(&[1, 2], SYNCED, 0);
    let mut reregistered = peers();
    reregistered.insert(
        BrokerId(2),
        ReplicaBroker {
            bypass: None,
            broker_epoch: BrokerEpoch(900),
            active: true,
        },
    );
    run(
        &mut leader,
        vec![
            (1, Event::Append(0, Some(1_000)), vec![]),
            (2, Event::Fetch(2, 1, 1), vec![]),
            (3, Event::Peers(reregistered), vec![]),
            // Progress from its previous registration does not count, because its disk may have
            // been replaced.
            (4, Event::Flushed(1), vec![]),
        ],
    );
}

#[test]
fn a_joining_follower_holds_the_high_watermark_for_a_while() {
    // Otherwise the follower could never catch up with a busy leader that is the only ISR member.
    let mut leader = start_with(
        &[1],
        LeaderSettings {
            min_isr: 1,
            ..SYNCED
        },
        0,
    );
    let expansion = || {
        propose(
            7,
            &[(1, Some(100)), (2, Some(200))],
            IsrChange::Expand(BrokerId(2)),
        )
    };
    run(
        &mut leader,
        vec![
            (1, Event::Fetch(2, 0, 0), vec![expansion()]),
            (
                2,
                Event::IsrResult(7, IsrResponse::Failed(KafkaError::IneligibleReplica)),
                vec![],
            ),
            (3, Event::Append(0, Some(60_000)), vec![]),
            (4, Event::Flushed(1), vec![]),
        ],
    );
    assert_eq!(leader.next_deadline(at(4)), Some(at(LAG_MS + 2)));
    run(
        &mut leader,
        vec![(LAG_MS + 2, Event::Tick, vec![advance(1), ack(0)])],
    );
    assert_eq!(leader.next_deadline(at(LAG_MS + 2)), None);
}

#[test]
fn removed_isr_member_does_not_block_the_high_watermark() {
    let mut leader = start_with(&[1, 2, 3], SYNCED, 0);
    run(
        &mut leader,
        vec![
            (0, Event::Fetch(2, 0, 0), vec![]),
            (0, Event::Fetch(3, 0, 0), vec![]),
            (1, Event::Append(0, Some(60_000)), vec![]),
            (2, Event::Flushed(1), vec![]),
            (3, Event::Fetch(2, 1, 1), vec![]),
            // Broker 3 has died. Its fencing is committed only after the changes to all its
            // partitions.
            (
                4,
                Event::State(committed(&[1, 2], 8)),
                vec![advance(1), ack(0)],
            ),
        ],
    );
}
