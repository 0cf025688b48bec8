//! The baseline: the same write and sync pattern on plain files.

use std::collections::VecDeque;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::Mutex;
use std::time::Instant;

use crate::fixture::batch_bytes;
use crate::{Load, Measurement, THREADS, p99};

/// A file, its next write position, and the time at which it was queued.
type QueuedFile = (File, u64, Instant);

/// Writes wrap around at this size, so that a run does not fill the disk.
const FILE_BYTES_MAX: u64 = 1 << 30;

pub(crate) fn run(load: Load) -> Measurement {
    let root = tempfile::tempdir().expect("a directory");
    let bytes = batch_bytes(1).repeat(load.pending_per_log);
    let start = Instant::now();
    let files: VecDeque<QueuedFile> = (0..load.logs)
        .map(|number| {
            let file = File::create(root.path().join(number.to_string()));
            (file.expect("opens"), 0, start)
        })
        .collect();
    let threads = THREADS.min(files.len());
    let files = Mutex::new(files);
    let end = start + load.duration;
    let waits: Vec<f64> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..threads)
            .map(|_| scope.spawn(|| serve(&files, &bytes, end)))
            .collect();
        let threads = threads.into_iter();
        threads
            .flat_map(|thread| thread.join().expect("ends"))
            .collect()
    });
    let batches = (waits.len() * load.pending_per_log) as f64;
    Measurement {
        batches_per_second: batches / start.elapsed().as_secs_f64(),
        batches_per_sync: load.pending_per_log as f64,
        p99_ms: p99(waits),
    }
}

/// Repeatedly writes and syncs the longest-waiting file. Returns each latency in milliseconds.
fn serve(files: &Mutex<VecDeque<QueuedFile>>, bytes: &[u8], end: Instant) -> Vec<f64> {
    let mut waits = Vec::new();
    while Instant::now() < end {
        let next = files.lock().expect("no thread panicked").pop_front();
        let Some((file, at, since)) = next else {
            break;
        };
        let at = if at < FILE_BYTES_MAX { at } else { 0 };
        file.write_all_at(bytes, at).expect("has free space");
        file.sync_data().expect("syncs");
        let now = Instant::now();
        waits.push((now - since).as_secs_f64() * 1e3);
        let next = (file, at + bytes.len() as u64, now);
        files.lock().expect("no thread panicked").push_back(next);
    }
    waits
}
