//! Tests the bounds on terms and indexes in Raft messages.

use openraft::vote::leader_id_std::CommittedLeaderId;
use openraft::{Entry, EntryPayload, LogId, Vote};

use super::*;

const LOCAL_BOUNDS: MessageBounds = MessageBounds {
    term: 7,
    index: 100,
};

fn log_id(term: u64, index: u64) -> LogIdOf<C> {
    LogId {
        leader_id: CommittedLeaderId::new(term),
        index,
    }
}

fn append(term: u64, prev: Option<LogIdOf<C>>, ids: &[(u64, u64)]) -> AppendEntriesRequest<C> {
    AppendEntriesRequest {
        vote: Vote::new_committed(term, 2),
        prev_log_id: prev,
        entries: ids
            .iter()
            .map(|(term, index)| Entry {
                log_id: log_id(*term, *index),
                payload: EntryPayload::Blank,
            })
            .collect(),
        leader_commit: prev,
    }
}

#[test]
fn term_jump_is_bounded() {
    let vote = |term| LOCAL_BOUNDS.check_vote_request(&VoteRequest::new(Vote::new(term, 2), None));
    assert_eq!(vote(1), Ok(()));
    assert_eq!(vote(7 + TERM_JUMP_MAX), Ok(()));
    for found in [8 + TERM_JUMP_MAX, u64::MAX - 1, u64::MAX] {
        assert_eq!(vote(found), Err(BoundsError::Term { found, own: 7 }));
    }
    // Repeated jumps can never exceed the absolute limits.
    let at_limit = MessageBounds::new(TERM_MAX, Some(INDEX_MAX));
    assert!(at_limit.check_term(TERM_MAX).is_ok());
    assert!(at_limit.check_term(TERM_MAX + 1).is_err());
    assert!(at_limit.check_log_id(Some(&log_id(1, INDEX_MAX))).is_ok());
    assert!(
        at_limit
            .check_log_id(Some(&log_id(1, INDEX_MAX + 1)))
            .is_err()
    );
}

#[test]
fn candidate_last_log_id_is_bounded() {
    let vote =
        |last| LOCAL_BOUNDS.check_vote_request(&VoteRequest::new(Vote::new(8, 2), Some(last)));
    assert_eq!(vote(log_id(7, 100 + INDEX_JUMP_MAX)), Ok(()));
    assert!(vote(log_id(7, 101 + INDEX_JUMP_MAX)).is_err());
    assert!(vote(log_id(u64::MAX, 100)).is_err());
}

#[test]
fn entries_must_be_consecutive_and_not_above_leader_term() {
    let prev = Some(log_id(7, 100));
    assert_eq!(
        LOCAL_BOUNDS.check_append_request(&append(8, prev, &[(7, 101), (8, 102)])),
        Ok(())
    );
    assert_eq!(
        LOCAL_BOUNDS.check_append_request(&append(8, None, &[])),
        Ok(())
    );
    assert_eq!(
        LOCAL_BOUNDS.check_append_request(&append(8, None, &[(1, 0)])),
        Ok(())
    );
    assert_eq!(
        LOCAL_BOUNDS.check_append_request(&append(8, prev, &[(8, 102)])),
        Err(BoundsError::NotConsecutive {
            found: 102,
            expected: 101
        })
    );
    assert_eq!(
        LOCAL_BOUNDS.check_append_request(&append(8, prev, &[(9, 101)])),
        Err(BoundsError::TermAboveVote { term: 9, vote: 8 })
    );
    assert!(
        LOCAL_BOUNDS
            .check_append_request(&append(u64::MAX, prev, &[]))
            .is_err()
    );
    let out_of_bounds = Some(log_id(7, u64::MAX));
    assert!(
        LOCAL_BOUNDS
            .check_append_request(&append(8, out_of_bounds, &[]))
            .is_err()
    );
}

#[test]
fn transfers_and_responses_are_bounded() {
    let transfer = |term, last| {
        LOCAL_BOUNDS.check_transfer_request(&TransferLeaderRequest::new(
            Vote::new_committed(term, 2),
            1,
            Some(last),
        ))
    };
    assert_eq!(transfer(7, log_id(7, 100)), Ok(()));
    assert!(transfer(u64::MAX, log_id(7, 100)).is_err());
    assert!(transfer(7, log_id(7, u64::MAX)).is_err());

    let out_of_bounds = Vote::new(u64::MAX, 3);
    let bounds = MessageBounds::for_request(&Vote::new(7, 1), None);
    assert!(
        bounds
            .check_vote_response(&VoteResponse::new(out_of_bounds, None, false))
            .is_err()
    );
    assert!(
        bounds
            .check_append_response(&Err(AppendError::HigherVote(out_of_bounds)))
            .is_err()
    );
    assert!(bounds.check_append_response(&Ok(None)).is_ok());
    assert!(
        bounds
            .check_snapshot_response(&SnapshotResponse::new(out_of_bounds))
            .is_err()
    );
}
