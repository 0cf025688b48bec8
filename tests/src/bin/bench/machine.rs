//! Describes the machine that runs the benchmark.

use std::collections::BTreeMap;

/// Returns the machine details needed to compare results.
pub(crate) fn describe() -> BTreeMap<String, String> {
    let cores = std::thread::available_parallelism().map_or(0, std::num::NonZero::get);
    let facts = [
        ("cores", cores.to_string()),
        ("processor", field_value("/proc/cpuinfo", "model name")),
        ("memory", field_value("/proc/meminfo", "MemTotal")),
        ("kernel", read_trimmed("/proc/sys/kernel/osrelease")),
        ("load before", read_trimmed("/proc/loadavg")),
    ];
    facts
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

fn read_trimmed(path: &str) -> String {
    std::fs::read_to_string(path)
        .unwrap_or_default()
        .trim()
        .to_owned()
}

/// Returns the text after the colon in the first line that starts with `name`.
fn field_value(path: &str, name: &str) -> String {
    let text = read_trimmed(path);
    let line = text.lines().find(|line| line.starts_with(name));
    let value = line.and_then(|line| line.split_once(':'));
    value
        .map(|(_, value)| value.trim().to_owned())
        .unwrap_or_default()
}
