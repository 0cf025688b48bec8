//! Explains why a broker is or is not in service.

use trimaran_api::problems::{Problem, RECOVER_FROM_BROKERS, RESTART_AFTER_RECOVERY, kinds};
use trimaran_metadata::{BrokerRegistration, FenceReason};
use trimaran_types::BrokerId;

use crate::problems::{has_disk_trouble, reported_problems};
use crate::text::{age, counted, grouped};
use crate::{ClusterFacts, Explanation};

/// Explains the state of a broker. Returns `None` if no broker is registered under this id.
pub(crate) fn explain_broker(facts: &ClusterFacts, id: BrokerId) -> Option<Explanation> {
    let registration = facts.image.brokers.get(id)?;
    let led = facts.image.replica_counts(id).leaders;
    let hosted = facts.image.replica_counts(id).replicas;
    let in_sync = facts.image.partitions_in_sync_on(id).count();
    let since = facts.format_age(registration.last_change.origin.at);
    if registration.is_active() {
        let mut explanation = Explanation::new(format!(
            "broker {id} is in service: it leads {} and has {} of {} in sync",
            counted(led, "partition"),
            grouped(in_sync),
            counted(hosted, "replica")
        ));
        if let Some(problem) = metadata_problem(facts, id) {
            explanation.add_command(feed_remedy(facts, id, &problem));
            explanation.add_cause(problem);
            explanation
                .add_effect("it serves stale metadata: new topics and leaders have not reached it");
        }
        add_reported_problems(facts, id, &mut explanation);
        if in_sync < hosted {
            let out_of_sync = counted(hosted - in_sync, "replica");
            explanation.add_cause(format!(
                "{out_of_sync} not in sync: still catching up, or out of service"
            ));
            explanation.add_command(format!(
                "curl {}   (shows the state of its disks and replicas)",
                readiness_url(registration)
            ));
        }
        if facts.image.is_cordoned(id) {
            explanation.add_cause("it is cordoned, so it gets no new partitions");
            explanation.add_command(format!(
                "trimaran broker drain {id} --cancel   (to keep it in the cluster)"
            ));
        }
        return Some(explanation);
    }
    let state = if registration.fenced {
        format!("broker {id} went out of service {since}")
    } else {
        format!("broker {id} began shutting down {since}")
    };
    let mut explanation = Explanation::new(state);
    explanation.add_cause(inactive_reason(facts, registration));
    explanation.add_effect(match (hosted, unwritable_partitions(facts, id)) {
        (0, _) => "nothing: it holds no replicas".to_owned(),
        (_, 0) => format!(
            "{} under-replicated; other brokers lead them, and reads and writes continue",
            counted(hosted, "partition")
        ),
        (_, unwritable) => format!(
            "{} under-replicated, of which {} cannot be written",
            counted(hosted, "partition"),
            grouped(unwritable)
        ),
    });
    if registration.fenced {
        explanation.add_commands(return_command(facts, id));
    }
    if registration.fenced && facts.problems_while_inactive(id).is_none() {
        let command = match hosted {
            0 => format!("trimaran broker remove {id}"),
            _ if can_drain(facts, id) => format!("trimaran broker drain {id}"),
            _ => format!("start a new broker with node.id={id} and empty log.dirs"),
        };
        explanation.add_command(format!("{command}   (if it is permanently lost)"));
    }
    Some(explanation)
}

/// Returns the command that returns a broker to service, unless it is running and needs only time.
pub(crate) fn return_command(facts: &ClusterFacts, id: BrokerId) -> Option<String> {
    let Some(problems) = facts.problems_while_inactive(id) else {
        return Some(facts.start_broker_command(id));
    };
    let cause = &obstacle(problems)?.cause;
    (cause.contains(RECOVER_FROM_BROKERS) || cause.contains(RESTART_AFTER_RECOVERY))
        .then(|| feed_remedy(facts, id, cause))
}

/// Returns the problem that keeps a running broker out of service.
fn obstacle(problems: &[Problem]) -> Option<&Problem> {
    let find = |kind: &str| problems.iter().find(|it| it.kind == kind);
    find(kinds::METADATA_FEED).or_else(|| find(kinds::STARTING))
}

/// Returns the remedy for a broker that does not follow the controllers because of `problem`.
fn feed_remedy(facts: &ClusterFacts, id: BrokerId, problem: &str) -> String {
    if problem.contains(RECOVER_FROM_BROKERS) {
        format!("{RECOVER_FROM_BROKERS}   (with one --image for each broker)")
    } else {
        facts.restart_broker_command(id)
    }
}

/// Returns whether the broker has metadata that the controllers have lost.
pub(crate) fn has_lost_metadata(facts: &ClusterFacts, id: BrokerId) -> bool {
    let of_inactive = facts.problems_while_inactive(id).and_then(obstacle);
    let problem = of_inactive.map(|it| it.cause.clone());
    let problem = problem.or_else(|| metadata_problem(facts, id));
    problem.is_some_and(|it| it.contains(RECOVER_FROM_BROKERS))
}

