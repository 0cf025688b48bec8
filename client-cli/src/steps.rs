//! [`post_step`]: one request of an operation that a broker performs in bounded, repeatable steps.

use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::connection::{Connection, RequestError};

/// Timeout of a step, in which the broker waits for another cluster or for an object store.
pub(crate) const STEP_TIMEOUT: Duration = Duration::from_secs(60);
/// How often a step is repeated after a transient error, such as a leader change.
const RETRIES_MAX: usize = 20;
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// Sends `request`, and repeats it after each transient error for which `should_retry` returns true.
pub(crate) async fn post_step<B: Serialize + Sync, T: DeserializeOwned>(
    connection: &Connection,
    path: &str,
    request: &B,
    mut should_retry: impl FnMut(&RequestError) -> bool,
) -> Result<T, RequestError> {
    let mut retries = 0;
    loop {
        match connection
            .post_at_most_once(path, request, STEP_TIMEOUT)
            .await
        {
            Err(error) if error.is_transient() && retries < RETRIES_MAX && should_retry(&error) => {
                retries += 1;
                tokio::time::sleep(RETRY_BACKOFF).await;
            }
            result => return result,
        }
    }
}
