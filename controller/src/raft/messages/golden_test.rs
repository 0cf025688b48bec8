//! Decodes the messages that released controllers send, and encodes them into the same bytes.

use serde::de::DeserializeOwned;
use trimaran_api::body::{from_msgpack, to_msgpack};

use super::*;

fn golden(name: &str) -> Vec<u8> {
    let mut lines = include_str!("golden.txt").lines();
    let hex = lines
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))
        .unwrap();
    (0..hex.len())
        .step_by(2)
        .map(|start| u8::from_str_radix(&hex[start..start + 2], 16).unwrap())
        .collect()
}

/// Returns openraft's form of a message, after checking that no byte is lost on the way back.
fn decode<M: Serialize + DeserializeOwned + From<R>, R: Clone>(
    name: &str,
    convert: impl FnOnce(M) -> R,
) -> R {
    let converted = convert(from_msgpack(&golden(name)).unwrap());
    assert_eq!(
        to_msgpack(&M::from(converted.clone())).unwrap(),
        golden(name),
        "{name}"
    );
    converted
}

fn log_id(index: u64) -> LogIdOf<C> {
    openraft::LogId::new(CommittedLeaderId::new(6), index)
}

fn leader() -> VoteOf<C> {
    openraft::Vote::new_committed(7, 2)
}

fn candidate() -> VoteOf<C> {
    openraft::Vote::new(8, 3)
}

#[test]
fn appends_keep_their_encoding() {
    let request: raft::AppendEntriesRequest<C> = decode("append", AppendRequest::into);
    assert_eq!(request.vote, leader());
    assert_eq!(request.leader_commit, Some(log_id(9)));
    let mut request = AppendRequest::from(request);
    let conflict = AppendError::Conflict {
        log_id: log_id(10),
        hint: None,
    };
    for (name, expected) in [
        ("append-success", Ok(Some(log_id(13)))),
        ("append-conflict", Err(conflict)),
        (
            "append-higher-vote",
            Err(AppendError::HigherVote(candidate())),
        ),
    ] {
        let result = decode(name, |response: AppendResponse| {
            response.result_of(&request).unwrap()
        });
        assert_eq!(result, expected);
    }
    request.entries.clear();
    assert_eq!(
        AppendResponse::Success.result_of(&request),
        Some(Ok(Some(log_id(10))))
    );
    request.prev_log_id = None;
    assert_eq!(AppendResponse::Conflict.result_of(&request), None);
}

#[test]
fn votes_keep_their_encoding() {
    let request = decode("vote", |request: VoteRequest| request.for_voter(leader()));
    assert_eq!(request.vote, candidate());
    assert_eq!(request.leadership_transfer_from, Some(leader()));
    let response: raft::VoteResponse<C> = decode("vote-response", VoteResponse::into);
    assert_eq!(
        response,
        raft::VoteResponse::new(candidate(), Some(log_id(12)), true)
    );
}

#[test]
fn transfers_keep_their_encoding() {
    let request: raft::TransferLeaderRequest<C> = decode("transfer", TransferRequest::into);
    assert_eq!(
        request,
        raft::TransferLeaderRequest::new(leader(), 3, Some(log_id(13)))
    );
    for name in [
        "transfer-success",
        "transfer-vote-changed",
        "transfer-not-flushed",
    ] {
        decode(name, |response: TransferResponse| {
            response.map_err(|rejection| {
                TransferRejection::from(TransferLeaderError::<C>::from(rejection))
            })
        })
        .ok();
    }
}

#[test]
fn snapshots_keep_their_encoding() {
    let header = decode("snapshot", |header: SnapshotHeader| header);
    assert_eq!(header.meta.last_log_id, Some(log_id(14)));
    assert_eq!(
        header.meta.last_membership.get_node(&2).unwrap().address,
        "b:9093"
    );
    let response = SnapshotResponse {
        vote: candidate().into(),
    };
    assert_eq!(to_msgpack(&response).unwrap(), golden("snapshot-response"));
}
