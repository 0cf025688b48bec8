//! [`FewDescriptors`]: the real file system with a limit on open files. Syncs are skipped, because these tests do not simulate power cuts.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};

use trimaran_sim_disk::{Call, CallAction, Rule, RuledDisk, errno};

/// The limits on open files, and the current usage.
#[derive(Debug)]
pub(crate) struct Limit {
    /// The number of further opens that will succeed, regardless of closes.
    opens_left: AtomicUsize,
    held_max: AtomicUsize,
    held: AtomicUsize,
    peak_held: AtomicUsize,
}

impl Default for Limit {
    fn default() -> Self {
        Self {
            opens_left: AtomicUsize::new(usize::MAX),
            held_max: AtomicUsize::new(usize::MAX),
            held: AtomicUsize::new(0),
            peak_held: AtomicUsize::new(0),
        }
    }
}

impl Limit {
    /// Allows `remaining` more opens, after which all opens fail.
    pub(crate) fn allow_opens(&self, remaining: usize) {
        self.opens_left.store(remaining, Ordering::SeqCst);
    }

    /// Limits the number of open files to the current number plus `more`.
    pub(crate) fn allow_additional_open(&self, more: usize) {
        let held = self.held.load(Ordering::SeqCst);
        self.held_max.store(held + more, Ordering::SeqCst);
    }

    /// Returns the number of open files.
    pub(crate) fn held(&self) -> usize {
        self.held.load(Ordering::SeqCst)
    }

    /// Returns the peak number of open files.
    pub(crate) fn peak_held(&self) -> usize {
        self.peak_held.load(Ordering::SeqCst)
    }

    fn acquire(&self) -> io::Result<()> {
        const EMFILE: i32 = 24;
        if self.held() >= self.held_max.load(Ordering::SeqCst) {
            return Err(errno(EMFILE));
        }
        let remaining = self.opens_left.load(Ordering::SeqCst);
        let remaining = remaining.checked_sub(1).ok_or_else(|| errno(EMFILE))?;
        self.opens_left.store(remaining, Ordering::SeqCst);
        let held = self.held.fetch_add(1, Ordering::SeqCst) + 1;
        self.peak_held.fetch_max(held, Ordering::SeqCst);
        Ok(())
    }

    fn release(&self) {
        self.held.fetch_sub(1, Ordering::SeqCst);
    }
}

impl Rule for Limit {
    fn on(&self, call: Call<'_>, _: &Path) -> io::Result<CallAction> {
        match call {
            // As on a real system, a failed open does not create the file.
            Call::Open(_) | Call::OpenDir => self.acquire()?,
            Call::List => {
                self.acquire()?;
                self.release();
            }
            Call::Close => self.release(),
            Call::Sync | Call::SyncDir => return Ok(CallAction::Skip),
            _ => {}
        }
        Ok(CallAction::Execute)
    }
}

pub(crate) type FewDescriptors = RuledDisk<Limit>;
