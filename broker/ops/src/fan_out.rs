//! [`join_bounded`]: runs the parts of one request concurrently, within a bound on their memory.

use futures_util::future::{BoxFuture, FutureExt};
use futures_util::stream::{self, StreamExt};

/// The most parts that run at once. The state of each can take several kilobytes.
const CONCURRENCY: usize = 1_024;
/// The most parts that run at once if each needs its own connection to a controller.
const CHANGE_CONCURRENCY: usize = 64;

/// Returns the results in order, like `join_all`. It takes a future from the iterator only when it
/// starts it, so the iterator must create them lazily. Use it wherever a client chooses their number.
pub fn join_bounded<'a, F>(
    futures: impl Iterator<Item = F> + Send + 'a,
) -> BoxFuture<'a, Vec<F::Output>>
where
    F: Future<Output: Send> + Send + 'a,
{
    join(CONCURRENCY, futures)
}

/// Like [`join_bounded`], for changes of the metadata.
pub fn join_changes<'a, F>(
    futures: impl Iterator<Item = F> + Send + 'a,
) -> BoxFuture<'a, Vec<F::Output>>
where
    F: Future<Output: Send> + Send + 'a,
{
    join(CHANGE_CONCURRENCY, futures)
}

fn join<'a, F>(
    concurrency: usize,
    mut futures: impl Iterator<Item = F> + Send + 'a,
) -> BoxFuture<'a, Vec<F::Output>>
where
    F: Future<Output: Send> + Send + 'a,
{
    // Most produce requests have one part.
    if futures.size_hint().1 == Some(1)
        && let Some(only) = futures.next()
    {
        return Box::pin(only.map(|result| vec![result]));
    }
    let numbered = futures
        .enumerate()
        .map(|(index, future)| future.map(move |it| (index, it)));
    let results = stream::iter(numbered)
        .buffer_unordered(concurrency)
        .then(|(index, result)| async move {
            // Parts that fail without waiting would occupy the thread for the whole of a huge request.
            if index >= CONCURRENCY {
                tokio::task::coop::consume_budget().await;
            }
            (index, result)
        })
        .collect();
    Box::pin(results.map(|mut results: Vec<(usize, F::Output)>| {
        // Each swap puts one result in its place.
        for position in 0..results.len() {
            while results[position].0 != position {
                let target = results[position].0;
                results.swap(position, target);
            }
        }
        results.into_iter().map(|(_, result)| result).collect()
    }))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn results_keep_their_order_and_few_futures_exist_at_once() {
        let token = Arc::new(());
        let futures = (0..5_000).map(|number| {
            let token = Arc::clone(&token);
            async move {
                tokio::time::sleep(Duration::from_millis(number % 7)).await;
                assert!(Arc::strong_count(&token) <= CONCURRENCY + 1);
                number
            }
        });
        assert!(join_bounded(futures).await.into_iter().eq(0..5_000));
    }

    #[tokio::test]
    async fn other_tasks_run_during_many_parts_that_never_wait() {
        let other = tokio::spawn(async {});
        let parts = (0..2 * CONCURRENCY).map(|_| async { other.is_finished() });
        assert_eq!(join_bounded(parts).await.last(), Some(&true));
    }
}
