//! Tests each election rule and the replicas that it must exclude.

use trimaran_types::BrokerId;

use super::*;
use crate::decide::test_cluster::{TestCluster, id, ids};

/// The inputs to an election for a partition with replicas 1, 2 and 3 and leader 1.
#[derive(Default)]
struct Case {
    fenced: Vec<u32>,
    disk_replaced: Vec<u32>,
    isr: Vec<u32>,
    eligible: Vec<u32>,
    last_known: Option<u32>,
    damaged: Option<u32>,
    unclean_allowed: bool,
    most_up_to_date: Option<u32>,
}

impl Case {
    fn run(self) -> ElectionResult {
        let mut cluster = TestCluster::with_brokers(3);
        cluster.create_topic("t", &[&[1, 2, 3]], &[]);
        let state = cluster.state("t", 0).clone();
        for broker in self.disk_replaced {
            let mut request = cluster.register_request(broker);
            request.directories = vec![id(70 + broker)];
            cluster.register(&request);
            cluster.unfence(broker);
        }
        for broker in self.fenced {
            cluster.fence(broker);
        }
        Election {
            brokers: &cluster.image.brokers,
            state: &state,
            isr: &ids(&self.isr),
            eligible: &ids(&self.eligible),
            last_known: self.last_known.map(BrokerId),
            damaged: self.damaged.map(BrokerId),
            requested_leader: None,
            unclean_allowed: self.unclean_allowed,
            is_requested: false,
            needs_comparison: false,
            most_up_to_date: self.most_up_to_date.map(BrokerId),
        }
        .run()
    }
}

#[test]
fn current_leader_stays_if_electable() {
    let case = |fenced: &[u32], isr: &[u32]| {
        Case {
            fenced: fenced.to_vec(),
            isr: isr.to_vec(),
            ..Case::default()
        }
        .run()
    };
    assert_eq!(case(&[], &[3, 2, 1]), ElectionResult::FromIsr(BrokerId(1)));
    assert_eq!(case(&[1], &[3, 2]), ElectionResult::FromIsr(BrokerId(2)));
    assert_eq!(
        case(&[1, 2], &[3, 2, 1]),
        ElectionResult::FromIsr(BrokerId(3))
    );
}

#[test]
fn eligible_replicas_lead_only_when_the_isr_is_empty() {
    let case = |isr: &[u32]| {
        Case {
            fenced: vec![1, 2],
            isr: isr.to_vec(),
            eligible: vec![2, 3],
            ..Case::default()
        }
        .run()
    };
    assert_eq!(case(&[]), ElectionResult::FromEligible(BrokerId(3)));
    assert_eq!(
        case(&[1]),
        ElectionResult::NoLeader,
        "broker 1 is in the ISR and has records that broker 3 may lack"
    );
}

#[test]
fn active_last_known_leader_is_elected_if_no_replica_is_eligible() {
    let case = |fenced: &[u32], eligible: &[u32], last: u32| {
        let (fenced, eligible) = (fenced.to_vec(), eligible.to_vec());
        Case {
            fenced,
            eligible,
            last_known: Some(last),
            ..Case::default()
        }
        .run()
    };
    assert_eq!(case(&[], &[], 2), ElectionResult::LastKnown(BrokerId(2)));
    // KAFKA-19522: an inverted condition in Kafka elected a fenced broker.
    assert_eq!(case(&[2], &[], 2), ElectionResult::NoLeader);
    assert_eq!(
        case(&[3], &[3], 2),
        ElectionResult::NoLeader,
        "broker 3 has all acknowledged records and may return"
    );
    assert_eq!(
        case(&[], &[], 9),
        ElectionResult::NoLeader,
        "9 hosts no replica"
    );
}

#[test]
fn unclean_election_picks_first_active_replica_only_if_allowed() {
    let case = |fenced: &[u32], unclean_allowed| {
        Case {
            fenced: fenced.to_vec(),
            unclean_allowed,
            ..Case::default()
        }
        .run()
    };
    assert_eq!(case(&[], false), ElectionResult::NoLeader);
    assert_eq!(case(&[], true), ElectionResult::Unclean(BrokerId(1)));
    assert_eq!(case(&[1], true), ElectionResult::Unclean(BrokerId(2)));
    assert_eq!(case(&[1, 2, 3], true), ElectionResult::NoLeader);
}

#[test]
fn replaced_disk_is_elected_only_as_last_unclean_choice() {
    let case = |disk_replaced: &[u32]| Case {
        disk_replaced: disk_replaced.to_vec(),
        ..Case::default()
    };
    let isr = vec![1, 2];
    assert_eq!(
        Case { isr, ..case(&[1]) }.run(),
        ElectionResult::FromIsr(BrokerId(2))
    );
    let eligible = vec![1];
    assert_eq!(
        Case {
            eligible,
            ..case(&[1])
        }
        .run(),
        ElectionResult::NoLeader
    );
    let last_known = Some(1);
    assert_eq!(
        Case {
            last_known,
            ..case(&[1])
        }
        .run(),
        ElectionResult::NoLeader
    );
    let unclean_allowed = true;
    let unclean = |replaced: &[u32]| {
        Case {
            unclean_allowed,
            ..case(replaced)
        }
        .run()
    };
    assert_eq!(unclean(&[1]), ElectionResult::Unclean(BrokerId(2)));
    assert_eq!(unclean(&[1, 2, 3]), ElectionResult::Unclean(BrokerId(1)));
    let with_absent_log = Case {
        unclean_allowed,
        fenced: vec![3],
        ..case(&[1, 2])
    };
    assert_eq!(with_absent_log.run(), ElectionResult::NoLeader);
}

#[test]
fn damaged_replica_is_never_elected() {
    let case = |isr: &[u32], eligible: &[u32], last_known, unclean_allowed| {
        Case {
            isr: isr.to_vec(),
            eligible: eligible.to_vec(),
            last_known,
            damaged: Some(1),
            unclean_allowed,
            fenced: vec![3],
            ..Case::default()
        }
        .run()
    };
    assert_eq!(
        case(&[1, 2], &[], None, false),
        ElectionResult::FromIsr(BrokerId(2))
    );
    assert_eq!(case(&[], &[1], None, false), ElectionResult::NoLeader);
    assert_eq!(case(&[], &[], Some(1), false), ElectionResult::NoLeader);
    assert_eq!(
        case(&[], &[], Some(1), true),
        ElectionResult::Unclean(BrokerId(2))
    );
    let alone = Case {
        damaged: Some(1),
        fenced: vec![2, 3],
        unclean_allowed: true,
        ..Case::default()
    };
    assert_eq!(alone.run(), ElectionResult::NoLeader);
}
