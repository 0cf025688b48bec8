//! Measures the grace periods of deleted topics, purges the topics, and reports early purges.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use futures_util::future::join_all;
use parking_lot::Mutex;
use trimaran_api::controller::MetadataLogQuery;
use trimaran_api::problems::{Problem, Severity, kinds};
use trimaran_api::rpc::{CallError, Request};
use trimaran_api::{headers, paths};
use trimaran_metadata::MetadataImage;
use trimaran_types::{BrokerId, Timestamp};

use super::maintenance::report;
use crate::bootstrap::Storage;
use crate::decide::Decision;
use crate::decide::topics::{
    DeletionAges, SizeReport, early_purge_in, nearly_full_directories, purge_due,
};
use crate::http::Node;
use crate::proposer::Confirm;
use crate::raft::read_page;

const TICK: Duration = Duration::from_secs(1);
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
/// Holds the [`DeletionAges`], so that frequent restarts do not keep a topic for ever.
const AGES_FILE: &str = "deletion-ages.json";
/// A restart extends the grace periods by at most this time, plus the downtime.
const SAVE_INTERVAL: Duration = Duration::from_secs(5);
/// How long `health` shows an early purge.
const REPORTED_MS: u64 = 24 * 3_600_000;
/// The most early purges that `health` names.
const REPORTED_MAX: usize = 10;
/// How many entries of the metadata log a newly active controller searches for early purges.
const SEARCHED_ENTRIES_MAX: u64 = 10_000;

/// Runs until it is dropped. Standbys measure too, so that a failover extends no grace period.
pub(super) async fn watch_deleted_topics(node: Arc<Node>, storage: Storage) {
    let directory = node.config.metadata_directory.clone();
    let source = storage.clone();
    let saved = trimaran_runtime::spawn_blocking(move || {
        serde_json::from_str::<DeletionAges>(&source.read_file(&directory, AGES_FILE)?).ok()
    });
    // Without a readable file, the grace periods start again.
    let ages = Mutex::new(saved.await.ok().flatten().unwrap_or_default());
    tokio::join!(
        measure(&node, &ages),
        save(&node, &ages, &storage),
        purge(&node, &ages),
        report_early_purges(&node)
    );
}

async fn measure(node: &Node, ages: &Mutex<DeletionAges>) {
    let mut previous = node.raft.clock().now();
    loop {
        // The clock is read second, so no time before a deletion counts towards its age.
        let image = node.raft.published().image();
        let now = node.raft.clock().now();
        ages.lock().advance(&image, now.ms_since(previous));
        previous = now;
        tokio::time::sleep(TICK).await;
    }
}

async fn save(node: &Node, ages: &Mutex<DeletionAges>, storage: &Storage) {
    let mut saved = ages.lock().clone();
    loop {
        tokio::time::sleep(SAVE_INTERVAL).await;
        let current = ages.lock().clone();
        if current == saved {
            continue;
        }
        let text = serde_json::to_string(&current).expect("the keys are strings");
        let directory = node.config.metadata_directory.clone();
        let storage = storage.clone();
        let write = move || storage.replace_file(&directory, AGES_FILE, text);
        match trimaran_runtime::spawn_blocking(write).await {
            Ok(Err(error)) => {
                tracing::warn!(%error, "cannot save the ages of deleted topics; trying again")
            }
            _ => saved = current,
        }
    }
}

async fn purge(node: &Node, ages: &Mutex<DeletionAges>) {
    loop {
        tokio::time::sleep(TICK).await;
        let image = node.raft.published().image();
        if !node.is_active() || image.deleted_topics.is_empty() {
            continue;
        }
        let reports = fetch_sizes(node, &image).await;
        let ages = ages.lock().clone();
        if purge_due(&image, &ages, &reports).is_empty() {
            continue;
        }
        let proposal = node.proposer.propose(Confirm::Nothing, move |view| {
            Ok(Decision {
                records: purge_due(view, &ages, &reports),
                response: (),
            })
        });
        if let Err(error) = proposal.await {
            tracing::warn!(%error, "cannot purge deleted topics; trying again");
        }
        // Let the brokers report the freed space before another topic is purged for it.
        tokio::time::sleep(2 * TICK).await;
    }
}

/// Queries the brokers that have a nearly full disk, and leaves out those that do not respond.
async fn fetch_sizes(node: &Node, image: &MetadataImage) -> BTreeMap<BrokerId, SizeReport> {
    let brokers: BTreeSet<_> = nearly_full_directories(image)
        .map(|(broker, _)| broker)
        .collect();
    let queries = brokers.into_iter().map(|broker| async move {
        let request = Request::get(paths::DELETED_LOGS_REPORT)
            .header(
                headers::CLUSTER_ID,
                node.raft.identity().cluster_id.to_string(),
            )
            .header(headers::TARGET_NODE, format!("broker-{broker}"))
            .timeout(QUERY_TIMEOUT);
        let address = &image.brokers.get(broker)?.inter_node_address;
        match request.call(&node.connector, address).await {
            Ok(logs) => Some((broker, SizeReport::Measured(logs))),
            // With mutual TLS, a broker forbids controllers the paths that it does not know.
            Err(CallError::Refused(error))
                if matches!(error.status, StatusCode::NOT_FOUND | StatusCode::FORBIDDEN) =>
            {
                Some((broker, SizeReport::Unsupported))
            }
            Err(_) => None,
        }
    });
    join_all(queries).await.into_iter().flatten().collect()
}

/// Reads the early purges from the metadata log, so that the report survives a failover.
async fn report_early_purges(node: &Node) {
    let mut next = 0;
    let mut purges: VecDeque<(Timestamp, String)> = VecDeque::new();
    loop {
        tokio::time::sleep(TICK).await;
        if !node.is_active() {
            continue;
        }
        let published = node.raft.published();
        let oldest = published.applied_end().saturating_sub(SEARCHED_ENTRIES_MAX);
        let start = node.raft.log_start().max(published.readable_log_start());
        let query = MetadataLogQuery {
            from: Some(oldest.max(start).max(next)),
            max_bytes: None,
            wait_ms: None,
        };
        let Ok(page) = read_page(&node.raft, &query).await else {
            continue;
        };
        let page = page.into_message();
        next = page.next;
        let now = node.raft.clock().wall();
        for entry in &page.entries {
            for text in entry.records.iter().filter_map(early_purge_in) {
                purges.push_front((entry.timestamp.unwrap_or(now), text.to_owned()));
            }
        }
        purges.truncate(REPORTED_MAX);
        purges.retain(|(at, _)| now.0.abs_diff(at.0) < REPORTED_MS);
        let texts: Vec<_> = purges.iter().map(|(_, text)| text.as_str()).collect();
        let problem = (!texts.is_empty()).then(|| Problem {
            kind: kinds::EARLY_PURGE.to_owned(),
            severity: Severity::Note,
            summary: "deleted topics were purged early, and cannot be restored".to_owned(),
            cause: format!("most recently {}", texts.join("; ")),
            remedy: "free disk space, and delete unneeded topics with --purge; `trimaran metadata \
                     log` lists every purge"
                .to_owned(),
            partitions: 0,
        });
        report(node, &[kinds::EARLY_PURGE], Vec::from_iter(problem));
    }
}
