//! Loads a file of 100-byte JSON lines with `trimaran produce`, and with librdkafka in each codec.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use tokio::time::Instant;
use trimaran_tests::cluster::{Cluster, ClusterSpec, Storage, find_binary};

use super::options::Options;
use super::report::Report;
use super::resources::cpu_seconds;
use super::statistics::median;

const PART: &str = "file-load";
const TOPIC: &str = "loaded";
const LINES: u32 = 1_000_000;

/// One way to load the file, and its results in each round.
struct Loader {
    label: String,
    command: Command,
    mb_per_second: Vec<f64>,
    cpu_seconds_per_gb: Vec<f64>,
}

impl Loader {
    fn new(label: impl Into<String>, command: Command) -> Self {
        Self {
            label: label.into(),
            command,
            mb_per_second: Vec::new(),
            cpu_seconds_per_gb: Vec::new(),
        }
    }
}

pub(crate) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let spec = ClusterSpec::for_benchmark(3, 3).storage(Storage::Disk);
    let cluster = Cluster::start(&spec).await?;
    let (_, admin) = cluster.clients()?;
    let files = ["lines.json", "keyed.tsv"].map(|name| cluster.path().join(name));
    let bytes = write_lines(&files[0], false)? as f64;
    write_lines(&files[1], true)?;
    let mut loaders = loaders(&cluster, &files)?;
    for _ in 0..options.rounds() {
        for loader in &mut loaders {
            // Deleting the topic lets each load reuse the same memory for its page cache.
            admin
                .create_topic(TOPIC, 12, 3, &[("file.delete.delay.ms", "0")])
                .await?;
            let (began, before) = (Instant::now(), cpu_seconds(&cluster)?);
            let output = tokio::task::block_in_place(|| loader.command.output());
            let (elapsed, label) = (began.elapsed(), &loader.label);
            let output = output.with_context(|| format!("cannot run {label}"))?;
            ensure!(output.status.success(), "{label} failed: {output:?}");
            loader
                .mb_per_second
                .push(bytes / 1e6 / elapsed.as_secs_f64());
            let cpu = cpu_seconds(&cluster)? - before;
            loader.cpu_seconds_per_gb.push(cpu / bytes * 1e9);
            let deleted = admin.try_delete(&admin.cluster_id().await?, TOPIC).await?;
            ensure!(deleted.status == 204, "deleting {TOPIC} returned {deleted}");
        }
    }
    for loader in loaders {
        let label = loader.label;
        report.add(PART, label.clone(), median(&loader.mb_per_second), "MB/s");
        let what = format!("{label}: CPU of all six");
        report.add(PART, what, median(&loader.cpu_seconds_per_gb), "s/GB");
    }
    Ok(())
}

/// Returns the loaders. Those of librdkafka are omitted if kcat is not installed.
fn loaders(cluster: &Cluster, [lines, keyed]: &[impl AsRef<Path>; 2]) -> Result<Vec<Loader>> {
    let mut loaders = Vec::new();
    for (label, arguments) in [
        ("trimaran produce", &[][..]),
        ("trimaran produce --key-field", &["--key-field", "user"][..]),
    ] {
        let mut command = Command::new(find_binary("trimaran")?);
        command.args(["--server", &cluster.broker_addresses().join(",")]);
        command
            .args(["produce", TOPIC])
            .arg(lines.as_ref())
            .args(arguments);
        loaders.push(Loader::new(label, command));
    }
    if Command::new("kcat").arg("-V").output().is_err() {
        println!("{PART:<20} kcat is not installed, so librdkafka is not measured");
        return Ok(loaders);
    }
    let kcat = |arguments: [&str; 2], file: &Path| {
        let mut command = Command::new("kcat");
        command.args(["-P", "-b", &cluster.bootstrap_servers(), "-t", TOPIC]);
        command.args(arguments).arg("-l").arg(file);
        command
    };
    loaders.push(Loader::new("kcat -K", kcat(["-K", "\t"], keyed.as_ref())));
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
        let command = kcat(["-z", codec], lines.as_ref());
        loaders.push(Loader::new(format!("kcat -z {codec}"), command));
    }
    Ok(loaders)
}

/// Writes an input file, with a key and a tab before each line if `has_keys`, and returns its size
/// in bytes.
fn write_lines(path: &Path, has_keys: bool) -> Result<u64> {
    let mut file = BufWriter::new(File::create(path)?);
    for id in LINES..2 * LINES {
        let user = id % 100_000;
        if has_keys {
            write!(file, "user-{user:05}\t")?;
        }
        writeln!(
            file,
            r#"{{"id":{id},"user":"user-{user:05}","amount":582.97,"ok":true,"note":"{id:029x}"}}"#
        )?;
    }
    Ok(file.into_inner()?.metadata()?.len())
}
