//! A seeded simulation of three replicas, a controller and a lossy network on a virtual clock.
//!
//! After every step it checks that:
//! - acknowledged records are at their offsets on the leader, and every ISR member matches the
//!   leader below the high watermark (P-ACKED);
//! - two replicas never differ below both of their high watermarks (P-ORDER, P-VISIBLE);
//! - the high watermark never decreases within a leader epoch.
//!
//! Faults include corrupt replicas that restart with an empty log (ADR 0008). All replicas must
//! converge once the faults stop. Mutants show that the checks can fail.

mod cluster;
pub(crate) mod dice;
mod network;
mod node;
mod quorum;
mod roles;

use cluster::{Cluster, Mutant};

const SEEDS: u64 = 200;
const STEPS: u32 = 3_000;

fn run(seed: u64, mutant: Mutant) -> Result<Cluster, String> {
    let mut cluster = Cluster::new(seed, mutant);
    for step in 0..STEPS {
        cluster
            .step()
            .map_err(|violation| format!("seed {seed} step {step}: {violation}"))?;
    }
    cluster
        .heal()
        .map_err(|violation| format!("seed {seed} after the faults: {violation}"))?;
    Ok(cluster)
}

#[test]
fn acknowledged_records_survive_crashes_elections_and_message_loss() {
    let (mut acknowledged, mut elections, mut carried_over) = (0, 0, 0);
    for seed in 0..SEEDS {
        let cluster = run(seed, Mutant::None).unwrap_or_else(|violation| panic!("{violation}"));
        acknowledged += cluster.acknowledged();
        elections += cluster.elections();
        carried_over += cluster.carried_over();
    }
    // Check that the runs exercised acknowledgements, elections and carried-over appends.
    assert!(acknowledged > 10 * SEEDS, "{acknowledged} acknowledged");
    assert!(elections > 5 * SEEDS, "{elections} elections");
    assert!(
        carried_over > SEEDS,
        "{carried_over} appends were carried over to a later epoch"
    );
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let trace = |seed| run(seed, Mutant::None).map(|cluster| cluster.fingerprint());
    assert_eq!(trace(7), trace(7));
    assert_ne!(trace(7), trace(8));
}

#[test]
fn mutants_are_caught() {
    for mutant in [
        Mutant::FollowerReportsUnsyncedRecords,
        Mutant::TruncateToHighWatermark,
        Mutant::IgnoreBrokerEpochs,
        Mutant::ElectAnyReplica,
        Mutant::ApplyIsrFromResponse,
        Mutant::IgnoreUnresolvedAttempts,
        Mutant::KeepTheEpochOfADamagedReplica,
        Mutant::KeepPositionsAcrossEpochs,
    ] {
        assert!(is_caught(mutant), "{mutant:?} was not caught");
    }
}

fn is_caught(mutant: Mutant) -> bool {
    (0..10 * SEEDS).any(|seed| run(seed, mutant).is_err())
}
