//! Calls `trimaran` by the names of Kafka's scripts, as Compose files do. The expected output is that
//! of Kafka 4.4's own tools.

mod administration;
mod consumers;
mod controllers;
mod logins;
mod records;
mod storage;

use std::process::Stdio;

use anyhow::{Context as _, Result, ensure};
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;
use trimaran_tests::cluster::find_binary;

/// One call of a script.
struct Call(Command);

impl Call {
    /// The words of `line` are the script's name and its arguments.
    fn new(line: &str) -> Result<Self> {
        let mut words = line.split_whitespace();
        let mut command = Command::new(find_binary("trimaran")?);
        command.arg0(words.next().context("no script")?);
        command.args(words).env_clear().kill_on_drop(true);
        command.stdin(Stdio::piped());
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        Ok(Self(command))
    }

    fn variable(mut self, name: &str, value: &str) -> Self {
        self.0.env(name, value);
        self
    }

    /// Returns standard output and standard error, if the script exits with `status`.
    async fn run(mut self, input: &str, status: i32) -> Result<(String, String)> {
        let mut child = self.0.spawn()?;
        let mut stdin = child.stdin.take().context("no input")?;
        stdin.write_all(input.as_bytes()).await?;
        drop(stdin);
        let output = child.wait_with_output().await?;
        let (out, error) = (
            String::from_utf8(output.stdout)?,
            String::from_utf8(output.stderr)?,
        );
        let actual = output.status;
        ensure!(
            actual.code() == Some(status),
            "{:?}: {actual}\n{out}{error}",
            self.0
        );
        Ok((out, error))
    }
}

/// Returns the standard output of a script that must succeed.
async fn output(line: &str) -> Result<String> {
    Ok(Call::new(line)?.run("", 0).await?.0)
}

/// Fails unless a script exits with status 1 and prints `cause`.
async fn assert_fails(line: &str, cause: &str) -> Result<()> {
    let (out, error) = Call::new(line)?.run("", 1).await?;
    ensure!(
        out.contains(cause) || error.contains(cause),
        "{line}: {out}{error}"
    );
    Ok(())
}
