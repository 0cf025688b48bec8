//! Tests that no program modifies data that it does not own, and that an unwritable volume gets one
//! clear message. No controller is reachable for the brokers here, so they must fail without one.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

use anyhow::{Result, ensure};
use rustix::process::geteuid;
use trimaran_tests::cluster::{Server, block_on, in_namespace, local_address, run_command};

use crate::server::support::assert_contains;
use crate::server::support::client::{create_topic, expect_records, produce};

/// The user that runs the server if the tests run as root, whom permissions do not restrict.
const UNPRIVILEGED: u32 = 4242;

const KRAFT_PROPERTIES: &str = "#\n#Sat Dec 26 15:11:33 UTC 2026\nnode.id=1\n\
    directory.id=qwjfbBQmpnPRbsEcrR6dCw\nversion=1\ncluster.id=4L6g3nShT-eMCtK--X86sw\n";
const ZOOKEEPER_PROPERTIES: &str =
    "#\n#Sat Dec 26 15:11:33 UTC 2026\ncluster.id=4L6g3nShT-eMCtK--X86sw\nversion=0\nbroker.id=1\n";

/// What Kafka 4.4's storage tool creates in a metadata directory, besides `meta.properties`.
const FORMATTED: &[&str] = &["__cluster_metadata-0/00000000000000000000-0000000000.checkpoint"];
/// What Kafka 4.4 leaves in a log directory after a clean shutdown, besides `meta.properties`.
const USED: &[&str] = &[
    ".kafka_cleanshutdown",
    "cleaner-offset-checkpoint",
    "log-start-offset-checkpoint",
    "recovery-point-offset-checkpoint",
    "replication-offset-checkpoint",
    "orders-0/00000000000000000000.index",
    "orders-0/00000000000000000000.log",
    "orders-0/00000000000000000000.timeindex",
    "orders-0/00000000000000000001.snapshot",
    "orders-0/leader-epoch-checkpoint",
    "orders-0/partition.metadata",
];
const REDPANDA: &[&str] = &[
    "kafka/orders/0_5/0-1-v1.log",
    "redpanda/controller/0_0/0-1-v1.log",
    "redpanda/kvstore/0_0/0-0-v1.log",
];

/// Returns a server of each program, with its data in `path("data")`.
fn all_programs() -> Result<[Server; 3]> {
    Ok([
        Server::combined()?,
        Server::broker(&local_address()?)?,
        Server::controller(&local_address()?)?,
    ])
}

fn write_files(directory: &Path, properties: Option<&str>, files: &[&str]) -> Result<()> {
    let files = files.iter().map(|name| (*name, *name));
    for (name, content) in files.chain(properties.map(|text| ("meta.properties", text))) {
        let path = directory.join(name);
        fs::create_dir_all(path.parent().unwrap_or(directory))?;
        fs::write(path, content)?;
    }
    Ok(())
}

/// Returns the modification time and content of `path` and of everything below it.
pub(super) fn snapshot(path: &Path) -> Result<BTreeMap<PathBuf, (SystemTime, Vec<u8>)>> {
    let metadata = fs::metadata(path)?;
    let (mut entries, mut content) = (BTreeMap::new(), Vec::new());
    if metadata.is_dir() {
        for entry in fs::read_dir(path)? {
            entries.extend(snapshot(&entry?.path())?);
        }
    } else {
        content = fs::read(path)?;
    }
    entries.insert(path.to_owned(), (metadata.modified()?, content));
    Ok(entries)
}

/// Asserts that the server exits with status 2, prints one message with all of `parts`, and leaves
/// `path("data")` unchanged.
async fn assert_rejected(server: &mut Server, parts: &[&str]) -> Result<()> {
    let before = snapshot(&server.path("data"))?;
    server.run_until_exit(2).await?;
    let mut messages = server.log_lines(parts[0]);
    // This program repeats its error on standard error, in case its log is filtered.
    messages.retain(|line| !line.starts_with("trimaran-broker: "));
    assert_eq!(messages.len(), 1, "{parts:?}: {messages:#?}");
    assert_contains(&messages[0], parts);
    ensure!(
        snapshot(&server.path("data"))? == before,
        "the directory was modified"
    );
    Ok(())
}

