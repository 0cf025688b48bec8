//! `trimaran topic delete`: deletes a topic, and guards internal topics against accidental
//! deletion.

use reqwest::Method;
use serde::de::IgnoredAny;
use trimaran_api::paths;
use trimaran_types::TopicName;

use super::undelete::fetch_deleted;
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
    let is_already_deleted = purge
        && earlier.is_some()
        && connection
            .get_optional::<IgnoredAny>(&paths::fill(paths::TOPIC, &[topic]), &[])
            .await?
            .is_none();
    if is_already_deleted {
        connection
            .send_mutation::<(), IgnoredAny>(
                Method::DELETE,
                &paths::fill(paths::DELETED_TOPIC, &[topic]),
                None,
            )
            .await?;
    } else {
        delete(connection, topic, purge).await?;
    }
    let latest = deleted().await;
    let kept = latest
        .as_ref()
        .filter(|kept| earlier.as_ref() != Some(kept));
    let until = kept.map(|kept| kept.expires_at);
    let result = serde_json::json!({ "deleted": topic, "restorable_until": until });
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
