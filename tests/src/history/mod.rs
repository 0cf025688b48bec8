//! The timed history of client requests and responses, which is the checker's only input.

mod attempt;
mod gaps;
mod read;
mod recorder;
mod value_id;

pub use attempt::{Attempt, AttemptOutcome};
pub use gaps::{Gap, longest_gap};
pub use read::{FinalRead, ObservedRecord, Read, RejectedPosition};
pub use recorder::{History, Recorder};
pub use value_id::ValueId;
