//! [`Fault`]: the faults that can be injected into a disk call, and the gate that blocks a call.

use std::path::PathBuf;
use std::sync::{Arc, Condvar, Mutex, mpsc};

/// A fault injected into one call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    Errno(i32),
    /// A write stores half of its bytes and then fails with this errno. Other calls simply fail.
    Short(i32),
    /// The process is killed during the call. The call has no effect, and earlier writes are not
    /// lost.
    Killed,
    /// The call blocks its thread at the gate from [`super::SimDisk::hold_at`] and then succeeds.
    /// Other calls continue meanwhile.
    Slow,
    /// A sync takes effect and then blocks at the gate, so it does not cover data written while it
    /// is blocked.
    Late,
}

impl Fault {
    /// Returns whether this fault is equivalent to a plain error for `call`, a case that the
    /// plain-error sweep already covers.
    pub fn is_plain_for(self, call: &str) -> bool {
        matches!(self, Self::Short(_)) && call != "write_all_at"
    }
}

/// Blocks a call until it is released.
#[derive(Debug, Clone)]
pub(super) struct Gate {
    pub(super) entered: mpsc::Sender<HeldCall>,
    pub(super) is_open: Arc<(Mutex<bool>, Condvar)>,
}

/// A call that is blocked at the gate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeldCall {
    pub name: &'static str,
    /// The destination path, if the call is a rename.
    pub target: Option<PathBuf>,
}

/// A guard that releases the blocked call when dropped.
#[derive(Debug)]
pub struct GateGuard(pub(super) Arc<(Mutex<bool>, Condvar)>);

impl Gate {
    pub(super) fn pass(&self, call: HeldCall) {
        // The test may have dropped the receiver.
        let _ = self.entered.send(call);
        let (is_open, opened) = &*self.is_open;
        let waited = opened.wait_while(is_open.lock().unwrap(), |is_open| !*is_open);
        drop(waited.unwrap());
    }
}

impl Drop for GateGuard {
    fn drop(&mut self) {
        *self.0.0.lock().unwrap() = true;
        self.0.1.notify_all();
    }
}
