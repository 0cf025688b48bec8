//! The timed history of client requests and responses, which is the checker's only input.
//!
//! All clients of a run use one clock. A request that failed or timed out has an unknown outcome,
//! unless its error guarantees that it had no effect.

mod admin;
mod attempt;
mod event;
mod gaps;
mod group;
mod json_lines;
mod micros;
mod outcome;
mod queue;
mod read;
mod recorder;
mod schema;
mod transaction;
mod value_id;

pub use admin::{
    AdminRead, AdminWrite, Defect, DeleteRecords, InvalidRequest, Leadership, Secret, TopicSettings,
};
pub use attempt::{Attempt, AttemptOutcome, CopySource, Idempotence};
pub use event::{Event, History};
pub use gaps::{Gap, longest_gap};
pub use group::{OffsetCommit, OffsetFetch};
pub use outcome::Outcome;
pub use queue::{Acknowledgement, Delivery, Disposition, DrainedQueue};
pub use read::{EndOffset, FinalRead, ObservedRecord, Read, RejectedPosition, UnreadableBatch};
pub use recorder::Recorder;
pub use schema::{SchemaLookup, SchemaRegistration, SubjectVersions};
pub use transaction::{ProducerInit, Transaction, TransactionOutcome};
pub use value_id::ValueId;
