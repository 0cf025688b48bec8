//! [`DirHealth`] records that a log directory has failed.
//!
//! After a failed sync, the kernel may mark pages as clean that never reached the device, so a
//! successful retry proves nothing. The first failure is therefore permanent for this process: no
//! further append, flush or checkpoint is attempted in the directory (invariant P-ACKED).

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use crate::disk::change_error::ChangeError;

/// The cause of a directory's failure for which its disk is not to blame.
pub const FLUSH_PANICKED: &str = "a flush has panicked, which is a bug in Trimaran";

/// The error returned once a log directory is out of service.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("log directory {} has failed and is out of service: {cause}", dir.display())]
pub struct DirFailed {
    /// The directory.
    pub dir: PathBuf,
    /// The first failure: the operation, the file and the I/O error.
    pub cause: Arc<str>,
}

/// The state of one log directory, shared by everything that writes in it.
pub struct DirHealth {
    dir: PathBuf,
    failure: OnceLock<DirFailed>,
    observer: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

impl std::fmt::Debug for DirHealth {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DirHealth")
            .field("dir", &self.dir)
            .field("failure", &self.failure)
            .finish_non_exhaustive()
    }
}

impl DirHealth {
    /// Creates the state of a healthy directory.
    pub fn new(dir: &Path) -> Self {
        Self {
            dir: dir.to_owned(),
            failure: OnceLock::new(),
            observer: OnceLock::new(),
        }
    }

    /// Sets a callback for later failures, which [`Self::failure`] already reports when it is called.
    /// It runs on the failing thread, which may hold locks, so it must not block. Only the first
    /// observer takes effect.
    pub fn set_observer(&self, observer: impl Fn() + Send + Sync + 'static) {
        self.observer.get_or_init(|| Box::new(observer));
    }

    /// Checks that the directory has not failed.
    ///
    /// # Errors
    /// Returns the first failure.
    pub fn check(&self) -> Result<(), DirFailed> {
        self.failure
            .get()
            .map_or(Ok(()), |failure| Err(failure.clone()))
    }

    /// Returns the first failure, if any.
    pub fn failure(&self) -> Option<&DirFailed> {
        self.failure.get()
    }

    /// Takes the directory out of service permanently. Returns the first failure, which may be an
    /// earlier one.
    pub fn fail(&self, operation: &'static str, path: &Path, error: &io::Error) -> DirFailed {
        let failure = self.failure.get_or_init(|| {
            let cause = format!("cannot {operation} {}: {error}", path.display());
            tracing::error!(dir = %self.dir.display(), %cause, "log directory failed");
            DirFailed {
                dir: self.dir.clone(),
                cause: Arc::from(cause),
            }
        });
        if let Some(observer) = self.observer.get() {
            observer();
        }
        failure.clone()
    }

    /// Takes the directory out of service with the cause [`FLUSH_PANICKED`].
    pub(crate) fn fail_after_panic(&self) -> DirFailed {
        self.fail("sync", &self.dir, &io::Error::other(FLUSH_PANICKED))
    }

    /// Records a failed change in the directory. Exhausted disk space or file descriptors leave the
    /// directory in service. Any other error, and any failed sync, fails the directory, because its
    /// state on disk is then unknown.
    ///
    /// # Errors
    /// Fails if the directory is out of service, because of this error or an earlier one.
    pub(crate) fn record_error(
        &self,
        operation: &'static str,
        path: &Path,
        error: &ChangeError,
    ) -> Result<(), DirFailed> {
        match error {
            error if error.is_exhausted() => self.check(),
            ChangeError::Io(error) => Err(self.fail(operation, path, error)),
            ChangeError::SyncFailed(error) => Err(self.fail("sync", path, error)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_observer_is_called_after_the_failure_is_recorded() {
        let health = Arc::new(DirHealth::new(Path::new("/data")));
        let (sender, observed) = std::sync::mpsc::channel();
        let weak = Arc::downgrade(&health);
        health.set_observer(move || sender.send(weak.upgrade().unwrap().check()).unwrap());
        assert!(observed.try_recv().is_err());
        let failure = health.fail("sync", Path::new("/data/a"), &io::Error::other("first"));
        assert_eq!(observed.try_recv(), Ok(Err(failure)));
    }

    #[test]
    fn the_first_failure_is_kept() {
        let health = DirHealth::new(Path::new("/data"));
        assert_eq!(health.check(), Ok(()));
        let first = health.fail("sync", Path::new("/data/a"), &io::Error::other("first"));
        let second = health.fail("sync", Path::new("/data/b"), &io::Error::other("second"));
        assert_eq!(first, second);
        assert_eq!(health.check(), Err(first.clone()));
        assert_eq!(
            first.to_string(),
            "log directory /data has failed and is out of service: cannot sync /data/a: first"
        );
    }
}
