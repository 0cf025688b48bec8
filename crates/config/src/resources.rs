//! [`Resources`]: the memory, processors and descriptors that this process may use, which determine defaults.

use std::path::{Path, PathBuf};

use rustix::process::{Resource, getrlimit};

/// With this much memory, every budget has its full default.
const FULL_MEMORY_BYTES: u64 = 4 << 30;
/// On a large machine, the defaults apply once for each such amount of memory, up to `MULTIPLE_MAX` times.
const MULTIPLE_BYTES: u64 = 16 << 30;
const MULTIPLE_MAX: usize = 8;
/// The memory of a waiting connection, rounded up: 25 KiB for a fetch, and 46 KiB for an HTTP stream.
const CONNECTION_BYTES: u64 = 64 * 1024;

/// The limits of the machine, or those of the process's cgroup if they are lower. The default value
/// has no limit on memory and one processor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Resources {
    /// The usable memory, or `None` if it is unknown.
    pub memory_bytes: Option<u64>,
    /// The usable processors, which the affinity mask and the cgroup's CPU quota limit; at least 1.
    pub processors: usize,
    /// The hard limit on open files, up to which a broker raises its soft limit; `None` if there is none.
    pub open_files: Option<u64>,
}

impl Default for Resources {
    fn default() -> Self {
        Self {
            memory_bytes: None,
            processors: 1,
            open_files: None,
        }
    }
}

impl Resources {
    /// Reads the limits from `/proc` and from the cgroup file systems, of version 1 or 2. A
    /// simulated node has no memory limit, because its behaviour must not depend on the machine.
    pub fn detect() -> Self {
        let read = |path: &Path| std::fs::read_to_string(path).unwrap_or_default();
        Self {
            memory_bytes: match trimaran_runtime::is_simulated() {
                true => None,
                false => memory_bytes(&read),
            },
            processors: trimaran_runtime::parallelism(),
            open_files: getrlimit(Resource::Nofile)
                .maximum
                .filter(|_| !trimaran_runtime::is_simulated()),
        }
    }

    /// Returns the default of `max.connections`, with which one listener can use a quarter of the memory
    /// and half of the descriptors. Unknown memory counts as 1 GiB.
    pub fn connections(&self) -> usize {
        let by_memory = self.memory_bytes.unwrap_or(1 << 30) / 4 / CONNECTION_BYTES;
        let by_descriptors = self.open_files.unwrap_or(u64::MAX) / 2;
        usize::try_from(by_memory.max(1_024).min(by_descriptors)).unwrap_or(usize::MAX)
    }

    /// Returns the default size of a cache of open files. It grows from `least` as the memory budgets do,
    /// but not beyond a sixteenth of the descriptors.
    pub fn cached_files(&self, least: usize) -> usize {
        let by_descriptors = self.open_files.unwrap_or(u64::MAX) / 16;
        let by_descriptors = usize::try_from(by_descriptors).unwrap_or(usize::MAX);
        (least * self.multiple()).min(by_descriptors).max(least)
    }

    /// Returns the default of a memory budget: `full` with 4 GiB of memory, proportionally less below
    /// that, but at least `least`, and a multiple of `full` from 32 GiB.
    pub fn budget(&self, full: usize, least: usize) -> usize {
        let memory = self.memory_bytes.unwrap_or(u64::MAX).min(FULL_MEMORY_BYTES);
        let scaled = full as u128 * u128::from(memory) / u128::from(FULL_MEMORY_BYTES);
        usize::try_from(scaled).unwrap_or(full).max(least) * self.multiple()
    }

    fn multiple(&self) -> usize {
        let multiple = self.memory_bytes.unwrap_or(0) / MULTIPLE_BYTES;
        usize::try_from(multiple).map_or(MULTIPLE_MAX, |multiple| multiple.clamp(1, MULTIPLE_MAX))
    }
}

/// Returns the lowest of all limits on memory. `read` returns an empty text for a missing file.
fn memory_bytes(read: &dyn Fn(&Path) -> String) -> Option<u64> {
    let machine = machine_bytes(&read(Path::new("/proc/meminfo")));
    let cgroups = read(Path::new("/proc/self/cgroup"));
    let mounts = read(Path::new("/proc/self/mountinfo"));
    let files = mounts
        .lines()
        .filter_map(|mount| limit_files(mount, &cgroups));
    // A cgroup without a limit has `max` in version 2, and a huge number in version 1.
    let limits = files
        .flatten()
        .filter_map(|file| read(&file).trim().parse().ok());
    limits.chain(machine).min()
}

fn machine_bytes(meminfo: &str) -> Option<u64> {
    let total = meminfo
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib: u64 = total.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kib.checked_mul(1024)
}

