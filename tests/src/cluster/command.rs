//! Runs the `trimaran` CLI against a cluster.

use std::process::{Output, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use tokio::process::Command;

use super::{ADMIN, ADMIN_PASSWORD, Cluster, NodeName, find_binary};

/// How long a command may take: some wait until partitions have moved.
const TIMEOUT: Duration = Duration::from_secs(120);

/// How long `trimaran health` may take to reach a state, and the pause before each run.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(45);
const HEALTH_INTERVAL: Duration = Duration::from_millis(250);

impl Cluster {
    /// Runs `trimaran` with `arguments` and returns its standard output.
    ///
    /// # Errors
    /// Fails if the command fails or times out. The error includes a failed command's standard
    /// error.
    pub async fn trimaran(&self, arguments: &[&str]) -> Result<String> {
        let output = self.run(&self.broker_addresses(), arguments).await?;
        let (line, stderr) = (arguments.join(" "), String::from_utf8_lossy(&output.stderr));
        ensure!(
            output.status.success(),
            "`trimaran {line}` failed: {stderr}"
        );
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Repeats a `trimaran` command line until it prints all of `parts`, as its output or as its
    /// error.
    pub async fn wait_for_output(&self, line: &str, parts: &[&str]) -> Result<String> {
        let arguments: Vec<&str> = line.split(' ').collect();
        crate::until(
            &format!("`trimaran {line}` to print {parts:?}"),
            TIMEOUT,
            async || {
                let output = self.run(&self.broker_addresses(), &arguments).await?;
                let text =
                    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
                if parts.iter().all(|part| text.contains(part)) {
                    return Ok(Some(text));
                }
                tokio::time::sleep(HEALTH_INTERVAL).await;
                anyhow::bail!("{text}")
            },
        )
        .await
    }

    /// Runs `trimaran health` through one broker until its output begins with `state` and contains all of
    /// `parts`, and returns that output.
    pub async fn wait_for_health(
        &self,
        broker: u32,
        state: &str,
        parts: &[&str],
    ) -> Result<String> {
        let server = self.node(NodeName::Broker(broker))?.address();
        let what = format!("health to report {state} {parts:?}");
        crate::until(&what, HEALTH_TIMEOUT, async || {
            tokio::time::sleep(HEALTH_INTERVAL).await;
            let output = self.run(&[server.to_owned()], &["health"]).await?;
            let text =
                String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
            let matches = text.starts_with(state) && parts.iter().all(|part| text.contains(part));
            ensure!(matches, "{text}");
            Ok(Some(text))
        })
        .await
    }

    /// Returns a `trimaran` command for the brokers at `servers`. In a secured cluster it logs in as the
    /// administrator, unless the caller overrides `TRIMARAN_USER` and `TRIMARAN_PASSWORD`.
    pub fn command(&self, servers: &[String]) -> Result<Command> {
        let servers: Vec<String> = servers.iter().map(|server| self.url(server, "")).collect();
        let mut command = Command::new(find_binary("trimaran")?);
        command
            .env("TRIMARAN_SERVER", servers.join(","))
            .env("XDG_CONFIG_HOME", self.path())
            .stdin(Stdio::null())
            .kill_on_drop(true);
        if self.is_secure {
            command
                .env("TRIMARAN_CA_FILE", self.ca_file())
                .env("TRIMARAN_USER", ADMIN)
                .env("TRIMARAN_PASSWORD", ADMIN_PASSWORD);
        }
        Ok(command)
    }

    /// Runs `trimaran` for the brokers at `servers`, and returns its output whatever its exit status.
    pub async fn run(&self, servers: &[String], arguments: &[&str]) -> Result<Output> {
        let ended =
            tokio::time::timeout(TIMEOUT, self.command(servers)?.args(arguments).output()).await;
        Ok(ended.with_context(|| format!("`trimaran {}` does not end", arguments.join(" ")))??)
    }
}
