//! `trimaran topic undelete` and `trimaran topic list --deleted`.

use clap::Args;
use reqwest::Method;
use trimaran_api::controller::{DeletedTopics, RestoredTopic, UndeleteTopicRequest};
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
    /// Delete a topic that has taken the name, provided that it can be restored in turn.
    #[arg(long)]
    replace: bool,
    /// Restore even if clients of another topic of this name run; they can lose records.
    #[arg(long)]
    force: bool,
}

impl UndeleteArguments {
    pub(super) async fn run(self, connection: &Connection, mut printer: Printer) -> Result {
        let request = UndeleteTopicRequest {
            topic_id: self.id,
            replace: self.replace,
            force: self.force,
        };
        let path = paths::fill(paths::UNDELETE_TOPIC, &[&self.topic]);
        let restored: RestoredTopic = connection
            .send_mutation(Method::POST, &path, Some(&request))
            .await?;
        printer.result(&restored, format_restored)
    }
}

fn format_restored(restored: &RestoredTopic) -> String {
    let mut lines = vec![format!(
        "topic '{}' was restored as it was at {}",
        restored.topic.name,
        timestamp(Some(restored.topic.deleted_at))
    )];
    if let Some(replaced) = &restored.replaced {
        lines.push(format!(
            "the replaced topic has the id {}, and can be restored until {}",
            replaced.topic_id,
            timestamp(Some(replaced.expires_at))
        ));
    }
    lines.extend(
        restored
            .warnings
            .iter()
            .map(|warning| format!("warning: {warning}")),
    );
    lines.join("\n")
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
