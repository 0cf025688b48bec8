//! [`Standby`]: a second cluster that follows the one which the disasters strike, over a slow link and through drills.
//!
//! | check | what must hold |
//! |---|---|
//! | `P-KEEP standby-copy` | The standby never removes its last copy of a retained record that the source lacks. That includes the records of drills. |
//! | `P-KEEP standby-catalog` | The standby keeps an ACL that nobody has deleted. |
//! | `P-LOUD standby-ready` | A standby that is ready has every record that its source serves, and no other record at the same offset. |
//! | `standby-recovers` | The standby rejoins and is ready whenever its source must be healthy, unless it has missed a deletion. |
//! | `standby-fails-over` | After the loss of the source, a failover makes every copied record readable. |

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::try_join;
use serde_json::{Value, json};
use tokio::task::spawn_local;
use tokio::time::sleep;
use trimaran_api::paths;
use trimaran_api::rest::mirrors::{FailoverVerdict, MirrorState, MirrorStatus};
use trimaran_tests::history::Recorder;
use trimaran_types::REPLACEMENT_INFIX;

use super::copies::{CopyIndex, FileKind, RecordCopy};
use super::ledger::{Ledger, Step};
use super::topics::{Topic, now};
use super::{Disaster, Outcome, Search};
use crate::checks::{check_in_sync, hygiene, poll_until, wait_for};
use crate::cluster::{Cluster, KAFKA_PORT, Node, Settings};
use crate::runtime::network::{self, Network};
use crate::runtime::{Violation, elapsed, random};
use crate::scenario::{START_LIMIT, plan};
use crate::workloads::{NumberedClient, RecordId, Workloads};

const MIRROR: &str = "recovery";
const READY: &str = "P-LOUD standby-ready";
const RECOVERS: &str = "standby-recovers";
const FAILS_OVER: &str = "standby-fails-over";
const POLL_INTERVAL: Duration = Duration::from_secs(2);
const REQUEST_LIMIT: Duration = Duration::from_secs(45);
/// The time in which a step must end. A standby that is ready may be a minute behind.
const STEP_LIMIT: Duration = Duration::from_secs(120);
/// How long the operator tries to rejoin a source that need not be healthy.
const REJOIN_PATIENCE: Duration = Duration::from_secs(20);

pub(super) struct Standby {
    cluster: Rc<Cluster>,
    workloads: Workloads,
    index: RefCell<CopyIndex>,
    /// The records that clients have written here.
    drill_records: RefCell<BTreeSet<RecordId>>,
    is_in_drill: Cell<bool>,
}

fn is_ready(status: &MirrorStatus) -> bool {
    status
        .failover
        .as_ref()
        .is_some_and(|it| it.verdict == FailoverVerdict::Ready)
}

/// Returns whether a copy has rightly stopped, because retention or DeleteRecords has passed it while it was away.
fn has_missed_deletions(search: &Search<'_>, status: &MirrorStatus) -> bool {
    search.topics.iter().any(|topic| {
        let copies = status
            .topics
            .iter()
            .filter(|it| it.name.as_str() == topic.name);
        copies.flat_map(|it| &it.partitions).any(|copy| {
            let may_be_deleted = topic.short_retention.is_some()
                || copy.mirrored_end < Some(topic.deleted_before.get());
            may_be_deleted
                && copy
                    .problem
                    .as_ref()
                    .is_some_and(|it| it.contains("before they were copied"))
        })
    })
}

fn is_lasting(copy: &RecordCopy) -> bool {
    copy.file.kind != FileKind::Transient
}

impl Standby {
    pub(super) fn start(seed: u64, settings: Settings) -> Self {
        let cluster = Cluster::start(settings);
        spawn_local(hygiene::watch(cluster.nodes().cloned().collect()));
        Self {
            workloads: Workloads::new(plan(seed, &cluster, Vec::new()), Recorder::default()),
            cluster,
            index: RefCell::default(),
            drill_records: RefCell::default(),
            is_in_drill: Cell::new(false),
        }
    }

