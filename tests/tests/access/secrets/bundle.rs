//! Searches a support bundle. Unlike a response, it must not contain records or schemas either.

use anyhow::{Result, ensure};
use serde_json::json;
use trimaran_tests::client::Login;
use trimaran_tests::cluster::{Cluster, NodeName};

use super::search::Secrets;
use super::{Run, Source};
use crate::access::scoped_tokens::issue;
use crate::scenarios::native_api::client::{Api, expect, wait_for_status};
use crate::scenarios::support_bundle::Bundle;

/// Stores application data in valid and invalid ways, and records every file of a bundle.
pub(super) async fn search_bundle(cluster: &Cluster, run: &mut Run) -> Result<()> {
    let mut private = Secrets::default();
    let key = private.password("a record's key");
    let value = private.password("a record's value");
    let header = private.password("a record's header");
    let topic = &run.planted;
    let admin = Api::new(cluster, 1)?;
    let scope = json!({ "topic": topic, "permission": "read", "key": key });
    let token = issue(&admin, scope).await?;
    run.secrets.add("a token for one key", token.as_bytes());
    let schema = json!({ "type": "integer", "description": private.password("a schema") });
    let schema = json!({ "schemaType": "JSON", "schema": schema.to_string() });
    let versions = format!("/subjects/{topic}-value/versions");
    expect(admin.post_json(&versions, &schema), 200).await?;
    for broker in [1, 2] {
        let api = Api::new(cluster, broker)?;
        let target = format!("{topic}?key={key}&header={header}={header}");
        wait_for_status(api.post(&target).json(&value), 200).await?;
        let mismatch = api.post(&format!("{target}&format=schema")).json(&value);
        ensure!(mismatch.send().await?.status().is_client_error());
    }
    // A broker logs the name in a failed login, so this stands for any error that quotes a URL.
    let url = format!(
        "https://idp.invalid/?key={}",
        private.password("a URL's query")
    );
    let login = Login::password(&url, "wrong");
    ensure!(cluster.kafka_as(2, &login).await.is_err());

    let bundle = Bundle::collect(cluster, NodeName::Broker(1)).await?;
    // These show that the search covers the places where secrets could be.
    for (file, part) in [
        ("broker-1/settings.json", "ssl.keystore.key"),
        ("broker-2/settings.json", "ssl.key.password"),
        ("controller-1/settings.json", "ssl.key.password"),
        ("broker-2/log.txt", "DEBUG trimaran"),
        ("broker-2/log.txt", "https://idp.invalid/?[hidden]"),
        ("controller-1/log.txt", topic),
        ("metadata.json", "\"key\": \"[hidden]\""),
        ("metadata-log.json", "UserScramCredential"),
        ("metadata-log.json", "\"definition\": \"[hidden]\""),
    ] {
        bundle.expect(file, part)?;
    }
    let search = private.searcher();
    for (file, text) in bundle.files {
        let names = search(text.as_bytes());
        ensure!(names.is_empty(), "{file} reveals {names:?}");
        run.record(Source::SupportBundle, &file, text);
    }
    Ok(())
}
