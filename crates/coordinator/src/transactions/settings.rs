//! [`TransactionSettings`]: the limits that all transactions share.

/// The limits that all transactions share. Each field names its Kafka setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionSettings {
    /// `transaction.max.timeout.ms`: the largest timeout that a producer may request.
    pub timeout_max_ms: u32,
    /// `transactional.id.expiration.ms`: an id that is unused for this long is deleted.
    pub id_expiration_ms: u64,
}

impl Default for TransactionSettings {
    /// Returns Kafka's defaults.
    fn default() -> Self {
        Self {
            timeout_max_ms: 15 * 60 * 1_000,
            id_expiration_ms: 7 * 24 * 60 * 60 * 1_000,
        }
    }
}