#[test]
fn foreign_data_is_rejected_and_not_modified() -> Result<()> {
    block_on(async {
        let kafka = "holds data of Apache Kafka";
        let combined = [FORMATTED, USED].concat();
        for (directory, properties, files, cause) in [
            ("data", Some(KRAFT_PROPERTIES), &combined[..], kafka),
            ("data", Some(KRAFT_PROPERTIES), FORMATTED, kafka),
            ("data", Some(KRAFT_PROPERTIES), &[], kafka),
            ("data", Some(ZOOKEEPER_PROPERTIES), USED, kafka),
            ("data", None, USED, kafka),
            ("data", None, &["orders-0/00000000000000000000.log"], kafka),
            ("data/data", Some(KRAFT_PROPERTIES), USED, kafka),
            ("data/logs", Some(KRAFT_PROPERTIES), USED, kafka),
            ("data", None, REDPANDA, "holds data of Redpanda"),
        ] {
            for mut server in all_programs()? {
                write_files(&server.path(directory), properties, files)?;
                let remedy = if cause == kafka {
                    "TRIMARAN_IMPORT_KAFKA=true"
                } else {
                    "trimaran mirror"
                };
                assert_rejected(&mut server, &[cause, "an empty directory", remedy]).await?;
            }
        }
        Ok(())
    })
}

#[test]
fn kafka_data_in_one_log_directory_prevents_writes_to_all() -> Result<()> {
    block_on(async {
        let mut server = Server::combined()?;
        write_files(&server.path("data/b"), Some(KRAFT_PROPERTIES), USED)?;
        let (first, second) = (server.path("data/a"), server.path("data/b"));
        server.set(
            "log.dirs",
            format!("{},{}", first.display(), second.display()),
        );
        assert_rejected(&mut server, &["data/b holds data of Apache Kafka"]).await
    })
}

#[test]
fn directory_of_another_role_or_node_is_rejected_and_not_modified() -> Result<()> {
    block_on(async {
        let [mut combined, mut broker, mut controller] = all_programs()?;
        combined.start().await?;
        combined.stop().await?;
        std::os::unix::fs::symlink(combined.path("data/controller"), broker.path("data"))?;
        std::os::unix::fs::symlink(combined.path("data"), controller.path("data"))?;
        let cause = "directory of a Trimaran controller";
        assert_rejected(&mut broker, &[cause, "set log.dirs"]).await?;
        let cause = "directory of a Trimaran broker";
        assert_rejected(&mut controller, &[cause, "set metadata.log.dir"]).await?;

        let voter = combined.properties["controller.quorum.voters"].replace("1@", "2@");
        combined.set("controller.quorum.voters", voter);
        combined.set("node.id", 2);
        assert_rejected(&mut combined, &["belongs to node 1", "correct node.id"]).await
    })
}

#[test]
fn interrupted_first_start_is_completed() -> Result<()> {
    block_on(async {
        let mut server = Server::combined()?;
        let leftovers = [
            "LOCK",
            "meta.properties.tmp",
            "controller/LOCK",
            "controller/meta.properties.new",
        ];
        write_files(&server.path("data"), None, &leftovers)?;
        fs::create_dir(server.path("data/logs"))?;
        server.start().await?;
        create_topic(&server.address, "orders", 1).await
    })
}

/// Makes `server` run as a user whom permissions restrict, and returns that user's id. The user owns
/// the server's temporary directory, with everything that is in it now.
fn run_unprivileged(server: &mut Server) -> Result<u32> {
    if !geteuid().is_root() {
        return Ok(geteuid().as_raw());
    }
    for path in snapshot(&server.path("."))?.keys() {
        chown(path, Some(UNPRIVILEGED), Some(UNPRIVILEGED))?;
    }
    server.user = Some(UNPRIVILEGED);
    Ok(UNPRIVILEGED)
}

