//! Tests process supervision in `trimaran dev`. The nodes are stubs: this test binary, reporting
//! readiness on the configured listener address.

#![expect(clippy::unwrap_used, reason = "tests report failures by panicking")]

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

/// Environment variable that holds the configuration path of a stub node.
const STAND_IN: &str = "TRIMARAN_TEST_STAND_IN";

/// Timeout for every wait. Only a failing test reaches it.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Entry point of the stub nodes. Does nothing when run as an ordinary test.
#[test]
fn stand_in() {
    let Ok(config) = std::env::var(STAND_IN) else {
        return;
    };
    let config: toml::Table = std::fs::read_to_string(config).unwrap().parse().unwrap();
    let address = match config.get("listeners") {
        Some(listeners) => listeners["client"].as_str().unwrap().to_owned(),
        None => {
            let id = config["node"]["id"].as_integer().unwrap();
            let voters = config["controller"]["quorum"]["voters"]
                .as_array()
                .unwrap()
                .clone();
            let voters = voters.iter().filter_map(toml::Value::as_str);
            let mut voter_addresses = voters.filter_map(|voter| voter.split_once('@'));
            voter_addresses
                .find(|(voter, _)| *voter == id.to_string())
                .unwrap()
                .1
                .to_owned()
        }
    };
    let listener = TcpListener::bind(address).unwrap();
    for stream in listener.incoming() {
        let mut stream = stream.unwrap();
        let _ = stream.read(&mut [0; 4096]);
        let _ = stream
            .write_all(b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 2\r\n\r\n{}");
    }
}

/// A development cluster in a temporary directory with stub node binaries.
///
/// Only one exists at a time, so that a restarted cluster finds its ports free.
struct DevCluster {
    _guard: MutexGuard<'static, ()>,
    directory: tempfile::TempDir,
    process: Option<Child>,
}

impl DevCluster {
    fn new() -> Self {
        use std::os::unix::fs::PermissionsExt as _;
        static CLUSTER_LOCK: Mutex<()> = Mutex::new(());
        let guard = CLUSTER_LOCK.lock();
        let directory = tempfile::tempdir().unwrap();
        let test_binary = std::env::current_exe().unwrap();
        for name in ["trimaran-controller", "trimaran-broker"] {
            let path = directory.path().join(name);
            let script = format!(
                "#!/bin/sh\n{STAND_IN}=\"$2\" exec '{}' --exact stand_in --nocapture\n",
                test_binary.display()
            );
            std::fs::write(&path, script).unwrap();
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
        }
        Self {
            _guard: guard,
            directory,
            process: None,
        }
    }

    fn data(&self) -> PathBuf {
        self.directory.path().join("data")
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_trimaran"));
        command
            .args(arguments)
            .arg("--data")
            .arg(self.data())
            .env("TRIMARAN_BIN_DIR", self.directory.path())
            .env_remove("TRIMARAN_SERVER")
            .stdin(Stdio::null());
        command
    }

    fn run(&self, arguments: &[&str]) -> Output {
        self.command(arguments).output().unwrap()
    }

    /// Starts the cluster and waits until it prints its addresses.
    fn start(&mut self) {
        let out = std::fs::File::create(self.directory.path().join("out")).unwrap();
        let arguments = ["-o", "json", "dev", "--controllers", "1", "--brokers", "2"];
        let process = self.command(&arguments).stdout(out).spawn().unwrap();
        self.process = Some(process);
        wait_for("the cluster to be ready", || {
            let text = std::fs::read_to_string(self.directory.path().join("out")).unwrap();
            serde_json::from_str::<Value>(&text).ok()
        });
    }

    fn nodes(&self) -> Value {
        let output = self.run(&["dev", "status", "-o", "json"]);
        assert!(output.status.success(), "{output:?}");
        serde_json::from_slice(&output.stdout).unwrap()
    }

    fn node(&self, name: &str) -> Value {
        let nodes = self.nodes();
        nodes
            .as_array()
            .unwrap()
            .iter()
            .find(|node| node["node"] == name)
            .unwrap()
            .clone()
    }

    fn wait_for_state(&self, name: &str, state: &str) -> Value {
        wait_for(&format!("{name} to be {state}"), || {
            let node = self.node(name);
            (node["state"] == state).then_some(node)
        })
    }

    fn pids(&self) -> Vec<u64> {
        let nodes = self.nodes();
        nodes
            .as_array()
            .unwrap()
            .iter()
            .filter_map(|node| node["pid"].as_u64())
            .collect()
    }

    fn signal(&self, signal: Signal) {
        let process = self.process.as_ref().unwrap();
        kill_process(Pid::from_child(process), signal).unwrap();
    }

    fn wait_for_exit(&mut self) -> std::process::ExitStatus {
        let mut process = self.process.take().unwrap();
        wait_for("the cluster to exit", || process.try_wait().unwrap())
    }
}

impl Drop for DevCluster {
    fn drop(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

fn wait_for<T>(description: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(value) = poll() {
            return value;
        }
        assert!(
            Instant::now() < deadline,
            "timed out waiting for {description}"
        );
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Returns whether the process has exited, including as a zombie that has not been reaped.
fn has_exited(pid: u64) -> bool {
    let stat = std::fs::read_to_string(Path::new("/proc").join(pid.to_string()).join("stat"));
    stat.map_or(true, |stat| {
        stat.rsplit_once(") ")
            .is_none_or(|(_, rest)| rest.starts_with('Z'))
    })
}

fn error_text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn nodes_can_be_killed_stopped_and_started_from_another_terminal() {
    let mut dev = DevCluster::new();
    dev.start();
    assert_eq!(dev.pids().len(), 3);

    let output = dev.run(&["dev"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(error_text(&output).contains("already"), "{output:?}");

    assert!(dev.run(&["dev", "kill", "broker-2"]).status.success());
    let killed = dev.node("broker-2");
    assert_eq!(
        (&killed["state"], &killed["pid"]),
        (&"killed".into(), &Value::Null)
    );
    assert!(killed["detail"].as_str().unwrap().contains('9'), "{killed}");
    assert_eq!(dev.run(&["dev", "kill", "broker-2"]).status.code(), Some(1));
    assert!(dev.run(&["dev", "start", "broker-2"]).status.success());
    dev.wait_for_state("broker-2", "ready");

    assert!(dev.run(&["dev", "stop", "controller-1"]).status.success());
    assert_eq!(dev.node("controller-1")["state"], "stopped");

    let output = dev.run(&["dev", "stop", "broker-9"]);
    assert!(
        error_text(&output).contains("unknown node broker-9"),
        "{output:?}"
    );

    // An unexpected exit is reported and does not affect the other nodes.
    let pid = dev.node("broker-1")["pid"].as_i64().unwrap();
    let pid = Pid::from_raw(pid.try_into().unwrap()).unwrap();
    kill_process(pid, Signal::KILL).unwrap();
    dev.wait_for_state("broker-1", "died");
    assert_eq!(dev.node("broker-2")["state"], "ready");
}

#[test]
fn restarted_cluster_keeps_its_addresses() {
    let mut dev = DevCluster::new();
    dev.start();
    let addresses = |nodes: Value| -> Vec<Value> {
        nodes
            .as_array()
            .unwrap()
            .iter()
            .map(|node| node["address"].clone())
            .collect()
    };
    let before = addresses(dev.nodes());
    let pids = dev.pids();
    dev.signal(Signal::TERM);
    assert!(dev.wait_for_exit().success());
    for pid in pids {
        wait_for("a node to exit", || has_exited(pid).then_some(()));
    }
    let output = dev.run(&["dev", "status"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(
        error_text(&output).contains("no development cluster is running"),
        "{output:?}"
    );
    dev.start();
    assert_eq!(addresses(dev.nodes()), before);
}

#[test]
fn nodes_die_with_the_process_that_started_them() {
    let mut dev = DevCluster::new();
    dev.start();
    let pids = dev.pids();
    assert_eq!(pids.len(), 3);
    dev.signal(Signal::KILL);
    assert!(!dev.wait_for_exit().success());
    for pid in pids {
        wait_for("a node to die", || has_exited(pid).then_some(()));
    }
    // Files left by the killed process do not prevent a restart.
    dev.start();
}

#[test]
fn node_startup_failure_stops_the_cluster_and_shows_its_output() {
    let dev = DevCluster::new();
    let script = "#!/bin/sh\necho 'cannot open the log directory'\nexit 3\n";
    std::fs::write(dev.directory.path().join("trimaran-broker"), script).unwrap();
    let output = dev.run(&["dev", "--controllers", "1", "--brokers", "1"]);
    assert_eq!(output.status.code(), Some(1));
    let text = error_text(&output);
    assert!(text.contains("broker-1 died"), "{text}");
    assert!(text.contains("cannot open the log directory"), "{text}");
}

#[test]
fn error_names_the_missing_binary() {
    let dev = DevCluster::new();
    std::fs::remove_file(dev.directory.path().join("trimaran-broker")).unwrap();
    let output = dev.run(&["dev"]);
    assert_eq!(output.status.code(), Some(1));
    let text = error_text(&output);
    assert!(
        text.contains("trimaran-broker") && text.contains("TRIMARAN_BIN_DIR"),
        "{text}"
    );
}
