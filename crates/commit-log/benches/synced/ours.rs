//! Logs with their flusher, driven as the broker drives them.

use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Instant;

use trimaran_commit_log::{
    FlushToken, Flusher, JOURNAL_BYTES_DEFAULT, JournalLimits, Log, LogConfig, LogContext,
};
use trimaran_sim_disk::logs::log_in;
use trimaran_sim_disk::{Call, CallAction, RuledDisk};

use crate::fixture::{append, batch_bytes};
use crate::{FlushStrategy, Load, Measurement, THREADS, p99};

pub(crate) fn run(load: Load, strategy: FlushStrategy) -> Measurement {
    let root = tempfile::tempdir().expect("a directory");
    let syncs = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&syncs);
    let disk = RuledDisk::new(move |call: Call<'_>, _: &Path| {
        if call == Call::Sync {
            counted.fetch_add(1, Ordering::Relaxed);
        }
        Ok(CallAction::Execute)
    });
    let mut context = LogContext::standalone(Arc::new(disk), root.path());
    if strategy == FlushStrategy::Journal {
        let limits = JournalLimits::from_size(JOURNAL_BYTES_DEFAULT).expect("not 0");
        context = context
            .with_journal(root.path(), limits)
            .expect("an empty one");
    }
    let config = LogConfig {
        preallocate: strategy != FlushStrategy::Growing,
        ..LogConfig::default()
    };
    let mut logs: Vec<Log> = (0..load.logs)
        .map(|number| log_in(&context, &root.path().join(format!("t-{number}")), &config))
        .collect();
    let health = Arc::clone(&context.health);
    let flusher = Flusher::start(health, THREADS).expect("starts");
    let bytes = batch_bytes(1);
    let (sender, done) = mpsc::channel();
    let submit = |number: usize, log: &mut Log| {
        append(log, &bytes, load.pending_per_log);
        let request = log.begin_flush().expect("a flush is due");
        let (sender, token) = (sender.clone(), request.token());
        let on_done = move |result: Result<(), _>| {
            // The receiver may be dropped while the last flushes are in progress.
            let _ = sender.send(result.map(|()| (number, token)));
        };
        flusher.submit(request, Box::new(on_done));
    };
    let start = Instant::now();
    let mut submitted_at = vec![start; logs.len()];
    let mut waits = Vec::new();
    let syncs_before = syncs.load(Ordering::Relaxed);
    for (number, log) in logs.iter_mut().enumerate() {
        submit(number, log);
    }
    let mut flushes = 0_u64;
    let took = loop {
        let (number, token): (usize, FlushToken) =
            done.recv().expect("a flush result").expect("a sync");
        logs[number].flushed(&token);
        flushes += 1;
        let now = Instant::now();
        waits.push((now - submitted_at[number]).as_secs_f64() * 1e3);
        submitted_at[number] = now;
        let took = now - start;
        if took >= load.duration {
            break took.as_secs_f64();
        }
        submit(number, &mut logs[number]);
    };
    let batches = (flushes * load.pending_per_log as u64) as f64;
    let syncs = (syncs.load(Ordering::Relaxed) - syncs_before) as f64;
    drop(flusher);
    Measurement {
        batches_per_second: batches / took,
        batches_per_sync: batches / syncs,
        p99_ms: p99(waits),
    }
}
