//! [`TransactionsConfig`]: the configuration of the transaction coordinator.

use trimaran_coordinator::TransactionSettings;

use super::TRANSACTIONS_TOPIC;
use crate::coordinators::runtime::InternalTopicConfig;

/// The configuration of the transaction coordinator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionsConfig {
    /// The settings of `__transaction_state`: `transaction.state.log.num.partitions`,
    /// `transaction.state.log.replication.factor` and `transaction.state.log.segment.bytes`.
    pub topic: InternalTopicConfig,
    /// The timeouts of transactions and transactional ids.
    pub transactions: TransactionSettings,
}

impl Default for TransactionsConfig {
    fn default() -> Self {
        Self {
            topic: InternalTopicConfig::new(TRANSACTIONS_TOPIC),
            transactions: TransactionSettings::default(),
        }
    }
}
