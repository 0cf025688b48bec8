//! P-ORDER: offsets follow real time, and the order in which an idempotent producer sends.
//!
//! Only acknowledged writes are compared, because a write with an unknown outcome may be appended
//! late. A retried value counts from its first attempt, because the final response may refer to
//! that attempt's record.

use std::collections::HashMap;

use trimaran_types::Offset;

use super::Check;
use super::log::Log;
use super::report::Report;
use super::timeline::Timeline;
use crate::history::{Attempt, Idempotence};

/// Compares each write with the highest offset that was acknowledged before it started.
pub(super) fn out_of_order(log: &Log<'_>, report: &mut Report) {
    let acks: Timeline<Offset, &Attempt> = log
        .records
        .iter()
        .filter_map(|record| record.ack.map(|ack| (ack.completed, record.offset, ack)))
        .collect();
    for record in &log.records {
        if let (Some(ack), Some(write)) = (record.ack, record.write)
            && let Some((highest, earlier)) = acks.highest_before(write.first.invoked)
            && highest >= record.offset
        {
            report.add(
                Check::OutOfOrder,
                log,
                format_args!(
                    "value {} was sent after {} was acknowledged at {highest}, but was written \
                     at {}",
                    ack.value, earlier.value, record.offset
                ),
                &[&earlier, &ack],
            );
        }
    }
}

/// Finds records that overtook an earlier record of their producer. Deletion can remove a
/// producer's state, so deleted records are not compared.
pub(super) fn overtaken(log: &Log<'_>, report: &mut Report) {
    let mut previous: HashMap<u32, &Attempt> = HashMap::new();
    for record in log.range(log.retained_from(), Offset(i64::MAX)) {
        if let (Some(ack), Some(write)) = (record.ack, record.write)
            && write.idempotence == Idempotence::Sequenced
            && let Some(before) = previous.insert(ack.value.producer, ack)
            && before.value.sequence > ack.value.sequence
        {
            report.add(
                Check::ProducerOrder,
                log,
                format_args!(
                    "value {} is stored before value {}",
                    before.value, ack.value
                ),
                &[&before, &ack],
            );
        }
    }
}
