//! [`Dev`]: starts a cluster with `trimaran dev` and runs shell commands against it.

use std::path::Path;
use std::process::{Command, ExitStatus, Output, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rustix::process::Signal;
use serde_json::Value;
use trimaran_test_support::{BIN_DIR, PortBlock, bin_dir, skip};

use super::process::{assert_no_panic, read_log};
use super::{NETWORK_THREADS, Process, Reservation, bound_command, find_binary};

/// Timeout for starting the cluster, and for each command.
const TIMEOUT: Duration = Duration::from_secs(90);

/// A development cluster in a temporary directory. Its nodes exit when it is dropped.
pub struct Dev {
    process: Option<Process>,
    dir: tempfile::TempDir,
    size_arguments: [String; 2],
    http: String,
    kafka: String,
    block: PortBlock,
    _reservation: Reservation,
}

impl Dev {
    /// Starts a new cluster with further `arguments`, and waits until it is ready.
    pub async fn start(controllers: u32, brokers: u32, arguments: &[&str]) -> Result<Self> {
        let mut dev = Self {
            block: PortBlock::reserve()?,
            _reservation: Reservation::acquire(controllers + brokers),
            process: None,
            dir: tempfile::tempdir()?,
            size_arguments: [
                format!("--controllers={controllers}"),
                format!("--brokers={brokers}"),
            ],
            http: String::new(),
            kafka: String::new(),
        };
        let base_port = format!("--base-port={}", dev.base_port());
        dev.launch(&[arguments, &[&base_port]].concat()).await?;
        Ok(dev)
    }

    /// Returns the address of the first Kafka listener.
    pub fn kafka(&self) -> &str {
        &self.kafka
    }

    /// Returns the cluster's `--base-port`.
    pub fn base_port(&self) -> u16 {
        self.block.ports().start
    }

    /// Sends a signal to `trimaran dev`, and waits for it to exit.
    pub async fn stop(&mut self, signal: Signal) -> Result<ExitStatus> {
        let mut process = self.process.take().context("trimaran dev is not running")?;
        process.signal(signal)?;
        process.wait_for_exit("trimaran dev", TIMEOUT).await
    }

    /// Starts a stopped cluster with no other arguments than its initial size.
    pub async fn resume(&mut self) -> Result<()> {
        self.launch(&[]).await
    }

    /// Stops the cluster with SIGINT, like Ctrl-C, and resumes it.
    pub async fn restart(&mut self) -> Result<()> {
        let status = self.stop(Signal::INT).await?;
        ensure!(status.success(), "trimaran dev exited with {status}");
        self.resume().await
    }

    /// Runs `trimaran dev`, waits until the cluster is ready, and stores its addresses.
    pub async fn launch(&mut self, arguments: &[&str]) -> Result<()> {
        let [report, log] = ["dev-out.json", "dev.log"].map(|name| self.dir.path().join(name));
        std::fs::write(&report, "")?;
        let mut command = bound_command(&find_binary("trimaran")?);
        command
            .args(["dev", "--output", "json"])
            .args(&self.size_arguments)
            .args(arguments)
            .current_dir(self.dir.path())
            .envs([broker_settings()])
            .env(BIN_DIR, bin_dir()?);
        let process = self
            .process
            .insert(Process::spawn_with_outputs(command, &report, &log)?);
        let poll = async || Ok(serde_json::from_str::<Value>(&read_log(&report)).ok());
        let ready = process.wait_until("trimaran dev to be ready", TIMEOUT, poll);
        let status = ready.await.with_context(|| read_log(&log))?;

        let nodes = status["nodes"].as_array().context("no nodes")?;
        let broker = nodes.iter().find(|node| node["node"] == "broker-1");
        let address = broker.context("no broker-1")?["address"].as_str();
        address.context("no address")?.clone_into(&mut self.http);
        let kafka = status["bootstrap_servers"].as_str();
        let first = kafka.and_then(|all| all.split(',').next());
        first
            .context("no bootstrap servers")?
            .clone_into(&mut self.kafka);
        Ok(())
    }

    /// Runs a shell command in the cluster's directory, replacing the default addresses with the
    /// cluster's actual ones.
    pub fn shell(&self, command: &str) -> Result<Output> {
        let command = command
            .replace("localhost:8082", &self.http)
            .replace("localhost:9092", &self.kafka);
        shell_in(self.dir.path(), &command)
    }

    /// Runs a command like [`Dev::shell`], and returns its standard output if it succeeds.
    pub fn run(&self, command: &str) -> Result<String> {
        let output = self.shell(command)?;
        let (stdout, stderr) = (
            String::from_utf8(output.stdout)?,
            String::from_utf8_lossy(&output.stderr),
        );
        ensure!(output.status.success(), "{command}: {stderr}{stdout}");
        Ok(stdout)
    }
}

impl Drop for Dev {
    fn drop(&mut self) {
        let node_logs = std::fs::read_dir(self.dir.path().join(".trimaran-dev/logs"));
        let node_logs = node_logs
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path());
        for log in node_logs.chain([self.dir.path().join("dev.log")]) {
            assert_no_panic(&log.display(), &read_log(&log));
        }
    }
}

/// Returns the variable that gives the brokers of `trimaran dev` their threads.
fn broker_settings() -> (&'static str, String) {
    (
        "TRIMARAN_DEV_BROKER_SETTINGS",
        format!("num.network.threads={NETWORK_THREADS}"),
    )
}

/// Runs a shell script in `dir` with the programs under test on its path. The script sees neither the
/// profiles nor the connection variables of the user who runs the tests.
pub fn shell_in(dir: &Path, script: &str) -> Result<Output> {
    let path = std::env::var("PATH").unwrap_or_default();
    let mut command = Command::new("timeout");
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("TRIMARAN_") {
            command.env_remove(name);
        }
    }
    let output = command
        .args([&TIMEOUT.as_secs().to_string(), "bash", "-euo", "pipefail"])
        .args(["-c", script])
        .current_dir(dir)
        .env("PATH", format!("{}:{path}", bin_dir()?.display()))
        .envs([broker_settings()])
        .env("XDG_CONFIG_HOME", dir.join(".config"))
        .stdin(Stdio::null())
        .output()?;
    Ok(output)
}

/// Returns whether kcat is installed. If it is not, the calling test is reported as skipped.
pub fn has_kcat() -> bool {
    let is_installed = Command::new("kcat").arg("-V").output().is_ok();
    if !is_installed {
        skip("kcat is not installed");
    }
    is_installed
}
