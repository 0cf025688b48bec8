//! An application creates, changes and deletes its topics under `/v1`, and may repeat each request.

use anyhow::ensure;
use futures_util::future::try_join_all;
use reqwest::Method;
use serde_json::{Value, json};
use trimaran_tests::cluster::{ClusterSpec, scenario};

use super::client::{Api, column, expect, send_with_retries};

#[test]
fn topic_is_created_once_and_changed_only_by_a_patch() {
    scenario(&ClusterSpec::new(1, 2), async |cluster| {
        let apis = [Api::new(cluster, 1)?, Api::new(cluster, 2)?];
        let request =
            |api: &Api, method, body: &Value| api.request(method, "/v1/topics/t").json(body);
        let declared = json!({ "partitions": 2, "settings": { "retention.ms": 86_400_000 } });
        let racing = apis.iter().cycle().take(6);
        let responses =
            try_join_all(racing.map(|api| send_with_retries(request(api, Method::PUT, &declared))))
                .await?;
        let mut statuses: Vec<_> = responses
            .iter()
            .map(|response| response.status().as_u16())
            .collect();
        statuses.sort_unstable();
        ensure!(statuses == [200, 200, 200, 200, 200, 201], "{statuses:?}");

        let changed = json!({ "partitions": 3, "settings": { "retention.ms": "1000000" } });
        let conflict = expect(request(&apis[0], Method::PUT, &changed), 409).await?;
        ensure!(
            conflict["details"]["actual"] == json!({ "partitions": 2, "retention.ms": "86400000" }),
            "{conflict}"
        );
        for invalid in [
            json!({ "partitions": 1, "settings": { "retention.ms": 5 } }),
            json!({ "partitions": 3, "settings": { "retention.msec": 5 } }),
        ] {
            expect(request(&apis[0], Method::PATCH, &invalid), 400).await?;
            expect(request(&apis[1], Method::PUT, &declared), 200).await?;
        }
        for api in &apis {
            ensure!(expect(request(api, Method::PATCH, &changed), 200).await?["partitions"] == 3);
        }
        expect(request(&apis[0], Method::PUT, &changed), 200).await?;

        expect(
            apis[0].request(Method::DELETE, "/v1/topics/t?dry_run=true"),
            400,
        )
        .await?;
        expect(
            request(
                &apis[0],
                Method::PUT,
                &json!({ "settings": { "retention.ms": null } }),
            ),
            409,
        )
        .await?;
        expect(
            request(
                &apis[0],
                Method::PUT,
                &json!({ "settings": { "retention.bytes": null } }),
            ),
            200,
        )
        .await?;
        let transaction = apis[0].post_json(
            "/v1/transactions",
            &json!({ "records": [{ "topic": "t", "value": 1 }] }),
        );
        expect(transaction.header("if-match", "x"), 400).await?;
        let with_body = request(&apis[0], Method::DELETE, &json!({ "dry_run": true }));
        ensure!(
            send_with_retries(with_body)
                .await?
                .status()
                .is_client_error()
        );
        expect(
            apis[0].request(Method::DELETE, "/v1/topics/__consumer_offsets"),
            400,
        )
        .await?;
        expect(apis[0].request(Method::DELETE, "/v1/topics/t"), 204).await?;
        expect(apis[1].request(Method::DELETE, "/v1/topics/t"), 404).await?;
        expect(apis[1].request(Method::PUT, "/v1/topics/t"), 201).await?;
        apis[0].write("t", json!([1])).await?;

        let index = expect(apis[0].request(Method::GET, "/v1"), 200).await?;
        let document = expect(apis[0].request(Method::GET, "/openapi.json"), 200).await?;
        let listed: Vec<String> = serde_json::from_value(column(&index["routes"], "path"))?;
        ensure!(
            !listed.is_empty()
                && listed
                    .iter()
                    .all(|path| document["paths"][path].is_object()),
            "{listed:?}"
        );
        Ok(())
    });
}
