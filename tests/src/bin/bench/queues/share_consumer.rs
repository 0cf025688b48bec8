//! Runs `ShareWorkers.java`, and starts the Apache Kafka cluster that it is compared on.

use std::io::ErrorKind;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};
use tempfile::TempDir;
use trimaran_tests::cluster::{Process, bound_command, free_port};

use crate::options::Options;
use crate::statistics::median;

/// The conformance suite's dependencies, which determine the version of Kafka.
const POM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/conformance/pom.xml");
const WORKERS_SOURCE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/src/bin/bench/queues/ShareWorkers.java"
);
const CLUSTER_ID: &str = "AAAAAAAAAAAAAAAAYmVuYw";
/// The heap size and the collector that Kafka's start script selects.
const JVM_OPTIONS: [&str; 4] = [
    "-Xms1g",
    "-Xmx1g",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
];
/// The replication matches Trimaran's defaults. The timeouts keep leaders in place while the JVMs
/// compete for few cores.
const KAFKA_PROPERTIES: &str = "process.roles=broker,controller
controller.listener.names=CONTROLLER
min.insync.replicas=2
offsets.topic.replication.factor=3
share.coordinator.state.topic.replication.factor=3
share.coordinator.state.topic.min.isr=2
controller.quorum.fetch.timeout.ms=20000
broker.session.timeout.ms=60000";

/// A temporary directory with Kafka's jars.
pub(super) struct Jars(TempDir);

impl Jars {
    /// Copies the jars from Maven's cache, or downloads them. Returns `None` without Maven.
    pub(super) fn download() -> Result<Option<Self>> {
        let directory = directory_on_disk()?;
        let output = Command::new("mvn")
            .args(["--quiet", "--batch-mode", "-f", POM])
            .args(["dependency:copy-dependencies", "-DincludeScope=runtime"])
            .arg(format!("-DoutputDirectory={}", directory.path().display()))
            .output();
        let output = match output {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            output => output.context("cannot run Maven")?,
        };
        ensure!(output.status.success(), "Maven failed: {output:?}");
        Ok(Some(Self(directory)))
    }

    fn java(&self) -> Command {
        let mut command = bound_command(Path::new("java"));
        let class_path = self.0.path().join("*");
        command.args(JVM_OPTIONS).arg("-cp").arg(class_path);
        command
    }

    /// Returns the median of the records acknowledged per second on the cluster at `servers`.
    pub(super) fn consume(&self, options: &Options, servers: &str) -> Result<f64> {
        // The first half of the rounds warms up the JVMs.
        let rounds = 2 * options.rounds();
        let output = self
            .java()
            .args([WORKERS_SOURCE, servers])
            .args([options.queue_records().to_string(), rounds.to_string()])
            .stderr(Stdio::inherit())
            .output()
            .context("cannot run Java")?;
        let text = String::from_utf8_lossy(&output.stdout);
        let rates = text.lines().filter_map(|line| line.strip_prefix("rate "));
        let rates: Vec<f64> = rates.map(str::parse).collect::<Result<_, _>>()?;
        ensure!(
            output.status.success() && rates.len() == rounds,
            "the share consumers failed with {}: {text}",
            output.status
        );
        Ok(median(&rates[options.rounds()..]))
    }

    /// Runs [`Jars::consume`] on three new Kafka nodes, each of which is a broker and a controller.
    pub(super) fn consume_from_kafka(
        &self,
        options: &Options,
        flush_messages: &str,
    ) -> Result<f64> {
        let directory = directory_on_disk()?;
        let address = || free_port().map(|port| format!("127.0.0.1:{port}"));
        let brokers = [address()?, address()?, address()?];
        let controllers = [address()?, address()?, address()?];
        let voters = [0, 1, 2].map(|id| format!("{id}@{}", controllers[id]));
        let voters = voters.join(",");
        let mut nodes = Vec::new();
        for (id, (broker, controller)) in brokers.iter().zip(&controllers).enumerate() {
            let data = directory.path().join(id.to_string());
            let properties = format!(
                "{KAFKA_PROPERTIES}\nnode.id={id}\nlog.dirs={}\ncontroller.quorum.voters={voters}\n\
                 listeners=PLAINTEXT://{broker},CONTROLLER://{controller}\n\
                 advertised.listeners=PLAINTEXT://{broker}\n\
                 log.flush.interval.messages={flush_messages}\n",
                data.display()
            );
            nodes.push(self.start_kafka(&data, &properties)?);
        }
        let rate = self.consume(options, &brokers.join(","));
        drop(nodes);
        rate.with_context(|| format!("Kafka's logs are in {}", directory.keep().display()))
    }

    /// Formats the directory `data` and starts a node on it. Its other files are beside `data`.
    fn start_kafka(&self, data: &Path, properties: &str) -> Result<Process> {
        let file = data.with_extension("properties");
        std::fs::write(&file, properties)?;
        let output = self
            .java()
            .args(["kafka.tools.StorageTool", "format", "-t", CLUSTER_ID, "-c"])
            .arg(&file)
            .output()?;
        ensure!(output.status.success(), "formatting failed: {output:?}");
        let mut command = self.java();
        command.arg("kafka.Kafka").arg(file);
        Process::spawn(command, &data.with_extension("log"))
    }
}

/// Creates a temporary directory in the build directory, whose disk Trimaran's nodes also use.
fn directory_on_disk() -> Result<TempDir> {
    let program = std::env::current_exe()?;
    let parent = program.parent().context("the program has no directory")?;
    Ok(tempfile::tempdir_in(parent)?)
}
