//! [`handle_heartbeat`]: responds to a leader heartbeat as soon as Raft has processed it.
//!
//! Raft responds to an append only after all earlier entries are synced. A heartbeat response only
//! confirms the leader, so it need not wait. Otherwise a slow disk would make the leader conclude
//! that it has lost its quorum.

use openraft::errors::RaftError;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use tokio::sync::oneshot;

use crate::type_config::{Raft, TypeConfig};

/// Passes the heartbeat to Raft and responds without waiting for the disk.
///
/// # Errors
/// Fails if Raft has stopped.
pub(super) async fn handle_heartbeat(
    raft: &Raft,
    sign: AppendEntriesRequest<TypeConfig>,
) -> Result<AppendEntriesResponse<TypeConfig>, RaftError<TypeConfig>> {
    let leader = sign.vote;
    let response = raft.append_entries(sign);
    // Raft handles requests in order and rejects immediately, so an append that is still pending
    // when this query runs is only waiting for the disk.
    let seen = async {
        let (sender, follows) = oneshot::channel();
        let query = raft.external_request(move |state| {
            // The append may have completed first.
            let _ = sender.send(*state.vote_ref() == leader);
        });
        if query.await.is_err() || !matches!(follows.await, Ok(true)) {
            // Raft has stopped or rejected the heartbeat; the append's result reports that.
            std::future::pending::<()>().await;
        }
    };
    tokio::select! {
        biased;
        response = response => response,
        () = seen => Ok(AppendEntriesResponse::Success),
    }
}
