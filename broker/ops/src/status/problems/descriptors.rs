//! Reports a process that is running out of file descriptors.

use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};
use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_config::Deployment;

/// The share of the limit, in percent, from which the usage is reported. Partition logs stop opening files
/// at 94% or more, because the rest is reserved for connections.
const REPORT_PERCENT: u64 = 90;

pub(super) fn problems() -> Vec<Problem> {
    // A simulated node has no descriptors, and those of the process belong to the simulator.
    if trimaran_runtime::is_simulated() {
        return Vec::new();
    }
    let Some(limit) = getrlimit(Resource::Nofile).current else {
        return Vec::new();
    };
    let listing = if cfg!(target_os = "linux") {
        "/proc/self/fd"
    } else {
        "/dev/fd"
    };
    let open = match std::fs::read_dir(listing) {
        Ok(entries) => entries.count() as u64,
        Err(error) if Errno::from_io_error(&error) == Some(Errno::MFILE) => limit,
        Err(_) => return Vec::new(),
    };
    assess(open, limit).into_iter().collect()
}

fn assess(open: u64, limit: u64) -> Option<Problem> {
    let is_scarce = open.saturating_mul(100) >= limit.saturating_mul(REPORT_PERCENT);
    is_scarce.then(|| Problem {
        kind: kinds::FILE_DESCRIPTORS.to_owned(),
        severity: Severity::Degraded,
        summary: format!(
            "file descriptors are exhausted or nearly so: {open} are open, and the limit is {limit}"
        ),
        cause: "each active log and each connection needs a descriptor; with too many open files, \
                replicas cannot be created and appends fail"
            .to_owned(),
        remedy: format!(
            "raise the limit on open files ({}) and restart the broker, or delete topics",
            Deployment::detect().open_files_setting()
        ),
        partitions: 0,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_is_reported_before_logs_fail_to_open_files() {
        assert_eq!(assess(921, 1_024), None);
        let problem = assess(922, 1_024).unwrap();
        assert!(
            problem
                .summary
                .contains("922 are open, and the limit is 1024")
        );
    }
}
