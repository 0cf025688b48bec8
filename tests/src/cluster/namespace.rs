//! [`in_namespace`]: runs a test in private network and mount namespaces.

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use trimaran_test_support::{BIN_DIR, bin_dir, skip};

use super::{Reservation, block_on, bound_command};

/// The variable that tells the test executable that it runs inside the namespaces.
const INSIDE: &str = "TRIMARAN_TEST_IN_NAMESPACE";

/// Runs `body` in a network that has only a loopback interface, and with private mounts. It does so
/// by running the calling test again under `unshare`, so `body` must be that test's only statement.
/// `processes` is the number of nodes that it runs.
pub fn in_namespace<F: AsyncFnOnce() -> Result<()>>(processes: u32, body: F) -> Result<()> {
    if std::env::var_os(INSIDE).is_some() {
        run_command(Command::new("ip").args(["link", "set", "lo", "up"]))?;
        return block_on(body());
    }
    if let Err(error) = run_command(unshare().args(["ip", "link", "set", "lo", "up"])) {
        skip(format!("cannot create a network namespace: {error:#}"));
        return Ok(());
    }
    // The closure's type is named `<crate>::<test>::{{closure}}`.
    let name = std::any::type_name::<F>().trim_end_matches("::{{closure}}");
    let (_, test) = name.split_once("::").context("unexpected type name")?;
    let mut command = unshare();
    command
        .arg(std::env::current_exe()?)
        .env(BIN_DIR, bin_dir()?);
    let _reservation = Reservation::acquire(processes);
    let output = run_command(command.args(["--exact", test]).env(INSIDE, "1"))?;
    ensure!(output.contains(" 1 passed"), "{test} did not run: {output}");
    Ok(())
}

fn unshare() -> Command {
    let mut command = bound_command("unshare".as_ref());
    command.args(["--net", "--mount"]);
    if !rustix::process::geteuid().is_root() {
        command.arg("--map-root-user");
    }
    command
}

/// Runs a command that must succeed, and returns its standard output.
pub fn run_command(command: &mut Command) -> Result<String> {
    let program = command.get_program().display().to_string();
    let output = command.output();
    let output = output.with_context(|| format!("cannot run {program}"))?;
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(
        output.status.success(),
        "{program} failed: {stdout}{stderr}"
    );
    Ok(stdout.into_owned())
}

/// Returns the addresses of all listening TCP sockets in this network namespace.
pub fn listening_addresses() -> Result<BTreeSet<std::net::SocketAddr>> {
    let table = run_command(Command::new("ss").arg("-Hltn"))?;
    let local = table.lines().filter_map(|it| it.split_whitespace().nth(3));
    // `ss` prints a dual-stack wildcard as `*`.
    local
        .map(|it| Ok(it.replace('*', "[::]").parse()?))
        .collect()
}
