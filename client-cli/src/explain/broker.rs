//! Why a broker is in service or not.

use trimaran_metadata::{BrokerRegistration, FenceReason};
use trimaran_types::BrokerId;

use super::{Explanation, Facts, has_disk_trouble, reported_problems};
use crate::output::{age, counted, grouped};

/// Explains a broker; `None` when none is registered under this id.
pub(crate) fn broker(facts: &Facts, id: BrokerId) -> Option<Explanation> {
    let known = facts.image.brokers.get(id)?;
    let led = facts.image.partitions_led_by(id).count();
    let hosted = facts.image.partitions_hosted_on(id).count();
    let in_sync = facts.image.partitions_in_sync_on(id).count();
    let since = facts.ago(known.last_change.origin.at);
    if known.is_active() {
        let mut told = Explanation::of(format!(
            "broker {id} is in service: it leads {} and has {} of {} in sync",
            counted(led, "partition"),
            grouped(in_sync),
            counted(hosted, "replica")
        ));
        if let Some(trouble) = trouble(facts, id) {
            told.because(trouble);
            told.means(
                "it goes on with the metadata that it has: new topics and leaders have not reached it",
            );
            told.helps(facts.restart_of_broker(id));
        }
        add_own_reports(facts, id, &mut told);
        if in_sync < hosted {
            let lacking = counted(hosted - in_sync, "replica");
            told.because(format!(
                "{lacking} not in sync: still being copied, or out of service"
            ));
            told.helps(format!(
                "curl http://{}/readyz   (what it says of its disks and replicas)",
                known.client_address
            ));
        }
        if facts.image.is_cordoned(id) {
            told.because("it is cordoned, so it gets no new partitions");
            told.helps(format!(
                "trimaran broker drain {id} --cancel   (if it is to stay)"
            ));
        }
        return Some(told);
    }
    let state = if known.fenced {
        format!("broker {id} went out of service {since}")
    } else {
        format!("broker {id} began to stop {since}")
    };
    let mut told = Explanation::of(state);
    told.because(why(facts, known));
    told.means(match (hosted, stuck(facts, id)) {
        (0, _) => "nothing: it holds no replicas".to_owned(),
        (_, 0) => format!(
            "{} under-replicated; other brokers lead, and reads and writes go on",
            counted(hosted, "partition")
        ),
        (_, stuck) => format!(
            "{} under-replicated, {} of them cannot be written",
            counted(hosted, "partition"),
            grouped(stuck)
        ),
    });
    if known.fenced && known.last_change.reason != FenceReason::Requested {
        told.helps(facts.start_of_broker(id));
    }
    if known.fenced {
        let command = if hosted > 0 { "drain" } else { "remove" };
        told.helps(format!(
            "trimaran broker {command} {id}   (if it will not come back)"
        ));
    }
    Some(told)
}

/// Adds what broker `id` reports about its disks and its other problems.
fn add_own_reports(facts: &Facts, id: BrokerId, explanation: &mut Explanation) {
    if let Some(disks) = facts.disks.get(&id).filter(|_| has_disk_trouble(facts, id)) {
        disks.explain(facts, id, explanation);
    }
    for (_, problem) in reported_problems(facts).filter(|(broker, _)| *broker == id) {
        explanation.because(format!("{}: {}", problem.summary, problem.cause));
        explanation.helps(&problem.remedy);
    }
}

/// Why a broker that lives does not follow the metadata log; `None` while it does, or nobody can tell.
pub(crate) fn trouble(facts: &Facts, id: BrokerId) -> Option<String> {
    /// Long after the next heartbeat, even of a broker that is busy with many partitions.
    const LAG_MS_MAX: u64 = 5_000;
    let heard = facts.heard_of(id)?;
    if let Some(problem) = &heard.metadata_problem {
        return Some(format!("it does not follow the controllers: {problem}"));
    }
    let lag_ms = heard.metadata_lag_ms.filter(|ms| *ms > LAG_MS_MAX)?;
    let end = facts.image.position.next_offset;
    let lacks = heard
        .metadata_end
        .map_or(0, |own| end.0.saturating_sub(own.0));
    Some(format!(
        "its heartbeats come, but it lacks {} records of the metadata log, the first of them for {}",
        grouped(usize::try_from(lacks).unwrap_or(usize::MAX)),
        age(Some(lag_ms)).trim_end_matches(" ago")
    ))
}

/// Why a broker that is not in service is not.
pub(super) fn why(facts: &Facts, broker: &BrokerRegistration) -> String {
    let id = broker.broker_id;
    let heard = facts.heard_of(id);
    let heard = age(heard.and_then(|it| it.last_contact_ms));
    match broker.last_change.reason {
        FenceReason::ConnectionRefused => {
            format!(
                "its process has ended: nobody listens at {}",
                broker.inter_node_address
            )
        }
        FenceReason::SessionTimeout => {
            "no heartbeat came for a whole session timeout: it hangs, or the network is down"
                .to_owned()
        }
        FenceReason::ShutDown => "somebody stopped it".to_owned(),
        FenceReason::ControlledShutdown => {
            "it is being stopped, and hands its leaderships over".to_owned()
        }
        FenceReason::DirectoryFailed => "its log directory failed; look at the disk".to_owned(),
        FenceReason::Requested => {
            format!("it asked for it, since it is not ready to serve; last heard of {heard}")
        }
        FenceReason::Registered | FenceReason::RegistrationAmended | FenceReason::CaughtUp => {
            format!(
                "it has registered, and has not said yet that it is ready; last heard of {heard}"
            )
        }
    }
}

/// Partitions on the broker that take no writes now.
fn stuck(facts: &Facts, id: BrokerId) -> usize {
    let hosted = facts.image.partitions_hosted_on(id);
    hosted
        .filter(|it| {
            let minimum = facts.image.min_insync_replicas(&it.topic.name, it.state);
            it.state.leader.is_none() || it.state.isr.len() < minimum
        })
        .count()
}
