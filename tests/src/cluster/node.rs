//! [`Node`]: one process of the cluster, running or not.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use rustix::process::Signal;

use super::layout::{NodeLayout, toml};
use super::process::read_log;
use super::{NodeName, Process, bound_command, find_binary};

/// A cluster node. Its files persist across restarts of its process.
#[derive(Debug)]
pub struct Node {
    name: NodeName,
    program: &'static str,
    layout: NodeLayout,
    process: Option<Process>,
    extra_arguments: Vec<String>,
    environment: Vec<(String, OsString)>,
}

impl Node {
    pub(super) fn new(
        name: NodeName,
        layout: NodeLayout,
        environment: Vec<(String, OsString)>,
    ) -> Self {
        Self {
            name,
            program: name.program(),
            layout,
            process: None,
            extra_arguments: Vec::new(),
            environment,
        }
    }

    /// Returns the node's name.
    pub const fn name(&self) -> NodeName {
        self.name
    }

    /// Returns the client listener of a broker, or the only listener of a controller.
    pub fn address(&self) -> &str {
        &self.layout.address
    }

    /// Returns the Kafka listener address, which is empty for a controller.
    pub fn kafka_address(&self) -> &str {
        &self.layout.kafka_address
    }

    /// Returns the inter-node listener address.
    pub fn inter_node_address(&self) -> &str {
        &self.layout.inter_node_address
    }

    /// Returns the path of the configuration file.
    pub fn config_path(&self) -> &Path {
        &self.layout.config
    }

    /// Returns the path of the data directory.
    pub fn data_path(&self) -> &Path {
        &self.layout.data
    }

    /// Sets the configuration file to use from the next start.
    pub fn use_config(&mut self, config: PathBuf) {
        self.layout.config = config;
    }

    /// Sets the program to run from the next start.
    pub fn use_program(&mut self, program: &'static str) {
        self.program = program;
    }

    /// Sets `key` in the generated configuration file, for the next start.
    pub fn set(&self, key: &str, value: impl ToString) -> Result<()> {
        self.replace_setting(key, &toml(&[(key.to_owned(), value.to_string())]))
    }

    /// Removes `key` from the generated configuration file.
    pub fn unset(&self, key: &str) -> Result<()> {
        self.replace_setting(key, "")
    }

    /// Replaces a broker's two client listeners with `listeners`, whose entries are `NAME://host:port`.
    pub fn set_client_listeners(&self, listeners: &[String]) -> Result<()> {
        self.unset("listeners.client")?;
        self.unset("listeners.kafka")?;
        self.set("listeners", listeners.join(","))
    }

    fn replace_setting(&self, key: &str, line: &str) -> Result<()> {
        let (text, start) = (
            std::fs::read_to_string(&self.layout.config)?,
            format!("{key} = "),
        );
        let others = text
            .split_inclusive('\n')
            .filter(|line| !line.starts_with(&start));
        Ok(std::fs::write(
            &self.layout.config,
            others.chain([line]).collect::<String>(),
        )?)
    }

    /// Adds arguments, such as `--set key=value`, to every later start.
    pub fn add_arguments(&mut self, arguments: impl IntoIterator<Item = String>) {
        self.extra_arguments.extend(arguments);
    }

    /// Overrides the node's addresses, to match a configuration file that the harness did not
    /// generate.
    pub fn use_addresses(&mut self, address: String, inter_node_address: String) {
        self.layout.address = address;
        self.layout.inter_node_address = inter_node_address;
    }

    /// Returns the process id, or `None` if the node is not running.
    pub fn process_id(&self) -> Option<u32> {
        self.process.as_ref().map(Process::id)
    }

    /// Starts the process. Its output is appended to its log.
    pub fn start(&mut self) -> Result<()> {
        if self.process.is_some() {
            bail!("{} is already running", self.name);
        }
        let mut command = bound_command(&find_binary(self.program)?);
        command
            .arg("--config")
            .arg(&self.layout.config)
            .args(&self.extra_arguments)
            .env("RUST_BACKTRACE", "1")
            .envs(self.environment.iter().cloned());
        let process = Process::spawn(command, &self.layout.log);
        self.process = Some(process.context(self.name)?);
        Ok(())
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub fn kill(&mut self) -> Result<()> {
        self.process()?;
        self.process = None;
        Ok(())
    }

    /// Sends SIGSTOP, which suspends the process and leaves its connections open.
    pub fn pause(&mut self) -> Result<()> {
        self.process()?.signal(Signal::STOP)
    }

    /// Sends SIGCONT to resume a paused process.
    pub fn resume(&mut self) -> Result<()> {
        self.process()?.signal(Signal::CONT)
    }

    /// Sends SIGTERM and waits for the process to exit.
    ///
    /// # Errors
    /// Fails if the node is not running or does not exit within `timeout`. After a timeout the
    /// process is left running.
    pub async fn terminate(&mut self, timeout: Duration) -> Result<ExitStatus> {
        self.process()?.signal(Signal::TERM)?;
        self.wait_for_exit(timeout).await
    }

    /// Waits for the process to exit.
    pub async fn wait_for_exit(&mut self, timeout: Duration) -> Result<ExitStatus> {
        let name = self.name.to_string();
        let status = self.process()?.wait_for_exit(&name, timeout).await?;
        self.process = None;
        Ok(status)
    }

    /// Returns the exit status if the process has exited unexpectedly.
    #[must_use]
    pub fn unexpected_exit(&mut self) -> Option<ExitStatus> {
        let status = self.process.as_mut()?.exit_status()?;
        self.process = None;
        Some(status)
    }

    /// Deletes the data directory to simulate a disk replacement.
    pub fn wipe(&mut self) -> Result<()> {
        if self.process.is_some() {
            bail!("cannot wipe the disk of {} while it is running", self.name);
        }
        std::fs::remove_dir_all(&self.layout.data)
            .with_context(|| format!("cannot remove {}", self.layout.data.display()))
    }

    /// Returns the contents of the node's log file.
    pub fn log(&self) -> String {
        read_log(&self.layout.log)
    }

    pub(super) fn process(&mut self) -> Result<&mut Process> {
        let process = self.process.as_mut();
        process.with_context(|| format!("{} is not running", self.name))
    }
}
