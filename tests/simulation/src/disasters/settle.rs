//! The end of a round: the partitions that must recover do so, and a healthy cluster satisfies P-LOUD.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::try_join_all;
use serde_json::Value;
use tokio::time::sleep;
use trimaran_api::paths;
use trimaran_api::problems::{ProblemsResponse, kinds};
use trimaran_types::{BrokerId, Offset};

use super::copies::{FileKind, RecordCopy, Volume};
use super::ledger::{Record, Step, describe_records};
use super::topics::Topic;
use super::{Disaster, Outcome, Search};
use crate::checks::poll_until;
use crate::cluster::Cluster;
use crate::runtime::{Violation, elapsed, random};
use crate::workloads::RecordId;

pub(super) const HEALTHY: &str = "healthy";
const READABLE_RECORDS: &str = "P-LOUD readable-records";
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The time in which a partition must recover. It covers several rounds of the scrub.
const RECOVERY_LIMIT: Duration = Duration::from_secs(120);
/// How long a round waits for a cluster that need not become healthy.
const HEALTH_WAIT: Duration = Duration::from_secs(16);
/// How long `/v1/health` may claim a health that the clients or the disks contradict.
const CONTRADICTION_LIMIT: Duration = Duration::from_secs(45);

/// Which topics must recover without an operator. A topic that has been exempt once stays so,
/// because its damage may show only in a later round.
#[derive(Default)]
pub(super) struct Expectations {
    /// The number of nodes that the current round has stopped.
    pub(super) stopped_nodes: usize,
    /// Whether the current round has damaged a volume.
    has_damage: bool,
    exempt_topics: BTreeSet<String>,
    are_all_exempt: bool,
}

impl Expectations {
    /// Exempts the topics in which a damaged broker is more than a follower. The ordinary fault
    /// model also covers a leader that loses its whole volume.
    pub(super) fn note_damage(&mut self, cluster: &Cluster, broker: u32, disaster: Disaster) {
        self.has_damage = true;
        let (image, broker) = (cluster.metadata.image(), BrokerId(broker));
        for partition in image.partitions_hosted_on(broker) {
            let state = partition.state;
            let is_follower = state.leader.is_some_and(|it| it != broker);
            let has_successor = state.isr.iter().any(|it| *it != broker);
            if !(is_follower || (has_successor && disaster == Disaster::LostVolume)) {
                self.exempt_topics.insert(partition.topic.name.to_string());
            }
        }
    }

    pub(super) const fn allow_any_failure(&mut self) {
        self.are_all_exempt = true;
    }

    /// If a second node has stopped, the damaged follower may have become the only source of a log.
    fn end_round(&mut self) {
        self.are_all_exempt |= self.has_damage && self.stopped_nodes > 1;
        (self.has_damage, self.stopped_nodes) = (false, 0);
    }

    fn must_recover(&self, topic: &Topic) -> bool {
        !self.are_all_exempt && !self.exempt_topics.contains(&topic.name)
    }

    pub(super) fn must_be_healthy(&self) -> bool {
        !self.are_all_exempt && self.exempt_topics.is_empty()
    }
}

/// What a consumer has read from a topic.
type Readable = BTreeMap<Offset, RecordId>;

