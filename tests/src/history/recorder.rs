//! [`Recorder`]: lets concurrent clients record into one [`History`].

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::{Attempt, Event, History};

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

    /// Records an entry of any kind.
    pub fn record(&self, event: impl Into<Event>) {
        self.with_history(|history| history.push(event));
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
