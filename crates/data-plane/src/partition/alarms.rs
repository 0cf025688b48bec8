//! [`Alarms`]: flags that signal a problem in some replica, so that the broker need not poll thousands of healthy ones.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// A flag for one kind of problem. A replica raises it after updating its status, and the monitor
/// clears it before scanning the statuses, so no problem is missed.
#[derive(Debug, Default)]
pub(crate) struct Alarm(AtomicBool);

impl Alarm {
    /// Signals a new or continuing problem.
    pub(crate) fn raise(&self) {
        self.0.store(true, Ordering::Release);
    }

    /// Clears the flag and returns whether it was raised.
    pub(crate) fn take(&self) -> bool {
        self.0.swap(false, Ordering::AcqRel)
    }
}

/// The alarms that all replicas of a broker share.
#[derive(Debug, Default)]
pub struct Alarms {
    /// A replica has failed, or its owner has exited.
    pub(crate) failed: Alarm,
    /// A replica is out of disk space.
    pub(crate) out_of_space: Alarm,
}

/// Raises the `failed` alarm when the owner exits, including by a panic.
#[derive(Debug)]
pub(super) struct AlarmOnDrop(pub(super) Arc<Alarms>);

impl Drop for AlarmOnDrop {
    fn drop(&mut self) {
        self.0.failed.raise();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropping_the_guard_raises_the_alarm_once() {
        let alarms = Arc::new(Alarms::default());
        assert!(!alarms.failed.take());
        drop(AlarmOnDrop(Arc::clone(&alarms)));
        assert_eq!([alarms.failed.take(), alarms.failed.take()], [true, false]);
        assert!(!alarms.out_of_space.take());
    }
}
