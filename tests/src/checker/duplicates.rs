//! P-ONCE: detects duplicate values in the log.
//!
//! A request is written at most once, so a value may appear once per attempt that was not
//! definitely rejected. Without idempotence, retrying after an unknown outcome can cause such
//! duplicates, which are counted but allowed. An idempotent value may be stored again only after
//! its first copy was deleted, because a log derives its producer state from its batches.

use super::Check;
use super::log::Log;
use super::report::Report;
use crate::history::Idempotence;

/// Reports the forbidden duplicates and returns the number of allowed duplicates.
pub(super) fn duplicates(log: &Log<'_>, report: &mut Report) -> usize {
    let retained_from = log.retained_from();
    let mut copies: Vec<_> = log
        .records
        .iter()
        .filter_map(|it| Some((it.write?, it)))
        .collect();
    copies.sort_by_key(|(write, _)| write.first.value);
    let mut allowed = 0;
    for same in copies.chunk_by(|a, b| a.0.first.value == b.0.first.value) {
        let [.., (_, previous), (write, last)] = same else {
            continue;
        };
        let is_allowed = match write.idempotence {
            Idempotence::None => same.len() <= write.attempts,
            Idempotence::Keyed | Idempotence::Sequenced => previous.offset < retained_from,
        };
        if is_allowed {
            allowed += same.len() - 1;
            continue;
        }
        let offsets: Vec<i64> = same.iter().map(|(_, record)| record.offset.0).collect();
        report.add(
            Check::Duplicated,
            log,
            format_args!("value {} is at offsets {offsets:?}", write.first.value),
            &[&previous.first, &last.first],
        );
    }
    allowed
}