/// Returns whether each replica of a stopped broker has a leader to be copied from, and a broker to move to.
fn can_drain(facts: &ClusterFacts, id: BrokerId) -> bool {
    let image = &facts.image;
    let brokers = image.brokers.iter().filter(|broker| broker.is_active());
    let mut targets: Vec<BrokerId> = brokers.map(|broker| broker.broker_id).collect();
    targets.retain(|target| !image.is_cordoned(*target));
    image.partitions_hosted_on(id).all(|partition| {
        let replicas = &partition.state.replicas;
        let mut others = replicas.iter().filter(|replica| **replica != id);
        partition.state.leader.is_some()
            && others.all(|replica| image.brokers.is_active(*replica))
            && targets.iter().any(|target| !replicas.contains(target))
    })
}

/// Adds what broker `id` reports about its disks and its other problems.
fn add_reported_problems(facts: &ClusterFacts, id: BrokerId, explanation: &mut Explanation) {
    if let Some(disks) = facts.disks.get(&id).filter(|_| has_disk_trouble(facts, id)) {
        disks.explain(facts, id, explanation);
    }
    for (_, problem) in reported_problems(facts).filter(|(broker, _)| *broker == id) {
        explanation.add_cause(format!("{}: {}", problem.summary, problem.cause));
        explanation.add_command(&problem.remedy);
    }
}

/// Returns why a live broker is not following the metadata log, or `None` if it is following or its
/// status is unknown.
pub(crate) fn metadata_problem(facts: &ClusterFacts, id: BrokerId) -> Option<String> {
    /// The lag above which a broker is reported. It is much longer than the heartbeat interval,
    /// even for a broker that is busy with many partitions.
    const LAG_MS_MAX: u64 = 5_000;
    let status = facts.broker_status(id)?;
    if let Some(problem) = &status.metadata_problem {
        return Some(format!("it does not follow the controllers: {problem}"));
    }
    let lag_ms = status.metadata_lag_ms.filter(|ms| *ms > LAG_MS_MAX)?;
    let end = facts.image.position.next_offset;
    let missing_records = status
        .metadata_end
        .map_or(0, |broker_end| end.0.saturating_sub(broker_end.0));
    Some(format!(
        "it sends heartbeats, but is {} records behind the metadata log and has lagged for {}",
        grouped(usize::try_from(missing_records).unwrap_or(usize::MAX)),
        age(Some(lag_ms)).trim_end_matches(" ago")
    ))
}

/// Returns the reason why a broker is out of service.
pub(crate) fn inactive_reason(facts: &ClusterFacts, broker: &BrokerRegistration) -> String {
    let id = broker.broker_id;
    if let Some(problem) = facts.problems_while_inactive(id).and_then(obstacle) {
        return format!("it is running, but is not ready: {}", problem.cause);
    }
    let last_contact = facts.broker_status(id);
    let last_contact = age(last_contact.and_then(|status| status.last_contact_ms));
    match broker.last_change.reason {
        FenceReason::ConnectionRefused => {
            format!(
                "its process has ended: nothing is listening at {}",
                broker.inter_node_address
            )
        }
        FenceReason::SessionTimeout => {
            "no heartbeat arrived within the session timeout: the broker is hung, or the network \
             is down"
                .to_owned()
        }
        FenceReason::ShutDown => "it was shut down".to_owned(),
        FenceReason::ControlledShutdown => {
            "it is shutting down and handing over its leaderships".to_owned()
        }
        FenceReason::DirectoryFailed => "its log directory failed; check the disk".to_owned(),
        FenceReason::Requested => {
            format!(
                "it requested fencing because it is not ready to serve; last contact \
                 {last_contact}"
            )
        }
        FenceReason::Registered | FenceReason::RegistrationAmended | FenceReason::CaughtUp => {
            format!("it has registered but has not reported ready yet; last contact {last_contact}")
        }
    }
}

/// Counts the broker's partitions that have no leader or too few in-sync replicas to accept writes.
fn unwritable_partitions(facts: &ClusterFacts, id: BrokerId) -> usize {
    let hosted = facts.image.partitions_hosted_on(id);
    hosted
        .filter(|partition| {
            let minimum = facts
                .image
                .min_insync_replicas(&partition.topic.name, partition.state);
            partition.state.leader.is_none() || partition.state.isr.len() < minimum
        })
        .count()
}

/// Returns the URL of a broker's readiness report, with the scheme of its client listener.
pub(crate) fn readiness_url(registration: &BrokerRegistration) -> String {
    let address = &registration.client_address;
    let mut listeners = registration.listeners.iter();
    let uses_tls =
        listeners.any(|listener| listener.address == *address && listener.protocol.uses_tls());
    let scheme = if uses_tls { "https" } else { "http" };
    format!("{scheme}://{address}/readyz")
}
