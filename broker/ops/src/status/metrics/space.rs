//! The metrics of disk space: what each log directory uses, and what its file system has left.

use std::sync::atomic::AtomicU64;

use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use trimaran_data_plane::replicas::LogDirContent;

use super::DirLabels;

type BytesByDir = Family<DirLabels, Gauge<u64, AtomicU64>>;

/// Registers the sizes of `dirs`. It omits failed directories and unknown sizes, because a zero
/// would look like a full disk.
pub(crate) fn register_space(registry: &mut Registry, dirs: &[LogDirContent]) {
    let [used, capacity, free]: [BytesByDir; 3] = Default::default();
    for dir in dirs.iter().filter(|dir| !dir.has_failed) {
        let labels = DirLabels {
            dir: dir.path.display().to_string(),
        };
        let used_bytes = dir.replicas.iter().map(|replica| replica.bytes).sum();
        used.get_or_create(&labels).set(used_bytes);
        if let Some((capacity_bytes, free_bytes)) = dir.space {
            capacity.get_or_create(&labels).set(capacity_bytes);
            free.get_or_create(&labels).set(free_bytes);
        }
    }
    registry.register(
        "log_dir_used_bytes",
        "Size of the replicas in the log directory",
        used,
    );
    registry.register(
        "log_dir_capacity_bytes",
        "Size of the log directory's file system",
        capacity,
    );
    registry.register(
        "log_dir_free_bytes",
        "Space that the broker can still use in the log directory's file system",
        free,
    );
}
