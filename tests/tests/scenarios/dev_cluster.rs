//! [`Dev`]: starts a cluster with `trimaran dev` and runs shell commands against it.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use trimaran_tests::cluster::find_binary;

/// Timeout for starting the cluster, and for each command.
const TIMEOUT: Duration = Duration::from_secs(90);

/// The file that receives the readiness report of `trimaran dev`.
const READY_REPORT_FILE: &str = "dev-out.json";

/// A development cluster in a temporary directory.
pub(crate) struct Dev {
    dir: tempfile::TempDir,
    bin_dir: PathBuf,
    process: Child,
    http: String,
    kafka: String,
}

impl Dev {
    /// Starts `trimaran dev` with these arguments, and waits until it is ready.
    pub(crate) fn start(arguments: &[&str]) -> Result<Self> {
        let dir = tempfile::tempdir()?;
        let bin_dir = bin_dir()?;
        let process = spawn_dev(dir.path(), &bin_dir, arguments)?;
        let mut dev = Self {
            dir,
            bin_dir,
            process,
            http: String::new(),
            kafka: String::new(),
        };
        dev.load_addresses()?;
        Ok(dev)
    }

    /// Stops the cluster with SIGINT, like Ctrl-C, and starts it again.
    pub(crate) fn restart(&mut self, arguments: &[&str]) -> Result<()> {
        let pid = i32::try_from(self.process.id())
            .ok()
            .and_then(Pid::from_raw);
        kill_process(pid.context("no process id")?, Signal::INT)?;
        let status = self.process.wait()?;
        ensure!(status.success(), "trimaran dev exited with {status}");
        self.process = spawn_dev(self.dir.path(), &self.bin_dir, arguments)?;
        self.load_addresses()
    }

    /// Waits until the cluster is ready and stores its addresses.
    fn load_addresses(&mut self) -> Result<()> {
        let status_json = self.wait_until_ready(&self.dir.path().join(READY_REPORT_FILE))?;
        let nodes = status_json["nodes"].as_array().context("no nodes")?;
        let broker = nodes.iter().find(|node| node["node"] == "broker-1");
        let address = broker.context("no broker-1")?["address"].as_str();
        address.context("no address")?.clone_into(&mut self.http);
        let kafka = status_json["bootstrap_servers"].as_str();
        let first = kafka.and_then(|all| all.split(',').next());
        first
            .context("no bootstrap servers")?
            .clone_into(&mut self.kafka);
        Ok(())
    }

    fn wait_until_ready(&mut self, out: &Path) -> Result<Value> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Ok(status_json) = serde_json::from_str(&std::fs::read_to_string(out)?) {
                return Ok(status_json);
            }
            if let Some(status) = self.process.try_wait()? {
                bail!("trimaran dev exited with {status}");
            }
            ensure!(Instant::now() < deadline, "trimaran dev is not ready");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Runs a shell command in the cluster's directory, replacing the default addresses with the
    /// cluster's actual ones.
    pub(crate) fn shell(&self, command: &str) -> Result<Output> {
        let command = command
            .replace("localhost:8082", &self.http)
            .replace("localhost:9092", &self.kafka);
        shell_in(self.dir.path(), &command)
    }

    /// Runs a command like [`Dev::shell`], and returns its standard output if it succeeds.
    pub(crate) fn run(&self, command: &str) -> Result<String> {
        let output = self.shell(command)?;
        let (stdout, stderr) = (
            String::from_utf8(output.stdout)?,
            String::from_utf8_lossy(&output.stderr),
        );
        ensure!(output.status.success(), "{command}: {stderr}{stdout}");
        Ok(stdout)
    }
}

/// Runs a shell script in `dir` with the programs under test on its path. The script sees neither the
/// profiles nor the connection variables of the user who runs the tests.
pub(crate) fn shell_in(dir: &Path, script: &str) -> Result<Output> {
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
        .env("XDG_CONFIG_HOME", dir.join(".config"))
        .stdin(Stdio::null())
        .output()?;
    Ok(output)
}

/// Returns whether kcat is installed.
pub(crate) fn has_kcat() -> bool {
    Command::new("kcat").arg("-V").output().is_ok()
}

fn bin_dir() -> Result<PathBuf> {
    let program = find_binary("trimaran")?;
    let dir = program.parent();
    Ok(dir
        .context("the binary has no parent directory")?
        .to_owned())
}

fn spawn_dev(dir: &Path, bin_dir: &Path, arguments: &[&str]) -> Result<Child> {
    let process = Command::new(bin_dir.join("trimaran"))
        .args(["dev", "--output", "json"])
        .args(arguments)
        .current_dir(dir)
        .env("TRIMARAN_BIN_DIR", bin_dir)
        .stdin(Stdio::null())
        .stdout(std::fs::File::create(dir.join(READY_REPORT_FILE))?)
        .spawn()?;
    Ok(process)
}

impl Drop for Dev {
    fn drop(&mut self) {
        // The nodes exit when their parent process does.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
