//! [`PollNumbers`]: recognises the retries of a client that numbers its polls.
//!
//! A number names a request, not a response, so it proves less than a token: a repeated number is
//! either a retry or a delayed attempt whose response nobody reads.

use super::ReadError;

/// The highest number at which a client may start to count again.
const RESTART_MAX: u64 = 1;

/// The attempts with one number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Poll {
    number: u64,
    /// Whether the number followed its predecessor. Clients may also choose numbers at random.
    is_counted: bool,
    /// Whether the client may have a response.
    has_response: bool,
    /// Whether the current attempt started after that response.
    is_repeated: bool,
    /// Whether a later response had records that the first one lacked.
    has_diverged: bool,
}

/// What a new read means for the records that are not acknowledged yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Continuation {
    Acknowledge,
    /// The client may lack them, and gets them in a copy of the previous response.
    Repeat,
    /// The client may lack them, and has moved on.
    Rewind,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct PollNumbers {
    latest: Option<Poll>,
    /// The poll before a restart. If the client continues from it, the restart was a delayed request.
    interrupted: Option<Poll>,
}

impl PollNumbers {
    /// Records the start of a read.
    pub(super) fn start(&mut self, number: Option<u64>) -> Result<Continuation, ReadError> {
        let has_diverged = self.latest.is_some_and(|it| it.has_diverged);
        let mut continuation = if has_diverged {
            Continuation::Rewind
        } else {
            Continuation::Acknowledge
        };
        let Some(number) = number else {
            *self = Self::default();
            return Ok(continuation);
        };
        let follows = |poll: Poll| poll.number.checked_add(1) == Some(number);
        let continues = |poll: Poll| poll.number == number || follows(poll);
        if !self.latest.is_some_and(continues) {
            let count = self.interrupted.or(self.latest);
            if count.is_some_and(continues) {
                (self.latest, continuation) = (self.interrupted.take(), Continuation::Rewind);
            } else if count
                .is_some_and(|it| it.is_counted && number > RESTART_MAX && number < it.number)
            {
                return Err(ReadError::Outdated(number));
            }
        } else if self.latest.is_some_and(|it| it.number == number) {
            continuation = Continuation::Repeat;
        }
        match &mut self.latest {
            Some(poll) if poll.number == number => poll.is_repeated = poll.has_response,
            latest => {
                let is_restart = |it: &Poll| number <= RESTART_MAX && it.number > RESTART_MAX;
                self.interrupted = self.interrupted.or(*latest).filter(is_restart);
                let is_counted = latest.is_some_and(follows);
                *latest = Some(Poll {
                    number,
                    is_counted,
                    has_response: false,
                    is_repeated: false,
                    has_diverged: false,
                });
            }
        }
        Ok(continuation)
    }

    /// Records that the client may have received a response to the latest number.
    pub(super) const fn record_response(&mut self, has_new_records: bool) {
        if let Some(poll) = &mut self.latest {
            poll.has_response = true;
            poll.has_diverged |= poll.is_repeated && has_new_records;
        }
    }

    pub(super) fn is_repeated(&self) -> bool {
        self.latest.is_some_and(|it| it.is_repeated)
    }
}

#[cfg(test)]
mod tests {
    use super::Continuation::{Acknowledge, Repeat, Rewind};
    use super::*;

    #[test]
    fn last_number_is_judged_by_the_earlier_ones() {
        for (numbers, expected) in [
            (&[1, 2][..], Ok(Acknowledge)),
            (&[1, 2, 2], Ok(Repeat)),
            (&[1, 2, 9], Ok(Acknowledge)),
            (&[900, 70, 8], Ok(Acknowledge)),
            (&[5, 6, 4], Err(ReadError::Outdated(4))),
            (&[5, 6, 0, 1, 2], Ok(Acknowledge)),
            (&[1, 2, 1, 2], Ok(Acknowledge)),
            (&[5, 6, 1, 1, 7], Ok(Rewind)),
            (&[5, 6, 1, 6], Ok(Rewind)),
            (&[5, 6, 1, 5], Err(ReadError::Outdated(5))),
        ] {
            let mut state = PollNumbers::default();
            let results: Vec<_> = numbers.iter().map(|it| state.start(Some(*it))).collect();
            assert_eq!(results.last(), Some(&expected), "{numbers:?}");
        }
    }
}
