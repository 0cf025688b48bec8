//! The native HTTP API on real clusters. `access::scoped_tokens` tests its tokens.

pub(crate) mod client;
mod conditions;
mod contract;
mod cursors;
mod groups;
mod offline;
mod reads;
mod retries;
mod topics;
mod transactions;
mod writes;

use std::time::Duration;

/// Maximum wait for a state, allowing for a heavily loaded machine.
const TIMEOUT: Duration = Duration::from_secs(60);
