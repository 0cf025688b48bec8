//! The proposer: the single task through which every metadata change passes.
//!
//! It is active only on the leader, after an entry of the leader's term is applied, so the image
//! has every earlier change. It decides against the image plus uncommitted proposals, so many
//! changes can be in flight, and batches queued changes into one entry. A caller gets its response
//! once its entry and everything it depends on are committed and applied. If a proposal fails, all
//! dependent proposals fail too, and the proposer restarts from the image once nothing is in
//! flight.
//!
//! Safety does not depend on this task: each entry carries the term and position it was decided on
//! (the guard), and replay rejects it anywhere else.

mod handle;
mod pending;
mod task;

pub(crate) use handle::{Confirm, ProposeError, Proposer};
pub(crate) use task::{ProposerTask, UncleanElections};
