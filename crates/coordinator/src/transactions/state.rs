//! [`TransactionState`]: the state of a transactional id's latest transaction.

/// The state of a transactional id's latest transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TransactionState {
    /// No transaction has started yet.
    Empty,
    /// The producer is writing to the transaction's partitions.
    Ongoing,
    /// The transaction will commit, and its markers are being written.
    PrepareCommit,
    /// The transaction will abort, and its markers are being written.
    PrepareAbort,
    /// Every partition has a commit marker.
    CompleteCommit,
    /// Every partition has an abort marker.
    CompleteAbort,
    /// The id is being deleted. Kafka defines this state, but Trimaran never writes it.
    Dead,
    /// The producer is being fenced. Kafka defines this state, but Trimaran never writes it.
    PrepareEpochFence,
}

impl TransactionState {
    /// All states, in the order of their stored codes.
    pub const ALL: [Self; 8] = [
        Self::Empty,
        Self::Ongoing,
        Self::PrepareCommit,
        Self::PrepareAbort,
        Self::CompleteCommit,
        Self::CompleteAbort,
        Self::Dead,
        Self::PrepareEpochFence,
    ];

    /// Returns Kafka's name for the state.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Ongoing => "Ongoing",
            Self::PrepareCommit => "PrepareCommit",
            Self::PrepareAbort => "PrepareAbort",
            Self::CompleteCommit => "CompleteCommit",
            Self::CompleteAbort => "CompleteAbort",
            Self::Dead => "Dead",
            Self::PrepareEpochFence => "PrepareEpochFence",
        }
    }

    pub(crate) fn code(self) -> i8 {
        let index = Self::ALL.iter().position(|state| *state == self);
        index
            .and_then(|index| i8::try_from(index).ok())
            .unwrap_or(0)
    }

    pub(crate) fn from_code(code: i8) -> Option<Self> {
        Self::ALL.get(usize::try_from(code).ok()?).copied()
    }
}
