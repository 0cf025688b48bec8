//! A model test that applies random sequences of all operations to one log and compares it with a
//! plain `Vec`.
//!
//! * A record is absent only if it is below the log start offset, was truncated, was never synced,
//!   or was removed by the cleaner. The cleaner may remove only a superseded record within the range
//!   that it processed, or a tombstone past its delete horizon. The last value of each key is always
//!   present.
//! * Every record is returned as it was written, bit for bit, at its offset and in order.
//! * Synced records survive a kill, a power cut and a restart, and removed records do not reappear.
//! * The high watermark bounds truncation, retention and compaction, and a batch that a producer
//!   resends is written only once.

use proptest::prelude::*;

mod checks;
mod cleaning;
mod follow;
mod maintenance;
mod model;
mod operation;
mod replica;

use operation::{LogSetup, Operation, PowerLoss, log_setup, operations};
use replica::Replica;

/// Returns the number of cases: few by default, and thousands with `TRIMARAN_LONG=1`.
fn cases() -> u32 {
    if std::env::var_os("PROPTEST_CASES").is_some() {
        ProptestConfig::default().cases
    } else if std::env::var_os("TRIMARAN_LONG").is_some() {
        4000
    } else {
        64
    }
}

fn run(form: LogSetup, operations: &[Operation]) {
    let mut replica = Replica::new(form);
    for operation in operations {
        replica = replica.apply(operation);
        replica.check();
    }
    replica.close(PowerLoss::NOTHING).check();
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(), ..ProptestConfig::default() })]

    #[test]
    fn log_matches_the_model_after_any_operations(form in log_setup(), operations in operations()) {
        run(form, &operations);
    }
}
