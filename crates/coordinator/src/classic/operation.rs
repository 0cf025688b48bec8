//! [`ClassicOperation`]: the state that one operation on a classic group can access.

use trimaran_types::{MonotonicTime, Timestamp};

use super::group::{ClassicGroup, ClassicMember};
use super::messages::{ClassicResponse, Completion, WaiterId};
use crate::groups::Changes;
use crate::records::Payload;
use crate::timers::{Timer, Timers};
use crate::{CoordinatorSettings, GroupError, GroupId, MemberId};

/// An operation in progress on a classic group, with the state that it reads and changes.
pub(crate) struct ClassicOperation<'a, 'g> {
    pub(crate) id: &'a GroupId,
    pub(crate) group: &'a mut ClassicGroup,
    pub(crate) changes: &'a mut Changes<'g>,
    pub(crate) timers: &'a mut Timers,
    pub(crate) settings: &'a CoordinatorSettings,
    pub(crate) now: MonotonicTime,
    pub(crate) wall_time: Timestamp,
    pub(crate) completions: &'a mut Vec<Completion>,
}

impl ClassicOperation<'_, '_> {
    pub(super) fn respond(
        &mut self,
        waiter: WaiterId,
        respond: Result<ClassicResponse, GroupError>,
    ) {
        self.completions.push(Completion {
            waiter,
            result: respond,
        });
    }

    /// Fails the member's pending JoinGroup and SyncGroup requests with `error`.
    pub(super) fn fail_pending_requests(&mut self, member: &mut ClassicMember, error: &GroupError) {
        for waiter in [member.pending_join.take(), member.pending_sync.take()]
            .into_iter()
            .flatten()
        {
            self.respond(waiter, Err(error.clone()));
        }
    }

    pub(super) fn unknown_member(&self, member: &MemberId) -> GroupError {
        GroupError::UnknownMember {
            group: self.id.clone(),
            member: member.clone(),
        }
    }

    pub(super) fn rebalance_in_progress(&self) -> GroupError {
        GroupError::RebalanceInProgress {
            group: self.id.clone(),
        }
    }

    /// Restarts the member's session timer. The timer is suspended while the member has a pending
    /// request.
    pub(super) fn renew_session(&mut self, member: &MemberId) {
        let timer = Timer::Session(self.id.clone(), member.clone());
        let timeout = |it: &ClassicMember| {
            let has_pending_request = it.pending_join.is_some() || it.pending_sync.is_some();
            (!has_pending_request).then_some(it.session_timeout_ms)
        };
        match self.group.members.get(member).and_then(timeout) {
            Some(timeout) => self.timers.set(timer, self.now.plus_ms(timeout.into())),
            None => self.timers.clear(&timer),
        }
    }

    /// Writes the group's current state as a record.
    pub(super) fn persist(&mut self) {
        let value = self.group.to_record(self.wall_time);
        self.changes.write(self.id, Payload::Classic(Some(value)));
    }
}
