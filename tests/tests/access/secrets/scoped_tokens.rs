//! Sends scoped tokens to the brokers, in valid and in rejected requests.

use anyhow::Result;
use reqwest::Method;
use serde_json::json;
use trimaran_tests::client::Login;
use trimaran_tests::cluster::Cluster;

use super::Run;
use crate::access::scoped_tokens::issue;
use crate::scenarios::native_api::client::Api;

pub(super) async fn use_tokens(cluster: &Cluster, run: &mut Run) -> Result<()> {
    let topic = run.planted.clone();
    let admin = Api::new(cluster, 1)?;
    for (permission, method) in [("write", Method::POST), ("read", Method::GET)] {
        let token = issue(&admin, json!({ "topic": topic, "permission": permission })).await?;
        run.secrets.add("a scoped token", token.as_bytes());
        let records = format!("/v1/topics/{topic}/records");
        let query = format!("access_token={token}");
        for broker in [1, 2] {
            let api = Api::with_login(cluster, broker, &Login::None)?;
            let request = |path: &str| api.request(method.clone(), path);
            let requests = vec![
                (request(&records).bearer_auth(&token), true),
                (request(&format!("{records}?{query}")), true),
                (request(&format!("{records}?{query}x")), false),
                (request(&format!("{records}?{query}&{query}")), false),
                (request(&format!("{records}?{query}&unknown=1")), false),
                (
                    request(&format!("{records}?keep_headers=authorization")).bearer_auth(&token),
                    false,
                ),
                (
                    request(&format!("{records}?idempotency_header=authorization"))
                        .bearer_auth(&token),
                    false,
                ),
                (request(&format!("/v1/topics/other/records?{query}")), false),
                (request(&format!("/topics/{topic}?{query}")), false),
                (
                    request(&format!("/unknown?{query}")).bearer_auth(&token),
                    false,
                ),
                (admin.get(&format!("{topic}?token={token}")), false),
            ];
            for (index, (request, succeeds)) in requests.into_iter().enumerate() {
                let status = run.send(request).await?;
                run.expect(
                    (status == 200) == succeeds,
                    format!("request {index} with a {permission} token: {status}"),
                );
            }
        }
        let revocation = admin.request(Method::DELETE, &format!("/v1/tokens/{token}"));
        let status = run.send(revocation).await?;
        run.expect(
            status == 204,
            format!("revocation by the token itself: {status}"),
        );
    }
    Ok(())
}