    /// Scans the standby's disks, and checks P-KEEP for the copies that they have lost.
    pub(super) fn audit(&self, ledger: &Ledger) -> Outcome {
        let mut index = self.index.borrow_mut();
        let disks = self
            .cluster
            .brokers
            .iter()
            .filter_map(|it| Some((it.id, it.log_disk()?)));
        let removals: Vec<_> = disks
            .flat_map(|(id, disk)| index.scan_disk(id, disk))
            .collect();
        for removal in removals {
            let mut records = removal.records.iter().map(|id| ledger.record(*id));
            let lost = records.find(|record| {
                let is_needed =
                    record.is_retained() || self.drill_records.borrow().contains(&record.id);
                is_needed
                    && index.copies_of(record.id).is_empty()
                    && !ledger.copies_of(record).iter().any(is_lasting)
            });
            if let Some(record) = lost {
                let (file, topic) = (&removal.file, &record.topic.name);
                let detail = format!(
                    "the standby has removed record {} of {topic}-0 at {:?} from {} on its {}. The source's copies:{}",
                    record.id,
                    record.offset,
                    file.path,
                    file.volume,
                    record.history()
                );
                return Err(Violation::new("P-KEEP standby-copy", detail));
            }
        }
        Ok(())
    }

    /// Calls `action` with each directed link between the brokers of the two clusters.
    fn change_links(&self, source: &Cluster, action: impl Fn(&mut Network, usize, usize)) {
        for (ours, theirs) in self
            .cluster
            .brokers
            .iter()
            .flat_map(|ours| source.brokers.iter().map(move |it| (ours, it)))
        {
            let (ours, theirs) = (ours.machine.index, theirs.machine.index);
            for (from, to) in [(ours, theirs), (theirs, ours)] {
                network::with(|network| action(network, from, to));
            }
        }
    }

    async fn post(&self, template: &str, body: Value) -> Result<Value, String> {
        let (broker, path) = (
            random::pick(&self.cluster.brokers),
            paths::fill(template, &[&MIRROR]),
        );
        let result = self
            .cluster
            .admin
            .run_operation(&broker, &path, &body, REQUEST_LIMIT)
            .await;
        tracing::info!(target: "simulation", error = result.as_ref().err(), "POST {path} {body}");
        result
    }

    async fn status(&self) -> Result<MirrorStatus, String> {
        let (broker, path) = (
            random::pick(&self.cluster.brokers),
            paths::fill(paths::MIRROR, &[&MIRROR]),
        );
        self.cluster.admin.get(&broker, &path).await
    }

    async fn wait_for_status(
        &self,
        check: &str,
        is_expected: impl Fn(&MirrorStatus) -> bool,
    ) -> Outcome {
        poll_until(check, STEP_LIMIT, POLL_INTERVAL, async || {
            let status = self.status().await?;
            is_expected(&status)
                .then_some(())
                .ok_or_else(|| format!("{status:?}"))
        })
        .await
    }

    /// Gives the source an ACL, and becomes its standby.
    pub(super) async fn follow(&self, search: &Search<'_>) -> Outcome {
        let source = &search.cluster;
        let latency = Duration::from_millis(random::pick(&[80, 80, 400]));
        self.change_links(source, |network, from, to| {
            network.set_extra_latency(from, to, latency)
        });
        let acl = json!({
            "resource_type": "TOPIC", "resource_name": "topic", "pattern_type": "PREFIXED", "principal": "User:shop",
            "host": "*", "operation": "READ", "permission": "ALLOW",
        });
        let addresses: Vec<_> = source
            .brokers
            .iter()
            .map(|it| format!("{}:{KAFKA_PORT}", it.name()))
            .collect();
        wait_for("cluster-starts", START_LIMIT, async || {
            check_in_sync(&self.cluster)?;
            source.change(paths::SECURITY, &json!({ "create_acls": [acl] })).await?;
            let request = json!({ "name": MIRROR, "source": addresses.join(","), "options": { "standby": true } });
            self.post(paths::MIRRORS, request).await
        })
        .await?;
        self.wait_for_status(RECOVERS, is_ready).await
    }

