//! Tests that nodes with wildcard listeners log a security warning and advertise a routable
//! address. They run in a separate network namespace, so no port is opened on the host.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use trimaran_tests::cluster::find_binary;

/// A script that adds a non-loopback address and then runs a program.
const MACHINE: &str = "ip link set lo up && ip address add 10.20.30.40/24 dev lo && exec \"$@\"";

fn in_network_namespace(program: &str) -> Command {
    let mut command = Command::new("unshare");
    command.args(["--user", "--map-root-user", "--net", "sh", "-c", MACHINE]);
    command.args(["sh", program]);
    command
}

/// Runs a node with this configuration until its log has a line with `last`: the log up to there.
fn log_of(program: &str, config: &str, last: &str) -> Result<String> {
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("node.properties");
    let data = folder.path().join("data");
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
    // It may have ended by itself.
    let _ = node.kill();
    node.wait()?;
    ensure!(log.contains(last), "{config}: {log}");
    let is_insecure_warning = |line: &str| line.contains("WARN") && line.contains("INSECURE");
    ensure!(log.lines().any(is_insecure_warning), "{config}: {log}");
    Ok(log)
}

#[test]
fn wildcard_address_is_never_advertised() -> Result<()> {
    let tried = in_network_namespace("true").stderr(Stdio::null()).status();
    if !tried.is_ok_and(|status| status.success()) {
        eprintln!("skipped: this machine gives no network namespaces (unshare, ip)");
        return Ok(());
    }
    for host in ["0.0.0.0", "", "*", "[::]"] {
        // The controller need not be there: only the way to it counts.
        let config = format!(
            "node.id=1\nallow_insecure=true\ncontroller.quorum.bootstrap.servers=10.20.30.1:9093\n\
             listeners.client={host}:8082\nlisteners.inter_node={host}:8083\n"
        );
        let log = log_of("trimaran-broker", &config, ": listening client=")?;
        for advertised in [
            "client=\"10.20.30.40:8082\"",
            "inter_node=\"10.20.30.40:8083\"",
        ] {
            assert!(log.contains(advertised), "{host}: {log}");
        }
    }
    let config = "node.id=1\nallow_insecure=true\nlisteners=CONTROLLER://:9093\n\
                  controller.quorum.voters=1@10.20.30.40:9093\n";
    log_of("trimaran-controller", config, "controller starts")?;
    Ok(())
}
