//! The behaviour of the interface once a simulator is installed, which affects the whole process.

use std::pin::Pin;
use std::sync::Once;
use std::task::{Context, Waker};
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use tokio::sync::oneshot;
use trimaran_runtime::{
    Condvar, Simulator, catch_panic, receive, spawn_blocking, spawn_thread, wall_clock,
};

/// Runs work on the stack of its task, so that no caller can be suspended.
struct InlineSimulator;

impl Simulator for InlineSimulator {
    fn spawn(
        &self,
        _name: &str,
        work: Box<dyn FnOnce() + Send>,
    ) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(async move { work() })
    }

    fn block_on(&self, future: Pin<&mut dyn Future<Output = ()>>) {
        let _ = future.poll(&mut Context::from_waker(Waker::noop()));
    }

    fn wall_clock(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_secs(7)
    }
}

fn install() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| trimaran_runtime::install(&InlineSimulator));
}

#[test]
fn wall_clock_is_the_simulators() {
    install();
    assert_eq!(wall_clock(), InlineSimulator.wall_clock());
}

#[tokio::test]
async fn blocking_work_and_threads_stay_on_the_simulators_thread() {
    install();
    let current = || std::thread::current().id();
    assert_eq!(spawn_blocking(current).await.unwrap(), current());
    let (sender, id) = oneshot::channel();
    spawn_thread("worker", move || sender.send(current()).unwrap()).unwrap();
    assert_eq!(id.await.unwrap(), current());
}

#[tokio::test]
async fn panic_is_not_caught_and_reaches_the_task() {
    install();
    let task = spawn_blocking(|| catch_panic::<()>(|| std::panic::panic_any(8_u8)).is_err());
    let payload = task.await.unwrap_err().into_panic();
    assert_eq!(payload.downcast_ref(), Some(&8_u8));
}

#[tokio::test]
async fn join_returns_the_panic_of_a_finished_thread() {
    install();
    let (sender, exited) = oneshot::channel::<()>();
    let work = move || {
        let _sender = sender;
        std::panic::panic_any(8_u8);
    };
    let thread = spawn_thread("worker", work).unwrap();
    assert!(exited.await.is_err());
    assert_eq!(thread.join().unwrap_err().downcast_ref(), Some(&8_u8));
}

#[tokio::test]
async fn waits_return_if_the_caller_cannot_be_suspended() {
    install();
    let (sender, receiver) = oneshot::channel::<u8>();
    assert_eq!(receive(receiver), None);
    assert!(sender.is_closed());
    let (checks, changed) = (Mutex::new(0), Condvar::new());
    let count_check = |checks: &mut u8| {
        *checks += 1;
        true
    };
    changed.wait_while(&mut checks.lock(), count_check);
    assert_eq!(*checks.lock(), 1);
    // The first wait consumes the notification, and the condition is checked again.
    changed.notify_one();
    changed.wait_while_for(&mut checks.lock(), count_check, Duration::from_secs(3_600));
    assert_eq!(*checks.lock(), 3);
}