    /// Runs during a round: the link may fail, and the operator may begin a drill.
    pub(super) async fn disturb(&self, search: &Search<'_>) -> Outcome {
        let interrupt = async {
            if random::one_in(3) {
                sleep(random::seconds(0, 10)).await;
                search.record("partition", "the standby from its source");
                self.change_links(&search.cluster, Network::block);
                sleep(random::seconds(1, 20)).await;
                self.change_links(&search.cluster, Network::unblock);
            }
            Ok(())
        };
        try_join(interrupt, Box::pin(self.begin_drill(search)))
            .await
            .map(drop)
    }

    /// Fails over while the source's clients continue, and writes records of its own.
    async fn begin_drill(&self, search: &Search<'_>) -> Outcome {
        sleep(random::seconds(0, 8)).await;
        let request = json!({ "consistent": random::one_in(2), "accept_old_cut": true });
        if self.is_in_drill.get()
            || !random::one_in(3)
            || self.post(paths::MIRROR_FAILOVER, request).await.is_err()
        {
            return Ok(());
        }
        self.is_in_drill.set(true);
        search.record("drill", MIRROR);
        self.wait_for_status(FAILS_OVER, |it| it.state.is_writable())
            .await?;
        for topic in search
            .topics
            .iter()
            .filter(|it| it.short_retention.is_none())
        {
            let mut client = NumberedClient::new(&self.workloads, &topic.name);
            for _ in 0..random::between(0, 5) {
                let id = search.ledger.borrow_mut().add(topic);
                if Box::pin(client.write(id, now())).await.is_ok() {
                    self.drill_records.borrow_mut().insert(id);
                }
            }
        }
        Ok(())
    }

    /// Ends a drill if the source allows that, and checks what the standby's verdict promises.
    pub(super) async fn settle(&self, search: &Search<'_>) -> Outcome {
        let (since, must_recover) = (elapsed(), search.expectations.borrow().must_be_healthy());
        if self.is_in_drill.get() {
            let limit = if must_recover {
                STEP_LIMIT
            } else {
                REJOIN_PATIENCE
            };
            let rejoin = async || {
                self.post(paths::MIRROR_RESUME, json!({ "rejoin": true }))
                    .await
            };
            match poll_until(RECOVERS, limit, POLL_INTERVAL, rejoin).await {
                Err(violation) if must_recover => return Err(violation),
                Err(_) => return Ok(()),
                Ok(_) => self.is_in_drill.set(false),
            }
            search.record("rejoin", MIRROR);
            self.wait_for_status(RECOVERS, |status| {
                status
                    .topics
                    .iter()
                    .all(|it| it.state != MirrorState::Reversing)
            })
            .await?;
            // The next round, or the loss of the source, then meets the second copies.
            if random::one_in(2) {
                return Ok(());
            }
        }
        if must_recover {
            self.wait_for_status(RECOVERS, |it| {
                is_ready(it) || has_missed_deletions(search, it)
            })
            .await?;
        }
        let outcome = poll_until(READY, STEP_LIMIT, POLL_INTERVAL, async || {
            if !is_ready(&self.status().await?) {
                return Ok("not ready");
            }
            for topic in &search.topics {
                self.compare(search, topic, since).await?;
            }
            Ok("ready")
        });
        search.count_outcome(
            format!("rounds that ended with the standby {}", outcome.await?),
            1,
        );
        Ok(())
    }

