//! [`JoinWriter`]: waits for the writer thread when the last handle of a store is dropped.
//!
//! The writer closes the database. If the process exited during the close, RocksDB's background
//! threads would be destroyed while in use and the process would abort.

use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::ThreadId;
use std::time::Duration;

use parking_lot::Mutex;

/// Maximum time that a drop waits. The writer keeps running while staged snapshots are still
/// referenced.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct JoinWriter {
    thread: ThreadId,
    exit_receiver: Mutex<Receiver<()>>,
}

impl JoinWriter {
    /// Creates the exit channel. The writer holds the sender until it exits.
    pub(crate) fn channel() -> (Sender<()>, Receiver<()>) {
        channel()
    }

    pub(crate) fn new(thread: ThreadId, exit_receiver: Receiver<()>) -> Self {
        Self {
            thread,
            exit_receiver: Mutex::new(exit_receiver),
        }
    }
}

impl Drop for JoinWriter {
    fn drop(&mut self) {
        // The writer may hold the last handle itself, in a callback.
        if std::thread::current().id() == self.thread {
            return;
        }
        let exit_receiver = self.exit_receiver.lock();
        if exit_receiver.recv_timeout(JOIN_TIMEOUT) == Err(RecvTimeoutError::Timeout) {
            tracing::debug!("the raft store is still being closed");
        }
    }
}
