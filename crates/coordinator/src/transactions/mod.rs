//! The transaction coordinator (KIP-98, KIP-360, KIP-890), which commits or aborts a producer's
//! records and consumer offsets atomically across partitions.
//!
//! The state of a transactional id is one record of `__transaction_state`. A `PrepareCommit` or
//! `PrepareAbort` record fixes the outcome. The owner then writes a marker to each of the
//! transaction's partitions, retrying as needed, and calls [`Transactions::markers_written`].
//!
//! Reading order: `state`, `transaction`, `by_id`, `ending`.

mod by_id;
mod decision;
mod ending;
mod error;
mod outcomes;
mod settings;
mod state;
mod transaction;

#[cfg(test)]
mod atomicity_test;
#[cfg(test)]
mod transactions_test;

pub use by_id::{Initialize, Transactions};
pub use decision::{PendingMarkers, TransactionDecision};
pub use ending::EndTransaction;
pub use error::TransactionError;
pub use outcomes::{OutcomeKey, Outcomes, StoredOutcome};
pub use settings::TransactionSettings;
pub use state::TransactionState;
pub use transaction::{ProducerIdentity, Transaction, TransactionVersion};
