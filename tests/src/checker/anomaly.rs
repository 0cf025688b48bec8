//! [`Anomaly`]: a violated guarantee and its evidence, and [`Check`]: the rule that found it.

use std::fmt;

use serde_json::{Value, json};

use crate::history::Event;

/// Defines [`Check`] from each variant's name and the guarantee that it tests.
macro_rules! checks {
    ($($(#[$about:meta])* $variant:ident = ($name:literal, $promise:literal),)*) => {
        /// A named rule of the checker.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Check {
            $($(#[$about])* $variant,)*
        }

        impl Check {
            /// All checks.
            pub const ALL: &'static [Self] = &[$(Self::$variant),*];

            /// Returns the check's name in reports.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name),* }
            }

            /// Returns the name of the guarantee in `docs/internals/invariants.md`.
            pub const fn promise(self) -> &'static str {
                match self { $(Self::$variant => $promise),* }
            }
        }
    };
}

checks! {
    /// A final read, offset fetch or drain is missing or incomplete, so the run proves nothing.
    Unproven = ("unproven", "P-ACKED"),
    /// Two different records were read or acknowledged at one offset.
    TwoValues = ("two-values", "P-ORDER"),
    /// A write that started after another was acknowledged received a lower offset.
    OutOfOrder = ("out-of-order", "P-ORDER"),
    /// The records of an idempotent producer are not in the order in which it sent them.
    ProducerOrder = ("producer-order", "P-ORDER"),
    /// An acknowledged record is not at its offset in a final read.
    LostWrite = ("lost-write", "P-ACKED"),
    /// A read skips or repeats a record.
    Skipped = ("skipped-record", "P-VISIBLE"),
    /// A record that a consumer read is missing from a final read.
    Vanished = ("vanished-record", "P-VISIBLE"),
    /// A position that was reached by reading, and not deleted, was rejected as out of range.
    PositionRejected = ("rejected-position", "P-VISIBLE"),
    /// A reported end offset is below one that a client had already observed.
    EndOffsetRewound = ("rewound-end-offset", "P-VISIBLE"),
    /// A value has more copies than its attempts explain, or an idempotent value has two.
    Duplicated = ("duplicate", "P-ONCE"),
    /// The log contains a value that the cluster rejected on every attempt.
    RejectedWriteStored = ("stored-rejected-write", "P-ONCE"),
    /// An `Idempotency-Key` was accepted with a second body.
    KeyReused = ("reused-idempotency-key", "P-ONCE"),
    /// A `read_committed` consumer read a record of an aborted or open transaction.
    AbortedRead = ("aborted-read", "P-WHOLE"),
    /// A record of a committed transaction is missing.
    TornTransaction = ("torn-transaction", "P-WHOLE"),
    /// An offset of an aborted or open transaction was reported as committed.
    AbortedOffset = ("aborted-offset", "P-WHOLE"),
    /// An offset of a committed transaction is missing.
    TornOffset = ("torn-offset", "P-WHOLE"),
    /// A transaction still blocks `read_committed` consumers at the end of the run.
    HangingTransaction = ("hanging-transaction", "P-WHOLE"),
    /// A producer wrote or committed after another instance had taken over its transactional id.
    ZombieProducer = ("zombie-producer", "P-WHOLE"),
    /// An input record has two committed copies.
    CopiedTwice = ("copied-twice", "P-WHOLE"),
    /// The committed copies are not exactly the input records below the committed offset.
    CopyMismatch = ("copy-mismatch", "P-WHOLE"),
    /// A committed offset was reported after a later commit had replaced it.
    LostCommit = ("lost-commit", "P-COMMIT"),
    /// An offset was reported that no member may have committed.
    PhantomCommit = ("phantom-commit", "P-COMMIT"),
    /// A commit of an old generation was accepted after a commit of a newer one.
    ZombieMember = ("zombie-member", "P-COMMIT"),
    /// A group passed a record without delivering it to any member.
    GroupSkipped = ("group-skipped-record", "P-COMMIT"),
    /// A record of a drained queue was neither accepted nor stored as a dead letter.
    LostQueueRecord = ("lost-queue-record", "P-QUEUE"),
    /// A record was delivered after a confirmed accept or reject.
    FinishedRecordDelivered = ("delivered-after-finish", "P-QUEUE"),
    /// A record was delivered while an earlier lease on it was certainly valid.
    OverlappingLeases = ("overlapping-leases", "P-QUEUE"),
    /// Two deliveries of a record have the same delivery count.
    RepeatedDeliveryCount = ("repeated-delivery-count", "P-QUEUE"),
    /// An acknowledgement succeeded although another holder had received the record since.
    StaleAcknowledgement = ("stale-acknowledgement", "P-QUEUE"),
    /// Two leaders were reported for one leader epoch.
    TwoLeaders = ("two-leaders", "P-ONE-LEADER"),
    /// An unclean election happened in a topic that does not allow it.
    UncleanElection = ("unclean-election", "P-ISR"),
    /// Metadata was reported after a later operation had replaced it.
    LostAdminWrite = ("lost-admin-write", "P-METADATA"),
    /// Metadata was reported that no operation may have written.
    PhantomMetadata = ("phantom-metadata", "P-METADATA"),
    /// One schema id names two schemas.
    SchemaIdReused = ("reused-schema-id", "P-SCHEMA"),
    /// A broker did not find a schema id that a client had already received.
    SchemaUnresolved = ("unresolved-schema", "P-SCHEMA"),
    /// A version is incompatible with the previous version of its subject.
    IncompatibleVersion = ("incompatible-version", "P-SCHEMA"),
    /// A version of a subject was lost, replaced or never registered.
    VersionChanged = ("changed-version", "P-SCHEMA"),
    /// A record was deleted that neither retention nor `DeleteRecords` covers.
    PrematureDeletion = ("premature-deletion", "P-TOMBSTONE"),
    /// The log start offset is below that of an acknowledged `DeleteRecords`.
    DeletionUndone = ("undone-deletion", "P-TOMBSTONE"),
    /// A replica serves a key without the tombstone that deleted it.
    ResurrectedKey = ("resurrected-key", "P-COMPACTED"),
    /// A consumer read a record that no producer sent.
    NeverWritten = ("never-written", "P-CORRUPT"),
    /// A broker served a batch with a wrong checksum.
    CorruptBatch = ("corrupt-batch", "P-CORRUPT"),
    /// A broker accepted or served a malformed batch.
    InvalidBatch = ("invalid-batch", "P-VALID"),
    /// A request succeeded without the necessary permission.
    Unauthorized = ("unauthorized-success", "P-ACCESS"),
    /// An error message contains a credential.
    SecretRevealed = ("revealed-secret", "P-SECRET"),
    /// A request that exceeds a limit succeeded.
    LimitIgnored = ("ignored-limit", "P-BOUND"),
}

/// A violation of a guarantee.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Anomaly {
    /// The check that failed.
    pub check: Check,
    /// The partition, resource or schema concerned.
    pub subject: String,
    /// What is wrong.
    pub evidence: String,
    /// The operations that show it. A read lists only the record concerned.
    pub operations: Vec<Event>,
}

impl Anomaly {
    /// Returns the anomaly as a JSON object.
    pub fn to_json(&self) -> Value {
        json!({
            "check": self.check.name(),
            "promise": self.check.promise(),
            "subject": self.subject,
            "evidence": self.evidence,
            "operations": self.operations,
        })
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (promise, name) = (self.check.promise(), self.check.name());
        write!(f, "{promise} ({name}): {}: {}", self.subject, self.evidence)?;
        for operation in &self.operations {
            let line = serde_json::to_string(operation).map_err(|_| fmt::Error)?;
            write!(f, "\n    {line}")?;
        }
        Ok(())
    }
}
