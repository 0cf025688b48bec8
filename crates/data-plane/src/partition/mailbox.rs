//! [`Mailbox`]: the event queue of a replica's owner, which also stores the owner while it is idle.
//!
//! A broker has thousands of idle replicas. Their owners have no task until the next event spawns
//! one, and a Tokio channel would reserve space for 32 events each.
//!
//! The queue is unbounded: byte budgets limit appends, and other senders wait for a reply.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Handle;
use tokio::sync::Notify;

use super::Event;
use super::owner::Owner;

/// Shared by the owner and its handles.
#[derive(Debug)]
pub(super) struct Mailbox {
    state: Mutex<MailboxState>,
    /// Notified when the queue becomes non-empty.
    notify: Notify,
    runtime: Handle,
}

#[derive(Debug, Default)]
struct MailboxState {
    events: VecDeque<Event>,
    idle_owner: Option<Box<Owner>>,
    is_closed: bool,
}

impl Mailbox {
    /// Creates an empty mailbox for an owner on the current runtime.
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self {
            state: Mutex::default(),
            notify: Notify::new(),
            runtime: Handle::current(),
        })
    }

    fn lock(&self) -> MutexGuard<'_, MailboxState> {
        self.state.lock()
    }

    /// Queues an event. Returns `false` if the mailbox is closed.
    pub(super) fn send(&self, event: Event) -> bool {
        let mut state = self.lock();
        if state.is_closed {
            return false;
        }
        state.events.push_back(event);
        let (idle_owner, is_first) = (state.idle_owner.take(), state.events.len() == 1);
        drop(state);
        if let Some(owner) = idle_owner {
            self.runtime.spawn(owner.run());
        } else if is_first {
            self.notify.notify_one();
        }
        true
    }

    /// Closes the mailbox. An idle owner is dropped, and a running one drains the queue and exits.
    pub(super) fn close(&self) {
        let mut state = self.lock();
        state.is_closed = true;
        let idle_owner = state.idle_owner.take();
        drop(state);
        self.notify.notify_one();
        drop(idle_owner);
    }
}

/// The receiving end of a mailbox. Dropping it, also in a panic, drops all queued events so that
/// their senders stop waiting.
#[derive(Debug)]
pub(super) struct Inbox(pub(super) Arc<Mailbox>);

impl Inbox {
    /// Moves queued events into `events`, up to `count_max` in total. Returns whether the mailbox
    /// is open.
    pub(super) fn take(&self, events: &mut Vec<Event>, count_max: usize) -> bool {
        let mut state = self.0.lock();
        let more = count_max.saturating_sub(events.len());
        let more = more.min(state.events.len());
        events.extend(state.events.drain(..more));
        !state.is_closed
    }

    /// Waits for an event or for the mailbox to close, then moves queued events into `events`.
    /// Cancel safe.
    pub(super) async fn next(&self, events: &mut Vec<Event>, count_max: usize) {
        while self.take(events, count_max) && events.is_empty() {
            self.0.notify.notified().await;
        }
    }

    /// Closes the mailbox and returns the remaining events.
    pub(super) fn close(&self) -> Vec<Event> {
        let mut left = Vec::new();
        self.0.close();
        self.take(&mut left, usize::MAX);
        left
    }

    /// Stores the owner until the next event. Returns it instead if an event is queued or the
    /// mailbox is closed.
    pub(super) fn park(owner: Box<Owner>) -> Option<Box<Owner>> {
        let mailbox = Arc::clone(&owner.inbox.0);
        let mut state = mailbox.lock();
        if state.is_closed || !state.events.is_empty() {
            return Some(owner);
        }
        state.events = VecDeque::new();
        state.idle_owner = Some(owner);
        None
    }
}

impl Drop for Inbox {
    fn drop(&mut self) {
        self.close();
    }
}
