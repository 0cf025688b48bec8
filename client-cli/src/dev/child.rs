//! [`Child`]: starts, signals and waits for the process of one node.

use std::fs::{File, OpenOptions};
use std::io::{Read as _, Seek as _, SeekFrom, Write as _};
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::time::{Duration, SystemTime};

use rustix::process::{Pid, Signal, kill_process};
use tokio::process::Command;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::event::{Event, NodeRun};
use super::layout::Layout;
use super::node_name::{DevNodeName, DevNodeRole};

/// How long a node may take to stop before it is killed. It exceeds the time needed to transfer
/// leadership.
const STOP_TIMEOUT: Duration = Duration::from_secs(40);

/// A log file larger than this many bytes is rotated at the next start.
const LOG_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// The variable with further settings for every broker, as `KEY=VALUE` separated by spaces.
const BROKER_SETTINGS_VARIABLE: &str = "TRIMARAN_DEV_BROKER_SETTINGS";

fn setting_arguments(role: DevNodeRole, broker_settings: &[String]) -> Vec<String> {
    let settings = match role {
        DevNodeRole::Broker => std::env::var(BROKER_SETTINGS_VARIABLE).unwrap_or_default(),
        DevNodeRole::Controller => return Vec::new(),
    };
    settings
        .split_whitespace()
        .chain(broker_settings.iter().map(String::as_str))
        .map(|setting| format!("--set={setting}"))
        .collect()
}

/// How to stop a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StopMode {
    /// Sends SIGTERM, then SIGKILL after a timeout.
    Stop,
    /// Sends SIGKILL.
    Kill,
}

/// A process that was started.
#[derive(Debug)]
pub(super) struct Child {
    pub(super) pid: u32,
    stop_requests: mpsc::Sender<StopMode>,
}

impl Child {
    /// Starts the node of `run`. Its exit is reported as [`Event::Exited`].
    pub(super) fn start(
        layout: &Layout,
        broker_settings: &[String],
        run: NodeRun,
        events: mpsc::Sender<Event>,
    ) -> std::io::Result<Self> {
        let node = run.node;
        let log = open_log(&layout.log_path(node), node)?;
        let mut process = Command::new(trimaran_platform::own_executable()?)
            .arg0("trimaran")
            .args([
                "dev",
                "node",
                "--parent",
                &std::process::id().to_string(),
                "--",
            ])
            .arg(node.role.program().name())
            .arg("--config")
            .arg(layout.config_path(node))
            .args(setting_arguments(node.role, broker_settings))
            // The output goes to a log file, so disable colour codes.
            .env("NO_COLOR", "1")
            .stdin(Stdio::piped())
            .stdout(log.try_clone()?)
            .stderr(log)
            // Use a separate process group, so that the supervisor handles Ctrl-C and stops the
            // brokers first.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()?;
        let pid = process.id().unwrap_or(0);
        let (stop_requests, mut received) = mpsc::channel(4);
        tokio::spawn(async move {
            // The node may be killed when this pipe closes, and waiting would close it.
            let _pipe = process.stdin.take();
            let status = wait_for_exit(&mut process, &mut received).await;
            // The send fails only if the supervisor has already exited.
            let _ = events.send(Event::Exited(run, status)).await;
        });
        Ok(Self { pid, stop_requests })
    }

    /// Requests that the process stop. Does nothing if it has already exited.
    pub(super) fn stop(&self, stop: StopMode) {
        // A full queue already holds enough requests to stop the process.
        let _ = self.stop_requests.try_send(stop);
    }
}

async fn wait_for_exit(
    process: &mut tokio::process::Child,
    stop_requests: &mut mpsc::Receiver<StopMode>,
) -> String {
    let mut kill_at: Option<Instant> = None;
    loop {
        let deadline = kill_at.unwrap_or_else(Instant::now);
        tokio::select! {
            status = process.wait() => return describe(status),
            Some(mode) = stop_requests.recv() => match mode {
                StopMode::Stop => {
                    terminate(process);
                    kill_at = Some(Instant::now() + STOP_TIMEOUT);
                }
                StopMode::Kill => kill(process),
            },
            () = tokio::time::sleep_until(deadline), if kill_at.is_some() => {
                kill(process);
                kill_at = None;
            }
        }
    }
}

/// Sends SIGTERM. The pid cannot be reused until the process is reaped, which only the caller does.
fn terminate(process: &tokio::process::Child) {
    let pid = process
        .id()
        .and_then(|id| i32::try_from(id).ok())
        .and_then(Pid::from_raw);
    if let Some(pid) = pid {
        // Sending the signal fails only if the process has already exited.
        let _ = kill_process(pid, Signal::TERM);
    }
}

fn kill(process: &mut tokio::process::Child) {
    // This can only fail for a process that has exited.
    let _ = process.start_kill();
}

fn describe(status: std::io::Result<ExitStatus>) -> String {
    match status {
        Ok(status) => status.to_string(),
        Err(error) => format!("cannot get the exit status: {error}"),
    }
}

fn open_log(path: &Path, node: DevNodeName) -> std::io::Result<File> {
    if path.metadata().is_ok_and(|log| log.len() > LOG_BYTES_MAX) {
        std::fs::rename(path, path.with_extension("log.old"))?;
    }
    let mut log = OpenOptions::new().create(true).append(true).open(path)?;
    let now = humantime::format_rfc3339_millis(SystemTime::now());
    writeln!(log, "=== {node} starts at {now} ===")?;
    Ok(log)
}

/// Returns the last non-empty lines of a log, for reporting an unexpected exit.
pub(super) fn last_lines(path: &Path, count: usize) -> Vec<String> {
    const TAIL_BYTES: u64 = 8 * 1024;
    let read = || -> std::io::Result<String> {
        let mut log = File::open(path)?;
        let length = log.metadata()?.len();
        log.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES)))?;
        let mut bytes = Vec::new();
        log.take(TAIL_BYTES).read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    };
    let text = read().unwrap_or_default();
    let lines: Vec<&str> = text
        .lines()
        .filter(|line| !line.trim().is_empty())
        .collect();
    let skipped = lines.len().saturating_sub(count);
    lines
        .into_iter()
        .skip(skipped)
        .map(ToOwned::to_owned)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_lines_returns_the_final_non_empty_lines() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("x.log");
        assert!(last_lines(&path, 3).is_empty());
        let text: String = (0..5_000).map(|n| format!("line {n}\n\n")).collect();
        std::fs::write(&path, text).unwrap();
        assert_eq!(last_lines(&path, 2), ["line 4998", "line 4999"]);
    }
}