impl Search<'_> {
    /// Waits until the cluster has settled, checks it, and returns the state of its health.
    pub(super) async fn settle(&self) -> Outcome<String> {
        let since = elapsed();
        self.expectations.borrow_mut().end_round();
        let has_recovered = async || self.check_recovery(since).await;
        poll_until(
            "cluster-recovers",
            RECOVERY_LIMIT,
            POLL_INTERVAL,
            has_recovered,
        )
        .await?;
        let (deadline, mut contradicted_since) = (elapsed() + HEALTH_WAIT, None);
        loop {
            let (state, report) = self.health().await;
            if state == HEALTHY {
                let checks = self.topics.iter().map(|it| self.check_healthy(it, since));
                let Err(violation) = try_join_all(checks).await else {
                    tracing::info!(target: "simulation", "settled: {report}");
                    return Ok(state);
                };
                if elapsed() > *contradicted_since.get_or_insert(elapsed()) + CONTRADICTION_LIMIT {
                    let detail = format!("{}\n    health: {report}", violation.detail);
                    return Err(Violation {
                        detail,
                        ..violation
                    });
                }
            } else if elapsed() >= deadline {
                tracing::info!(target: "simulation", "settled: {report}");
                return Ok(state);
            } else {
                contradicted_since = None;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the state that the first responding broker reports, and its whole report.
    async fn health(&self) -> (String, Value) {
        for broker in random::shuffled(self.cluster.brokers.iter().filter(|it| it.is_running())) {
            if let Ok(report) = self.cluster.admin.get::<Value>(broker, paths::HEALTH).await
                && let Some(state) = report["state"].as_str()
            {
                return (state.to_owned(), report);
            }
        }
        ("unreachable".to_owned(), Value::Null)
    }

    async fn check_recovery(&self, since: Duration) -> Result<(), String> {
        for topic in &self.topics {
            if self.expectations.borrow().must_recover(topic) {
                self.check_replicas(topic, since)?;
                self.check_writes(topic, since)?;
            }
        }
        if self.expectations.borrow().must_be_healthy() {
            let (state, report) = self.health().await;
            if state != HEALTHY {
                return Err(format!("the cluster is {state}: {report}"));
            }
        }
        Ok(())
    }

    /// Succeeds if all replicas are in sync, and have the retained records that the bucket lacks.
    fn check_replicas(&self, topic: &Topic, since: Duration) -> Result<(), String> {
        let (state, name) = (
            topic.state(&self.cluster).expect("no topic is deleted"),
            &topic.name,
        );
        let is_moving = !state.adding_replicas.is_empty() || !state.removing_replicas.is_empty();
        if state.leader.is_none() || state.isr.len() < state.replicas.len() || is_moving {
            return Err(format!("{name}-0 is not in sync: {state:?}"));
        }
        let ledger = self.ledger.borrow();
        for replica in &state.replicas {
            let volumes = [Volume::Broker(replica.0), Volume::Bucket];
            let is_served = |it: &RecordCopy| {
                it.file.kind == FileKind::Log && volumes.contains(&it.file.volume)
            };
            let records = ledger
                .records_of(topic)
                .filter(|it| it.sent_at < since && it.is_retained());
            let missing: Vec<_> = records
                .filter(|it| !ledger.copies_of(it).iter().any(is_served))
                .collect();
            if let Some(first) = missing.first() {
                let (records, history) = (describe_records(&missing), first.history());
                return Err(format!(
                    "broker-{replica} is in sync, but lacks {records}:{history}"
                ));
            }
        }
        Ok(())
    }

    fn check_writes(&self, topic: &Topic, since: Duration) -> Result<(), String> {
        let ledger = self.ledger.borrow();
        let last = ledger.records_of(topic).rfind(|it| it.offset.is_some());
        if last.is_none_or(|it| it.sent_at < since) {
            return Err(format!("{}-0 accepts no write", topic.name));
        }
        Ok(())
    }

    /// Checks what HEALTHY promises for one topic.
    async fn check_healthy(&self, topic: &Topic, since: Duration) -> Outcome {
        let read = Box::pin(self.client(topic).read_all())
            .await
            .map_err(|error| {
                let detail = format!(
                    "the cluster is healthy, but {}-0 is unreadable: {error:#}",
                    topic.name
                );
                Violation::new(READABLE_RECORDS, detail)
            })?;
        let reporting = self.brokers_that_report_set_aside_logs().await;
        self.audit(Step::Product)?;
        self.check_readable(topic, &read, since, &reporting)?;
        self.check_offsets(topic, &read)?;
        let writes = self.check_writes(topic, since);
        writes.map_err(|it| {
            Violation::new("health-agrees", format!("the cluster is healthy, but {it}"))
        })
    }

    async fn brokers_that_report_set_aside_logs(&self) -> Vec<Volume> {
        let mut reporting = Vec::new();
        for broker in &self.cluster.brokers {
            let response = self
                .cluster
                .admin
                .get::<ProblemsResponse>(broker, paths::PROBLEMS);
            let problems = response.await.unwrap_or_default().problems;
            if problems.iter().any(|it| it.kind == kinds::SET_ASIDE_LOGS) {
                reporting.push(Volume::Broker(broker.id));
            }
        }
        reporting
    }

    fn check_readable(
        &self,
        topic: &Topic,
        read: &Readable,
        since: Duration,
        reporting: &[Volume],
    ) -> Outcome {
        let ledger = self.ledger.borrow();
        let is_readable = |it: &Record| it.offset.is_some_and(|at| read.get(&at) == Some(&it.id));
        let expected = ledger
            .records_of(topic)
            .filter(|it| it.sent_at < since && it.is_retained());
        let (destroyed, mut hidden): (Vec<_>, Vec<_>) = expected
            .filter(|it| !is_readable(it))
            .partition(|it| it.is_destroyed);
        hidden.retain(|it| !is_note_sufficient(it, ledger.copies_of(it), reporting));
        if let Some(first) = hidden.first() {
            let files = ledger.copies_of(first).iter().map(|it| &it.file);
            let files: Vec<_> = files
                .map(|it| format!("{} on {}", it.path, it.volume))
                .collect();
            let detail = format!(
                "the cluster is healthy, but clients cannot read {}. The first is in {}{}",
                describe_records(&hidden),
                files.join(", "),
                first.history()
            );
            return Err(Violation::new(READABLE_RECORDS, detail));
        }
        if let Some(first) = destroyed.first().filter(|_| self.is_damage_evident.get()) {
            let (records, history) = (describe_records(&destroyed), first.history());
            let detail =
                format!("the cluster is healthy, but its logs have a gap of {records}:{history}");
            return Err(Violation::new("P-LOUD evident-loss", detail));
        }
        Ok(())
    }

    /// Fails if a replica has a record at an offset at which the leader serves another one.
    fn check_offsets(&self, topic: &Topic, read: &Readable) -> Outcome {
        let ledger = self.ledger.borrow();
        let isr = topic
            .state(&self.cluster)
            .map(|it| it.isr)
            .unwrap_or_default();
        let is_in_sync = |volume| isr.iter().any(|it| Volume::Broker(it.0) == volume);
        for record in ledger.records_of(topic) {
            for RecordCopy { file, offset } in ledger.copies_of(record) {
                if file.kind == FileKind::Log
                    && is_in_sync(file.volume)
                    && let Some(served) = read.get(offset).filter(|it| **it != record.id)
                {
                    let detail = format!(
                        "the cluster is healthy and serves record {served} at offset {offset}, but {} on {} has record {} there",
                        file.path, file.volume, record.id
                    );
                    return Err(Violation::new("P-LOUD one-record-per-offset", detail));
                }
            }
        }
        Ok(())
    }
}

/// Returns whether a note about set-aside logs is all that `health` can say about an unreadable record.
///
/// A broker cannot know whether a saved tail was acknowledged, nor that a log which was redundant
/// when the broker set it aside has since become the last copy.
fn is_note_sufficient(record: &Record, copies: &[RecordCopy], reporting: &[Volume]) -> bool {
    let mut files = copies.iter().map(|it| &it.file);
    files.clone().all(|it| it.kind != FileKind::Log)
        && files.any(|it| {
            let is_in_doubt = it.kind == FileKind::SavedTail
                || (it.kind == FileKind::SetAside && record.has_lost_last_log);
            is_in_doubt && reporting.contains(&it.volume)
        })
}
