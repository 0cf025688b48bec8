//! A follower's fetch, at the leader.

use trimaran_replication::leader::FetchDecision;
use trimaran_types::KafkaError;

use super::epoch_end::end_offset_for_epoch;
use super::event::{FetchReply, FollowerRequest};
use super::owner::Owner;
use super::role::Role;

impl Owner {
    /// Records the follower's position and replies with the range that it may read. An empty fetch
    /// is parked until there are new records.
    pub(super) fn follower_fetch(&mut self, request: FollowerRequest) {
        let FollowerRequest {
            fetch,
            waiter,
            reply,
        } = request;
        let now = self.now();
        let mut actions = Vec::new();
        let own_epoch = self.role.leader_epoch();
        let decision = match &mut self.role {
            Role::Leader(leader) => {
                let (epochs, log_end) = (self.log.epochs(), self.log.log_end());
                let epoch = leader.leader_epoch();
                let lookup = |requested| end_offset_for_epoch(epochs, log_end, epoch, requested);
                let decision = leader.on_fetch(now, &fetch, lookup, &mut actions);
                if let FetchDecision::Read { from, before } = decision
                    && from == before
                {
                    // A replica outside the ISR may become able to join merely because time passes.
                    let settled = leader.isr().contains(&fetch.replica);
                    self.parked_fetches.park(fetch, settled, waiter);
                }
                decision
            }
            Role::Failed => FetchDecision::Rejected(KafkaError::KafkaStorageError),
            // The follower knows a newer leader epoch than this broker.
            Role::Idle(_) | Role::Follower(_) if Some(fetch.leader_epoch) > own_epoch => {
                FetchDecision::Rejected(KafkaError::UnknownLeaderEpoch)
            }
            Role::Idle(_) | Role::Follower(_) => {
                FetchDecision::Rejected(KafkaError::NotLeaderOrFollower)
            }
        };
        self.execute_actions(actions);
        self.complete_deletions();
        let (high_watermark, log_start) = (self.known_high_watermark(), self.log.log_start());
        let _ = reply.send(FetchReply {
            decision,
            high_watermark,
            log_start,
            purge_count: self.log.purge_count(),
        });
    }
}
