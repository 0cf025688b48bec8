//! Applies changes from the metadata log within one leader epoch.

use trimaran_types::{BrokerId, MonotonicTime};

use super::isr_state::IsrState;
use super::progress::FollowerProgress;
use super::{Action, Leader, LeaderSettings};
use crate::{CommittedState, Durability, ReplicaBrokers};

impl Leader {
    /// Applies a newly committed partition state, which resolves any pending ISR proposal.
    ///
    /// An older state is ignored. So is a state with another leader epoch, for which the owner
    /// replaces this `Leader`.
    pub fn on_state_committed(
        &mut self,
        now: MonotonicTime,
        state: CommittedState,
        actions: &mut Vec<Action>,
    ) {
        if state.leader_epoch != self.committed.leader_epoch
            || state.partition_epoch <= self.committed.partition_epoch
        {
            return;
        }
        let replicas = state.replicas.iter().copied();
        self.followers
            .set_replicas(replicas.filter(|replica| *replica != self.local_id));
        self.reset_removed_members(&state.isr);
        self.start_lag_timer_for_new_members(now, &state.isr);
        self.committed = state;
        self.isr_state = IsrState::Committed;
        self.propose_reassignment_completion(actions);
        self.advance_high_watermark(now, actions);
        self.debug_assert_valid();
    }

    /// Resets the progress of replicas that left the ISR, so that they do not count as rejoining
    /// until they fetch again. Such a replica may be dead yet still appear active, because the
    /// fencing of a broker is committed after the changes to all its partitions.
    fn reset_removed_members(&mut self, isr: &[BrokerId]) {
        for (id, follower) in self.followers.iter_mut() {
            if self.committed.isr.contains(id) && !isr.contains(id) {
                *follower = FollowerProgress::unknown(None);
            }
        }
    }

    /// Gives each new ISR member the full lag time, starting at `now`.
    ///
    /// A replica joins at the high watermark, which may be far below the log end offset if
    /// producers do not use `acks=all`. With an older timestamp it would be removed immediately and
    /// rejoin at its next fetch, indefinitely.
    fn start_lag_timer_for_new_members(&mut self, now: MonotonicTime, isr: &[BrokerId]) {
        for (id, follower) in self.followers.iter_mut() {
            if isr.contains(id) && !self.committed.isr.contains(id) {
                follower.on_isr_join(now);
            }
        }
    }

    /// Applies a change in broker state: registration, fencing, unfencing or shutdown.
    ///
    /// A new registration invalidates the progress reported under the old one, because the broker
    /// may have lost its disk.
    pub fn on_peers_changed(
        &mut self,
        now: MonotonicTime,
        peers: ReplicaBrokers,
        actions: &mut Vec<Action>,
    ) {
        for (id, follower) in self.followers.iter_mut() {
            if peers.get(id) != self.peers.get(id) {
                self.pace.forget(*id);
            }
            let registered = peers.get(id).map(|peer| peer.broker_epoch);
            if follower.broker_epoch().is_some() && follower.broker_epoch() < registered {
                *follower = FollowerProgress::unknown(follower.last_caught_up());
            }
        }
        self.peers = peers;
        self.advance_high_watermark(now, actions);
        self.debug_assert_valid();
    }

    /// Applies changed topic or broker settings.
    ///
    /// A follower that was caught up under the old settings gets the full lag time to catch up
    /// under the new ones. On an idle partition its last recorded fetch may be old, and it may not
    /// have reported its flushed end offset.
    pub fn on_settings_changed(
        &mut self,
        now: MonotonicTime,
        settings: LeaderSettings,
        actions: &mut Vec<Action>,
    ) {
        self.mark_caught_up_members(now);
        if settings.durability == Durability::Synced
            && self.settings.durability == Durability::Written
        {
            self.synced_above = self.high_watermark;
        }
        self.settings = settings;
        self.advance_high_watermark(now, actions);
        self.debug_assert_valid();
    }
}
