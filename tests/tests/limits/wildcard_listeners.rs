//! Tests that nodes with wildcard listeners log a security warning and advertise a routable
//! address. They run in a separate network namespace, so no port is opened on the host.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use trimaran_tests::cluster::find_binary;

/// A script that adds a non-loopback address and then runs a program.
const NETWORK_SETUP_SCRIPT: &str =
    "ip link set lo up && ip address add 10.20.30.40/24 dev lo && exec \"$@\"";

fn in_network_namespace(program: &str) -> Command {
    let mut command = Command::new("unshare");
    command.args([
        "--user",
        "--map-root-user",
        "--net",
        "sh",
        "-c",
        NETWORK_SETUP_SCRIPT,
    ]);
    command.args(["sh", program]);
    command
}

/// Runs a node with `config` until its log contains `last`, checks that it logged the security
/// warning, and returns the log.
fn run_until_logged(program: &str, config: &str, last: &str) -> Result<String> {
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("node.properties");
    let data = dir.path().join("data");
    std::fs::write(&file, format!("{config}log.dirs={}\n", data.display()))?;
    let program = find_binary(program)?;
    let mut command = in_network_namespace(&program.display().to_string());
    command.arg("--config").arg(&file).stderr(Stdio::piped());
    let mut node = command.spawn()?;
    let mut log = String::new();
    for line in BufReader::new(node.stderr.take().context("no log")?).lines() {
        log.push_str(&line?);
        log.push('\n');
        if log.contains(last) {
            break;
        }
    }
    // Ignore errors, because the process may already have exited.
    let _ = node.kill();
    node.wait()?;
    ensure!(log.contains(last), "{config}: {log}");
    let is_insecure_warning = |line: &str| line.contains("WARN") && line.contains("INSECURE");
    ensure!(log.lines().any(is_insecure_warning), "{config}: {log}");
    Ok(log)
}

#[test]
fn wildcard_address_is_never_advertised() -> Result<()> {
    let probe = in_network_namespace("true").stderr(Stdio::null()).status();
    if !probe.is_ok_and(|status| status.success()) {
        eprintln!("skipped: network namespaces are not available (unshare, ip)");
        return Ok(());
    }
    for host in ["0.0.0.0", "", "*", "[::]"] {
        // The controller does not have to exist. Only the route to it determines the advertised
        // address.
        let config = format!(
            "node.id=1\nallow_insecure=true\ncontroller.quorum.bootstrap.servers=10.20.30.1:9093\n\
             listeners.client={host}:8082\nlisteners.inter_node={host}:8083\n"
        );
        let log = run_until_logged("trimaran-broker", &config, ": listening client=")?;
        for advertised in [
            "client=\"10.20.30.40:8082\"",
            "inter_node=\"10.20.30.40:8083\"",
        ] {
            assert!(log.contains(advertised), "{host}: {log}");
        }
    }
    let config = "node.id=1\nallow_insecure=true\nlisteners=CONTROLLER://:9093\n\
                  controller.quorum.voters=1@10.20.30.40:9093\n";
    run_until_logged("trimaran-controller", config, "controller starts")?;
    Ok(())
}
