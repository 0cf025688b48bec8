//! [`OperatorState`]: the settings, ACLs, schemas, keys and jobs that an operator changes after each move, while the
//! former source is away for longer than the retentions. Both clusters must have them after the reversal.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Value, json};
use trimaran_api::paths;
use trimaran_metadata::{MetadataImage, MetadataRecord, catalog_records};
use trimaran_types::schemas::{ContextName, SchemaId};
use trimaran_types::{PartitionIndex, TopicName};

use super::logs::{read_replicas, records};
use super::{Outcome, Site};
use crate::checks::poll_until;
use crate::runtime::{Violation, random};

/// The topic whose records the former source deletes, while the writable cluster keeps them.
const HISTORY: &str = "operator-history";
/// The compacted topic whose tombstones the former source never sees.
const LEDGER: &str = "operator-ledger";
/// The topic whose records expire after a queue has finished them.
const JOBS: &str = "operator-jobs";
pub(super) const TOPICS: [&str; 3] = [HISTORY, LEDGER, JOBS];
const QUEUE_PATH: &str = "/v1/queues/operator-queue";
/// The key that is written to roll the ledger's segments.
const CLOCK_KEY: u64 = 0;
const CHECK: &str = "P-MIRROR equal-state";
const LIMIT: Duration = Duration::from_secs(240);
const INTERVAL: Duration = Duration::from_secs(2);

/// What the operator has changed so far.
#[derive(Debug, Default)]
pub(super) struct OperatorState {
    /// The number of changes, from which each derives its names and values.
    round: u64,
    /// The text of every schema id that either cluster has assigned.
    schemas: BTreeMap<i64, String>,
}

async fn retry<T>(attempt: impl AsyncFnMut() -> Result<T, String>) -> Outcome<T> {
    poll_until(CHECK, LIMIT, INTERVAL, attempt).await
}

async fn configure(site: &Site, topic: &str, settings: &[(&str, &str)]) -> Outcome {
    let configs: Vec<Value> = settings
        .iter()
        .map(|(name, value)| json!({ "name": name, "value": value }))
        .collect();
    let path = paths::fill(paths::TOPIC_CONFIGS, &[&topic]);
    retry(async || {
        site.cluster
            .change(&path, &json!({ "configs": configs }))
            .await
    })
    .await
    .map(drop)
}

async fn post(site: &Site, path: &str, body: Value) -> Result<Value, String> {
    site.cluster
        .admin
        .post(&site.any_broker(), path, &body)
        .await
}

async fn write(site: &Site, topic: &str, key: u64, value: Option<u64>) -> Result<u64, String> {
    let path = format!("/topics/{topic}/partitions/0");
    let body = json!({ "records": [{ "key": key, "value": value }] });
    let broker = random::pick(&site.cluster.brokers);
    let response = site
        .cluster
        .admin
        .post_as(&broker, &path, "application/vnd.kafka.json.v2+json", &body)
        .await?;
    response["offsets"][0]["offset"]
        .as_u64()
        .ok_or_else(|| response.to_string())
}

/// Returns the keys on the disk of each in-sync replica, with whether their last records have values.
fn read_keys(site: &Site, topic: &str) -> Vec<BTreeMap<u64, bool>> {
    let replicas = read_replicas(site, topic, PartitionIndex(0));
    let keys = replicas.iter().map(|(_, log)| {
        let records = log.values().flat_map(records);
        records
            .filter_map(|record| {
                Some((
                    serde_json::from_slice(record.key.as_ref()?).ok()?,
                    record.value.is_some(),
                ))
            })
            .collect()
    });
    keys.collect()
}

fn require_absent(site: &Site, topic: &str, key: u64) -> Result<(), String> {
    let is_absent = read_keys(site, topic)
        .first()
        .is_some_and(|keys| !keys.contains_key(&key));
    is_absent
        .then_some(())
        .ok_or_else(|| format!("the leader of {topic} still has the key {key}"))
}

async fn queue_start(site: &Site) -> Result<Option<u64>, String> {
    let queue: Value = site
        .cluster
        .admin
        .get(&site.any_broker(), QUEUE_PATH)
        .await?;
    Ok(queue["partitions"][0]["start_offset"].as_u64())
}

/// Replaces all ACLs with one for `user`.
async fn grant_only(site: &Site, user: &str) -> Outcome {
    let acl = json!({ "resource_type": "TOPIC", "resource_name": LEDGER, "pattern_type": "LITERAL", "principal": format!("User:{user}"), "host": "*", "operation": "READ", "permission": "ALLOW" });
    let changes = json!({ "create_acls": [acl], "delete_acls": [{ "pattern_type": "ANY" }] });
    retry(async || site.cluster.change(paths::SECURITY, &changes).await)
        .await
        .map(drop)
}

impl OperatorState {
    /// Creates the topics, and makes the first changes.
    pub(super) async fn create(site: &Site) -> Outcome<Self> {
        for topic in TOPICS {
            site.cluster.create_topic(topic, 1).await?;
            configure(
                site,
                topic,
                &[("retention.ms", "-1"), ("segment.ms", "1000")],
            )
            .await?;
        }
        configure(
            site,
            LEDGER,
            &[
                ("cleanup.policy", "compact"),
                ("delete.retention.ms", "1000"),
                ("min.cleanable.dirty.ratio", "0"),
            ],
        )
        .await?;
        let mut state = Self::default();
        state.change(site).await?;
        Ok(state)
    }