/// Returns the files with the memory limits of the process's cgroup and of its visible ancestors, if
/// `mount`, a line of `/proc/self/mountinfo`, is a hierarchy that can limit memory.
fn limit_files(mount: &str, cgroups: &str) -> Option<Vec<PathBuf>> {
    let (location, file_system) = mount.split_once(" - ")?;
    let mut location = location.split(' ').skip(3);
    let (root, mount_point) = (location.next()?, Path::new(location.next()?));
    let lists = |list: &str, item: &str| list.split(',').any(|it| it == item);
    // In `/proc/self/cgroup`, the hierarchy of version 2 has an empty list of controllers.
    let (controller, names): (&str, &[&str]) = match file_system.split(' ').collect::<Vec<_>>()[..]
    {
        ["cgroup2", ..] => ("", &["memory.max", "memory.high"]),
        ["cgroup", _, options] if lists(options, "memory") => {
            ("memory", &["memory.limit_in_bytes"])
        }
        _ => return None,
    };
    let cgroup = cgroups.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        lists(controllers, controller).then_some(Path::new(path))
    })?;
    // A container without a cgroup namespace often has only its own cgroup mounted.
    let relative = cgroup.strip_prefix(root).unwrap_or(Path::new(""));
    let directories = relative.ancestors().map(|it| mount_point.join(it));
    let files = directories.flat_map(|dir| names.iter().map(move |name| dir.join(name)));
    Some(files.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;
    const MACHINE_BYTES: u64 = 8_000_000 * 1024;
    const V2: &str = "30 23 0:26 / /cg rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate";

    fn detect(mounts: &str, cgroups: &str, limits: &[(&str, &str)]) -> Option<u64> {
        let proc = [
            ("/proc/meminfo", "MemFree: 5 kB\nMemTotal:  8000000 kB\n"),
            ("/proc/self/mountinfo", mounts),
            ("/proc/self/cgroup", cgroups),
        ];
        memory_bytes(&|path| {
            let mut files = proc.iter().chain(limits);
            let file = files.find(|(name, _)| path == Path::new(name));
            file.map(|(_, text)| (*text).to_owned()).unwrap_or_default()
        })
    }

    #[test]
    fn version_2_limit_is_read_in_a_cgroup_namespace() {
        for (name, text, expected) in [
            ("/cg/memory.max", "1000\n", 1000),
            ("/cg/memory.high", "900\n", 900),
            ("/cg/memory.max", "max\n", MACHINE_BYTES),
            ("/cg/memory.max", "99000000000\n", MACHINE_BYTES),
        ] {
            assert_eq!(detect(V2, "0::/\n", &[(name, text)]), Some(expected));
        }
    }

    #[test]
    fn lowest_limit_of_the_cgroup_and_its_ancestors_applies() {
        for (own, expected) in [("max", 700), ("800", 700), ("600", 600)] {
            let limits = [
                ("/cg/pods/a/memory.max", own),
                ("/cg/pods/memory.max", "700"),
                ("/cg/pods/b/memory.max", "1"),
            ];
            assert_eq!(detect(V2, "0::/pods/a\n", &limits), Some(expected));
        }
    }

    #[test]
    fn version_1_limit_is_read_wherever_the_hierarchy_is_mounted() {
        let cgroups = "5:cpu,cpuacct:/other\n4:memory:/docker/a\n0::/\n";
        for (root, directory) in [("/", "/v1/docker/a"), ("/docker/a", "/v1")] {
            let mounts = format!("{V2}\n40 36 0:36 {root} /v1 rw - cgroup cgroup rw,memory\n");
            let file = format!("{directory}/memory.limit_in_bytes");
            for (text, expected) in [("1000\n", 1000), ("9223372036854771712\n", MACHINE_BYTES)] {
                assert_eq!(detect(&mounts, cgroups, &[(&file, text)]), Some(expected));
            }
        }
    }

    #[test]
    fn memory_is_unknown_without_proc() {
        assert_eq!(memory_bytes(&|_| String::new()), None);
    }

    #[test]
    fn budget_shrinks_below_4_gib_and_grows_from_32_gib() {
        for (memory_mib, expected_mib) in [
            (None, 256),
            (Some(1_048_576), 2_048),
            (Some(65_536), 1_024),
            (Some(32_767), 256),
            (Some(4_096), 256),
            (Some(512), 32),
            (Some(64), 16),
        ] {
            let resources = Resources {
                memory_bytes: memory_mib.map(|mib: u64| mib << 20),
                ..Resources::default()
            };
            assert_eq!(resources.budget(256 * MIB, 16 * MIB), expected_mib * MIB);
        }
    }
}
