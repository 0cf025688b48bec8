//! [`User`]: an HTTP client and the CLI, logged in to a single node that enforces ACLs.

use anyhow::{Context, Result, ensure};

use reqwest::RequestBuilder;
use serde_json::{Value, json};
use trimaran_api::client::{ClientSecurity, basic_authorization, secure_http_client};
use trimaran_tests::client::{JsonResponse, QueueWorker, Rest};
use trimaran_tests::cluster::{Server, find_binary};
use trimaran_tests::until;

use super::TIMEOUT;

pub(crate) const PASSWORD: &str = "a long password";

/// Returns a node on which HTTP clients log in, and `admin` and Kafka clients may do anything.
pub(crate) fn server_with_logins() -> Result<Server> {
    let mut server = Server::combined()?;
    server.set("http.authentication", "basic");
    server.set("authorizer.mode", "enforce");
    server.set("super.users", "User:ANONYMOUS");
    server.set("bootstrap.admin.user", "admin");
    server.set("bootstrap.admin.password", PASSWORD);
    server.set("audit.log", server.path("audit.log").display());
    server.set("offsets.topic.num.partitions", 1);
    server.set("transaction.state.log.num.partitions", 1);
    Ok(server)
}

pub(crate) struct User {
    name: &'static str,
    pub(crate) address: String,
    pub(crate) authorization: String,
    pub(crate) rest: Rest,
}

impl User {
    pub(crate) fn admin(server: &Server) -> Result<Self> {
        Self::new("admin", server.http_address()?)
    }

    fn new(name: &'static str, address: &str) -> Result<Self> {
        let authorization = basic_authorization(name, PASSWORD);
        let security = ClientSecurity {
            authorization: Some(authorization.clone()),
            ..ClientSecurity::default()
        };
        let http = secure_http_client(TIMEOUT, &security)?;
        let rest = Rest::new(http, vec![address.to_owned()], 0)?;
        Ok(Self {
            name,
            address: address.to_owned(),
            authorization,
            rest,
        })
    }

    /// Creates a user who owns the topics and groups whose names begin with its own or with `shared`.
    pub(crate) async fn create(&self, name: &'static str) -> Result<Self> {
        self.call(
            "PUT",
            &format!("/v1/users/{name}"),
            json!({ "password": PASSWORD }),
        )
        .await?;
        let path = format!("/v3/clusters/{}/acls", self.cluster_id().await?);
        for (kind, prefix) in [("TOPIC", name), ("GROUP", name), ("TOPIC", "shared")] {
            let acl = json!({
                "resource_type": kind, "resource_name": prefix, "pattern_type": "PREFIXED", "host": "*",
                "principal": format!("User:{name}"), "operation": "ALL", "permission": "ALLOW",
            });
            self.call("POST", &path, acl).await?;
        }
        Self::new(name, &self.address)
    }

    pub(crate) async fn cluster_id(&self) -> Result<String> {
        let mut clusters = self.call("GET", "/v3/clusters", Value::Null).await?;
        Ok(serde_json::from_value(
            clusters["data"][0]["cluster_id"].take(),
        )?)
    }

    pub(crate) fn request(&self, method: &str, path: &str) -> Result<RequestBuilder> {
        Ok(self
            .rest
            .http()
            .request(method.parse()?, self.rest.url(&self.address, path)))
    }

    /// Sends a request that must succeed. Null stands for no body.
    pub(crate) async fn call(&self, method: &str, path: &str, body: Value) -> Result<Value> {
        let request = self.request(method, path)?;
        let request = if body.is_null() {
            request
        } else {
            request.json(&body)
        };
        JsonResponse::read(request.send().await?).await?.success()
    }

    /// Produces one record, with an idempotency key unless `key` is empty, and returns its offset.
    pub(crate) async fn produce(&self, topic: &str, key: &str, record: Value) -> Result<i64> {
        let request = self
            .request("POST", &format!("/topics/{topic}"))?
            .header("content-type", "application/vnd.kafka.json.v2+json");
        let request = if key.is_empty() {
            request
        } else {
            request.header("idempotency-key", key)
        };
        let response = request.json(&json!({ "records": [record] })).send().await?;
        let body: Value = JsonResponse::read(response).await?.success()?;
        body["offsets"][0]["offset"]
            .as_i64()
            .with_context(|| body.to_string())
    }

    pub(crate) fn worker(&self, group: &str, topic: &str) -> QueueWorker {
        QueueWorker::new(&self.rest, &self.address, group, topic)
    }

    /// Runs `trimaran` with the words of `line`, and returns its output. A failure includes that output.
    pub(crate) async fn run(&self, line: &str) -> Result<String> {
        let output = self.command(line)?.output().await?;
        let text = String::from_utf8([output.stdout, output.stderr].concat())?;
        ensure!(output.status.success(), "trimaran {line}: {text}");
        Ok(text)
    }

    /// Returns a `trimaran` command that runs as this user.
    pub(crate) fn command(&self, line: &str) -> Result<tokio::process::Command> {
        let mut command = tokio::process::Command::new(find_binary("trimaran")?);
        command
            .args(line.split(' '))
            .env("TRIMARAN_SERVER", self.rest.url(&self.address, ""))
            .env("TRIMARAN_USER", self.name)
            .env("TRIMARAN_PASSWORD", PASSWORD);
        Ok(command)
    }

    /// Waits until the output of `trimaran health` contains all of `parts`.
    pub(crate) async fn wait_for_health(&self, parts: &[&str]) -> Result<()> {
        until("health", TIMEOUT, async || {
            let text = self.run("health").await.unwrap_or_else(|it| it.to_string());
            ensure!(parts.iter().all(|it| text.contains(it)), "{text}");
            Ok(Some(()))
        })
        .await
    }
}
