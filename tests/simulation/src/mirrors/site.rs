//! [`Site`]: one of the two clusters, and the operator's requests to its mirror.
//!
//! The operator sends each request to a random broker, and repeats it until the mirror's status shows
//! its effect. A cluster therefore also receives requests that it has already executed.

use std::rc::Rc;
use std::time::Duration;

use serde::Serialize;
use serde_json::json;
use trimaran_api::paths;
use trimaran_api::rest::mirrors::{
    CreateMirrorRequest, FailOverMirrorRequest, MirrorOptions, MirrorState, MirrorStatus,
    MirroredTopicStatus, PromoteMirrorRequest, ReverseMirrorRequest, SourceConfig, Verification,
};
use trimaran_tests::history::Recorder;

use super::Outcome;
use super::logs::Ends;
use crate::checks::{Probe, check_in_sync, hygiene, poll_until, wait_for};
use crate::cluster::{Cluster, Node};
use crate::faults::{FaultKind, Injector};
use crate::runtime::{random, violation};
use crate::scenario::{START_LIMIT, plan};
use crate::seed::Results;
use crate::workloads::{PARTITIONS, Plan, Workload, Workloads};

const MIRROR: &str = "standby";
const STEP_CHECK: &str = "P-MIRROR steps-end";
/// The time in which a step must end. It includes the faults that start with the step.
const STEP_LIMIT: Duration = Duration::from_secs(180);
const STEP_INTERVAL: Duration = Duration::from_secs(1);
const PROMOTION_TIMEOUT_MS: u32 = 15_000;
/// The longest time that a broker may take for a request: a promotion's timeout, and 30 seconds.
const REQUEST_LIMIT: Duration = Duration::from_secs(45);

pub(super) struct Site {
    pub(super) cluster: Rc<Cluster>,
    pub(super) faults: Injector,
    /// The plan of every generation of clients on this cluster.
    pub(super) plan: Plan,
    /// The operator's Kafka clients, whose requests are in no generation's history.
    pub(super) inspector: Workloads,
    pub(super) is_standby: bool,
    probe: Rc<Probe>,
}

fn path(template: &str) -> String {
    template.replace("{mirror}", MIRROR)
}

impl Site {
    /// Waits until `cluster` has started.
    pub(super) async fn start(
        cluster: Rc<Cluster>,
        seed: u64,
        enabled: &[Workload],
        faults: &[FaultKind],
        results: &Results,
    ) -> Outcome<Self> {
        wait_for("cluster-starts", START_LIMIT, async || {
            check_in_sync(&cluster)
        })
        .await?;
        let probe = Probe::create(&cluster).await?;
        probe.start();
        let plan = Plan {
            is_mirrored: true,
            ..plan(seed, &cluster, enabled.to_vec())
        };
        let inspector = Workloads::new(plan.clone(), Recorder::default());
        let faults = Injector::new(
            Rc::clone(&cluster),
            Rc::clone(&probe),
            inspector.clone(),
            faults.to_vec(),
            Rc::clone(&results.faults),
        );
        Ok(Self {
            cluster,
            faults: faults.with_brief_storms(),
            plan,
            inspector,
            probe,
            is_standby: super::is_standby(seed),
        })
    }

    /// Checks that the nodes are quiet without clients.
    pub(super) async fn check_idle(&self) -> Outcome {
        self.probe.stop();
        hygiene::check_idle(&self.cluster).await
    }

    pub(super) fn any_broker(&self) -> Rc<Node> {
        random::pick(&self.cluster.brokers)
    }

    fn bootstrap_servers(&self) -> String {
        let brokers = self.plan.brokers.iter().map(|it| it.kafka.as_str());
        brokers.collect::<Vec<_>>().join(",")
    }

    fn options(&self) -> MirrorOptions {
        MirrorOptions {
            topics: self
                .inspector
                .topics()
                .into_iter()
                .chain(super::state::TOPICS)
                .map(str::to_owned)
                .collect(),
            standby: self.is_standby,
            ..MirrorOptions::default()
        }
    }

    /// Mirrors the workloads' topics from `source`.
    pub(super) async fn create_mirror(&self, source: &Self) -> Outcome {
        let request = CreateMirrorRequest {
            name: MIRROR.to_owned(),
            source: source.bootstrap_servers(),
            source_config: SourceConfig::default(),
            options: self.options(),
        };
        let is_done = |state: MirrorState| state == MirrorState::Mirroring;
        self.repeat(paths::MIRRORS, &request, is_done)
            .await
            .map(drop)
    }

