//! [`until`]: the only way a test waits, for a state and with a deadline.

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
    let began = Instant::now();
    let deadline = began + timeout;
    let mut last = anyhow!("no poll completed");
    loop {
        match timeout_at(deadline, poll()).await {
            Ok(Ok(Some(found))) => {
                log_slow_wait(what, began.elapsed());
                return Ok(found);
            }
            Ok(Ok(None)) => last = anyhow!("not yet"),
            Ok(Err(error)) => last = error,
            Err(_) => last = last.context("the last poll did not return"),
        }
        if Instant::now() >= deadline {
            return Err(last.context(format!("timed out after {timeout:?} waiting for {what}")));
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
        let mut looks = 0;
        let found = until("the third look", Duration::from_secs(5), async || {
            looks += 1;
            Ok((looks == 3).then_some(looks))
        })
        .await
        .unwrap();
        assert_eq!(found, 3);
    }
}