/// Gives `path` to root. Without the privilege for that, removes the write permission instead.
fn deny_writes(path: &Path) -> Result<()> {
    if geteuid().is_root() {
        chown(path, Some(0), Some(0))?;
        return Ok(fs::set_permissions(path, Permissions::from_mode(0o755))?);
    }
    Ok(fs::set_permissions(path, Permissions::from_mode(0o555))?)
}

async fn assert_permission_denied(server: &mut Server, uid: u32, path: &Path) -> Result<()> {
    let parts = [
        "Permission denied",
        &format!("this process runs as uid {uid},"),
        &format!("{} belongs to uid {} ", path.display(), geteuid().as_raw()),
        &format!("chown -R {uid}:"),
        "fsGroup",
    ];
    assert_rejected(server, &parts).await
}

#[test]
fn volume_of_another_user_is_reported_with_both_users() -> Result<()> {
    block_on(async {
        for mut server in all_programs()? {
            let (uid, data) = (run_unprivileged(&mut server)?, server.path("data"));
            fs::create_dir(&data)?;
            deny_writes(&data)?;
            assert_permission_denied(&mut server, uid, &data).await?;
            // The configured directory may also be a missing subdirectory of the volume.
            for key in ["log.dirs", "metadata.log.dir"] {
                if let Some(directory) = server.properties.get_mut(key) {
                    directory.push_str("/node-1");
                }
            }
            assert_permission_denied(&mut server, uid, &data).await?;
        }
        Ok(())
    })
}

#[test]
fn single_file_of_another_user_is_reported_with_both_users() -> Result<()> {
    block_on(async {
        let mut server = Server::combined()?;
        let uid = run_unprivileged(&mut server)?;
        server.start().await?;
        create_topic(&server.address, "orders", 1).await?;
        produce(&server.address, "orders", "first").await?;
        server.stop().await?;
        for file in [
            "data/logs/orders-0/00000000000000000000.log",
            "data/controller/raft/LOCK",
        ] {
            let path = server.path(file);
            deny_writes(&path)?;
            assert_permission_denied(&mut server, uid, &path).await?;
            chown(&path, Some(uid), None)?;
            fs::set_permissions(&path, Permissions::from_mode(0o644))?;
        }
        server.start().await?;
        expect_records(&server.address, "orders", &["first"]).await
    })
}

#[test]
fn entries_of_the_volume_need_not_be_writable() -> Result<()> {
    block_on(async {
        let mut server = Server::combined()?;
        let entries = [
            server.path("data/lost+found"),
            server.path("data/.snapshot"),
        ];
        entries.iter().try_for_each(fs::create_dir_all)?;
        run_unprivileged(&mut server)?;
        entries.iter().try_for_each(|path| deny_writes(path))?;
        server.start().await?;
        create_topic(&server.address, "orders", 1).await?;
        server.stop().await?;
        server.start().await
    })
}

#[test]
fn broker_starts_without_one_unwritable_log_directory() -> Result<()> {
    block_on(async {
        let mut server = Server::combined()?;
        let (first, second) = (server.path("data"), server.path("second"));
        server.set(
            "log.dirs",
            format!("{},{}", first.display(), second.display()),
        );
        run_unprivileged(&mut server)?;
        fs::create_dir(&second)?;
        deny_writes(&second)?;
        server.start().await?;
        let lines = server.log_lines("the broker starts without it");
        assert_contains(&lines.concat(), &["/second", "chown"]);
        create_topic(&server.address, "orders", 1).await?;
        produce(&server.address, "orders", "first").await
    })
}

#[test]
fn read_only_volume_is_reported_with_its_remedies() -> Result<()> {
    in_namespace(1, async || {
        for mut server in all_programs()? {
            let data = server.path("data");
            fs::create_dir(&data)?;
            let options = ["-t", "tmpfs", "-o", "ro", "volume"];
            run_command(Command::new("mount").args(options).arg(&data))?;
            let parts = ["Read-only file system", "uid 0", "':ro'", "ReadWritePaths="];
            assert_rejected(&mut server, &parts).await?;
            run_command(Command::new("umount").arg(&data))?;
        }
        Ok(())
    })
}
