//! Reads the memory usage, open files and CPU time of the cluster's processes from `/proc`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::time::Duration;

use anyhow::{Context as _, Result};
use trimaran_tests::cluster::{Cluster, NodeName};

/// Clock ticks per second in `/proc/PID/stat`. The value is 100 on all supported Linux systems.
const TICKS_PER_SECOND: f64 = 100.0;

/// Returns the resident memory of one node in MiB.
pub(crate) fn resident_mib(cluster: &Cluster, name: NodeName) -> Result<f64> {
    let pid = cluster
        .node(name)?
        .process_id()
        .context("the node is not running")?;
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status
        .lines()
        .find(|line| line.starts_with("VmRSS:"))
        .context("no VmRSS")?;
    let kib: f64 = line
        .split_whitespace()
        .nth(1)
        .context("VmRSS has no value")?
        .parse()?;
    Ok(kib / 1_024.0)
}

/// Returns the number of file descriptors that one node has open.
pub(crate) fn open_files(cluster: &Cluster, name: NodeName) -> Result<f64> {
    let pid = cluster
        .node(name)?
        .process_id()
        .context("the node is not running")?;
    let count = std::fs::read_dir(format!("/proc/{pid}/fd"))?.count();
    Ok(u32::try_from(count).map_or(f64::MAX, f64::from))
}

/// Returns the total user and system CPU time of all running nodes, in seconds.
pub(crate) fn cpu_seconds(cluster: &Cluster) -> Result<f64> {
    let mut ticks = 0.0;
    for name in cluster.names() {
        let Some(pid) = cluster.node(name)?.process_id() else {
            continue;
        };
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
        // The program name may contain spaces, so count fields from its closing parenthesis.
        let (_, fields) = stat.rsplit_once(')').context("no name in stat")?;
        let mut fields = fields.split_whitespace().skip(11);
        for _ in 0..2 {
            ticks += fields.next().context("stat is too short")?.parse::<f64>()?;
        }
    }
    Ok(ticks / TICKS_PER_SECOND)
}

/// The CPU time in nanoseconds of each thread of some processes, by thread id. The ticks of
/// [`cpu_seconds`] are too coarse for short rounds.
#[derive(Debug)]
pub(crate) struct ThreadTimes(BTreeMap<OsString, u64>);

impl ThreadTimes {
    pub(crate) fn read(process_ids: &[u32]) -> Result<Self> {
        let mut times = BTreeMap::new();
        for pid in process_ids {
            for thread in std::fs::read_dir(format!("/proc/{pid}/task"))? {
                let thread = thread?;
                // The thread may have exited since it was listed.
                let Ok(stat) = std::fs::read_to_string(thread.path().join("schedstat")) else {
                    continue;
                };
                let nanos = stat.split(' ').next().unwrap_or_default().parse()?;
                times.insert(thread.file_name(), nanos);
            }
        }
        Ok(Self(times))
    }

    /// Returns the CPU time used since `earlier`. It omits threads that have exited, which a node's
    /// threads do only after they have been idle for seconds.
    pub(crate) fn since(&self, earlier: &Self) -> Duration {
        let used = self.0.iter().map(|(thread, nanos)| {
            nanos.saturating_sub(earlier.0.get(thread).copied().unwrap_or(0))
        });
        Duration::from_nanos(used.sum())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn since_counts_new_threads_and_omits_exited_ones() {
        let times = |threads: [(&str, u64); 2]| {
            ThreadTimes(threads.map(|(id, nanos)| (id.into(), nanos)).into())
        };
        let earlier = times([("1", 100), ("2", 9_000)]);
        let later = times([("1", 130), ("3", 5)]);
        assert_eq!(later.since(&earlier), Duration::from_nanos(35));
    }
}