    async fn change(&mut self, site: &Site) -> Outcome {
        self.round += 1;
        let round = self.round;
        for (topic, key, value) in [
            (HISTORY, round, Some(round)),
            (LEDGER, round, Some(round)),
            (LEDGER, round - 1, None),
        ] {
            retry(async || write(site, topic, key, value).await).await?;
        }
        configure(
            site,
            HISTORY,
            &[("delete.retention.ms", &round.to_string())],
        )
        .await?;
        grant_only(site, &format!("reader-{round}")).await?;
        self.register(site, "current").await?;
        let job = retry(async || write(site, JOBS, round, Some(round)).await).await?;
        retry(async || {
            let received = post(
                site,
                &format!("{QUEUE_PATH}/receive"),
                json!({ "topic": JOBS, "wait_ms": 2_000 }),
            )
            .await?;
            for record in received["records"].as_array().into_iter().flatten() {
                post(
                    site,
                    &format!("{QUEUE_PATH}/acknowledge"),
                    json!({ "receipts": [record["receipt"]] }),
                )
                .await?;
            }
            (queue_start(site).await? > Some(job))
                .then_some(())
                .ok_or_else(|| format!("job {job} is unfinished"))
        })
        .await
    }

    /// Registers a new version, and checks that neither cluster has given its id to another schema.
    async fn register(&mut self, site: &Site, field: &str) -> Outcome {
        let field = format!("{field}_{}", self.round);
        let schema = json!({ "type": "record", "name": "Value", "fields": [{ "name": field, "type": "int", "default": 0 }] });
        let response = retry(async || {
            post(
                site,
                "/subjects/operator/versions",
                json!({ "schema": schema.to_string() }),
            )
            .await
        })
        .await?;
        let id = response["id"].as_i64().unwrap_or_default();
        match self.schemas.insert(id, field) {
            None => Ok(()),
            Some(earlier) => Err(Violation::new(
                CHECK,
                format!("schema id {id} of {earlier} was assigned again"),
            )),
        }
    }

    /// Changes both clusters, and waits until the retentions have passed.
    pub(super) async fn diverge(&mut self, former: &Site, writable: &Site) -> Outcome {
        configure(former, HISTORY, &[("retention.ms", "1")]).await?;
        self.change(writable).await?;
        grant_only(former, "forgotten").await?;
        self.register(former, "diverged").await?;
        configure(writable, JOBS, &[("retention.ms", "1")]).await?;
        retry(async || {
            write(writable, LEDGER, CLOCK_KEY, Some(0)).await?;
            require_absent(writable, LEDGER, self.round - 1)?;
            require_absent(writable, JOBS, self.round)?;
            require_absent(former, HISTORY, 1)
        })
        .await?;
        configure(writable, JOBS, &[("retention.ms", "-1")]).await
    }

    /// Waits until both clusters have the operator's state.
    pub(super) async fn check(&self, source: &Site, mirror: &Site) -> Outcome {
        retry(async || {
            for site in [source, mirror] {
                self.check_topics(site)?;
            }
            if mirror.is_standby {
                self.check_catalogs(
                    &source.cluster.metadata.image(),
                    &mirror.cluster.metadata.image(),
                )?;
            }
            let starts = [queue_start(source).await?, queue_start(mirror).await?];
            (starts[0] == starts[1])
                .then_some(())
                .ok_or_else(|| format!("the queue starts at {starts:?}"))
        })
        .await
    }

    fn check_topics(&self, site: &Site) -> Result<(), String> {
        for (topic, first_key) in [(HISTORY, 1), (LEDGER, self.round)] {
            let replicas = read_keys(site, topic);
            let is_expected = |keys: &BTreeMap<u64, bool>| {
                let live = keys
                    .iter()
                    .filter(|(key, has_value)| **has_value && **key != CLOCK_KEY);
                live.map(|(key, _)| *key).eq(first_key..=self.round)
            };
            if replicas.is_empty() || !replicas.iter().all(is_expected) {
                return Err(format!(
                    "in round {}, {topic} has the keys {replicas:?}",
                    self.round
                ));
            }
        }
        let image = site.cluster.metadata.image();
        let name = TopicName::new(HISTORY).map_err(|error| error.to_string())?;
        let settings =
            ["retention.ms", "delete.retention.ms"].map(|key| image.effective_config(&name, key));
        (settings == [Some("-1"), Some(&self.round.to_string())])
            .then_some(())
            .ok_or_else(|| format!("{HISTORY} has the settings {settings:?}"))
    }

    fn check_catalogs(
        &self,
        source: &MetadataImage,
        standby: &MetadataImage,
    ) -> Result<(), String> {
        // A diverged schema reaches the other cluster only with the next reversal.
        let mut own_ids = BTreeSet::new();
        for (id, field) in &self.schemas {
            let id = SchemaId(*id as i32);
            if !standby
                .schemas
                .schema(&ContextName::DEFAULT, id)
                .is_some_and(|schema| schema.definition.text.contains(field))
            {
                return Err(format!("the standby has lost schema {id}"));
            }
            let is_own = field.starts_with("diverged")
                && source.schemas.schema(&ContextName::DEFAULT, id).is_none();
            own_ids.extend(is_own.then_some(id));
        }
        let mut records = catalog_records(standby);
        records.retain(|record| match record {
            MetadataRecord::Schema(schema) => !own_ids.contains(&schema.id),
            MetadataRecord::SubjectVersion(version) => !own_ids.contains(&version.id),
            _ => true,
        });
        let reader = format!("User:reader-{}", self.round);
        let is_equal = records == catalog_records(source)
            && standby.acls.iter().map(|acl| &acl.principal).eq([&reader]);
        is_equal.then_some(()).ok_or_else(|| {
            format!(
                "the standby has {records:?}, and its source {:?}",
                catalog_records(source)
            )
        })
    }
}
