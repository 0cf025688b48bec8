//! `POST /v1/topics/{topic}/search`: scans a topic for the records that match filters.

use std::sync::Arc;

use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse as _;
use trimaran_api::paths;
use trimaran_api::rest::search::SearchRequest;
use trimaran_broker_ops::App;
use trimaran_broker_ops::response_body::{budgeted_body, reserve_response};
use trimaran_broker_rest_common::DocumentedRoutes;
use trimaran_broker_rest_common::memory;
use trimaran_broker_rest_common::params::{PathParams, topic_name};
use trimaran_broker_rest_common::strict_body::StrictBody;
use trimaran_broker_rest_common::{Caller, HttpResult};
use trimaran_transport::routing::post;

/// Returns the search route.
pub(super) fn routes() -> DocumentedRoutes {
    DocumentedRoutes::new().route(paths::SEARCH, post(search))
}

async fn search(
    State(app): State<Arc<App>>,
    Caller { ops, context, .. }: Caller,
    path: PathParams,
    StrictBody(request): StrictBody<SearchRequest>,
) -> HttpResult {
    let topic = topic_name(&path.topic)?;
    let json = ops
        .records
        .search_records(&context, &topic, request)
        .await?;
    let share = reserve_response(&app.memory.for_responses(&memory::principal()), json.len())?;
    let body = budgeted_body(json.into(), share);
    Ok(([(CONTENT_TYPE, "application/json")], body).into_response())
}

#[cfg(test)]
mod tests {
    use axum::http::StatusCode;
    use serde_json::{Value, json};
    use trimaran_test_broker::TestBroker;

    use crate::test_client::{HttpClient, TestResponse};

    async fn post_search(broker: &TestBroker, request: &Value) -> TestResponse {
        let body = request.to_string();
        let path = "/v1/topics/t/search";
        broker.post(path, "application/json", &body).await
    }

    #[tokio::test]
    async fn response_has_truncated_matches_and_the_scanned_ranges() {
        let broker = TestBroker::serving().await;
        let records = r#"{"records":[{"value":{"n":1}},{"value":{"n":2}},{"value":{"n":2}}]}"#;
        let json_v2 = "application/vnd.kafka.json.v2+json";
        let produced = broker.post("/topics/t/partitions/0", json_v2, records);
        assert_eq!(produced.await.status, StatusCode::OK);
        let request = json!({
            "ranges": [{ "partition": 0, "start": -5, "end": 99 }],
            "filters": [{ "type": "json", "path": "n", "equals": "2" }],
            "limit": 1,
            "max_field_bytes": 3,
        });
        let response = post_search(&broker, &request).await.json();
        let range = |start, end| json!([{ "partition": 0, "start": start, "end": end }]);
        assert_eq!(response["ranges"], range(0, 3), "{response}");
        assert_eq!(response["scanned"], range(0, 2));
        assert_eq!(response["remaining"], range(2, 3));
        assert_eq!(response["scanned_records"], 2);
        assert_eq!(response["stopped_by"], "limit");
        let value = &response["records"][0]["value"];
        assert_eq!(*value, json!({ "size": 7, "base64": "eyJu" }));
    }

    #[tokio::test]
    async fn invalid_request_is_rejected_with_its_cause() {
        let broker = TestBroker::serving().await;
        let (range, filter) = (
            json!({ "partition": 0 }),
            json!({ "type": "key", "equals": "" }),
        );
        let empty_path = json!({ "type": "json", "path": "" });
        for (request, status, cause) in [
            (json!({ "limit": 10_001 }), 400, "`limit`"),
            (json!({ "from_time": -1 }), 400, "`from_time`"),
            (json!({ "ranges": [range, range] }), 400, "more than once"),
            (json!({ "ranges": [{ "partition": 999 }] }), 404, "999"),
            (json!({ "filters": vec![filter; 17] }), 400, "17 filters"),
            (json!({ "filters": [empty_path] }), 400, "`path`"),
            (json!({ "filter": [] }), 422, "filter"),
        ] {
            let response = post_search(&broker, &request).await;
            assert_eq!(response.status.as_u16(), status, "{request}");
            assert!(response.text.contains(cause), "{}", response.text);
        }
    }
}
