//! Sleeps and receives that block the calling thread. Asynchronous tasks must not call them.

use std::time::Duration;

use parking_lot::MutexGuard;
use tokio::sync::{mpsc, oneshot};

use crate::simulator::{block_on, installed, is_simulated};

/// Blocks for `duration`.
pub fn sleep(duration: Duration) {
    match installed() {
        None => std::thread::sleep(duration),
        Some(simulator) => _ = block_on(simulator, tokio::time::sleep(duration)),
    }
}

/// Blocks for `duration` while holding a mutex whose only purpose is to pace its users. A simulation
/// releases the mutex meanwhile, because a second user would otherwise block the only thread.
pub fn sleep_holding<T>(guard: &mut MutexGuard<'_, T>, duration: Duration) {
    if is_simulated() {
        MutexGuard::unlocked(guard, || sleep(duration));
    } else {
        sleep(duration);
    }
}

/// Blocks until the value arrives. Returns `None` if the sender was dropped.
pub fn receive<T>(receiver: oneshot::Receiver<T>) -> Option<T> {
    match installed() {
        None => receiver.blocking_recv().ok(),
        Some(simulator) => block_on(simulator, receiver)?.ok(),
    }
}

/// Blocks until the next value arrives. Returns `None` if the channel is closed and empty.
pub fn receive_next<T>(receiver: &mut mpsc::Receiver<T>) -> Option<T> {
    match installed() {
        None => receiver.blocking_recv(),
        Some(simulator) => block_on(simulator, receiver.recv())?,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn receive_next_drains_a_closed_channel() {
        let (sender, mut receiver) = mpsc::channel(1);
        sender.try_send(7).unwrap();
        drop(sender);
        assert_eq!(receive_next(&mut receiver), Some(7));
        assert_eq!(receive_next(&mut receiver), None);
    }
}
