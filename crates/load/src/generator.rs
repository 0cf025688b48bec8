//! [`Load`]: sends requests for a time, and measures their latencies.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use hdrhistogram::Histogram;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

/// The longest latency that a histogram can tell from a longer one.
const LATENCY_MICROS_MAX: u64 = 3_600_000_000;

/// How long after the end a load still sends the requests that were due before it.
const CATCH_UP_MAX: Duration = Duration::from_secs(10);

/// A client with one request in flight.
pub trait Sender: Send + 'static {
    /// Why a request has failed.
    type Error: Send + 'static;

    /// Sends the next request, and waits for its acknowledgement.
    fn send(&mut self) -> impl Future<Output = Result<(), Self::Error>> + Send;
}

/// The length and the rate of a load.
#[derive(Debug, Clone, Copy)]
pub struct Load {
    /// The time before the measurement.
    pub warm_up: Duration,
    /// The time of the measurement.
    pub duration: Duration,
    /// The positive rate of all senders together. Without one, each sends as soon as it has its response.
    pub requests_per_second: Option<f64>,
}

/// Counts the acknowledged requests of a running load, including those of its warm-up.
#[derive(Debug, Clone, Default)]
pub struct Progress(Arc<AtomicU64>);

impl Progress {
    /// Returns the count.
    pub fn requests(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// The requests that were due after the warm-up, and were acknowledged.
#[derive(Debug)]
pub struct Measurement {
    latencies: Histogram<u64>,
    /// The load's duration, plus the wait for its last responses.
    pub elapsed: Duration,
    /// Whether some requests were due but never sent, so that the latencies understate the wait.
    pub has_backlog: bool,
}

impl Measurement {
    /// Returns the number of requests.
    pub fn requests(&self) -> u64 {
        self.latencies.len()
    }

    /// Returns the rate that was achieved.
    pub fn requests_per_second(&self) -> f64 {
        self.requests() as f64 / self.elapsed.as_secs_f64()
    }

    /// Returns the latency in milliseconds at a quantile between 0 and 1.
    pub fn latency_ms(&self, quantile: f64) -> f64 {
        self.latencies.value_at_quantile(quantile) as f64 / 1_000.0
    }
}

/// Returns a histogram of microseconds, with three significant digits.
pub fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, LATENCY_MICROS_MAX, 3).expect("the bounds are valid")
}

/// The times of a running load, which its senders share.
#[derive(Debug)]
struct Schedule {
    start: Instant,
    warm_up_end: Instant,
    end: Instant,
    requests_per_second: Option<f64>,
    next_request: AtomicU64,
    has_backlog: AtomicBool,
}

impl Schedule {
    /// Waits until a request is due, and returns the time from which its latency counts; `None` after the end.
    ///
    /// A request that has waited for a free sender counts from when it was due. Otherwise a stall would delay
    /// only a few measured requests, instead of all that an application would have sent.
    async fn next(&self) -> Option<Instant> {
        let now = Instant::now();
        let Some(rate) = self.requests_per_second else {
            return (now < self.end).then_some(now);
        };
        if now >= self.warm_up_end {
            // The measurement does not inherit a backlog of the warm-up.
            let first = ((self.warm_up_end - self.start).as_secs_f64() * rate).ceil();
            self.next_request.fetch_max(first as u64, Ordering::Relaxed);
        }
        let seconds = self.next_request.fetch_add(1, Ordering::Relaxed) as f64 / rate;
        let offset = Duration::try_from_secs_f64(seconds).ok()?;
        let due = self
            .start
            .checked_add(offset)
            .filter(|due| *due < self.end)?;
        if now >= self.end + CATCH_UP_MAX.min(self.end - self.warm_up_end) {
            self.has_backlog.store(true, Ordering::Relaxed);
            return None;
        }
        if due <= now {
            return Some(due);
        }
        sleep_until(due).await;
        // The timer is up to a millisecond late, which is no latency of the server.
        Some(Instant::now())
    }
}

