//! `POST /v3/clusters/{cluster}/topics/{topic}/partitions/{partition}:truncate`: deletes the oldest
//! records of a partition (Kafka's DeleteRecords, KIP-107).

use std::time::Duration;

use axum::http::StatusCode;
use axum::http::header::ALLOW;
use axum::response::IntoResponse as _;
use trimaran_api::ApiError;
use trimaran_api::rest::{TruncateBody, TruncationData};
use trimaran_types::{KafkaError, Offset, TopicPartition};

use super::cluster_request::ClusterRequest;
use super::links::Links;
use super::response::json;
use crate::ops::records::{DeleteBefore, DeleteRecords, Route};
use crate::rest::path_params::partition_index;
use crate::rest::{HttpError, HttpResult};

/// The `before_offset` value that means the high watermark, as in Kafka's DeleteRecords.
const HIGH_WATERMARK: i64 = -1;

/// Deletes the records before an offset, and responds once all in-sync replicas have deleted them.
pub(in crate::rest) async fn truncate(mut request: ClusterRequest) -> HttpResult {
    let name = request.topic()?;
    let Some(number) = request.path.at(2).strip_suffix(":truncate") else {
        let message = "POST on a partition supports only ':truncate', as in partitions/0:truncate";
        let error = HttpError(ApiError::new(405, message));
        return Ok(([(ALLOW, "GET,HEAD")], error).into_response());
    };
    let partition = partition_index(number)?;
    let body = validate_body(request.read_body().await?)?;
    let caller = request.caller;
    let deletion = DeleteRecords {
        partition: TopicPartition {
            topic: name.clone(),
            partition,
        },
        before: match body.before_offset {
            HIGH_WATERMARK => DeleteBefore::HighWatermark,
            offset => DeleteBefore::Offset(Offset(offset)),
        },
        timeout: body.timeout_ms.map(Duration::from_millis),
        route: Route::AnyLeader,
    };
    let log_start_offset = caller.ops.delete_records(&caller.context, deletion).await?;
    let subpath = format!("/topics/{name}/partitions/{partition}");
    let data = TruncationData {
        kind: "KafkaPartitionTruncation".to_owned(),
        metadata: Links(&caller).resource(
            &format!("{subpath}:truncate"),
            &format!("/topic={name}/partition={partition}"),
        ),
        cluster_id: caller.ops.cluster_id(),
        topic_name: name,
        partition_id: partition,
        log_start_offset,
    };
    Ok(json(StatusCode::OK, &data)?)
}

fn validate_body(body: TruncateBody) -> Result<TruncateBody, ApiError> {
    if body.before_offset < HIGH_WATERMARK {
        let message = format!(
            "'before_offset' is {}: expected the first offset to keep, or -1 for the high watermark",
            body.before_offset
        );
        return Err(ApiError::kafka(KafkaError::InvalidRequest, message));
    }
    Ok(body)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rest::v3::strict_body;

    #[test]
    fn truncate_body_requires_a_valid_before_offset() {
        let table: [(&str, Result<i64, u16>); 9] = [
            (r#"{"before_offset":7}"#, Ok(7)),
            (r#"{"before_offset":"7","timeout_ms":"5"}"#, Ok(7)),
            (r#"{"before_offset":-1,"timeout_ms":5}"#, Ok(-1)),
            (r#"{"before_offset":-2}"#, Err(400)),
            (r#"{}"#, Err(400)),
            (r#"{"before_offset":"all"}"#, Err(400)),
            (r#"{"before_offset":1,"before":1}"#, Err(422)),
            ("[7, 5]", Err(400)),
            ("", Err(422)),
        ];
        for (text, expected) in table {
            let parsed = strict_body::parse(text.as_bytes()).and_then(validate_body);
            let actual = parsed
                .map(|body| body.before_offset)
                .map_err(|error| error.status.as_u16());
            assert_eq!(actual, expected, "{text}");
        }
    }
}
