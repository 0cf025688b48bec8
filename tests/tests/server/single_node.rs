//! Tests the life cycle of one combined node.

use std::process::Command;

use anyhow::Result;
use trimaran_tests::cluster::{
    READY_LINE, Server, block_on, find_binary, in_namespace, listening_addresses, local_address,
};

use crate::server::support::assert_contains;
use crate::server::support::client::{create_topic, expect_records, produce};

#[test]
fn node_without_configuration_is_durable_and_binds_only_loopback() -> Result<()> {
    in_namespace(1, async || {
        let mut server = Server::unconfigured()?;
        server.start().await?;
        let addresses = listening_addresses()?;
        assert!(
            addresses.iter().all(|it| it.ip().is_loopback()),
            "{addresses:?}"
        );
        for port in [8082, 9083, 9092, 9093] {
            assert!(
                addresses.iter().any(|it| it.port() == port),
                "{addresses:?}"
            );
        }
        create_topic(&server.address, "orders", 1).await?;
        produce(&server.address, "orders", "before the crash").await?;
        server.kill().await?;
        assert!(server.path("trimaran-data/logs/orders-0").is_dir());

        server.start().await?;
        expect_records(&server.address, "orders", &["before the crash"]).await?;
        server.stop().await
    })
}

#[test]
fn sigterm_shuts_down_cleanly_with_status_0() -> Result<()> {
    block_on(async {
        let mut server = Server::combined()?;
        server.start().await?;
        create_topic(&server.address, "orders", 1).await?;
        produce(&server.address, "orders", "first").await?;
        server.stop().await?;
        assert!(server.path("data/logs/.kafka_cleanshutdown").exists());
        assert_eq!(server.log_lines(" ERROR "), [""; 0]);

        server.start().await?;
        assert_contains(&server.log(), &["was_stopped_cleanly=true"]);
        expect_records(&server.address, "orders", &["first"]).await
    })
}

#[test]
fn ready_line_is_logged_once_at_any_log_level() -> Result<()> {
    block_on(async {
        let mut server = Server::combined()?;
        server.set("logging.level", "error");
        server.start().await?;
        create_topic(&server.address, "orders", 1).await?;
        server.stop().await?;
        let lines = server.log_lines(READY_LINE);
        assert_eq!(lines.len(), 1, "{lines:?}");
        assert_contains(&lines[0], &["Transitioning from RECOVERY to RUNNING"]);
        Ok(())
    })
}

#[test]
fn topic_named_controller_does_not_disturb_the_metadata_log() -> Result<()> {
    block_on(async {
        let mut server = Server::combined()?;
        server.start().await?;
        create_topic(&server.address, "controller", 1).await?;
        produce(&server.address, "controller", "first").await?;
        server.stop().await?;

        server.start().await?;
        expect_records(&server.address, "controller", &["first"]).await?;
        assert!(server.path("data/controller/raft").is_dir());
        let mut warnings = server.log_lines(" WARN ");
        warnings.retain(|line| line.contains("data/controller") || line.contains("stray"));
        assert_eq!(warnings, [""; 0]);
        Ok(())
    })
}

/// Runs `trimaran-server health` against `server`, and returns its status and output.
fn health(server: &Server) -> Result<(Option<i32>, String)> {
    let output = Command::new(find_binary("trimaran-server")?)
        .arg("health")
        .env("TRIMARAN_HEALTH_SOCKET", server.path("health.sock"))
        .output()?;
    let text = String::from_utf8([output.stdout, output.stderr].concat())?;
    Ok((output.status.code(), text))
}

#[test]
fn health_succeeds_only_while_the_server_is_ready() -> Result<()> {
    block_on(async {
        let address = local_address()?;
        let mut server = Server::broker(&address)?;
        server.program = "trimaran-server";
        server.set_variable(
            "TRIMARAN_HEALTH_SOCKET",
            server.path("health.sock").display(),
        );
        let (status, text) = health(&server)?;
        assert_eq!(status, Some(1), "{text}");
        assert_contains(&text, &["health.sock"]);

        server.spawn()?;
        server.wait_for_log("waiting for a controller").await?;
        let (status, text) = health(&server)?;
        assert_eq!(status, Some(1), "{text}");
        assert_contains(&text, &["controller"]);

        let mut controller = Server::controller(&address)?;
        controller.start().await?;
        server.wait_until_ready().await?;
        assert_eq!(health(&server)?.0, Some(0));

        // A crash leaves the socket's file behind.
        server.kill().await?;
        assert_eq!(health(&server)?.0, Some(1));
        server.start().await?;
        assert_eq!(health(&server)?.0, Some(0));
        Ok(())
    })
}
