//! The native HTTP API applies each caller's own quota, idempotency keys and permissions for schemas.

use anyhow::{Result, ensure};
use serde_json::json;
use trimaran_security::acl::{Operation, Resource};
use trimaran_tests::client::Login;
use trimaran_tests::cluster::{Cluster, scenario};

use crate::access::scoped_tokens::issue;
use crate::access::tokens::TokenIssuer;
use crate::scenarios::native_api::client::{
    Api, create_topic, expect, values, wait_for_status, with_gzip,
};

#[test]
fn callers_have_their_own_keys_quotas_and_schemas() -> Result<()> {
    let issuer = TokenIssuer::new()?;
    scenario(&issuer.cluster_spec(1), async |cluster| {
        create_topic(cluster, "t", 1, &[]).await?;
        check_keys_of_tokens(cluster).await?;
        check_denied_schema(cluster).await?;
        check_quotas(cluster).await
    });
    Ok(())
}

async fn user(cluster: &Cluster, name: &str, operation: Operation) -> Result<Api> {
    let login = cluster.create_user(name, "password").await?;
    cluster.allow(name, operation, Resource::topic("t")).await?;
    Api::with_login(cluster, 1, &login)
}

async fn check_keys_of_tokens(cluster: &Cluster) -> Result<()> {
    let admin = Api::new(cluster, 1)?;
    let sender = Api::with_login(cluster, 1, &Login::None)?;
    for _ in 0..2 {
        let token = issue(&admin, json!({ "topic": "t", "permission": "write" })).await?;
        for _ in 0..2 {
            expect(
                sender
                    .post("t")
                    .bearer_auth(&token)
                    .header("idempotency-key", 1)
                    .body("7"),
                200,
            )
            .await?;
        }
    }
    ensure!(values(&admin.read("t").await?) == json!([7, 7]));
    Ok(())
}

async fn check_denied_schema(cluster: &Cluster) -> Result<()> {
    let admin = Api::new(cluster, 1)?;
    let schema =
        json!({ "type": "record", "name": "Boat", "fields": [{ "name": "hulls", "type": "int" }] });
    wait_for_status(
        admin.post_json(
            "/subjects/t-value/versions",
            &json!({ "schema": schema.to_string() }),
        ),
        200,
    )
    .await?;
    expect(
        admin.post("t?format=schema").json(&json!({ "hulls": 3 })),
        200,
    )
    .await?;
    let page = user(cluster, "reader", Operation::Read)
        .await?
        .read("t?format=schema&json=hulls=3")
        .await?;
    ensure!(values(&page) == json!(["AAAAAAEG"]), "{page}");
    ensure!(page["records"][0]["error"].to_string().contains("READ"));
    Ok(())
}

/// Each body has a few kilobytes, and becomes 900 KB in the log.
async fn check_quotas(cluster: &Cluster) -> Result<()> {
    for name in ["gzip", "header"] {
        cluster
            .trimaran(&["quota", "set", "--for-user", name, "--produce", "10KiB"])
            .await?;
        let api = user(cluster, name, Operation::Write).await?;
        let request = match name {
            "gzip" => with_gzip(api.post("t"), &vec![b'a'; 900_000])?,
            _ => api
                .post(&format!("t?batch=lines&header=a={}", "b".repeat(1_800)))
                .body("1\n".repeat(500)),
        };
        expect(request, 200).await?;
        expect(api.post("t").body("1"), 429).await?;
    }
    Ok(())
}
