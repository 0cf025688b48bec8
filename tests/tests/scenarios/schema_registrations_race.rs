//! 100 clients register schemas through all brokers while the active controller is killed repeatedly.
//!
//! Every schema is an Avro record with an int or a string field. Under `BACKWARD`, a subject accepts
//! only the type of its first version, and clients race to register both types in each subject.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use trimaran_api::rest::schemas::SchemaData;
use trimaran_tests::client::Rest;
use trimaran_tests::cluster::{Cluster, ClusterSpec, NodeName, scenario};
use trimaran_tests::until;
use trimaran_types::Backoff;

const CLIENTS: usize = 100;
const KILLS: usize = 3;
/// The number of consecutive attempts, by any clients, that go to one subject.
const ATTEMPTS_PER_SUBJECT: usize = 10;
/// The number of different schemas of each type. Subjects share them, and so share ids.
const VARIANTS: usize = 97;
const TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Debug, Default)]
struct Progress {
    attempts: AtomicUsize,
    acknowledged: AtomicUsize,
    incompatible: AtomicUsize,
    is_stopped: AtomicBool,
}

#[test]
fn ids_stay_unique_and_versions_compatible_while_controllers_are_killed() {
    scenario(&ClusterSpec::three_and_three(), run);
}

async fn run(cluster: &mut Cluster) -> Result<()> {
    let (rest, admin) = cluster.clients()?;
    let progress = Arc::new(Progress::default());
    let mut clients = JoinSet::new();
    for _ in 0..CLIENTS {
        clients.spawn(register_until_stopped(rest.clone(), Arc::clone(&progress)));
    }
    for _ in 0..KILLS {
        wait_for_registrations(&progress).await?;
        let killed = NodeName::Controller(admin.active_controller().await?);
        cluster.kill(killed)?;
        wait_for_registrations(&progress).await?;
        cluster.restart(killed).await?;
    }
    progress.is_stopped.store(true, Ordering::Relaxed);
    let mut acknowledged = Vec::new();
    while let Some(result) = clients.join_next().await {
        acknowledged.extend(result.context("a client panicked")??);
    }
    let incompatible = progress.incompatible.load(Ordering::Relaxed);
    ensure!(incompatible > 0, "no schema was rejected");
    for broker in rest.brokers() {
        let stored = until("the list of schemas", TIMEOUT, async || {
            Ok(Some(all_versions(&rest, broker).await?))
        })
        .await?;
        check_ids(&stored)?;
        check_subjects(&stored, &acknowledged)?;
    }
    Ok(())
}

async fn wait_for_registrations(progress: &Progress) -> Result<()> {
    let count = || progress.acknowledged.load(Ordering::Relaxed);
    let goal = count() + 2 * CLIENTS;
    until("more registrations", TIMEOUT, async || {
        Ok((count() >= goal).then_some(()))
    })
    .await
}

/// Registers schemas through random brokers, and returns the acknowledged versions.
async fn register_until_stopped(rest: Rest, progress: Arc<Progress>) -> Result<Vec<SchemaData>> {
    let (mut acknowledged, mut backoff) = (Vec::new(), Backoff::from_millis(20, 500));
    while !progress.is_stopped.load(Ordering::Relaxed) {
        let attempt = progress.attempts.fetch_add(1, Ordering::Relaxed);
        let schema = json!({ "type": "record", "name": "Event", "fields": [
            { "name": "value", "type": (["int", "string"][attempt % 2]) },
            { "name": format!("extra{}", attempt % VARIANTS), "type": "int", "default": 0 },
        ]});
        let path = format!("/subjects/s{}/versions", attempt / ATTEMPTS_PER_SUBJECT);
        let body = json!({ "schema": schema.to_string() });
        match rest.post(&path, &body).await {
            Ok(response) if response.is_success() => {
                let version: SchemaData = response.success()?;
                let fields = serde_json::from_str::<Value>(&version.schema)?["fields"].take();
                ensure!(fields == schema["fields"], "sent {schema}, got {version:?}");
                check_resolves(&rest, &version).await?;
                acknowledged.push(version);
                progress.acknowledged.fetch_add(1, Ordering::Relaxed);
                backoff.reset();
            }
            Ok(response) if response.status == 409 => {
                progress.incompatible.fetch_add(1, Ordering::Relaxed);
            }
            Ok(response) if response.status < 500 => bail!("{path}: {response}"),
            // The schema may or may not have been registered.
            Ok(_) | Err(_) => tokio::time::sleep(backoff.next_delay()).await,
        }
    }
    Ok(acknowledged)
}

/// Checks that a random broker resolves an id. It may be unavailable, but must not deny the id.
async fn check_resolves(rest: &Rest, version: &SchemaData) -> Result<()> {
    let response = rest.get(&format!("/schemas/ids/{}", version.id)).await;
    if let Some(response) = response.ok().filter(|response| response.status < 500) {
        ensure!(
            response.body["schema"] == version.schema,
            "{version:?} resolves to {response}"
        );
    }
    Ok(())
}

async fn all_versions(rest: &Rest, broker: &str) -> Result<Vec<SchemaData>> {
    // A list may be outdated without an active controller, whereas a miss is always confirmed.
    let miss = rest.get_at(broker, "/subjects/none/versions").await?;
    ensure!(miss.status == 404, "{miss}");
    let mut versions = Vec::new();
    loop {
        let path = format!("/schemas?offset={}", versions.len());
        let page: Vec<SchemaData> = rest.get_at(broker, &path).await?.success()?;
        if page.is_empty() {
            return Ok(versions);
        }
        versions.extend(page);
    }
}

/// Checks that no id names two schemas, and that no schema has two ids.
fn check_ids(stored: &[SchemaData]) -> Result<()> {
    let (mut texts, mut ids) = (BTreeMap::new(), BTreeMap::new());
    for SchemaData { id, schema, .. } in stored {
        let text = *texts.entry(id).or_insert(schema);
        ensure!(text == schema, "id {id} names {text} and {schema}");
        let first_id = *ids.entry(schema).or_insert(id);
        ensure!(first_id == id, "{schema} has the ids {first_id} and {id}");
    }
    Ok(())
}

/// Checks that each subject has consecutive versions of one type, including all acknowledged ones.
fn check_subjects(stored: &[SchemaData], acknowledged: &[SchemaData]) -> Result<()> {
    let mut subjects: BTreeMap<&Option<String>, Vec<&SchemaData>> = BTreeMap::new();
    for version in stored {
        subjects.entry(&version.subject).or_default().push(version);
    }
    let has_string = |version: &SchemaData| version.schema.contains("\"string\"");
    for versions in subjects.values() {
        for (number, version) in (1..).zip(versions) {
            ensure!(version.version == Some(number), "a gap before {version:?}");
            ensure!(
                has_string(version) == has_string(versions[0]),
                "{version:?} is incompatible with {:?}",
                versions[0]
            );
        }
    }
    for version in acknowledged {
        let versions = subjects.get(&version.subject);
        ensure!(
            versions.is_some_and(|it| it.contains(&version)),
            "{version:?} was acknowledged but is lost"
        );
    }
    Ok(())
}
