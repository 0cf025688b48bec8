//! [`Server`]: a server process with its own temporary directory.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rustix::process::Signal;
use tempfile::TempDir;

use super::process::{assert_no_panic, check_for_panic, read_log};
use super::{NETWORK_THREADS, Process, Reservation, bound_command, find_binary, free_port};

/// The limit on every wait. It is generous because a loaded machine must not fail a test.
const TIMEOUT: Duration = Duration::from_secs(90);

/// The text that `trimaran-server` logs once all its roles serve.
pub const READY_LINE: &str = "Kafka Server started";

/// Returns a loopback address with an unused port.
pub fn local_address() -> Result<String> {
    Ok(format!("127.0.0.1:{}", free_port()?))
}

/// A server that can be started repeatedly. The public fields apply at the next start. Dropping it
/// kills the process and prints its log, which the test runner shows if the test fails.
pub struct Server {
    /// The executable's name.
    pub program: &'static str,
    /// The content of the properties file. If it is empty, the server gets no file.
    pub properties: BTreeMap<String, String>,
    /// The arguments after those that name the properties file.
    pub arguments: Vec<String>,
    /// The whole environment, apart from `PATH`.
    pub variables: BTreeMap<String, String>,
    /// The uid and gid to run as, if not this process's.
    pub user: Option<u32>,
    /// The address at which clients reach the Kafka listener.
    pub address: String,
    process: Option<Process>,
    directory: TempDir,
    _reservation: Reservation,
}

impl Server {
    /// Returns a `trimaran-server` without any configuration.
    pub fn unconfigured() -> Result<Self> {
        Ok(Self {
            program: "trimaran-server",
            properties: BTreeMap::new(),
            arguments: Vec::new(),
            variables: BTreeMap::new(),
            user: None,
            address: "localhost:9092".to_owned(),
            directory: tempfile::tempdir()?,
            process: None,
            _reservation: Reservation::acquire(1),
        })
    }

    /// Returns a single combined node on free loopback ports, with its data in `self.path("data")`.
    pub fn combined() -> Result<Self> {
        let mut server = Self::unconfigured()?;
        let (kafka, controller) = (local_address()?, local_address()?);
        let (http, inter_node) = (local_address()?, local_address()?);
        let listeners = format!(
            "PLAINTEXT://{kafka},CONTROLLER://{controller},HTTP://{http},INTER_NODE://{inter_node}"
        );
        server.set("process.roles", "broker,controller");
        server.set("node.id", "1");
        server.set("listeners", listeners);
        server.set("controller.listener.names", "CONTROLLER");
        server.set("controller.quorum.voters", format!("1@{controller}"));
        server.set("log.dirs", server.path("data").display());
        server.set("num.network.threads", NETWORK_THREADS);
        server.address = kafka;
        Ok(server)
    }

    /// Returns a `trimaran-controller` that is the only voter, with its data in `self.path("data")`.
    pub fn controller(address: &str) -> Result<Self> {
        let mut server = Self::unconfigured()?;
        server.program = "trimaran-controller";
        server.set("node.id", "1");
        server.set("controller.quorum.voters", format!("1@{address}"));
        server.set("metadata.log.dir", server.path("data").display());
        Ok(server)
    }

    /// Returns a `trimaran-broker` on free loopback ports, with its data in `self.path("data")`.
    pub fn broker(controller: &str) -> Result<Self> {
        let mut server = Self::unconfigured()?;
        server.program = "trimaran-broker";
        server.address = local_address()?;
        server.set("node.id", "1");
        server.set("controller.quorum.bootstrap.servers", controller);
        server.set("log.dirs", server.path("data").display());
        server.set("num.network.threads", NETWORK_THREADS);
        server.set("listeners.kafka", server.address.clone());
        server.set("listeners.client", local_address()?);
        server.set("listeners.inter_node", local_address()?);
        Ok(server)
    }

    /// Returns a path in the server's temporary directory, which is also its working directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Returns the address of the HTTP listener of [`Self::combined`].
    pub fn http_address(&self) -> Result<&str> {
        let mut listeners = self
            .properties
            .get("listeners")
            .into_iter()
            .flat_map(|it| it.split(','));
        listeners
            .find_map(|it| it.strip_prefix("HTTP://"))
            .context("no HTTP listener")
    }

    /// Returns the id of the running process.
    pub fn process_id(&self) -> Result<u32> {
        Ok(self
            .process
            .as_ref()
            .context("the server does not run")?
            .id())
    }

