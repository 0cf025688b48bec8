//! `trimaran backup purge`, and the report of what any purge leaves in the bucket.

use serde_json::json;
use trimaran_api::paths;
use trimaran_api::rest::backup::{PurgeBackupRequest, PurgeRemains, PurgedBackups};
use trimaran_types::TopicName;

use crate::confirmation::require_confirmation;
use crate::connection::Connection;
use crate::failure::Result;
use crate::output::{OutputFormat, Printer, notice, printable};
use crate::steps::{STEP_TIMEOUT, post_step};

/// The REST error codes of an earlier release or a controller, which cannot report on a purge.
const UNSUPPORTED: [u32; 2] = [404, 405];

pub(super) async fn run(
    topic: TopicName,
    yes: bool,
    connection: &Connection,
    mut printer: Printer,
) -> Result {
    require_confirmation(
        yes,
        &format!("purge '{topic}' from the backup"),
        "it can no longer be restored",
    )?;
    let request = PurgeBackupRequest { topic };
    let purged: PurgedBackups =
        post_step(connection, paths::BACKUP_PURGE, &request, |_| true).await?;
    let remains = remains_of_purge(connection, &request.topic).await;
    let result = json!({ "topic_ids": purged.topic_ids, "remains": remains });
    printer.result(&result, |_| {
        format!(
            "the deleted topics named '{}' have left the backup",
            request.topic
        )
    })?;
    warn_about_remains(&remains, &printer);
    Ok(())
}

/// Waits until a purge has reached the bucket, and returns whatever may still have the topic's records.
pub(crate) async fn remains_of_purge(connection: &Connection, topic: &TopicName) -> Vec<String> {
    let query = [("topic", topic.to_string())];
    match connection
        .long_poll::<PurgeRemains>(paths::BACKUP_PURGE, &query, STEP_TIMEOUT)
        .await
    {
        Ok(response) => response.remains,
        Err(failure)
            if failure
                .error_code()
                .is_some_and(|code| UNSUPPORTED.contains(&code)) =>
        {
            Vec::new()
        }
        Err(failure) => vec![format!(
            "the bucket may still have its objects, because it could not be checked: {}",
            failure.message()
        )],
    }
}

/// Prints the remains of a purge, unless the JSON result has them.
pub(crate) fn warn_about_remains(remains: &[String], printer: &Printer) {
    if printer.format() != OutputFormat::Json {
        remains
            .iter()
            .for_each(|text| notice(&format!("warning: {}", printable(text))));
    }
}
