//! Starts child processes that die with this process, even if it is killed.
//!
//! Linux sends the parent-death signal when the spawning *thread* exits, so one long-lived thread
//! spawns all children. `setpriv` sets that signal and then executes the program under the same
//! process id. Without `setpriv`, children are only killed on drop.

use std::process::{Child, Command, Stdio};
use std::sync::{LazyLock, mpsc};

use anyhow::{Context as _, Result};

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
pub fn bound_command(program: &std::path::Path) -> Command {
    if *HAS_SETPRIV {
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL"]).arg(program);
        command
    } else {
        Command::new(program)
    }
}

/// Spawns `command` on the long-lived spawner thread.
pub(super) fn spawn(command: Command) -> Result<Child> {
    let (reply, result) = mpsc::sync_channel(1);
    SPAWNER
        .send((command, reply))
        .context("the spawner thread has exited")?;
    result
        .recv()
        .context("the spawner thread has exited")?
        .context("cannot start the process")
}
