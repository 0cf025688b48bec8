//! Starts and joins threads, which are coroutines or tasks in a simulation.

use std::future::poll_fn;
use std::io;
use std::num::NonZero;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::simulator::{Simulator, block_on, installed, is_simulated};

/// The number of cores of a simulated node. It is fixed so that a seed replays on every machine.
const SIMULATED_CORES: usize = 2;

/// Runs `work` on Tokio's blocking threads. Do not abort the returned task: a simulation would
/// interrupt `work`, whereas production lets it finish.
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    spawn_boxed(Box::new(work))
}

/// Takes a boxed closure, because Tokio's task code is compiled once for each type of closure.
fn spawn_boxed<T: Send + 'static>(work: Box<dyn FnOnce() -> T + Send>) -> JoinHandle<T> {
    let Some(simulator) = installed() else {
        return tokio::task::spawn_blocking(work);
    };
    let (sender, result) = oneshot::channel();
    let coroutine = simulator.spawn("blocking", Box::new(move || drop(sender.send(work()))));
    tokio::spawn(async move {
        coroutine.await;
        result.await.expect("a finished coroutine has a result")
    })
}

/// A handle to a thread. Dropping it detaches the thread.
#[derive(Debug)]
pub struct Thread(ThreadKind);

#[derive(Debug)]
enum ThreadKind {
    Real(std::thread::JoinHandle<()>),
    Simulated {
        task: JoinHandle<()>,
        /// Whether the task is being polled. Only the thread's own code can observe `true`.
        is_current: Arc<AtomicBool>,
    },
}

/// Starts a thread called `name`.
///
/// # Errors
/// Fails if the operating system cannot start a thread.
pub fn spawn_thread(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<Thread> {
    let kind = match installed() {
        None => {
            let builder = std::thread::Builder::new().name(name.to_owned());
            ThreadKind::Real(builder.spawn(work)?)
        }
        Some(simulator) => spawn_coroutine(simulator, name, Box::new(work)),
    };
    Ok(Thread(kind))
}

fn spawn_coroutine(
    simulator: &dyn Simulator,
    name: &str,
    work: Box<dyn FnOnce() + Send>,
) -> ThreadKind {
    let mut coroutine = simulator.spawn(name, work);
    let is_current = Arc::new(AtomicBool::new(false));
    let is_polled = Arc::clone(&is_current);
    let task = tokio::spawn(poll_fn(move |context| {
        is_polled.store(true, Ordering::Relaxed);
        let poll = coroutine.as_mut().poll(context);
        is_polled.store(false, Ordering::Relaxed);
        poll
    }));
    ThreadKind::Simulated { task, is_current }
}

impl Thread {
    /// Blocks until the thread has exited. Returns at once if the thread itself calls it.
    ///
    /// # Errors
    /// Returns the payload of the thread's panic.
    pub fn join(self) -> std::thread::Result<()> {
        match self.0 {
            ThreadKind::Real(thread) if thread.thread().id() == std::thread::current().id() => {
                Ok(())
            }
            ThreadKind::Real(thread) => thread.join(),
            ThreadKind::Simulated { task, is_current } => {
                // A panic leaves the flag set.
                if is_current.load(Ordering::Relaxed) && !task.is_finished() {
                    return Ok(());
                }
                match installed().and_then(|simulator| block_on(simulator, task)) {
                    Some(Err(error)) if error.is_panic() => Err(error.into_panic()),
                    _ => Ok(()),
                }
            }
        }
    }
}

/// Runs `future` on a new thread with its own runtime, so that other tasks cannot delay it.
///
/// # Errors
/// Fails if the runtime or the thread cannot be started.
pub fn spawn_isolated(
    name: &str,
    future: impl Future<Output = ()> + Send + 'static,
) -> io::Result<()> {
    if is_simulated() {
        tokio::spawn(future);
        return Ok(());
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    spawn_thread(name, move || runtime.block_on(future)).map(drop)
}

/// Runs `work`, which may block, and catches its panic. A simulation catches nothing, because a
/// simulated crash ends a thread by unwinding it.
///
/// # Errors
/// Returns the payload of the panic.
pub fn catch_panic<T>(work: impl FnOnce() -> T) -> std::thread::Result<T> {
    if is_simulated() {
        return Ok(work());
    }
    catch_unwind(AssertUnwindSafe(work))
}

/// Returns the number of cores that this node can use, which is at least 1.
pub fn parallelism() -> usize {
    if is_simulated() {
        return SIMULATED_CORES;
    }
    std::thread::available_parallelism().map_or(1, NonZero::get)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::receive;

    fn thread_name() -> Option<String> {
        std::thread::current().name().map(str::to_owned)
    }

    #[tokio::test]
    async fn blocking_work_runs_on_another_thread() {
        let worker = spawn_blocking(|| std::thread::current().id());
        assert_ne!(worker.await.unwrap(), std::thread::current().id());
    }

    #[test]
    fn join_returns_the_panic_of_a_thread() {
        let thread = spawn_thread("worker", || std::panic::panic_any(thread_name())).unwrap();
        let payload = thread.join().unwrap_err();
        assert_eq!(payload.downcast_ref(), Some(&Some("worker".to_owned())));
    }

    #[test]
    fn thread_that_joins_itself_does_not_wait() {
        let (handle_sender, handle) = oneshot::channel::<Thread>();
        let (result_sender, result) = oneshot::channel();
        let thread = spawn_thread("worker", move || {
            let joined = receive(handle).unwrap().join();
            result_sender.send(joined.is_ok()).unwrap();
        });
        handle_sender.send(thread.unwrap()).unwrap();
        assert_eq!(receive(result), Some(true));
    }

    #[test]
    fn isolated_future_has_its_own_thread_and_timers() {
        let (sender, name) = oneshot::channel();
        let future = async move {
            tokio::time::sleep(std::time::Duration::ZERO).await;
            sender.send(thread_name()).unwrap();
        };
        spawn_isolated("session", future).unwrap();
        assert_eq!(receive(name), Some(Some("session".to_owned())));
    }

    #[test]
    fn catch_panic_returns_the_result_or_the_payload() {
        assert_eq!(catch_panic(|| 7).unwrap(), 7);
        let payload = catch_panic::<()>(|| std::panic::panic_any(8_u8)).unwrap_err();
        assert_eq!(payload.downcast_ref(), Some(&8_u8));
    }
}
