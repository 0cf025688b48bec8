//! Fault injection for a real disk: blocks syncs or reads, or simulates a full disk.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use trimaran_commit_log::check_blocking_allowed;
use trimaran_sim_disk::{Call, CallAction, Rule, errno};

const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum BlockedOp {
    Syncs,
    Reads,
}

/// A disk rule that blocks syncs or reads while it is closed. It is initially open.
#[derive(Debug, Clone, Default)]
pub(super) struct Gate(Arc<State>);

#[derive(Debug, Default)]
struct State {
    closed: Mutex<Option<BlockedOp>>,
    opened: Condvar,
    panics: AtomicBool,
    is_full: AtomicBool,
    failed_writes: AtomicUsize,
}

impl Gate {
    pub(super) fn close(&self) {
        *self.0.closed.lock().unwrap() = Some(BlockedOp::Syncs);
    }

    /// Blocks reads, and treats each as a cache miss.
    pub(super) fn close_for_reads(&self) {
        *self.0.closed.lock().unwrap() = Some(BlockedOp::Reads);
    }

    pub(super) fn open(&self) {
        *self.0.closed.lock().unwrap() = None;
        self.0.opened.notify_all();
    }

    /// Makes all later writes panic.
    pub(super) fn panic_at_writes(&self) {
        self.0.panics.store(true, Ordering::SeqCst);
    }

    /// Sets whether writes fail with `ENOSPC`.
    pub(super) fn set_full(&self, is_full: bool) {
        self.0.is_full.store(is_full, Ordering::SeqCst);
    }

    /// Returns the number of writes that failed with `ENOSPC`.
    pub(super) fn failed_writes(&self) -> usize {
        self.0.failed_writes.load(Ordering::SeqCst)
    }

    fn check_space(&self) -> io::Result<()> {
        const ENOSPC: i32 = 28;
        match self.0.is_full.load(Ordering::SeqCst) {
            true => {
                self.0.failed_writes.fetch_add(1, Ordering::SeqCst);
                Err(errno(ENOSPC))
            }
            false => Ok(()),
        }
    }

    fn wait_until_open(&self, operation: BlockedOp) -> io::Result<()> {
        let closed = self.0.closed.lock().unwrap();
        if *closed == Some(operation) {
            check_blocking_allowed()?;
        }
        // The wait has a timeout, so that a failing test does not hang.
        let waited = self
            .0
            .opened
            .wait_timeout_while(closed, TIMEOUT, |closed| *closed == Some(operation));
        drop(waited.unwrap());
        Ok(())
    }
}

impl Rule for Gate {
    fn on(&self, call: Call<'_>, _: &Path) -> io::Result<CallAction> {
        match call {
            Call::Write(_) => {
                assert!(
                    !self.0.panics.load(Ordering::SeqCst),
                    "injected write panic"
                );
                self.check_space()?;
            }
            Call::Sync | Call::SyncDir => self.wait_until_open(BlockedOp::Syncs)?,
            Call::Read(..) => self.wait_until_open(BlockedOp::Reads)?,
            _ => {}
        }
        Ok(CallAction::Execute)
    }
}
