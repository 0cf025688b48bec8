//! [`Recorder`]: lets concurrent clients record into one [`History`].

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::{Attempt, FinalRead, Read, RejectedPosition};

/// The produce attempts and reads of all clients of one topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct History {
    /// Every produce attempt.
    pub attempts: Vec<Attempt>,
    /// Every successful read.
    pub reads: Vec<Read>,
    /// Positions reached by reading and later rejected.
    pub rejected_positions: Vec<RejectedPosition>,
    /// The full reads at the end of the run, at least one per partition.
    pub final_reads: Vec<FinalRead>,
}

/// A shared handle for recording a history against a common clock.
#[derive(Debug, Clone)]
pub struct Recorder {
    origin: Instant,
    history: Arc<Mutex<History>>,
}

impl Default for Recorder {
    fn default() -> Self {
        Self {
            origin: Instant::now(),
            history: Arc::default(),
        }
    }
}

impl Recorder {
    /// Returns the time since the start of the run.
    pub fn now(&self) -> Duration {
        self.origin.elapsed()
    }

    /// Records produce attempts.
    pub fn attempts(&self, attempts: impl IntoIterator<Item = Attempt>) {
        self.with_history(|history| history.attempts.extend(attempts));
    }

    /// Records a read.
    pub fn read(&self, read: Read) {
        self.with_history(|history| history.reads.push(read));
    }

    /// Records a rejected position.
    pub fn record_rejected_position(&self, position: RejectedPosition) {
        self.with_history(|history| history.rejected_positions.push(position));
    }

    /// Records a final read.
    pub fn final_read(&self, read: FinalRead) {
        self.with_history(|history| history.final_reads.push(read));
    }

    /// Returns a copy of the history recorded so far.
    pub fn history(&self) -> History {
        self.with_history(|history| history.clone())
    }

    fn with_history<T>(&self, act: impl FnOnce(&mut History) -> T) -> T {
        // If a client panics, the test fails, but the entries that it recorded remain valid.
        act(&mut self.history.lock())
    }
}
