//! P-ORDER: all acknowledgements and reads of an offset must agree on its value.

use super::Check;
use super::log::Log;
use super::report::Report;

pub(super) fn two_values(log: &Log<'_>, report: &mut Report) {
    for (one, other) in log.records.iter().zip(log.records.iter().skip(1)) {
        if one.offset == other.offset {
            report.add(
                Check::TwoValues,
                log,
                format_args!(
                    "offset {} held {} and {}",
                    one.offset, one.content, other.content
                ),
                &[&one.first, &other.first],
            );
        }
    }
}
