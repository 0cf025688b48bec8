//! The memory available to the broker: the machine's total, or its container's limit if that is
//! lower.

use std::fs;

const MEMINFO_PATH: &str = "/proc/meminfo";
const CGROUP_LIMIT_PATH: &str = "/sys/fs/cgroup/memory.max";

/// Returns the available memory in bytes, or `None` if it cannot be determined.
pub(super) fn available_bytes() -> Option<u64> {
    let read = |path| fs::read_to_string(path).unwrap_or_default();
    parse_limit(&read(MEMINFO_PATH), &read(CGROUP_LIMIT_PATH))
}

fn parse_limit(machine: &str, container: &str) -> Option<u64> {
    let total = machine
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:"))
        .and_then(|rest| rest.trim().strip_suffix("kB")?.trim().parse::<u64>().ok())
        .and_then(|kib| kib.checked_mul(1024));
    // The container has no limit if the file is missing or contains `max`.
    let limit = container.trim().parse().ok();
    total.into_iter().chain(limit).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_is_the_lower_of_machine_memory_and_cgroup_limit() {
        let machine = "MemFree:  5 kB\nMemTotal:       24682496 kB\n";
        assert_eq!(parse_limit(machine, ""), Some(24_682_496 * 1024));
        assert_eq!(parse_limit("MemTotal: 4 kB", "max\n"), Some(4096));
        assert_eq!(parse_limit(machine, "2147483648\n"), Some(2_147_483_648));
        assert_eq!(parse_limit("MemTotal: many", ""), None);
    }
}
