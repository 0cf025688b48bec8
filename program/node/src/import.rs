//! Imports Kafka's volume before a node's first start, and logs the result.

use trimaran_kafka_import::{ImportError, ImportRequest, import};

/// Log filters select this module by the name of the program.
const LOG_TARGET: &str = "trimaran_server::import";

/// The progress is logged in this many steps.
const PROGRESS_STEPS: u64 = 20;

/// Runs the import. `enforces_acls` tells whether the broker's configuration enables an authoriser.
pub(crate) fn run(request: &ImportRequest, enforces_acls: bool) -> Result<(), ImportError> {
    tracing::info!(target: LOG_TARGET, sources = ?request.sources, target = ?request.target, "importing Kafka's data");
    let mut logged_step = 0;
    let report = import(request, &mut |progress| {
        let (copied_bytes, total_bytes) = (progress.copied_bytes, progress.total_bytes);
        let step = copied_bytes * PROGRESS_STEPS / total_bytes.max(1);
        if step > std::mem::replace(&mut logged_step, step) {
            tracing::info!(target: LOG_TARGET, copied_bytes, total_bytes, "copying Kafka's logs");
        }
    })?;
    // Repeated messages are rate-limited, so each list is one event.
    if !report.skipped.is_empty() {
        tracing::warn!(target: LOG_TARGET, "not imported: {}", report.skipped.join(". "));
    }
    if !report.warnings.is_empty() {
        tracing::warn!(target: LOG_TARGET, "after the import: {}", report.warnings.join(". "));
    }
    if report.acls > 0 && !enforces_acls {
        tracing::warn!(target: LOG_TARGET, "the imported ACLs are not enforced; set authorizer.mode=enforce");
    }
    tracing::info!(
        target: LOG_TARGET,
        topics = report.topics.len(),
        records = report.topics.iter().map(|it| it.records).sum::<u64>(),
        groups = report.groups,
        settings = report.settings,
        users = report.users,
        acls = report.acls,
        quotas = report.quotas,
        "imported Kafka's data; the original is unchanged"
    );
    Ok(())
}
