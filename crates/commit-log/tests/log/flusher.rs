//! Tests the flusher: group commit, and a shutdown that completes all pending requests.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use trimaran_commit_log::Flusher;
use trimaran_types::Offset;

use crate::rig::{Gate, Rig};

/// A generous timeout that expires only if the flusher is broken.
const TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn requests_queued_during_a_sync_share_the_next_sync() {
    let (rig, faults) = Rig::faulty();
    let mut log = rig.fresh();
    let context = rig.context();
    let (entered, at_gate) = mpsc::channel();
    let (release, released) = mpsc::channel();
    let flusher = Flusher::start(context.health, 4).unwrap();
    let (sender, results) = mpsc::channel();
    let before = faults.syncs.load(Ordering::SeqCst);
    *faults.gate.lock().unwrap() = Some(Gate {
        entered,
        release: Arc::new(Mutex::new(released)),
    });
    let mut tokens = Vec::new();
    for number in 0..6 {
        rig.fill(&mut log, 1, 10);
        let request = log.begin_flush().unwrap();
        tokens.push(request.token());
        let sender = sender.clone();
        flusher.submit(
            request,
            Box::new(move |result| sender.send((number, result)).unwrap()),
        );
        if number == 0 {
            at_gate.recv_timeout(TIMEOUT).unwrap();
        }
    }
    assert_eq!(flusher.pending_requests(), 6);

    release.send(()).unwrap();
    assert_eq!(results.recv_timeout(TIMEOUT).unwrap(), (0, Ok(())));
    log.flushed(&tokens[0]);
    assert_eq!(log.flushed_end(), Offset(1));
    at_gate.recv_timeout(TIMEOUT).unwrap();
    release.send(()).unwrap();
    for (number, token) in tokens.iter().enumerate().skip(1) {
        assert_eq!(results.recv_timeout(TIMEOUT).unwrap(), (number, Ok(())));
        log.flushed(token);
    }
    assert_eq!(log.flushed_end(), Offset(6));
    assert_eq!(faults.syncs.load(Ordering::SeqCst) - before, 2);
    assert_eq!(flusher.pending_requests(), 0);
}

#[test]
fn dropping_the_flusher_completes_pending_flushes_of_all_logs() {
    let rigs: Vec<_> = (0..8).map(|_| Rig::new()).collect();
    let flusher = Flusher::start(rigs[0].context().health, 3).unwrap();
    let (sender, results) = mpsc::channel();
    let mut logs: Vec<_> = rigs.iter().map(Rig::fresh).collect();
    for round in 0..10 {
        for (rig, log) in rigs.iter().zip(&mut logs) {
            rig.fill(log, 5, 100);
            let sender = sender.clone();
            let request = log.begin_flush().unwrap();
            let end = request.up_to_end;
            flusher.submit(
                request,
                Box::new(move |r| sender.send((round, end, r)).unwrap()),
            );
        }
    }
    drop(flusher);
    drop(sender);
    let completed: Vec<_> = results.iter().collect();
    assert_eq!(completed.len(), 80);
    assert!(completed.iter().all(|(_, _, result)| result.is_ok()));
}

#[test]
fn panicking_callback_does_not_affect_other_requests() {
    let rig = Rig::new();
    let mut log = rig.fresh();
    let flusher = Flusher::start(rig.context().health, 1).unwrap();
    rig.fill(&mut log, 1, 10);
    flusher.submit(
        log.begin_flush().unwrap(),
        Box::new(|_| panic!("on purpose")),
    );
    let (sender, results) = mpsc::channel();
    rig.fill(&mut log, 1, 10);
    flusher.submit(
        log.begin_flush().unwrap(),
        Box::new(move |r| sender.send(r).unwrap()),
    );
    assert_eq!(results.recv_timeout(TIMEOUT).unwrap(), Ok(()));
}

#[test]
fn panicking_sync_fails_its_request_as_a_bug() {
    let (rig, faults) = Rig::faulty();
    let mut log = rig.fresh();
    let flusher = Flusher::start(rig.context().health, 1).unwrap();
    rig.fill(&mut log, 1, 10);
    let request = log.begin_flush().unwrap();
    // A sync panics at a gate whose channels are closed.
    *faults.gate.lock().unwrap() = Some(Gate {
        entered: mpsc::channel().0,
        release: Arc::new(Mutex::new(mpsc::channel().1)),
    });
    let (sender, results) = mpsc::channel();
    flusher.submit(
        request,
        Box::new(move |result| sender.send(result).unwrap()),
    );
    let failure = results.recv_timeout(TIMEOUT).unwrap().unwrap_err();
    assert!(failure.cause.contains("bug in Trimaran"), "{failure}");
}
