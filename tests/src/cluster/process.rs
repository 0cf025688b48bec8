//! [`Process`]: a child process that dies with this process, even if it is killed.
//!
//! Linux sends the parent-death signal when the spawning *thread* exits, so one long-lived thread
//! spawns all children. `setpriv` sets that signal and then executes the program under the same
//! process id. Without `setpriv`, children are only killed on drop.

use std::fs::OpenOptions;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{LazyLock, mpsc};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use rustix::process::{Pid, Signal, kill_process};

type Reply = mpsc::SyncSender<std::io::Result<Child>>;

static SPAWNER: LazyLock<mpsc::Sender<(Command, Reply)>> = LazyLock::new(|| {
    let (jobs, inbox) = mpsc::channel::<(Command, Reply)>();
    std::thread::spawn(move || {
        while let Ok((mut command, reply)) = inbox.recv() {
            // If the caller has gone, the child handle is dropped with the reply.
            let _ = reply.send(command.spawn());
        }
    });
    jobs
});

static HAS_SETPRIV: LazyLock<bool> = LazyLock::new(|| {
    Command::new("setpriv")
        .args(["--pdeathsig", "KILL", "true"])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status()
        .is_ok_and(|status| status.success())
});

/// Returns a command for `program` that is killed when this process exits, if `setpriv` is
/// available.
pub fn bound_command(program: &Path) -> Command {
    if *HAS_SETPRIV {
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL"]).arg(program);
        command
    } else {
        Command::new(program)
    }
}

/// A child process, which is killed on drop.
#[derive(Debug)]
pub struct Process(Child);

impl Process {
    /// Starts a [`bound_command`], and appends its standard output and standard error to `log`.
    pub fn spawn(command: Command, log: &Path) -> Result<Self> {
        Self::spawn_with_outputs(command, log, log)
    }

    /// Starts a [`bound_command`], and appends its two outputs to these files.
    pub fn spawn_with_outputs(mut command: Command, stdout: &Path, stderr: &Path) -> Result<Self> {
        let open = |path: &Path| {
            let file = OpenOptions::new().create(true).append(true).open(path);
            file.with_context(|| format!("cannot write {}", path.display()))
        };
        command.stdin(Stdio::null());
        command.stdout(open(stdout)?).stderr(open(stderr)?);
        let (reply, result) = mpsc::sync_channel(1);
        let sent = SPAWNER.send((command, reply));
        sent.context("the spawner thread has exited")?;
        let child = result.recv().context("the spawner thread has exited")?;
        child.map(Self).context("cannot start the process")
    }

    /// Returns the process id.
    pub fn id(&self) -> u32 {
        self.0.id()
    }

    /// Sends a signal to the process.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        kill_process(Pid::from_child(&self.0), signal).context("cannot signal the process")
    }

    /// Returns the exit status if the process has exited.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.0.try_wait().ok()?
    }

    /// Waits for the process, which errors call `name`, to exit.
    pub async fn wait_for_exit(&mut self, name: &str, timeout: Duration) -> Result<ExitStatus> {
        let what = format!("{name} to exit");
        crate::until(&what, timeout, async || Ok(self.exit_status())).await
    }

    /// Polls as [`until`](crate::until) does, but fails at once if the process exits first.
    pub async fn wait_until<T>(
        &mut self,
        what: &str,
        timeout: Duration,
        mut poll: impl AsyncFnMut() -> Result<Option<T>>,
    ) -> Result<T> {
        let outcome = crate::until(what, timeout, async || {
            match (self.exit_status(), poll().await) {
                (_, Ok(Some(value))) => Ok(Some(Ok(value))),
                (Some(status), _) => Ok(Some(Err(status))),
                (None, pending) => pending.map(|_| None),
            }
        });
        match outcome.await? {
            Ok(value) => Ok(value),
            Err(status) => {
                bail!("the process exited with {status} while the test waited for {what}")
            }
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both calls fail only if the process has already exited.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns the contents of a log file, which are empty if it does not exist.
pub(super) fn read_log(path: &Path) -> String {
    String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned()
}

/// Fails if the log reports a panic, such as a failed assertion.
pub(super) fn check_for_panic(log: &str) -> Result<()> {
    let is_panic =
        |line: &str| line.contains("panicked at") || line.contains("has overflowed its stack");
    let report = log.lines().skip_while(|line| !is_panic(line));
    let report: Vec<&str> = report.take(2).collect();
    anyhow::ensure!(report.is_empty(), "{}", report.join(" "));
    Ok(())
}

/// Fails the test from a destructor if the log of `node` reports a panic. A test that is failing
/// already only prints it, because a second panic would abort all tests.
pub(super) fn assert_no_panic(node: &dyn std::fmt::Display, log: &str) {
    if let Err(report) = check_for_panic(log) {
        assert!(std::thread::panicking(), "{node} panicked: {report}");
        eprintln!("{node} panicked: {report}");
    }
}