    /// Compares what clients read from a topic in both clusters.
    async fn compare(
        &self,
        search: &Search<'_>,
        topic: &Topic,
        since: Duration,
    ) -> Result<(), String> {
        // The source's own health reports that.
        let Ok(original) = Box::pin(search.client(topic).read_all()).await else {
            return Ok(());
        };
        let copy = Box::pin(NumberedClient::new(&self.workloads, &topic.name).read_all()).await;
        let copy = copy.map_err(|error| {
            format!(
                "the standby is ready, but {}-0 is unreadable: {error:#}",
                topic.name
            )
        })?;
        let ledger = search.ledger.borrow();
        let different = original.iter().find(|(offset, id)| match copy.get(offset) {
            Some(copied) => copied != *id,
            None => ledger.record(**id).is_retained() && ledger.record(**id).sent_at < since,
        });
        different.map_or(Ok(()), |(offset, id)| {
            Err(format!("the standby is ready, but has {:?} instead of record {id} at offset {offset} of {}-0", copy.get(offset), topic.name))
        })
    }

    /// Destroys the source, which may return empty under its old id, and fails over.
    pub(super) async fn outlive_source(&self, search: &Search<'_>) -> Outcome {
        let source = &search.cluster;
        source.metadata.allow_forks();
        search.record("lost-source", "all nodes");
        search.apply(Step::Disaster(Disaster::LostVolume), || {
            source.brokers.iter().for_each(|it| it.wipe());
            source
                .controllers
                .iter()
                .for_each(|it| search.empty_controller(it));
        })?;
        if random::one_in(2) {
            search.record("emptied-source", "all nodes");
            source.nodes().for_each(Node::start);
            source.create_topic(&search.topics[0].name, 1).await?;
            sleep(random::seconds(15, 30)).await;
            self.wait_for_status(READY, |it| !is_ready(it)).await?;
        }
        let fail_over = async || self.post(paths::MIRROR_FAILOVER, json!({})).await;
        poll_until(FAILS_OVER, STEP_LIMIT, POLL_INTERVAL, fail_over).await?;
        self.wait_for_status(FAILS_OVER, |it| it.state.is_writable())
            .await?;
        if self.cluster.metadata.image().acls.is_empty() {
            return Err(Violation::new(
                "P-KEEP standby-catalog",
                "the standby has deleted the ACL".to_owned(),
            ));
        }
        for topic in &search.topics {
            poll_until(FAILS_OVER, STEP_LIMIT, POLL_INTERVAL, async || {
                self.check_readable(search, topic).await
            })
            .await?;
        }
        Ok(())
    }

    async fn read_ids(&self, topic: &str) -> Result<BTreeSet<RecordId>, String> {
        let read = Box::pin(NumberedClient::new(&self.workloads, topic).read_all()).await;
        let read = read.map_err(|error| format!("{topic}: {error:#}"))?;
        Ok(read.into_values().collect())
    }

    /// Succeeds if each retained record that the standby has is in its topic, or among the diverged records. A record that only an
    /// incomplete second copy has must be readable there.
    async fn check_readable(&self, search: &Search<'_>, topic: &Topic) -> Result<(), String> {
        let read = self.read_ids(&topic.name).await?;
        let prefix = format!("{}{REPLACEMENT_INFIX}", topic.name);
        let image = self.cluster.metadata.image();
        let names = image.topics.iter().map(|it| it.name.to_string());
        let second_copies: Vec<String> = names.filter(|it| it.starts_with(&prefix)).collect();
        let mut kept = BTreeSet::new();
        for name in second_copies {
            kept.extend(self.read_ids(&name).await?);
        }
        let (ledger, index) = (search.ledger.borrow(), self.index.borrow());
        let mut hidden = ledger
            .records_of(topic)
            .filter(|it| it.is_retained() && !read.contains(&it.id));
        let hidden = hidden.find(|record| {
            let mut files = index.copies_of(record.id).iter().map(|it| &it.file);
            let mut logs = files.clone().filter(|it| it.kind == FileKind::Log);
            logs.any(|it| !(it.path.contains(&prefix) && kept.contains(&record.id)))
                && !files.any(|it| it.path.contains(".diverged-"))
        });
        hidden.map_or(Ok(()), |it| {
            Err(format!(
                "record {} of {}-0 at {:?} is on a disk, but not in the topic",
                it.id, topic.name, it.offset
            ))
        })
    }
}
