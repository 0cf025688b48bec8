//! `trimaran topic undelete` and `trimaran topic list --deleted`.

use clap::Args;
use reqwest::Method;
use trimaran_api::controller::{DeletedTopicStatus, DeletedTopics, UndeleteTopicRequest};
use trimaran_api::paths;
use trimaran_types::{TopicId, TopicName};

use crate::connection::Connection;
use crate::failure::Result;
use crate::output::{Printer, table, timestamp};

/// Arguments of `trimaran topic undelete`.
#[derive(Debug, Args)]
pub(crate) struct UndeleteArguments {
    /// The topic.
    topic: TopicName,
    /// The topic's id, if several deleted topics had this name.
    #[arg(long, allow_hyphen_values = true)]
    id: Option<TopicId>,
    /// Delete a topic that has taken the name. That one can be restored in turn.
    #[arg(long)]
    replace: bool,
}

impl UndeleteArguments {
    pub(super) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let request = UndeleteTopicRequest {
            topic_id: self.id,
            replace: self.replace,
        };
        let path = paths::fill(paths::UNDELETE_TOPIC, &[&self.topic]);
        let restored: DeletedTopicStatus = connection
            .send_mutation(Method::POST, &path, Some(&request))
            .await?;
        printer.result(&restored, |it| {
            format!(
                "topic '{}' was restored as it was at {}",
                it.name,
                timestamp(Some(it.deleted_at))
            )
        })
    }
}

pub(super) async fn fetch_deleted(connection: &Connection) -> Result<DeletedTopics> {
    connection.get(paths::DELETED_TOPICS, &[]).await
}

pub(super) fn format_deleted(deleted: &DeletedTopics) -> String {
    if deleted.topics.is_empty() {
        return "there is no deleted topic that can be restored".to_owned();
    }
    let rows = deleted.topics.iter().map(|it| {
        vec![
            it.name.to_string(),
            it.topic_id.to_string(),
            it.partitions.to_string(),
            timestamp(Some(it.deleted_at)),
            timestamp(Some(it.expires_at)),
        ]
    });
    table(
        &["TOPIC", "ID", "PARTITIONS", "DELETED", "KEPT-UNTIL"],
        rows.collect(),
    )
}
