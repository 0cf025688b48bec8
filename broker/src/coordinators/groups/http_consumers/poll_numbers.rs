//! [`PollNumbers`]: the numbers of a consumer's recent polls, which reveal retries and delayed
//! requests.

use std::collections::VecDeque;

/// How many numbers are remembered, for clients and brokers that choose them at random.
const RECENT_MAX: usize = 64;
/// How far below the latest number a client that counts its polls may have been.
const COUNTED_DISTANCE_MAX: u64 = 1 << 24;
/// The highest number at which a client may start to count again.
const RESTART_MAX: u64 = 1;
/// Lower random numbers may recur by chance.
const UNIQUE_MIN: u64 = 1 << 32;

/// The numbers that a consumer's polls have used since the coordinator loaded it.
#[derive(Debug, Default)]
pub(super) struct PollNumbers {
    /// The number of the latest read, if it had one.
    latest: Option<u64>,
    /// Oldest first.
    recent: VecDeque<u64>,
}

impl PollNumbers {
    /// Records the start of a read, and returns whether it repeats the number of the previous one.
    pub(super) fn start(&mut self, number: Option<u64>) -> bool {
        let is_retry = number.is_some() && number == self.latest;
        self.latest = number;
        let Some(number) = number.filter(|_| !is_retry) else {
            return is_retry;
        };
        if self.may_have_used(number) {
            // The client has started to count again.
            self.recent.clear();
        }
        if self.recent.len() == RECENT_MAX {
            self.recent.pop_front();
        }
        self.recent.push_back(number);
        false
    }

    /// Returns whether an earlier poll may have had this number, also at an earlier coordinator.
    pub(super) fn may_have_used(&self, number: u64) -> bool {
        if self.recent.is_empty() {
            return number > RESTART_MAX && number < UNIQUE_MIN;
        }
        let distance = self.recent.back().and_then(|last| last.checked_sub(number));
        distance.is_some_and(|it| it <= COUNTED_DISTANCE_MAX) || self.recent.contains(&number)
    }

    /// Returns whether the client has moved on from this number, and no longer waits for its response.
    pub(super) fn is_outdated(&self, number: u64) -> bool {
        let mut newest_first = self.recent.iter().rev();
        let (Some(&last), Some(&previous)) = (newest_first.next(), newest_first.next()) else {
            return false;
        };
        let is_counting = previous.checked_add(1) == Some(last);
        number > RESTART_MAX
            && number != last
            && ((is_counting && self.may_have_used(number))
                || (number >= UNIQUE_MIN && self.recent.contains(&number)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(polls: impl IntoIterator<Item = u64>) -> PollNumbers {
        let mut numbers = PollNumbers::default();
        for number in polls {
            assert!(!numbers.start(Some(number)));
        }
        numbers
    }

    #[test]
    fn only_the_number_of_the_previous_read_is_a_retry() {
        let mut numbers = after([1, 2]);
        assert!(numbers.start(Some(2)));
        assert!(!numbers.start(None));
        assert!(!numbers.start(None));
        assert!(!numbers.start(Some(2)));
    }

    #[test]
    fn counting_client_may_have_used_every_lower_number() {
        let numbers = after(500..=1_000);
        let used = [1, 999, 1_000, 1_001].map(|number| numbers.may_have_used(number));
        assert_eq!(used, [true, true, true, false]);
    }

    #[test]
    fn counting_client_may_have_used_its_number_at_an_earlier_coordinator() {
        let used = [1, 2, 500, 7 << 40].map(|number| after([]).may_have_used(number));
        assert_eq!(used, [false, true, true, false]);
    }

    #[test]
    fn random_numbers_count_as_used_only_if_they_occurred() {
        let numbers = after([7 << 40, 3 << 40, 5 << 40]);
        let used = [7 << 40, 3 << 40, 4 << 40].map(|number| numbers.may_have_used(number));
        assert_eq!(used, [true, true, false]);
    }

    #[test]
    fn counted_numbers_before_the_latest_are_outdated_unless_they_restart_the_count() {
        let numbers = after(500..=1_000);
        let outdated = [0, 1, 2, 999, 1_000, 1_001].map(|number| numbers.is_outdated(number));
        assert_eq!(outdated, [false, false, true, true, false, false]);
    }

    #[test]
    fn random_numbers_are_outdated_only_if_they_cannot_recur_by_chance() {
        let numbers = after([7 << 40, 300, 5 << 40]);
        let outdated = [7 << 40, 300, 4 << 40, 5 << 40].map(|number| numbers.is_outdated(number));
        assert_eq!(outdated, [true, false, false, false]);
    }

    #[test]
    fn client_can_start_to_count_again() {
        assert!(!after([1, 2, 3, 1]).may_have_used(2));
    }
}
