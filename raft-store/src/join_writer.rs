//! [`JoinWriter`]: waits for the writer thread when the last handle of a store is dropped.
//!
//! The writer closes the database. If the process exited during the close, RocksDB's background
//! threads would be destroyed while in use and the process would abort.

use std::io;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::sync::{Arc, OnceLock};
use std::thread::ThreadId;
use std::time::Duration;

use parking_lot::Mutex;

use crate::writer::Writer;

/// Maximum time that a drop waits. The writer keeps running while staged snapshots are still
/// referenced.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct JoinWriter {
    /// The id of the writer thread, which sets it when it starts.
    thread: Arc<OnceLock<ThreadId>>,
    exit_receiver: Mutex<Receiver<()>>,
}

impl JoinWriter {
    /// Starts the writer thread.
    pub(crate) fn spawn(writer: Writer) -> io::Result<Self> {
        let (exit_sender, exit_receiver) = channel();
        let thread = Arc::new(OnceLock::new());
        let writer_thread = Arc::clone(&thread);
        trimaran_runtime::spawn_thread("raft-store", move || {
            writer_thread.get_or_init(|| std::thread::current().id());
            writer.run();
            drop(exit_sender);
        })?;
        Ok(Self {
            thread,
            exit_receiver: Mutex::new(exit_receiver),
        })
    }
}

impl Drop for JoinWriter {
    fn drop(&mut self) {
        // The writer may hold the last handle itself, in a callback. A simulated writer shares the
        // caller's thread, so it could not exit during the wait either.
        let current = std::thread::current().id();
        if self.thread.get() == Some(&current) || trimaran_runtime::is_simulated() {
            return;
        }
        let exit_receiver = self.exit_receiver.lock();
        if exit_receiver.recv_timeout(JOIN_TIMEOUT) == Err(RecvTimeoutError::Timeout) {
            tracing::debug!("the raft store is still being closed");
        }
    }
}
