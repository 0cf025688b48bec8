//! The events that need no outage: wrong clocks, and the requests of an administrator.
//!
//! A failed request is no error, because an outage may overlap it.

use serde_json::{Value, json};
use tokio::time::sleep;
use trimaran_api::paths;
use trimaran_types::BrokerId;

use super::topics::Topic;
use super::{DAY_MS, Disaster, Outcome, Search};
use crate::runtime::random;

/// The values of a retention override. All of them exceed the age of every record.
const RETENTION_OVERRIDES_MS: [i64; 3] = [60 * DAY_MS, 730 * DAY_MS, -1];

impl Search<'_> {
    /// Makes one clock wrong. Two could be the majority of the running nodes, which leaves no evidence.
    pub(super) async fn set_wrong_clock(&self) -> Outcome {
        let node = random::pick(&self.cluster.nodes().collect::<Vec<_>>());
        let days = random::pick(&[2, 8, 40, 400, 4_000]) * random::pick(&[1, 1, -1]);
        node.machine.set_clock_offset_ms(days * DAY_MS);
        self.record(
            Disaster::WrongClock,
            &format!("{} by {days:+} days", node.name()),
        );
        sleep(random::seconds(2, random::pick(&[4, 20]))).await;
        node.machine.set_clock_offset_ms(0);
        tracing::info!(target: "simulation", subject = node.name(), "the clock is right again");
        Ok(())
    }

    /// Changes a few settings of the cluster, a broker or a topic, and removes retention overrides again.
    pub(super) async fn change_settings(&self) -> Outcome {
        for _ in 0..random::between(1, 3) {
            let topic = random::pick(&self.topics);
            let of_topic = paths::fill(paths::TOPIC_CONFIGS, &[&topic.name]);
            let (path, broker, name) = match random::between(1, 5) {
                1 => {
                    let value = json!(random::between(1, 2));
                    self.set(&of_topic, None, "min.insync.replicas", value)
                        .await;
                    continue;
                }
                2 if topic.short_retention.is_none() => (of_topic.as_str(), None, "retention.ms"),
                3 => {
                    let broker = random::pick(&self.cluster.brokers).id;
                    (paths::BROKER_CONFIGS, Some(broker), "log.retention.ms")
                }
                _ => (paths::BROKER_CONFIGS, None, "log.retention.ms"),
            };
            // An intermediate value applies only briefly, so it takes several removals to meet a retention check.
            for change in 0..random::between(1, 8) {
                let value = (change % 2 == 0).then(|| random::pick(&RETENTION_OVERRIDES_MS));
                self.set(path, broker, name, json!(value)).await;
            }
        }
        Ok(())
    }

    /// Sets an override, or removes it if `value` is null, and then pauses.
    async fn set(&self, path: &str, broker: Option<u32>, name: &str, value: Value) {
        let mut body = json!({ "configs": [{ "name": name, "value": value }] });
        if let Some(broker) = broker {
            body["broker_id"] = broker.into();
        }
        if self.cluster.change(path, &body).await.is_ok() {
            self.record(Disaster::ChangedSettings, &format!("{path} {body}"));
        }
        sleep(random::seconds(0, 1)).await;
    }

    /// Reorders the replicas of a partition, and elects the preferred leaders.
    pub(super) async fn change_leader(&self) -> Outcome {
        let topic = random::pick(&self.topics);
        let replicas = random::shuffled(self.target_replicas(&topic));
        if self.move_replicas(&topic, &replicas).await
            && self
                .cluster
                .change(paths::LEADERS, &json!({}))
                .await
                .is_ok()
        {
            self.record(
                "preferred-election",
                &format!("{} on {replicas:?}", topic.name),
            );
        }
        Ok(())
    }

    /// Moves a partition to random brokers. It keeps the number of replicas, because a client that
    /// lowers it gives up copies.
    pub(super) async fn reassign(&self) -> Outcome {
        let topic = random::pick(&self.topics);
        let mut brokers = random::shuffled(self.cluster.brokers.iter().map(|it| BrokerId(it.id)));
        brokers.truncate(self.target_replicas(&topic).len());
        if self.move_replicas(&topic, &brokers).await {
            self.record("reassignment", &format!("{} to {brokers:?}", topic.name));
        }
        Ok(())
    }

    /// Deletes the records before a random acknowledged one.
    pub(super) async fn delete_records(&self) -> Outcome {
        let topic = random::pick(&self.topics);
        let offsets: Vec<_> = {
            let ledger = self.ledger.borrow();
            ledger
                .records_of(&topic)
                .filter_map(|it| it.offset)
                .collect()
        };
        let Some(&offset) = random::shuffled(&offsets).first().copied() else {
            return Ok(());
        };
        topic
            .deleted_before
            .set(topic.deleted_before.get().max(offset));
        if self.client(&topic).delete_before(offset).await.is_ok() {
            self.record("delete-records", &format!("{} before {offset}", topic.name));
        }
        Ok(())
    }

    /// Returns the replicas that the partition has once its reassignment has ended.
    fn target_replicas(&self, topic: &Topic) -> Vec<BrokerId> {
        let mut state = topic.state(&self.cluster).expect("no topic is deleted");
        state
            .replicas
            .retain(|it| !state.removing_replicas.contains(it));
        state.replicas
    }

    async fn move_replicas(&self, topic: &Topic, to: &[BrokerId]) -> bool {
        let body = json!({ "reassignments": [{ "topic": topic.name, "partition": 0, "to": to }] });
        self.cluster
            .change(paths::REASSIGNMENTS, &body)
            .await
            .is_ok()
    }
}
