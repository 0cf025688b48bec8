//! Produces all rows with several concurrent senders, each with one request in flight. Rows with
//! the same key use the same sender, which preserves their order.

use std::cell::RefCell;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::{Duration, Instant};

use tokio::sync::Notify;
use trimaran_types::TopicName;

use crate::connection::Connection;
use crate::failure::Result;
use crate::produce::{Outcome, ProduceRecord, Sender};

/// The number of concurrent senders, each with one request in flight.
const SENDERS: usize = 4;

/// Rows in a request.
const BATCH_ROWS: usize = 50;

/// How long a batch is retried after errors that certainly wrote nothing.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The outcomes of the rows and the times of their acknowledgements.
#[derive(Debug)]
pub(super) struct Produced {
    /// The outcome of each row, by index.
    pub(super) outcomes: Vec<Outcome>,
    /// The times of the successful responses, in order.
    pub(super) acknowledged_at: Vec<Instant>,
}

/// The state shared by all senders.
struct Shared<'a> {
    rows: &'a [ProduceRecord],
    topic: &'a TopicName,
    progress: RefCell<SendProgress>,
    /// Notified once `threshold_rows` rows are acknowledged.
    threshold_reached: Notify,
    threshold_rows: usize,
}

struct SendProgress {
    outcomes: Vec<Option<Outcome>>,
    acknowledged: usize,
    acknowledged_at: Vec<Instant>,
}

/// Sends all `rows`. Once `threshold_rows` are acknowledged, runs `on_threshold` concurrently with
/// the number of rows that have no outcome yet.
pub(super) async fn produce<T>(
    connection: &Connection,
    topic: &TopicName,
    rows: &[ProduceRecord],
    threshold_rows: usize,
    on_threshold: impl AsyncFnOnce(usize) -> Result<T>,
) -> Result<(Produced, T)> {
    let progress = SendProgress {
        outcomes: vec![None; rows.len()],
        acknowledged: 0,
        acknowledged_at: Vec::new(),
    };
    let shared = Shared {
        rows,
        topic,
        progress: RefCell::new(progress),
        threshold_reached: Notify::new(),
        threshold_rows,
    };
    let mut connections = Vec::with_capacity(SENDERS);
    for index in 0..SENDERS {
        connections.push(connection.starting_at(index));
    }
    let senders = connections
        .iter()
        .zip(split(rows))
        .map(|(connection, indexes)| sender(connection, &shared, indexes));
    let senders = async {
        futures_util::future::join_all(senders).await;
        // Notify even if the threshold was not reached, so that the callback does not wait forever.
        shared.threshold_reached.notify_one();
    };
    let callback = async {
        shared.threshold_reached.notified().await;
        let pending = shared
            .progress
            .borrow()
            .outcomes
            .iter()
            .filter(|delivery| delivery.is_none())
            .count();
        on_threshold(pending).await
    };
    let ((), callback) = tokio::join!(senders, callback);
    let progress = shared.progress.into_inner();
    let no_response = || Outcome::Unknown {
        reason: "no response".to_owned(),
    };
    let outcomes = progress
        .outcomes
        .into_iter()
        .map(|delivery| delivery.unwrap_or_else(no_response))
        .collect();
    Ok((
        Produced {
            outcomes,
            acknowledged_at: progress.acknowledged_at,
        },
        callback?,
    ))
}

async fn sender(connection: &Connection, shared: &Shared<'_>, indexes: Vec<usize>) {
    let sender = Sender::new(connection, shared.topic, TIMEOUT);
    for batch in indexes.chunks(BATCH_ROWS) {
        let records: Vec<ProduceRecord> = batch
            .iter()
            .filter_map(|index| shared.rows.get(*index))
            .cloned()
            .collect();
        let outcomes = sender.send(&records).await;
        shared.record_outcomes(batch, outcomes);
    }
}

impl Shared<'_> {
    fn record_outcomes(&self, batch: &[usize], outcomes: Vec<Outcome>) {
        let mut progress = self.progress.borrow_mut();
        let before = progress.acknowledged;
        for (index, outcome) in batch.iter().zip(outcomes) {
            progress.acknowledged += usize::from(matches!(outcome, Outcome::Acknowledged { .. }));
            if let Some(delivery) = progress.outcomes.get_mut(*index) {
                *delivery = Some(outcome);
            }
        }
        if progress.acknowledged > before {
            progress.acknowledged_at.push(Instant::now());
        }
        if before < self.threshold_rows && progress.acknowledged >= self.threshold_rows {
            self.threshold_reached.notify_one();
        }
    }
}

/// Assigns the row indexes to senders by key hash.
fn split(rows: &[ProduceRecord]) -> Vec<Vec<usize>> {
    let mut senders = vec![Vec::new(); SENDERS];
    for (index, row) in rows.iter().enumerate() {
        let mut hasher = DefaultHasher::new();
        match &row.key {
            Some(key) => key.get().hash(&mut hasher),
            None => index.hash(&mut hasher),
        }
        let sender = usize::try_from(hasher.finish() % SENDERS as u64).unwrap_or(0);
        if let Some(sender) = senders.get_mut(sender) {
            sender.push(index);
        }
    }
    senders
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_with_the_same_key_use_the_same_sender() {
        let text: String = (0..500)
            .map(|n| format!("{{\"k\":\"plane {}\",\"n\":{n}}}\n", n % 50))
            .collect();
        let rows = crate::produce::keyed_values(text.as_bytes(), "k").unwrap();
        let senders = split(&rows);
        assert_eq!(senders.iter().map(Vec::len).sum::<usize>(), 500);
        for plane in 0..50 {
            let with = |sender: &&Vec<usize>| sender.iter().any(|index| index % 50 == plane);
            assert_eq!(senders.iter().filter(with).count(), 1);
        }
        assert!(senders.iter().all(|sender| sender.is_sorted()));
    }
}
