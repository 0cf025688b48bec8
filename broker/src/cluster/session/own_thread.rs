//! [`Session::run_on_own_thread`]: sends heartbeats from a dedicated thread.
//!
//! When the kernel has gigabytes to write back, a plain file write can take seconds. It blocks its
//! thread and every task on it, which on a small machine is the whole broker. Heartbeats must
//! continue, or the controllers would fence a broker merely for a slow disk.
//!
//! A broker that is stalled permanently must lose its leaderships, however. The main runtime
//! therefore signals its progress, and heartbeats stop when there has been none for a session
//! timeout.

use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use super::{Session, SessionError};

/// How often per session timeout the main runtime signals progress.
pub(super) const PROGRESS_SIGNALS_PER_SESSION: u32 = 10;

/// When the main runtime last signalled progress.
pub(super) type LastProgress = watch::Receiver<Instant>;

impl Session {
    /// Runs [`Session::run`] on a dedicated thread. The returned future must be polled on the
    /// broker's main runtime. The session's HTTP client must not be shared, because its connections
    /// run on the dedicated thread.
    ///
    /// # Errors
    /// Fails like [`Session::run`], and also if the thread cannot be started.
    pub async fn run_on_own_thread(mut self) -> Result<(), SessionError> {
        let last_progress = watch::Sender::new(Instant::now());
        self.progress = Some(last_progress.subscribe());
        let interval = self.start.config.session_timeout / PROGRESS_SIGNALS_PER_SESSION;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(SessionError::Thread)?;
        let (result_sender, result) = oneshot::channel();
        std::thread::Builder::new()
            .name("session".to_owned())
            .spawn(move || {
                // Sending fails only if the process is exiting.
                drop(result_sender.send(runtime.block_on(self.run())));
            })
            .map_err(SessionError::Thread)?;
        let progress = async {
            loop {
                tokio::time::sleep(interval).await;
                last_progress.send_replace(Instant::now());
            }
        };
        tokio::select! {
            // A panic has already been reported. Returning before a stop request shuts the broker
            // down.
            result = result => result.unwrap_or(Ok(())),
            () = progress => Ok(()),
        }
    }
}