    /// Promotes all topics, and returns their status.
    pub(super) async fn promote(&self) -> Outcome<Vec<MirroredTopicStatus>> {
        let request = PromoteMirrorRequest {
            timeout_ms: Some(PROMOTION_TIMEOUT_MS),
            ..PromoteMirrorRequest::default()
        };
        self.make_writable(paths::MIRROR_PROMOTE, &request).await
    }

    /// Fails all topics over, and returns their status.
    pub(super) async fn fail_over(&self, consistent: bool) -> Outcome<Vec<MirroredTopicStatus>> {
        let request = FailOverMirrorRequest {
            consistent,
            accept_old_cut: consistent,
            ..FailOverMirrorRequest::default()
        };
        self.make_writable(paths::MIRROR_FAILOVER, &request).await
    }

    async fn make_writable(
        &self,
        template: &str,
        request: &impl Serialize,
    ) -> Outcome<Vec<MirroredTopicStatus>> {
        let topics = self
            .repeat(template, request, MirrorState::is_writable)
            .await?;
        // A broker with older metadata would reject the new producers, and that error is fatal.
        for broker in &self.cluster.brokers {
            let is_known = async || self.check_states(broker, MirrorState::is_writable).await;
            poll_until(STEP_CHECK, STEP_LIMIT, STEP_INTERVAL, is_known).await?;
        }
        Ok(topics)
    }

    /// Mirrors `source`, whose `topics` were copied from this cluster and have become writable.
    pub(super) async fn reverse(&self, source: &Self, topics: &[MirroredTopicStatus]) -> Outcome {
        let request = ReverseMirrorRequest {
            source: source.bootstrap_servers(),
            source_config: SourceConfig::default(),
            options: self.options(),
            topics: topics.to_vec(),
            force: true,
            dry_run: false,
        };
        let is_done = |state: MirrorState| state == MirrorState::Mirroring;
        self.repeat(paths::MIRROR_REVERSE, &request, is_done)
            .await
            .map(drop)
    }

    /// Waits until a standby has a cut that began after this call.
    pub(super) async fn wait_for_cut(&self) -> Outcome {
        let mut cuts = std::collections::BTreeSet::new();
        poll_until(STEP_CHECK, STEP_LIMIT, STEP_INTERVAL, async || {
            let status: MirrorStatus = self
                .cluster
                .admin
                .get(&self.any_broker(), &path(paths::MIRROR))
                .await?;
            cuts.extend(
                status
                    .failover
                    .as_ref()
                    .and_then(|readiness| readiness.consistent_at),
            );
            // The second may have been pending already.
            (cuts.len() > 2)
                .then_some(())
                .ok_or_else(|| format!("no cut becomes complete: {status:?}"))
        })
        .await
    }

    /// Waits until the mirror's own verification finds no difference.
    pub(super) async fn verify(&self) -> Outcome {
        poll_until(
            "P-MIRROR equal-state",
            STEP_LIMIT,
            STEP_INTERVAL,
            async || {
                let broker = random::pick(&self.cluster.brokers);
                let mut from = None;
                loop {
                    let response = self
                        .cluster
                        .admin
                        .run_operation(
                            &broker,
                            &path(paths::MIRROR_VERIFY),
                            &json!({ "from": from }),
                            REQUEST_LIMIT,
                        )
                        .await?;
                    let step: Verification =
                        serde_json::from_value(response).map_err(|error| error.to_string())?;
                    tracing::info!(target: "simulation", ?step, "verified");
                    if !step.differences.is_empty() || !step.mismatches.is_empty() {
                        return Err(format!("{step:?}"));
                    }
                    from = step.next;
                    if from.is_none() {
                        return Ok(());
                    }
                }
            },
        )
        .await
    }

    pub(super) async fn delete_mirror(&self) -> Outcome {
        poll_until(STEP_CHECK, STEP_LIMIT, STEP_INTERVAL, async || {
            let broker = random::pick(&self.cluster.brokers);
            match self
                .cluster
                .admin
                .delete(&broker, &path(paths::MIRROR))
                .await
            {
                Err(error) if error.contains("404 Not Found") => Ok(()),
                result => result,
            }
        })
        .await
    }

