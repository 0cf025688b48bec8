//! Replaces the C library's `clock_gettime` and `getrandom`, and makes the simulator's other calls
//! to that library.
//!
//! The linker prefers an executable's symbols to the library's, so all Rust code in the process
//! calls these two functions. They simulate only on the simulation's thread.
//!
//! | user | source of its seed |
//! |---|---|
//! | `HashMap`, `imbl`, tokio's `select!` | `getrandom`, through the standard library |
//! | `rand`, `uuid` | `getrandom`, which the `getrandom` crate finds with `dlsym` |
//! | `ahash` | the same, and addresses |
//! | `foldhash` | addresses and the wall clock |
//! | `ring` | a raw system call, which is not replaced; only TLS and logins use it |
//!
//! [`disable_address_randomization`] makes the addresses repeatable.

#![expect(unsafe_code, reason = "the module defines and calls C functions")]
#![cfg_attr(
    not(target_os = "linux"),
    allow(unused, reason = "the simulator runs only on Linux")
)]

use std::backtrace::Backtrace;
use std::cell::Cell;
use std::io;
use std::os::unix::thread::JoinHandleExt as _;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use libc::{c_int, c_uint, c_ulong, c_void, clockid_t, timespec};

use super::random;

/// The monotonic clock at the start of the run. It is not zero, so that a node can subtract
/// a timeout from the current time.
const UPTIME_AT_START: Duration = Duration::from_secs(1_000_000);

thread_local! {
    static IS_SIMULATED: Cell<bool> = const { Cell::new(false) };
    /// The instant at which the run started.
    static ORIGIN: Cell<Option<Instant>> = const { Cell::new(None) };
    static RANDOM_CALLS: Cell<u64> = const { Cell::new(0) };
}

/// Simulates time and randomness on this thread, and verifies that both replacements are in effect.
pub(super) fn enable() -> Result<(), &'static str> {
    IS_SIMULATED.set(true);
    ORIGIN.set(Some(Instant::now()));
    if std::time::UNIX_EPOCH.elapsed().ok() != Some(super::START_SINCE_EPOCH) {
        return Err("the simulator's clock_gettime is not in use; link it dynamically with glibc");
    }
    let calls_before = RANDOM_CALLS.get();
    rand::random::<u64>();
    if RANDOM_CALLS.get() == calls_before {
        return Err("the simulator's getrandom is not in use; the linker must export that symbol");
    }
    Ok(())
}

/// Returns the time since the start on the paused clock of the current tokio runtime, if any.
pub(super) fn process_clock() -> Option<Duration> {
    let origin = ORIGIN.get()?;
    // Outside a runtime, tokio would call `clock_gettime` again.
    tokio::runtime::Handle::try_current().ok()?;
    Some(tokio::time::Instant::now().into_std() - origin)
}

/// # Safety
/// `time` must be valid for a write.
#[cfg(target_os = "linux")]
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    let now = match (IS_SIMULATED.get(), clock) {
        (true, libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE) => super::since_epoch(),
        (true, libc::CLOCK_MONOTONIC | libc::CLOCK_MONOTONIC_COARSE | libc::CLOCK_BOOTTIME) => {
            UPTIME_AT_START + super::elapsed()
        }
        // SAFETY: The system call has the same contract as this function.
        _ => return unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time) } as c_int,
    };
    let now = timespec {
        tv_sec: now.as_secs() as libc::time_t,
        tv_nsec: now.subsec_nanos().into(),
    };
    // SAFETY: The caller guarantees that `time` is valid.
    unsafe { time.write(now) };
    0
}

/// # Safety
/// `buffer` must be valid for a write of `length` bytes.
#[cfg(target_os = "linux")]
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut c_void, length: usize, flags: c_uint) -> isize {
    if !IS_SIMULATED.get() {
        // SAFETY: The system call has the same contract as this function.
        return unsafe { libc::syscall(libc::SYS_getrandom, buffer, length, flags) } as isize;
    }
    RANDOM_CALLS.set(RANDOM_CALLS.get() + 1);
    for index in 0..length {
        // SAFETY: The caller guarantees that the first `length` bytes are valid.
        unsafe { buffer.cast::<u8>().add(index).write(random::next() as u8) };
    }
    length as isize
}

/// Returns the real CPU time that this process has used.
pub(crate) fn cpu_time() -> Duration {
    let mut time = timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    // SAFETY: `time` is valid for a write.
    unsafe { libc::clock_gettime(libc::CLOCK_PROCESS_CPUTIME_ID, &raw mut time) };
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// Gives fixed addresses to the programs that this thread, or a thread that it starts later, runs.
///
/// # Errors
/// Fails if the system forbids it, as Docker's default seccomp profile does.
#[cfg(target_os = "linux")]
pub(crate) fn disable_address_randomization() -> io::Result<()> {
    // SAFETY: The call only sets a flag of this thread.
    match unsafe { libc::personality(libc::ADDR_NO_RANDOMIZE as c_ulong) } {
        -1 => Err(io::Error::last_os_error()),
        _ => Ok(()),
    }
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn disable_address_randomization() -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Makes a stuck thread print its backtrace. The process must exit afterwards.
pub(crate) fn request_backtrace<T>(thread: &JoinHandle<T>) {
    extern "C" fn print_backtrace(_signal: c_int) {
        eprintln!("{}", Backtrace::force_capture());
    }
    let handler = print_backtrace as extern "C" fn(c_int) as libc::sighandler_t;
    // SAFETY: The handle keeps the thread's id valid. The handler allocates, so it can deadlock a
    // thread that was inside the allocator, but the caller has given up on that thread.
    unsafe {
        libc::signal(libc::SIGUSR1, handler);
        libc::pthread_kill(thread.as_pthread_t(), libc::SIGUSR1);
    }
}
