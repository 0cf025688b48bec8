//! `trimaran topic delete`: deletes a topic, and guards internal topics against accidental
//! deletion.

use std::io::IsTerminal as _;

use reqwest::Method;
use serde::de::IgnoredAny;
use trimaran_api::paths;
use trimaran_types::TopicName;

use super::undelete::fetch_deleted;
use crate::backup::{remains_of_purge, warn_about_remains};
use crate::connection::Connection;
use crate::failure::{Failure, Result};
use crate::output::{OutputFormat, Printer, notice, timestamp};

/// Rejects the deletion of an internal topic. The caller skips this check if `--yes` is set.
///
/// # Errors
/// Returns a usage error that names the state that would be lost.
pub(super) fn check_not_internal(topic: &TopicName) -> Result {
    let lost = match topic.as_str() {
        "__consumer_offsets" => "the committed offsets of all consumer groups",
        "__transaction_state" => "the state of all transactions, including open ones",
        _ => return Ok(()),
    };
    let error = Failure::usage(format!("'{topic}' holds {lost}"));
    Err(error.try_next(format!("trimaran topic delete {topic} --yes")))
}

/// Deletes a topic. With `purge`, it cannot be restored.
pub(crate) async fn delete(connection: &Connection, topic: &TopicName, purge: bool) -> Result {
    let cluster_id = connection.cluster_id().await?;
    let query = purge.then(|| ("purge", true.to_string()));
    let path = format!("v3/clusters/{cluster_id}/topics/{topic}");
    connection
        .send_mutation_with_query::<(), ()>(Method::DELETE, &path, query.as_slice(), None)
        .await
}

/// Makes a person say which topic to purge if a deleted one has the same name. A script purges the existing one.
pub(super) async fn check_unambiguous(connection: &Connection, topic: &TopicName) -> Result {
    if !std::io::stdin().is_terminal() {
        return Ok(());
    }
    let deleted = fetch_deleted(connection).await.unwrap_or_default().topics;
    if deleted.iter().any(|deleted| deleted.name == *topic) && exists(connection, topic).await? {
        let error = Failure::usage(format!(
            "'{topic}' names both an existing and a deleted topic"
        ));
        return Err(error.try_next(
            "add --deleted to purge the deleted topic, or --yes to purge the existing one",
        ));
    }
    Ok(())
}

async fn exists(connection: &Connection, topic: &TopicName) -> Result<bool> {
    let path = paths::fill(paths::TOPIC, &[topic]);
    Ok(connection
        .get_optional::<IgnoredAny>(&path, &[])
        .await?
        .is_some())
}

/// Purges all deleted topics of this name.
pub(super) async fn purge_deleted(connection: &Connection, topic: &TopicName) -> Result {
    let path = paths::fill(paths::DELETED_TOPIC, &[topic]);
    connection
        .send_mutation::<(), IgnoredAny>(Method::DELETE, &path, None)
        .await
        .map(drop)
}

/// Deletes a topic, and says until when it can be restored.
pub(super) async fn run(
    connection: &Connection,
    topic: &TopicName,
    purge: bool,
    mut printer: Printer,
) -> Result {
    // A broker of an earlier release has no list of deleted topics.
    let deleted = async || {
        fetch_deleted(connection)
            .await
            .unwrap_or_default()
            .topics
            .into_iter()
            .find(|it| it.name == *topic)
    };
    let earlier = deleted().await;
    if purge && earlier.is_some() && !exists(connection, topic).await? {
        purge_deleted(connection, topic).await?;
    } else {
        delete(connection, topic, purge).await?;
    }
    let latest = deleted().await;
    let kept = latest
        .as_ref()
        .filter(|kept| earlier.as_ref() != Some(kept));
    let until = kept.map(|kept| kept.expires_at);
    let mut result = serde_json::json!({ "deleted": topic, "restorable_until": until });
    let mut remains = Vec::new();
    if purge {
        remains = remains_of_purge(connection, topic).await;
        result["remains"] = remains.clone().into();
    }
    printer.result(&result, |_| format!("topic '{topic}' was deleted"))?;
    match latest {
        _ if printer.format() == OutputFormat::Json => {}
        Some(_) if until.is_some() => notice(&format!(
            "it can be restored until {}, unless a nearly full disk needs its space: trimaran \
             topic undelete {topic}",
            timestamp(until)
        )),
        Some(_) => notice(
            "it cannot be restored, but an earlier topic of this name is still kept: trimaran \
             topic list --deleted",
        ),
        None => notice("it cannot be restored"),
    }
    warn_about_remains(&remains, &printer);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_internal_topics_require_confirmation() {
        let check = |name| check_not_internal(&TopicName::new(name).unwrap());
        assert!(check("orders").is_ok() && check("__mine").is_ok());
        let error = check("__consumer_offsets").unwrap_err();
        assert!(error.message().contains("offsets of all consumer groups"));
        assert!(check("__transaction_state").is_err());
    }
}
