//! [`BadDisk`]: injects errors and hangs into the real file system.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use trimaran_commit_log::check_blocking_allowed;
use trimaran_sim_disk::{Call, CallAction, Rule, errno};

pub(super) const EIO: i32 = 5;
pub(super) const EMFILE: i32 = 24;
pub(super) const ENOSPC: i32 = 28;

/// The maximum duration of an injected hang, so that a failing test still ends.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The active faults. Errors match files by a substring of the path.
#[derive(Debug, Default)]
struct Faults {
    opens: Option<(String, i32)>,
    reads: Option<(String, i32)>,
    hangs: Option<PathBuf>,
    reads_hang: Option<PathBuf>,
    /// Whether a read is blocked.
    is_read_blocked: bool,
}

#[derive(Debug, Clone, Default)]
pub(super) struct BadDisk(Arc<(Mutex<Faults>, Condvar)>);

impl BadDisk {
    /// Makes opening or listing any matching path fail with `errno`.
    pub(super) fn fail_opens(&self, path_fragment: &str, errno: i32) {
        self.update_faults(|faults| faults.opens = Some((path_fragment.to_owned(), errno)));
    }

    /// Makes reads of any matching file fail with `errno`. Opening it still succeeds.
    pub(super) fn fail_reads(&self, path_fragment: &str, errno: i32) {
        self.update_faults(|faults| faults.reads = Some((path_fragment.to_owned(), errno)));
    }

    /// Blocks syncs of exactly this file.
    pub(super) fn hang_syncs(&self, path: &Path) {
        self.update_faults(|faults| faults.hangs = Some(path.to_owned()));
    }

    /// Blocks reads of exactly this file, and treats each as a cache miss.
    pub(super) fn hang_reads(&self, path: &Path) {
        self.update_faults(|faults| faults.reads_hang = Some(path.to_owned()));
    }

    /// Returns whether a read is blocked.
    pub(super) fn is_read_blocked(&self) -> bool {
        self.0.0.lock().unwrap().is_read_blocked
    }

    /// Blocks listings of this directory.
    pub(super) fn hang_lists(&self, path: &Path) {
        self.update_faults(|faults| faults.hangs = Some(path.to_owned()));
    }

    /// Clears all faults.
    pub(super) fn repair(&self) {
        self.update_faults(|faults| *faults = Faults::default());
    }

    fn update_faults(&self, change: impl FnOnce(&mut Faults)) {
        change(&mut self.0.0.lock().unwrap());
        self.0.1.notify_all();
    }

    fn check(rule: Option<&(String, i32)>, path: &Path) -> io::Result<()> {
        match rule {
            Some((path_fragment, number)) if path.to_str().unwrap().contains(path_fragment) => {
                Err(errno(*number))
            }
            _ => Ok(()),
        }
    }
}

impl Rule for BadDisk {
    fn on(&self, call: Call<'_>, path: &Path) -> io::Result<CallAction> {
        let (faults, changed) = &*self.0;
        let mut faults = faults.lock().unwrap();
        match call {
            Call::Open(_) | Call::OpenDir | Call::List => Self::check(faults.opens.as_ref(), path)?,
            Call::Read(..) => Self::check(faults.reads.as_ref(), path)?,
            _ => {}
        }
        if matches!(call, Call::Read(..)) && faults.reads_hang.as_deref() == Some(path) {
            check_blocking_allowed()?;
            faults.is_read_blocked = true;
            let hangs = |faults: &mut Faults| faults.reads_hang.is_some();
            drop(changed.wait_timeout_while(faults, TIMEOUT, hangs).unwrap());
        } else if matches!(call, Call::Sync | Call::List) {
            let hangs = |faults: &mut Faults| faults.hangs.as_deref() == Some(path);
            let waited = changed.wait_timeout_while(faults, TIMEOUT, hangs);
            drop(waited.unwrap());
        }
        Ok(CallAction::Execute)
    }
}
