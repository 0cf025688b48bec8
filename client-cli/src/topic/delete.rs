//! `trimaran topic delete`: deletes a topic, and guards internal topics against accidental
//! deletion.

use reqwest::Method;
use trimaran_types::TopicName;

use crate::connection::Connection;
use crate::failure::{Failure, Result};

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

/// Deletes a topic and its records.
pub(crate) async fn delete(connection: &Connection, topic: &TopicName) -> Result {
    let cluster_id = connection.cluster_id().await?;
    let path = format!("v3/clusters/{cluster_id}/topics/{topic}");
    connection
        .send_mutation::<(), ()>(Method::DELETE, &path, None)
        .await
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
