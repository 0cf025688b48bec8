//! Checks that unsynced data is bounded and is flushed in steps, regardless of the flush settings.

use std::sync::Arc;

use trimaran_commit_log::{Log, LogConfig, LogContext, UnsyncedBudget, UnsyncedLimits};
use trimaran_types::Offset;

use crate::rig::{Rig, flush, log_in};

/// Opens two logs that have no flush policy and share one budget.
fn logs(rigs: &[Rig; 2], limits: UnsyncedLimits) -> ([Log; 2], Arc<UnsyncedBudget>) {
    let budget = Arc::new(UnsyncedBudget::new(limits));
    let open = |rig: &Rig| {
        let unsynced = Arc::clone(&budget);
        let context = rig.context();
        let context = LogContext {
            unsynced,
            ..context
        };
        let config = LogConfig {
            flush_messages: u64::MAX,
            segment_bytes: 1 << 20,
            ..rig.config.clone()
        };
        log_in(&context, &rig.dir(), &config)
    };
    ([open(&rigs[0]), open(&rigs[1])], budget)
}

#[test]
fn log_without_a_flush_policy_needs_a_flush_after_each_step() {
    let rigs = [Rig::new(), Rig::new()];
    let limits = UnsyncedLimits {
        step_bytes: 10_000,
        bytes_max: 1 << 20,
    };
    let ([mut log, other], budget) = logs(&rigs, limits);
    for _ in 0..3 {
        rigs[0].fill(&mut log, 9, 1000);
        assert!(!log.is_flush_due());
        rigs[0].fill(&mut log, 1, 1000);
        assert!(log.is_flush_due() && !log.must_throttle_appends());
        assert!(budget.bytes() > 10_000);
        flush(&mut log);
        assert!(!log.is_flush_due());
        assert_eq!(budget.bytes(), 0);
    }
    assert!(!other.is_flush_due());
    // Truncation releases the unsynced bytes from the budget.
    rigs[0].fill(&mut log, 5, 1000);
    log.truncate_to(Offset(31)).unwrap();
    assert_eq!(budget.bytes(), 0);
    rigs[0].fill(&mut log, 5, 1000);
    drop(log);
    assert_eq!(budget.bytes(), 0);
}

#[test]
fn over_budget_only_logs_with_unsynced_data_must_flush() {
    let rigs = [Rig::new(), Rig::new()];
    let limits = UnsyncedLimits {
        step_bytes: 1 << 20,
        bytes_max: 10_000,
    };
    let ([mut first, mut second], _) = logs(&rigs, limits);
    rigs[0].fill(&mut first, 10, 1000);
    assert!(first.is_flush_due() && first.must_throttle_appends());
    assert!(!second.is_flush_due() && !second.must_throttle_appends());
    rigs[1].fill(&mut second, 1, 10);
    assert!(second.is_flush_due() && second.must_throttle_appends());
    flush(&mut first);
    assert!(!second.is_flush_due() && !second.must_throttle_appends());
}
