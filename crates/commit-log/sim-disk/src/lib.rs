//! Disk implementations for tests. [`SimDisk`] is an in-memory disk that can simulate a power cut
//! at any point. [`RuledDisk`] wraps the real file system and can fail, delay or count each call.
//! [`NodeDisk`] is an in-memory disk for long simulations of a whole cluster.
//! [`logs`] has helpers that open and flush logs in tests and benchmarks.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]
#![expect(
    missing_docs,
    reason = "undocumented items have self-explanatory names"
)]

mod fingerprint;
pub mod logs;
mod node_disk;
mod power_cut;
mod ruled;
mod seeded;
mod sim_disk;

pub use node_disk::{FailingCalls, NodeDisk, VolumeSnapshot};
pub use power_cut::{Coverage, CrashOutcome, Limits, PowerCut, Subsets};
pub use ruled::{Call, CallAction, Rule, RuledDisk, errno};
pub use seeded::Seeded;
pub use sim_disk::{Fault, GateGuard, HeldCall, Names, Node, Op, SimDisk, Tree};

/// Returns whether `TRIMARAN_LONG=1` is set, which enables many more test cases.
pub fn is_long() -> bool {
    std::env::var_os("TRIMARAN_LONG").is_some_and(|value| value == "1")
}
