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

/// So long a sync hangs at most, so that a test that fails ends.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The active faults. Errors match files by a substring of the path.
#[derive(Debug, Default)]
struct Faults {
    opens: Option<(String, i32)>,
    reads: Option<(String, i32)>,
    hangs: Option<PathBuf>,
    reads_hang: Option<PathBuf>,
    /// Whether a read is blocked.
    is_read: bool,
}

#[derive(Debug, Clone, Default)]
pub(super) struct BadDisk(Arc<(Mutex<Faults>, Condvar)>);

impl BadDisk {
    /// From now on such files and directories cannot be opened or listed.
    pub(super) fn fail_opens(&self, part: &str, errno: i32) {
        self.update_faults(|faults| faults.opens = Some((part.to_owned(), errno)));
    }

    /// From now on such files can be opened and not read.
    pub(super) fn fail_reads(&self, part: &str, errno: i32) {
        self.update_faults(|faults| faults.reads = Some((part.to_owned(), errno)));
    }

    /// From now on this very file is not synced.
    pub(super) fn hang_syncs(&self, path: &Path) {
        self.update_faults(|faults| faults.hangs = Some(path.to_owned()));
    }

    /// From now on this very file is in no memory, and not read.
    pub(super) fn hang_reads(&self, path: &Path) {
        self.update_faults(|faults| faults.reads_hang = Some(path.to_owned()));
    }

    /// Returns whether a read is blocked.
    pub(super) fn is_read(&self) -> bool {
        self.0.0.lock().unwrap().is_read
    }

    /// Blocks listings of this directory.
    pub(super) fn hang_lists(&self, path: &Path) {
        self.update_faults(|faults| faults.hangs = Some(path.to_owned()));
    }

    /// All is well again.
    pub(super) fn repair(&self) {
        self.update_faults(|faults| *faults = Faults::default());
    }

    fn update_faults(&self, change: impl FnOnce(&mut Faults)) {
        change(&mut self.0.0.lock().unwrap());
        self.0.1.notify_all();
    }

    fn check(rule: Option<&(String, i32)>, path: &Path) -> io::Result<()> {
        match rule {
            Some((part, number)) if path.to_str().unwrap().contains(part) => Err(errno(*number)),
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
            faults.is_read = true;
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
