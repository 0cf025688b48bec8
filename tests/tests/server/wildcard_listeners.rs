//! Tests that nodes with wildcard listeners log a security warning and advertise a routable
//! address. They run in a separate network namespace, so no port is opened on the host.

use std::process::Command;

use anyhow::{Result, ensure};
use trimaran_tests::cluster::{Server, in_namespace, run_command};

use crate::server::support::assert_contains;

/// Runs a node until its log contains `last`, checks that it logged the security warning, and
/// returns the log.
async fn run_until_logged(
    program: &'static str,
    settings: &[(&str, &str)],
    last: &str,
) -> Result<String> {
    let mut server = Server::unconfigured()?;
    server.program = program;
    server.set("node.id", 1);
    server.set("allow_insecure", true);
    server.set("log.dirs", server.path("data").display());
    for (key, value) in settings {
        server.set(key, value);
    }
    server.spawn()?;
    server.wait_for_log(last).await?;
    let warnings = server.log_lines("INSECURE");
    ensure!(
        warnings.iter().any(|it| it.contains("WARN")),
        "{settings:?}"
    );
    Ok(server.log())
}

#[test]
fn wildcard_address_is_never_advertised() -> Result<()> {
    in_namespace(1, async || {
        run_command(Command::new("ip").args(["address", "add", "10.20.30.40/24", "dev", "lo"]))?;
        for host in ["0.0.0.0", "", "*", "[::]"] {
            // The controller does not have to exist. Only the route to it determines the advertised
            // address.
            let settings = [
                ("controller.quorum.bootstrap.servers", "10.20.30.1:9093"),
                ("listeners.client", &format!("{host}:8082")),
                ("listeners.inter_node", &format!("{host}:8083")),
            ];
            let log = run_until_logged("trimaran-broker", &settings, ": listening client=").await?;
            let advertised = [
                "client=\"10.20.30.40:8082\"",
                "inter_node=\"10.20.30.40:8083\"",
            ];
            assert_contains(&log, &advertised);
        }
        let settings = [
            ("listeners", "CONTROLLER://:9093"),
            ("controller.quorum.voters", "1@10.20.30.40:9093"),
        ];
        run_until_logged("trimaran-controller", &settings, "controller starts").await?;
        Ok(())
    })
}