    /// Sets a key of the properties file.
    pub fn set(&mut self, key: &str, value: impl ToString) {
        self.properties.insert(key.to_owned(), value.to_string());
    }

    /// Sets an environment variable.
    pub fn set_variable(&mut self, name: &str, value: impl ToString) {
        self.variables.insert(name.to_owned(), value.to_string());
    }

    /// Starts the process with an empty log, and does not wait for it.
    pub fn spawn(&mut self) -> Result<()> {
        ensure!(self.process.is_none(), "the server is already running");
        let mut command = bound_command(&find_binary(self.program)?);
        command.current_dir(self.directory.path());
        if let Some(user) = self.user {
            // Another user may be unable to enter the build directory.
            let copy = self.path(self.program);
            let program = find_binary("trimaran")?.canonicalize()?;
            if !copy.exists() && fs::hard_link(&program, &copy).is_err() {
                fs::copy(&program, &copy)?;
            }
            command = bound_command(&Path::new(".").join(self.program));
            command.current_dir(self.directory.path());
            command.uid(user).gid(user);
        }
        if !self.properties.is_empty() {
            let lines = self.properties.iter();
            let lines: Vec<_> = lines
                .map(|(key, value)| format!("{key}={value}\n"))
                .collect();
            fs::write(self.path("server.properties"), lines.concat())?;
            command.args(["--config", "server.properties"]);
        }
        let log = self.path("server.log");
        fs::write(&log, "")?;
        command
            .args(&self.arguments)
            .env_clear()
            .envs(std::env::var_os("PATH").map(|path| ("PATH", path)))
            .envs(&self.variables);
        self.process = Some(Process::spawn(command, &log)?);
        Ok(())
    }

    /// Starts the process and waits until it serves.
    pub async fn start(&mut self) -> Result<()> {
        self.spawn()?;
        self.wait_until_ready().await
    }

    /// Waits until the process serves. A `trimaran-controller` only has to listen.
    pub async fn wait_until_ready(&mut self) -> Result<()> {
        let text = match self.program {
            "trimaran-broker" => ": serving",
            "trimaran-controller" => "controller starts",
            _ => READY_LINE,
        };
        self.wait_for_log(text).await
    }

    /// Waits until the log contains `text`, and fails at once if the process exits without it.
    pub async fn wait_for_log(&mut self, text: &str) -> Result<()> {
        let what = format!("the log line '{text}'");
        let log = self.path("server.log");
        let poll = async || Ok(read_log(&log).contains(text).then_some(()));
        self.process()?.wait_until(&what, TIMEOUT, poll).await
    }

    /// Sends a signal to the process.
    pub fn signal(&mut self, signal: Signal) -> Result<()> {
        self.process()?.signal(signal)
    }

    /// Waits for the process to exit. Returns its status, or `None` if a signal ended it.
    pub async fn wait_for_exit(&mut self) -> Result<Option<i32>> {
        let status = self.process()?.wait_for_exit("the server", TIMEOUT).await?;
        self.process = None;
        check_for_panic(&self.log())?;
        Ok(status.code())
    }

    /// Sends SIGTERM, and fails unless the process exits with status 0.
    pub async fn stop(&mut self) -> Result<()> {
        self.signal(Signal::TERM)?;
        let status = self.wait_for_exit().await?;
        ensure!(status == Some(0), "the exit status is {status:?}");
        Ok(())
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub async fn kill(&mut self) -> Result<()> {
        self.signal(Signal::KILL)?;
        self.wait_for_exit().await.map(drop)
    }

    /// Runs the process until it exits by itself with `expected`, and returns its output.
    pub async fn run_until_exit(&mut self, expected: i32) -> Result<String> {
        self.spawn()?;
        let status = self.wait_for_exit().await?;
        ensure!(status == Some(expected), "the exit status is {status:?}");
        Ok(self.log())
    }

    /// Returns the standard output and standard error of the latest start.
    pub fn log(&self) -> String {
        read_log(&self.path("server.log"))
    }

    /// Returns the lines of the log that contain `text`.
    pub fn log_lines(&self, text: &str) -> Vec<String> {
        let log = self.log();
        let lines = log.lines().filter(|line| line.contains(text));
        lines.map(str::to_owned).collect()
    }

    fn process(&mut self) -> Result<&mut Process> {
        self.process.as_mut().context("the server is not running")
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        eprintln!("--- {} at {}\n{}", self.program, self.address, self.log());
        assert_no_panic(&self.program, &self.log());
    }
}
