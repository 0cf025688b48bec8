//! Measures how fast `trimaran produce` loads a file of 100-byte JSON lines.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use tokio::time::Instant;
use trimaran_tests::cluster::{Cluster, ClusterSpec, Storage, find_binary};

use super::options::Options;
use super::report::Report;
use super::statistics::median;

const PART: &str = "file-load";
const TOPIC: &str = "loaded";
const LINES: u32 = 1_000_000;

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let spec = ClusterSpec::three_and_three().storage(Storage::Disk);
    let cluster = Cluster::start(&spec).await?;
    let (_, admin) = cluster.clients()?;
    admin.create_topic(TOPIC, 12, 3, &[]).await?;
    let file = cluster.path().join("lines.json");
    let megabytes = write_lines(&file)? as f64 / 1e6;
    for (label, arguments) in [
        ("trimaran produce", &[][..]),
        ("trimaran produce --key-field", &["--key-field", "user"][..]),
    ] {
        let mut rates = Vec::new();
        for _ in 0..options.rounds() {
            let mut command = Command::new(find_binary("trimaran")?);
            command.args(["--server", &cluster.broker_addresses().join(",")]);
            command.args(["produce", TOPIC]).arg(&file).args(arguments);
            let start = Instant::now();
            let output = tokio::task::spawn_blocking(move || command.output()).await?;
            let output = output.context("cannot run trimaran")?;
            ensure!(output.status.success(), "{label} failed: {output:?}");
            rates.push(megabytes / start.elapsed().as_secs_f64());
        }
        report.add(PART, label.to_owned(), median(&rates), "MB/s");
    }
    Ok(())
}

/// Writes the input file and returns its size in bytes.
fn write_lines(path: &Path) -> Result<u64> {
    let mut file = BufWriter::new(File::create(path)?);
    for id in LINES..2 * LINES {
        let user = id % 100_000;
        writeln!(
            file,
            r#"{{"id":{id},"user":"user-{user:05}","amount":582.97,"ok":true,"note":"{id:029x}"}}"#
        )?;
    }
    Ok(file.into_inner()?.metadata()?.len())
}