    /// Sends `request` until every topic's state satisfies `is_done`, and returns the topics.
    async fn repeat(
        &self,
        template: &str,
        request: &impl Serialize,
        is_done: fn(MirrorState) -> bool,
    ) -> Outcome<Vec<MirroredTopicStatus>> {
        let (path, body) = (path(template), json!(request));
        let mut sent = Err("nothing was sent".to_owned());
        poll_until(STEP_CHECK, STEP_LIMIT, STEP_INTERVAL, async || {
            let broker = random::pick(&self.cluster.brokers);
            if sent.is_err() {
                let admin = &self.cluster.admin;
                sent = admin
                    .run_operation(&broker, &path, &body, REQUEST_LIMIT)
                    .await
                    .map(drop);
                tracing::info!(target: "simulation", result = ?sent, "POST {path}");
            }
            let topics = self.check_states(&broker, is_done).await;
            topics.map_err(|cause| format!("{cause}; the result of POST {path} is {sent:?}"))
        })
        .await
    }

    /// Returns the mirror's topics if none is missing, and all their states satisfy `is_expected`.
    async fn check_states(
        &self,
        broker: &Node,
        is_expected: fn(MirrorState) -> bool,
    ) -> Result<Vec<MirroredTopicStatus>, String> {
        let status: MirrorStatus = self.cluster.admin.get(broker, &path(paths::MIRROR)).await?;
        if let Some(topic) = status
            .topics
            .iter()
            .find(|it| it.state == MirrorState::Stopped)
        {
            violation(
                "P-MIRROR never-stopped",
                format!("{} reports {topic:?}", broker.name()),
            );
        }
        if status.topics.len() < self.options().topics.len() {
            return Err(format!("topics are missing from {status:?}"));
        }
        match status.topics.iter().find(|it| !is_expected(it.state)) {
            Some(topic) => Err(format!("{} reports {topic:?}", broker.name())),
            None => Ok(status.topics),
        }
    }

    /// Returns the topics once all are being mirrored.
    pub(super) async fn topics(&self) -> Outcome<Vec<MirroredTopicStatus>> {
        self.wait_for_copy(&Ends::new()).await
    }

    /// Waits until the mirror reports that it has copied everything before `ends`, and returns its topics.
    pub(super) async fn wait_for_copy(&self, ends: &Ends) -> Outcome<Vec<MirroredTopicStatus>> {
        poll_until(STEP_CHECK, STEP_LIMIT, STEP_INTERVAL, async || {
            let broker = random::pick(&self.cluster.brokers);
            let topics = self
                .check_states(&broker, |it| it == MirrorState::Mirroring)
                .await?;
            for topic in &topics {
                for partition in &topic.partitions {
                    let end = ends.get(&(topic.name.to_string(), partition.partition));
                    if partition.mirrored_end < end.copied() {
                        return Err(format!("{} lacks records: {partition:?}", topic.name));
                    }
                }
            }
            Ok(topics)
        })
        .await
    }

    /// Writes to a mirrored partition until the write is rejected for that reason. The cluster must be
    /// without faults, because a delayed write could succeed after a promotion.
    pub(super) async fn expect_rejected_writes(&self) -> Outcome {
        let (check, topic) = ("P-MIRROR read-only", random::pick(&self.inspector.topics()));
        let partition = random::between(0, u64::from(PARTITIONS) - 1);
        let path = format!("/topics/{topic}/partitions/{partition}");
        let body = json!({ "records": [{ "key": 0, "value": 0 }] });
        poll_until(check, STEP_LIMIT, STEP_INTERVAL, async || {
            let (admin, broker) = (&self.cluster.admin, random::pick(&self.cluster.brokers));
            let content_type = "application/vnd.kafka.json.v2+json";
            let response = admin.post_as(&broker, &path, content_type, &body).await;
            if response
                .as_ref()
                .is_ok_and(|it| it["offsets"][0]["offset"].is_u64())
            {
                violation(check, format!("{} accepted POST {path}", broker.name()));
            }
            let response = response.map_or_else(|error| error, |body| body.to_string());
            response.contains("mirror").then_some(()).ok_or(response)
        })
        .await
    }
}
