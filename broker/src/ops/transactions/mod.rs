//! Operations on transactions and producer ids.
