//! [`CoordinatorRetry`]: limits how long a request is retried while its group's coordinator moves between brokers.

use std::time::Duration;

use tokio::time::Instant;

/// How long a group's coordinator may be unavailable before the client gets an error.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The retry deadline of one request.
#[derive(Debug)]
pub(super) struct CoordinatorRetry {
    deadline: Instant,
    was_extended: bool,
}

impl CoordinatorRetry {
    /// Starts the retry period when the request arrives.
    pub(super) fn start(now: Instant) -> Self {
        Self {
            deadline: now + TIMEOUT,
            was_extended: false,
        }
    }

    /// Returns whether to retry after an attempt that started at `attempt_start` and found that the
    /// coordinator had moved. An attempt that lasted the whole timeout was a long poll at the
    /// coordinator, so it restarts the retry period, at most once.
    pub(super) fn should_retry(&mut self, attempt_start: Instant, now: Instant) -> bool {
        if !self.was_extended && now.duration_since(attempt_start) >= TIMEOUT {
            (self.was_extended, self.deadline) = (true, now + TIMEOUT);
        }
        now < self.deadline
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_poll_restarts_the_retry_period_once() {
        let started = Instant::now();
        let at = |seconds| started + Duration::from_secs(seconds);
        // Attempts that fail immediately.
        let mut retry = CoordinatorRetry::start(started);
        let decisions = [0, 5, 9, 10].map(|second| retry.should_retry(at(second), at(second)));
        assert_eq!(decisions, [true, true, true, false]);
        // A long poll of 30 s restarts the period; a second long poll does not.
        let mut retry = CoordinatorRetry::start(started);
        let attempts = [(0, 30), (30, 30), (39, 39), (39, 70)];
        let decisions = attempts.map(|(from, to)| retry.should_retry(at(from), at(to)));
        assert_eq!(decisions, [true, true, true, false]);
    }
}
