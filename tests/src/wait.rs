//! [`until`]: polls for a condition with a deadline. All waiting in tests goes through it.

use std::time::Duration;

use anyhow::{Result, anyhow};
use tokio::time::{Instant, sleep, timeout_at};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Calls `poll` until it returns `Ok(Some(value))` or `timeout` elapses.
///
/// Errors are retried like `Ok(None)`, because a cluster rejects many requests during a fault. On
/// timeout, the last error is returned.
pub async fn until<T, F>(what: &str, timeout: Duration, mut poll: F) -> Result<T>
where
    F: AsyncFnMut() -> Result<Option<T>>,
{
    let started = Instant::now();
    let deadline = started + timeout;
    let mut last_error = anyhow!("no poll completed");
    loop {
        match timeout_at(deadline, poll()).await {
            Ok(Ok(Some(value))) => {
                log_slow_wait(what, started.elapsed());
                return Ok(value);
            }
            Ok(Ok(None)) => last_error = anyhow!("not yet"),
            Ok(Err(error)) => last_error = error,
            Err(_) => last_error = last_error.context("the last poll did not return"),
        }
        if Instant::now() >= deadline {
            return Err(
                last_error.context(format!("timed out after {timeout:?} waiting for {what}"))
            );
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Logs waits of two seconds or more, which appear on failure or with `--nocapture`.
fn log_slow_wait(what: &str, waited: Duration) {
    if waited >= Duration::from_secs(2) {
        eprintln!("waited {:.1} s for {what}", waited.as_secs_f32());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn timeout_reports_the_last_error() {
        let error = until("rain", Duration::from_millis(30), async || {
            Err::<Option<()>, _>(anyhow!("dry"))
        })
        .await
        .unwrap_err();
        let message = format!("{error:#}");
        assert!(
            message.contains("rain") && message.contains("dry"),
            "{message}"
        );
    }

    #[tokio::test]
    async fn polls_until_a_value_is_returned() {
        let mut polls = 0;
        let value = until("the third poll", Duration::from_secs(5), async || {
            polls += 1;
            Ok((polls == 3).then_some(polls))
        })
        .await
        .unwrap();
        assert_eq!(value, 3);
    }
}