impl Load {
    /// Runs each sender in a task of its own. Dropping the future stops them.
    ///
    /// # Errors
    /// Returns the first error of a sender.
    pub async fn run<S: Sender>(
        self,
        senders: Vec<S>,
        progress: &Progress,
    ) -> Result<Measurement, S::Error> {
        let start = Instant::now();
        let schedule = Arc::new(Schedule {
            start,
            warm_up_end: start + self.warm_up,
            end: start + self.warm_up + self.duration,
            requests_per_second: self.requests_per_second,
            next_request: AtomicU64::new(0),
            has_backlog: AtomicBool::new(false),
        });
        let mut tasks = JoinSet::new();
        for sender in senders {
            tasks.spawn(run_sender(sender, Arc::clone(&schedule), progress.clone()));
        }
        let mut latencies = histogram();
        while let Some(ended) = tasks.join_next().await {
            latencies += ended.expect("a sender does not panic")?;
        }
        Ok(Measurement {
            latencies,
            elapsed: schedule.warm_up_end.elapsed().max(self.duration),
            has_backlog: schedule.has_backlog.load(Ordering::Relaxed),
        })
    }
}

async fn run_sender<S: Sender>(
    mut sender: S,
    schedule: Arc<Schedule>,
    progress: Progress,
) -> Result<Histogram<u64>, S::Error> {
    let mut latencies = histogram();
    while let Some(started) = schedule.next().await {
        sender.send().await?;
        progress.0.fetch_add(1, Ordering::Relaxed);
        if started >= schedule.warm_up_end {
            let micros = u64::try_from(started.elapsed().as_micros());
            latencies.saturating_record(micros.unwrap_or(u64::MAX));
        }
    }
    Ok(latencies)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A sender whose n-th request takes that many milliseconds, or fails.
    struct Scripted(fn(u32) -> Option<u64>, u32);

    impl Sender for Scripted {
        type Error = u32;

        async fn send(&mut self) -> Result<(), u32> {
            self.1 += 1;
            let ms = self.0(self.1).ok_or(self.1)?;
            tokio::time::sleep(Duration::from_millis(ms)).await;
            Ok(())
        }
    }

    async fn run(
        rate: Option<f64>,
        senders: usize,
        script: fn(u32) -> Option<u64>,
    ) -> Result<Measurement, u32> {
        let load = Load {
            warm_up: Duration::from_secs(1),
            duration: Duration::from_secs(10),
            requests_per_second: rate,
        };
        let senders = (0..senders).map(|_| Scripted(script, 0)).collect();
        load.run(senders, &Progress::default()).await
    }

    #[tokio::test(start_paused = true)]
    async fn rate_is_fixed_or_as_high_as_the_senders_allow() {
        for (rate, expected) in [(None, 400.0), (Some(50.0), 50.0), (Some(9_000.0), 400.0)] {
            let measured = run(rate, 4, |_| Some(10)).await.unwrap();
            assert!(
                (measured.requests_per_second() - expected).abs() < 1.0,
                "{rate:?}: {measured:?}"
            );
            assert_eq!(measured.has_backlog, rate == Some(9_000.0));
            assert_eq!(
                measured.latency_ms(0.5).round() == 10.0,
                !measured.has_backlog
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn stall_delays_every_request_that_was_due() {
        let in_the_middle: fn(u32) -> Option<u64> =
            |number| Some(if number == 300 { 2_000 } else { 1 });
        let at_the_end: fn(u32) -> Option<u64> =
            |number| Some(if number == 920 { 2_000 } else { 1 });
        for script in [in_the_middle, at_the_end] {
            let measured = run(Some(100.0), 1, script).await.unwrap();
            assert_eq!((measured.requests(), measured.has_backlog), (1_000, false));
            assert!(measured.latency_ms(0.9) > 1_000.0);
            assert!(measured.latency_ms(0.5) < 2.0);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn first_error_ends_the_load() {
        let result = run(None, 2, |number| (number < 7).then_some(1)).await;
        assert_eq!(result.unwrap_err(), 7);
    }
}
