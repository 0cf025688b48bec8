//! [`ReportedStall`]: deduplicates warnings about a stalled follower, which retries indefinitely and would otherwise flood the broker's log.

use trimaran_types::{LeaderEpoch, Offset};

/// The last logged position and cause.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ReportedStall {
    /// Boxed because stalls are rare.
    last: Option<Box<(Option<LeaderEpoch>, Offset, String)>>,
}

impl ReportedStall {
    /// Returns whether this position and cause differ from the last ones logged, and records them.
    pub(super) fn should_log(
        &mut self,
        leader_epoch: Option<LeaderEpoch>,
        log_end: Offset,
        cause: &str,
    ) -> bool {
        let is_known = self.last.as_ref().is_some_and(|last| {
            (last.0, last.1, last.2.as_str()) == (leader_epoch, log_end, cause)
        });
        if !is_known {
            self.last = Some(Box::new((leader_epoch, log_end, cause.to_owned())));
        }
        !is_known
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stall_is_logged_once_per_position_and_cause() {
        let mut stall = ReportedStall::default();
        let (one, two) = (Some(LeaderEpoch(1)), Some(LeaderEpoch(2)));
        let table = [
            (one, 5, "a", true),
            (one, 5, "a", false),
            (one, 5, "b", true),
            (one, 6, "b", true),
            (two, 6, "b", true),
            (two, 6, "b", false),
            (None, 6, "b", true),
        ];
        for (number, (epoch, end, cause, should_log)) in table.into_iter().enumerate() {
            assert_eq!(
                stall.should_log(epoch, Offset(end), cause),
                should_log,
                "{number}"
            );
        }
    }
}
