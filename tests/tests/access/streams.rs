//! An open stream ends when its caller loses a permission, whichever broker the caller is connected to.

use std::convert::Infallible;

use anyhow::{Context as _, Result, ensure};
use futures_util::stream;
use reqwest::{Body, Response};
use serde_json::json;
use tokio::sync::mpsc;
use trimaran_security::acl::{Operation, Resource};
use trimaran_tests::cluster::{Cluster, scenario};
use trimaran_tests::until;

use crate::access::TIMEOUT;
use crate::access::routes::{cluster_id, get, send, url};
use crate::access::tokens::TokenIssuer;

#[test]
fn open_streams_end_when_their_acl_is_removed() -> Result<()> {
    let issuer = TokenIssuer::new()?;
    scenario(&issuer.cluster_spec(2), async |cluster| {
        let login = cluster.create_user("alice", "password").await?;
        let streams = Streams {
            v3: format!("/v3/clusters/{}", cluster_id(cluster).await?),
            alice: cluster.http_as(&login)?,
            cluster,
        };
        // One of the brokers forwards to the leader, and one to the coordinator.
        for broker in [1, 2] {
            streams
                .produce(broker, &format!("produce-{broker}"))
                .await?;
            let name = &format!("topic-{broker}");
            streams.consume(broker, name, Resource::topic(name)).await?;
            let name = &format!("group-{broker}");
            streams.consume(broker, name, Resource::group(name)).await?;
        }
        Ok(())
    });
    Ok(())
}

struct Streams<'a> {
    cluster: &'a Cluster,
    alice: reqwest::Client,
    /// The path of the cluster in the v3 API.
    v3: String,
}

impl Streams<'_> {
    async fn produce(&self, broker: u32, topic: &str) -> Result<()> {
        const RECORD: &str = r#"{"value": {"type": "STRING", "data": "1"}}"#;
        self.create_topic(topic).await?;
        self.cluster
            .allow("alice", Operation::Write, Resource::topic(topic))
            .await?;
        let (records, mut receiver) = mpsc::unbounded_channel::<Result<&str, Infallible>>();
        let body = Body::wrap_stream(stream::poll_fn(move |context| receiver.poll_recv(context)));
        records.send(Ok(RECORD))?;
        let url = url(
            self.cluster,
            broker,
            &format!("{}/topics/{topic}/records", self.v3),
        )?;
        let request = self
            .alice
            .post(url)
            .header("content-type", "application/json");
        let mut response = request.body(body).send().await?;
        read_until(&mut response, r#""error_code":200"#).await?;

        self.revoke(Operation::Write, Resource::topic(topic))
            .await?;
        records.send(Ok(RECORD))?;
        read_until(&mut response, "40301").await?;
        drop(records);
        let offsets = get(
            self.cluster,
            &format!("/topics/{topic}/partitions/0/offsets"),
        )
        .await?;
        ensure!(
            offsets["end_offset"] == 1,
            "the denied record was written: {offsets}"
        );
        Ok(())
    }

    /// Streams the topic `name` in the group `name`, and removes the permission to read `revoked`.
    async fn consume(&self, broker: u32, name: &str, revoked: Resource<'_>) -> Result<()> {
        self.create_topic(name).await?;
        for resource in [Resource::topic(name), Resource::group(name)] {
            self.cluster
                .allow("alice", Operation::Read, resource)
                .await?;
        }
        let group = url(self.cluster, broker, &format!("/consumers/{name}"))?;
        let consumer = json!({ "name": "a", "format": "json", "auto.offset.reset": "earliest" });
        send(self.alice.post(&group).json(&consumer)).await?;
        let subscribe = self.alice.post(format!("{group}/instances/a/subscription"));
        send(subscribe.json(&json!({ "topics": [name] }))).await?;
        let request = self.alice.get(format!("{group}/instances/a/records"));
        let mut response = request
            .header("accept", "application/x-ndjson")
            .send()
            .await?;
        self.write(name, "permitted").await?;
        read_until(&mut response, "permitted").await?;

        self.revoke(Operation::Read, revoked).await?;
        self.write(name, "confidential").await?;
        let rest = tokio::time::timeout(TIMEOUT, response.text()).await;
        let rest = rest.with_context(|| format!("the stream of {name} stays open"))??;
        ensure!(
            rest.contains("40301") && !rest.contains("confidential"),
            "{name}: {rest}"
        );
        Ok(())
    }

    async fn create_topic(&self, topic: &str) -> Result<()> {
        let url = url(self.cluster, 1, &format!("{}/topics", self.v3))?;
        let body = json!({ "topic_name": topic, "replicas_assignments": { "0": [1] } });
        send(self.cluster.http().post(url).json(&body))
            .await
            .map(drop)
    }

    async fn write(&self, topic: &str, value: &str) -> Result<()> {
        let url = url(
            self.cluster,
            1,
            &format!("{}/topics/{topic}/records", self.v3),
        )?;
        let body = json!({ "value": { "type": "JSON", "data": value } });
        let receipt = send(self.cluster.http().post(url).json(&body)).await?;
        ensure!(receipt["error_code"] == 200, "{receipt}");
        Ok(())
    }

    /// Deletes one of alice's ACLs, and waits until both brokers have applied the deletion.
    async fn revoke(&self, operation: Operation, resource: Resource<'_>) -> Result<()> {
        let Resource {
            resource_type,
            name,
        } = resource;
        let query = format!(
            "principal=User:alice&operation={operation}&resource_type={resource_type}&resource_name={name}"
        );
        let path = format!("{}/acls?{query}&pattern_type=ANY&permission=ANY", self.v3);
        send(self.cluster.http().delete(url(self.cluster, 1, &path)?)).await?;
        for broker in [1, 2] {
            let url = url(self.cluster, broker, &format!("/v1/acls/check?{query}"))?;
            until("the deletion of the ACL", TIMEOUT, async || {
                let decision = send(self.alice.get(&url)).await?;
                Ok((decision["allowed"] == false).then_some(()))
            })
            .await?;
        }
        Ok(())
    }
}

/// Reads a streamed response until it has contained `expected`.
async fn read_until(response: &mut Response, expected: &str) -> Result<()> {
    let mut received = String::new();
    while !received.contains(expected) {
        let chunk = tokio::time::timeout(TIMEOUT, response.chunk()).await;
        let chunk = chunk.ok().transpose()?.flatten();
        let chunk = chunk
            .with_context(|| format!("expected {expected}, but received only {received:?}"))?;
        received.push_str(&String::from_utf8_lossy(&chunk));
    }
    Ok(())
}
