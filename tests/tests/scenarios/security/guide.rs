//! Runs the commands of the security guide, from an empty directory to a secured cluster.

use anyhow::{Result, ensure};
use trimaran_tests::cluster::{Reservation, free_port, has_kcat, shell_in};

use crate::scenarios::documented_commands::{inline_commands_in, scripts_in};

const GUIDE: &str = include_str!("../../../../docs/operate/security.md");
const THREAT_MODEL: &str = include_str!("../../../../SECURITY.md");

/// Ends the nodes that the guide starts in the background, and traces the commands.
const PROLOGUE: &str = "trap 'kill -KILL $(jobs -p) || true; wait' EXIT\nset -x\n";

/// Checks that the broker has loaded the certificate that the last step renews, and still serves.
const EPILOGUE: &str = "grep 'reloaded TLS certificates' broker-1.log\ntrimaran health\n";

#[test]
fn guide_leads_from_an_empty_directory_to_a_secured_cluster() -> Result<()> {
    let _reservation = Reservation::acquire(2);
    let dir = tempfile::tempdir()?;
    let output = shell_in(dir.path(), &script()?)?;
    let stdout = String::from_utf8_lossy(&output.stdout);
    let log = |name: &str| std::fs::read_to_string(dir.path().join(name)).unwrap_or_default();
    ensure!(
        output.status.success(),
        "{}{}{stdout}{}",
        log("controller-1.log"),
        log("broker-1.log"),
        String::from_utf8_lossy(&output.stderr)
    );
    let end_offset = format!("\"next_offset\":{}", u8::from(has_kcat()));
    for expected in [
        "HEALTHY",
        "ALLOWED",
        &end_offset,
        "\"resource_name\":\"payments\"",
    ] {
        ensure!(stdout.contains(expected), "no {expected} in {stdout}");
    }
    Ok(())
}

/// Returns the guide's shell blocks as one script that uses free ports.
fn script() -> Result<String> {
    let mut script = PROLOGUE.to_owned();
    if !has_kcat() {
        script.push_str("kcat() { cat; }\n");
    }
    let mut blocks: String = scripts_in(GUIDE).chain([EPILOGUE]).collect();
    for port in [8082, 8083, 9092, 9093] {
        blocks = blocks.replace(&format!(":{port}"), &format!(":{}", free_port()?));
    }
    for line in blocks.lines() {
        // Nodes write their logs in the background, and a script is faster than a reader.
        script.push_str(&match line.starts_with("grep ") {
            true => format!("until {line}; do sleep 0.1; done\n"),
            false => format!("{line}\n"),
        });
    }
    Ok(script)
}

#[test]
fn inline_commands_of_the_security_pages_parse() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let pages = [GUIDE, THREAT_MODEL].into_iter();
    let commands: Vec<&str> = pages.flat_map(inline_commands_in).collect();
    ensure!(commands.len() > 5, "only {commands:?} were found");
    for command in commands {
        // An unknown subcommand or option is an error even before `--help`.
        let output = shell_in(
            dir.path(),
            &format!("{} --help", command.replace('\n', " ")),
        )?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{command}: {stderr}");
    }
    Ok(())
}
